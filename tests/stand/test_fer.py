"""Tests for the simulated FER, through which a clinic system or a portal books visits over SOAP."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
from lxml import etree

from stand.harness import Body, Client, running_simulator
from support.fakes.fer_schema import validate_response

V1 = "http://www.rt-eu.ru/med/er/"
V2 = "http://www.rt-eu.ru/med/er/v2_0"
SESSION = "3f1c6c0e-93a1-4f3f-8f9f-3a8d3f1f0a11"


class Fer:
    """A SOAP client that calls the service for one patient."""

    def __init__(self, client: Client, person: Body, policy: Body) -> None:
        self.client = client
        self.person = person
        self.policy = policy

    async def raw(self, body: str, action: str = "") -> tuple[int, etree._Element]:
        headers = {"Content-Type": "text/xml", "SOAPAction": action}
        async with self.client.session.post(
            self.client.address + "/fer/ErWebService", data=body.encode(), headers=headers
        ) as response:
            return response.status, etree.fromstring(await response.read())

    async def call(self, method: str, fields: str = "", namespace: str = V2) -> etree._Element:
        envelope = (
            f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/" xmlns:a="http://www.w3.org/2005/08/addressing">'
            f"<s:Header><a:MessageID>m-1</a:MessageID></s:Header><s:Body>"
            f'<{method}Request xmlns="{namespace}"><Session_ID>{SESSION}</Session_ID>'
            f"{fields}</{method}Request>"
            f"</s:Body></s:Envelope>"
        )
        status, root = await self.raw(envelope, method)
        assert status == 200
        assert root.findtext(".//{*}RelatesTo") == "m-1"
        assert root.find(f".//{{{namespace}}}{method}Response") is not None
        validate_response(envelope, root)
        return root

    async def start_session(self, **overrides: str) -> etree._Element:
        fields = {
            "OMS_Number": self.person["policy_number"],
            "SNILS": self.policy.get("СНИЛС", ""),
            "First_Name": self.policy["Имя"].upper(),
            "Last_Name": self.policy["Фамилия"],
            "Birth_Date": self.person["birth_date"],
            "Sex": "M",
            **overrides,
        }
        data = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        return await self.call(
            "GetPatientInfo", f"<Patient_Data>{data}</Patient_Data><Pass_referral>0</Pass_referral>"
        )


def error_code(root: etree._Element) -> str:
    return str(root.findtext(".//{*}Error_Code") or root.findtext(".//{*}Status_Code"))


@pytest.fixture
async def fer() -> AsyncIterator[Fer]:
    async with running_simulator(world=None, people=40, seed=5, only="gosuslugi") as simulator:
        client = simulator["gosuslugi"]
        lines = (await client.call("GET", "/stand/export/policies")).lines
        policies = {policy["Номер полиса"]: policy for policy in lines if policy.get("Номер полиса")}
        citizens: Any = client.simulator.servers["gosuslugi"].state.population.citizens
        birth_dates = {
            number: ".".join(reversed(str(citizen["birth_date"]).split("-")))
            for citizen in citizens
            if (number := citizen["policy_number"])
        }
        person = next(
            citizen
            for citizen in citizens
            if policies.get(citizen["policy_number"], {}).get("Дата рождения")
            == birth_dates[citizen["policy_number"]]
            and policies[citizen["policy_number"]].get("Имя")
        )
        yield Fer(client, person, policies[person["policy_number"]])


async def free_slot(fer: Fer) -> str:
    """Follow the booking steps and return the `Slot_Id` of the first free slot."""
    clinics = (await fer.call("GetMOInfoExtended", "<Booking_Type>APPOINTMENT</Booking_Type>")).findall(
        ".//{*}MO_OID"
    )
    for clinic in clinics:
        posts = [
            post.text
            for post in (await fer.call("GetServicePostSpecsInfo", f"<MO_Id>{clinic.text}</MO_Id>")).iter(
                "{*}Post_Id"
            )
        ]
        post_list = "".join(f"<Post><Post_Id>{post}</Post_Id></Post>" for post in posts)
        clinics = f"<MO_OID_List><MO_OID>{clinic.text}</MO_OID></MO_OID_List>"
        query = f"<Service_Posts>{post_list}</Service_Posts>{clinics}"
        for resource in (await fer.call("GetMOResourceInfo", query)).iter("{*}Resource"):
            if resource.find(".//{*}Available_Date") is None:
                continue
            snils = resource.findtext(".//{*}SNILS")
            schedule = await fer.call(
                "GetScheduleInfo",
                f"<Specialist_SNILS>{snils}</Specialist_SNILS><MO_OID>{clinic.text}</MO_OID>",
            )
            return str(schedule.findtext(".//{*}Slot_Id"))
    raise AssertionError("nowhere is a free time")


async def test_patient_books_and_cancels(fer: Fer) -> None:
    assert (await fer.start_session()).findtext(".//{*}Patient_Id")
    slot = await free_slot(fer)
    booked = await fer.call("CreateAppointment", f"<Slot_Id>{slot}</Slot_Id>")
    assert booked.findtext(".//{*}Status_Code") == "SUCCESS"
    booking_id = booked.findtext(".//{*}Book_Id_Mis")
    visits = {visit["id"]: visit for visit in (await fer.client.call("GET", "/stand/export/visits")).lines}
    assert visits[booking_id]["Номер полиса"] == fer.person["policy_number"]
    assert (
        error_code(await fer.call("CreateAppointment", f"<Slot_Id>{slot}</Slot_Id>"))
        == "APPOINT_TIME_IS_BUSY"
    )
    await fer.client.call(
        "POST", "/stand/clock", {"shift_seconds": 3600}
    )  # patients cancel in a later session
    cancelled = await fer.call("CancelAppointment", f"<Book_Id_Mis>{booking_id}</Book_Id_Mis>")
    assert cancelled.findtext(".//{*}Status_Code") == "SUCCESS"
    visits = {visit["id"]: visit for visit in (await fer.client.call("GET", "/stand/export/visits")).lines}
    assert visits[booking_id]["Статус записи"] == "Отменена"
    assert (
        error_code(await fer.call("CancelAppointment", "<Book_Id_Mis>1</Book_Id_Mis>")) == "RECORD_NOT_FOUND"
    )


async def test_clinic_updates_the_status_of_a_visit(fer: Fer) -> None:
    await fer.start_session()
    booked = await fer.call("CreateAppointment", f"<Slot_Id>{await free_slot(fer)}</Slot_Id>")
    booking_id = f"<Book_Id_Mis>{booked.findtext('.//{*}Book_Id_Mis')}</Book_Id_Mis>"
    assert (
        error_code(await fer.call("UpdateAppointmentStatus", f"{booking_id}<Status>GONE</Status>"))
        == "SIM_UNKNOWN_STATUS"
    )
    updated = await fer.call("UpdateAppointmentStatus", f"{booking_id}<Status>SUCCESS</Status>")
    assert updated.findtext(".//{*}Status_Code") == "SUCCESS"
    code = error_code(await fer.call("UpdateAppointmentStatus", f"{booking_id}<Status>CANCELED</Status>"))
    assert code.startswith("SIM_")
    assert code != "SIM_UNKNOWN_STATUS"


async def test_session_requires_a_matching_patient_and_expires(fer: Fer) -> None:
    assert error_code(await fer.call("GetMOInfoExtended")) == "SESSION_TIMED_OUT"
    assert error_code(await fer.start_session(Last_Name="Другая")) == "PATIENT_NOT_FOUND"
    assert error_code(await fer.start_session(Birth_Date="1900-01-01")) == "PATIENT_NOT_FOUND"
    await fer.start_session()
    for method, fields in [
        ("GetMOInfoExtended", "<Service_Id>A04.10.002</Service_Id>"),
        ("GetReferralInfo", ""),
        ("ReferralAppointmentInformation", "<Book_Id_Mis>1</Book_Id_Mis>"),
    ]:
        assert error_code(await fer.call(method, fields)) == "UNDEFINED_ERROR"
    await fer.client.call("POST", "/stand/clock", {"shift_seconds": 3600})
    assert error_code(await fer.call("GetMOInfoExtended")) == "SESSION_TIMED_OUT"


async def test_patient_is_found_by_snils_or_phone(fer: Fer) -> None:
    phone = "".join(filter(str.isdigit, fer.policy["Телефон"]))[-10:]
    assert (await fer.start_session(OMS_Number="")).findtext(".//{*}Patient_Id")
    assert (await fer.start_session(OMS_Number="", SNILS="", Phone=phone)).findtext(".//{*}Patient_Id")
    assert (
        error_code(await fer.start_session(OMS_Number="", SNILS="", Phone=phone, First_Name="Другое"))
        == "PATIENT_NOT_FOUND"
    )
    assert (
        error_code(await fer.start_session(OMS_Number="", SNILS="", Phone=phone, Last_Name=""))
        == "PATIENT_NOT_FOUND"
    )
    assert error_code(await fer.start_session(OMS_Number="", SNILS="")) == "PATIENT_NOT_FOUND"


async def test_older_namespace_reports_success_as_zero(fer: Fer) -> None:
    await fer.start_session()
    clinics = await fer.call("GetMOInfoExtended", namespace=V1)
    assert clinics.findtext(".//{*}MO_Name")
    assert clinics.findtext(".//{*}errorCode") == "0"


async def test_invalid_request_returns_a_soap_fault(fer: Fer) -> None:
    status, root = await fer.raw("<nonsense")
    assert (status, root.findtext(".//faultcode")) == (400, "soap:Client")
    entity = '<!DOCTYPE x [<!ENTITY e SYSTEM "file:///etc/hostname">]>'
    body = f'<s:Body><None xmlns="{V2}">&e;</None></s:Body>'
    status, root = await fer.raw(
        f'{entity}<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/">{body}</s:Envelope>'
    )
    assert status == 400
    assert "GetPatientInfo" in str(root.findtext(".//faultstring"))  # lists the supported methods


async def test_wsdl_lists_every_method(fer: Fer) -> None:
    async with fer.client.session.get(fer.client.address + "/fer/ErWebService?wsdl") as response:
        wsdl = etree.fromstring(await response.read())
    assert len(wsdl.findall(".//{*}portType/{*}operation")) == 14
