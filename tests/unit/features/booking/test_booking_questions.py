"""Tests for the queries from КУ ФЭР: patient identification, clinics, doctors and free slots."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from support.fakes.fer_hub import ANNA, CLINIC, DOCTOR, OTHER_CLINIC, V1, booking_town, record
from support.memory.app import Town


async def test_booking_steps_lead_to_free_slots(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        assert (await hub.knows(ANNA)).one("Patient_Id")
        assert (await hub.call("GetMOInfoExtended")).all("MO_OID") == [CLINIC]
        assert (await hub.call("GetServicePostSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>")).all("Post_Id") == [
            "110"
        ]
        query = f"<Service_Posts><Post><Post_Id>110</Post_Id></Post></Service_Posts><MO_OID>{CLINIC}</MO_OID>"
        doctors = await hub.call("GetMOResourceInfo", query)
        assert (doctors.all("SNILS"), doctors.one("Last_Name")) == ([DOCTOR], "Зверев")
        assert doctors.one("Available_Date").endswith("T00:00:00+03:00")
        assert len(await hub.free_times()) == 6


async def test_protocol_v1_uses_its_own_method_and_element_names(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        await hub.knows(ANNA)
        clinics = await hub.call("GetMOInfoExtended", namespace=V1)
        assert (clinics.one("MO_Id"), clinics.one("Organization_Name")) == (CLINIC, "ГП 62 Ф 1")
        assert clinics.root.find(".//MO") is not None  # without a namespace
        posts = await hub.call("GetServiceSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>", namespace=V1)
        post = f"<ServiceSpec_Id>{posts.one('ServiceSpec_Id')}</ServiceSpec_Id>"
        doctor = await hub.call("GetResourceInfo", post, namespace=V1)
        query = f"<Resource_Id>{doctor.one('Resource_Id')}</Resource_Id>"
        assert len((await hub.call("GetScheduleInfo", query, namespace=V1)).all("Slot_Id")) == 6


async def test_date_and_time_ranges_filter_slots(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        await hub.knows(ANNA)
        query = f"<Specialist_SNILS>{DOCTOR}</Specialist_SNILS><MO_OID>{CLINIC}</MO_OID>"
        times = (await hub.call("GetScheduleInfo", query)).all("VisitTime")
        day, hour = times[2][:10], times[2][11:19]
        same_day = (
            f"<Start_Date_Range>{day}</Start_Date_Range><End_Date_Range>{day}T00:00:00+03:00</End_Date_Range>"
        )
        day_times = (await hub.call("GetScheduleInfo", query + same_day)).all("VisitTime")
        assert day_times == [visit_time for visit_time in times if visit_time.startswith(day)]
        one_hour = f"<Start_Time_Range>{hour}</Start_Time_Range><End_Time_Range>{hour}</End_Time_Range>"
        assert (await hub.call("GetScheduleInfo", query + one_hour)).all("VisitTime") == [times[2]]
        past = "<End_Date_Range>2020-01-01</End_Date_Range>"
        assert (await hub.call("GetScheduleInfo", query + past)).code == "ERROR_NO_DATA_FOUND"


async def close_slots(here: Town) -> None:
    for ref in here.emias.refs("slot"):
        here.emias.edit("slot", ref, status="CLOSED")


async def remove_schedule(here: Town) -> None:
    here.emias.remove("schedule", here.emias.refs("schedule")[0])


@pytest.mark.parametrize("change", [close_slots, remove_schedule])
async def test_slots_closed_in_emias_are_no_longer_offered(tmp_path: Path, change: Any) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        await change(here)
        await here.settles()
        assert await hub.free_times() == []


async def test_specialty_without_a_post_is_not_offered(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        here.emias.put("organization", record("organization", oid=OTHER_CLINIC, parent_oid=None))
        other = {
            "organization_oid": OTHER_CLINIC,
            "schedule_id": "sch-2",
            "speciality_code": 2004,
            "to_date": None,
        }
        here.emias.put("schedule", record("schedule", **other))
        await here.settles()
        await hub.knows(ANNA)
        assert (await hub.call("GetMOInfoExtended")).all("MO_OID") == [CLINIC]


# ---------------------------------------------------------------- identification and access
@pytest.mark.parametrize(
    "wrong",
    [
        {"Last_Name": "Другая"},
        {"Birth_Date": "1985-03-16"},
        {"Birth_Date": ""},
        {"Last_Name": "", "First_Name": ""},
    ],
)
async def test_mismatched_patient_details_open_no_session(tmp_path: Path, wrong: dict[str, str]) -> None:
    async with booking_town(tmp_path) as (_, hub):
        assert (await hub.knows(ANNA, **wrong)).code == "ERROR_NO_DATA_FOUND"
        assert (await hub.call("GetMOInfoExtended")).code == "ERROR_SESSION_TIMED_OUT"


async def test_patient_is_found_by_snils(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        here.emias.put("policy", record("policy", policy_number="7756410834100027"))
        await here.settles()
        assert (await hub.knows("", SNILS="112-233-445 95")).one("Patient_Id")
        assert (await hub.knows("", SNILS="112-233-445 96")).code == "ERROR_NO_DATA_FOUND"


async def test_repeated_failed_identifications_are_rate_limited(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        codes = [(await hub.knows(ANNA, Birth_Date=f"1985-03-{day}")).code for day in range(16, 22)]
        assert codes == ["ERROR_NO_DATA_FOUND"] * 5 + ["ERROR_TRY_LATER"]


async def test_request_from_unlisted_address_is_forbidden(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        response = await hub.call("GetMOInfoExtended", address="192.0.2.7")
        assert (response.answer.status, response.one("faultstring")) == (403, "this address is not allowed")
        assert (await hub.call("GetMOInfoExtended", address="::ffff:127.0.0.1")).answer.status == 200


async def test_unknown_method_returns_not_supported(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        assert (await hub.call("GetReferralInfo")).code == "ERROR_NOT_SUPPORTED"
