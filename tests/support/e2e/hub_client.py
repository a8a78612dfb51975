"""An HTTP client that calls medmost as the hub (КУ ФЭР) does, and helpers that inspect EMIAS."""

import aiohttp
from lxml import etree

from support.e2e.processes import Body, MedmostService, Systems
from support.fakes.fer_schema import validate_response

V2 = "http://www.rt-eu.ru/med/er/v2_0"
KINDS = ("ORGANIZATION", "SCHEDULE", "SLOT", "VISIT")
BY_HUB = {f"MEDMOST_SYSTEMS__GOSUSLUGI__CHANNELS__{kind}": "fer" for kind in KINDS}


class Hub:
    """A client that calls medmost as the hub does."""

    def __init__(self, running: MedmostService, *, validates: bool = True) -> None:
        self._running = running
        self._validates = validates

    async def call(self, method: str, fields: str = "", seconds: float = 20) -> etree._Element:
        body = f'<{method}Request xmlns="{V2}"><Session_ID>one</Session_ID>{fields}</{method}Request>'
        envelope = f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>{body}</s:Body></s:Envelope>'
        headers = {"Content-Type": "text/xml", "SOAPAction": method}
        address = f"{self._running.url}/fer/ErWebService"
        timeout = aiohttp.ClientTimeout(total=seconds)
        async with self._running.session.post(
            address, data=envelope, headers=headers, timeout=timeout
        ) as response:
            assert (response.status, response.headers["Content-Type"]) == (200, "text/xml; charset=utf-8")
            root = etree.fromstring(await response.read())
        if self._validates:
            validate_response(body, root)
        return root

    async def free_times(self) -> list[str]:
        """Follow the booking steps until a doctor has free slots, and return the slots."""
        clinics = (await self.call("GetMOInfoExtended")).findall(".//{*}MO_OID")
        for clinic in clinics:
            posts = (await self.call("GetServicePostSpecsInfo", f"<MO_Id>{clinic.text}</MO_Id>")).iter(
                "{*}Post_Id"
            )
            posts_xml = "".join(f"<Post><Post_Id>{post.text}</Post_Id></Post>" for post in posts)
            query = f"<Service_Posts>{posts_xml}</Service_Posts><MO_OID>{clinic.text}</MO_OID>"
            for doctor in (await self.call("GetMOResourceInfo", query)).iter("{*}Resource"):
                if doctor.find(".//{*}Available_Date") is not None:
                    snils = doctor.findtext(".//{*}SNILS")
                    doctor_xml = f"<Specialist_SNILS>{snils}</Specialist_SNILS><MO_OID>{clinic.text}</MO_OID>"
                    return [
                        slot.text
                        for slot in (await self.call("GetScheduleInfo", doctor_xml)).iter("{*}Slot_Id")
                    ]
        raise AssertionError("no doctor has a free slot")


async def patient(systems: Systems) -> str:
    """Return the hub's XML for a citizen who has an active policy in EMIAS."""
    policies = (await systems.export("emias", "policies")).values()
    policy = next(
        policy for policy in policies if policy.get("status") == "ACTIVE" and policy.get("firstName")
    )
    names = {
        "OMS_Number": "policyNumber",
        "Last_Name": "lastName",
        "First_Name": "firstName",
        "Birth_Date": "birthDate",
    }
    fields_xml = "".join(f"<{name}>{policy[field]}</{name}>" for name, field in names.items())
    return f"<Patient_Data>{fields_xml}</Patient_Data>"


async def visits(systems: Systems) -> dict[str, Body]:
    return {
        ref: visit for ref, visit in (await systems.export("emias", "visits")).items() if "status" in visit
    }


async def everything_read(running: MedmostService) -> bool:
    kinds = (await running.status())["kinds"]
    return all(kind["freshness_seconds"] is not None for kind in kinds.values())
