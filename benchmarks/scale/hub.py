"""A case for each of the six requests with which the hub books a visit."""

import math
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Final
from unittest.mock import patch

from benchmarks.city.citizens import STEPS
from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import Installation
from medmost.features.federal.booking import clinics
from medmost_demo.channel_activity import export
from medmost_stand.gosuslugi.fer.client import HubSession, text_of
from medmost_stand.gosuslugi.fer.service import ADDRESS

CITIZEN: Final = 3
"""The position of a citizen whom the other cases do not change."""


async def _prepare(city: Installation, step: str) -> dict[str, Any]:
    """Start a session, find a free slot, and return the session with the fields of one of its requests."""
    number = (await city.citizens())[CITIZEN]["policy_number"]
    policy = next(each for each in await export(city.emias, "policies") if each.get("policyNumber") == number)
    patient = {"OMS_Number": number, "Last_Name": policy["lastName"], "Birth_Date": policy["birthDate"]}
    tomorrow = datetime.now(UTC).date() + timedelta(days=1)
    period = {"Start_Date_Range": str(tomorrow), "End_Date_Range": str(tomorrow + timedelta(days=13))}
    session = HubSession(city.app.config.console.url + ADDRESS)
    await session.call_method("GetPatientInfo", {"Patient_Data": patient})
    for clinic in (await session.call_method("GetMOInfoExtended", {})).iter("{*}MO_OID"):
        positions = {"MO_Id": clinic.text}
        post = {"Post": {"Post_Id": text_of(await session.call_method(STEPS[2], positions), "Post_Id")}}
        doctors = {"Service_Posts": post, "MO_OID_List": {"MO_OID": clinic.text}} | period
        for resource in (await session.call_method("GetMOResourceInfo", doctors)).iter("{*}Resource"):
            if text_of(resource, "Available_Date"):
                times = {"Specialist_SNILS": text_of(resource, "SNILS"), "MO_OID": clinic.text} | period
                *_, slot = (await session.call_method("GetScheduleInfo", times)).iter("{*}Slot_Id")
                requests = ({"Patient_Data": patient}, {}, positions, doctors, times, {"Slot_Id": slot.text})
                return {"session": session, "fields": requests[STEPS.index(step)]}
    raise RuntimeError("no doctor has a free slot")


async def _send(step: str, session: HubSession, fields: dict[str, Any]) -> None:
    """Send a request before the cached list of clinics expires, however slow the machine is."""
    with patch.object(clinics, "CACHE_SECONDS", math.inf):
        await session.call_method(step, fields)


def cases(city: Installation) -> Iterator[Case]:
    for step in STEPS:
        yield Case(f"hub {step}", Phase.CHANGES, partial(_send, step), partial(_prepare, city, step))
