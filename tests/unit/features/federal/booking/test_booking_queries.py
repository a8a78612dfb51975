"""Tests for the queries from КУ ФЭР: patient identification, clinics, doctors and free slots."""

from pathlib import Path
from typing import Any

import pytest

from support.fakes.fer_hub import ANNA, CLINIC, DOCTOR, OTHER_CLINIC, V1, booking_env, record
from support.memory.app import MemoryEnv


async def test_booking_steps_lead_to_free_slots(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        assert (await hub.identify(ANNA)).first("Patient_Id")
        assert (await hub.call("GetMOInfoExtended")).all("MO_OID") == [CLINIC]
        assert (await hub.call("GetServicePostSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>")).all("Post_Id") == [
            "110"
        ]
        query = f"<Service_Posts><Post><Post_Id>110</Post_Id></Post></Service_Posts><MO_OID>{CLINIC}</MO_OID>"
        doctors = await hub.call("GetMOResourceInfo", query)
        assert (doctors.all("SNILS"), doctors.first("Last_Name")) == ([DOCTOR], "Зверев")
        assert doctors.first("Available_Date").endswith("T00:00:00+03:00")
        assert len(await hub.free_times()) == 6


async def test_protocol_v1_uses_its_own_method_and_element_names(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        await hub.identify(ANNA)
        clinics = await hub.call("GetMOInfoExtended", namespace=V1)
        assert (clinics.first("MO_Id"), clinics.first("MO_Name")) == (CLINIC, "ГП 62 Ф 1")
        assert clinics.root.find(".//MO") is not None  # without a namespace
        posts = await hub.call("GetServiceSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>", namespace=V1)
        post = f"<ServiceSpec_Id>{posts.first('ServiceSpec_Id')}</ServiceSpec_Id>"
        doctor = await hub.call("GetResourceInfo", post, namespace=V1)
        query = f"<Resource_Id>{doctor.first('Resource_Id')}</Resource_Id>"
        assert len((await hub.call("GetScheduleInfo", query, namespace=V1)).all("Slot_Id")) == 6


async def test_date_and_time_ranges_filter_slots(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        await hub.identify(ANNA)
        query = f"<Specialist_SNILS>{DOCTOR}</Specialist_SNILS><MO_OID>{CLINIC}</MO_OID>"
        times = (await hub.call("GetScheduleInfo", query)).all("VisitTime")
        day = times[2][:10]
        hour = times[2][11:19]
        same_day = (
            f"<Start_Date_Range>{day}</Start_Date_Range><End_Date_Range>{day}T00:00:00+03:00</End_Date_Range>"
        )
        day_times = (await hub.call("GetScheduleInfo", query + same_day)).all("VisitTime")
        assert day_times == [visit_time for visit_time in times if visit_time.startswith(day)]
        one_hour = f"<Start_Time_Range>{hour}</Start_Time_Range><End_Time_Range>{hour}</End_Time_Range>"
        assert (await hub.call("GetScheduleInfo", query + one_hour)).all("VisitTime") == [times[2]]
        past = "<End_Date_Range>2020-01-01</End_Date_Range>"
        assert (await hub.call("GetScheduleInfo", query + past)).code == "NO_DATA_FOUND"


async def close_slots(env: MemoryEnv) -> None:
    for ref in env.emias.refs("slot"):
        env.emias.edit("slot", ref, status="CLOSED")


async def remove_schedule(env: MemoryEnv) -> None:
    env.emias.remove("schedule", env.emias.refs("schedule")[0])


@pytest.mark.parametrize("change", [close_slots, remove_schedule])
async def test_slots_closed_in_emias_are_no_longer_offered(tmp_path: Path, change: Any) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        await change(env)
        await env.synchronize()
        assert await hub.free_times() == []


async def test_specialty_without_a_post_is_not_offered(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        env.emias.put("organization", record("organization", oid=OTHER_CLINIC, parent_oid=None))
        other = {
            "organization_oid": OTHER_CLINIC,
            "schedule_id": "sch-2",
            "speciality_code": 2004,
            "to_date": None,
        }
        env.emias.put("schedule", record("schedule", **other))
        await env.synchronize()
        await hub.identify(ANNA)
        assert (await hub.call("GetMOInfoExtended")).all("MO_OID") == [CLINIC]


# ---------------------------------------------------------------- identification and access
@pytest.mark.parametrize(
    "mismatch",
    [
        {"Last_Name": "Другая"},
        {"Birth_Date": "1985-03-16"},
        {"Birth_Date": ""},
        {"Last_Name": "", "First_Name": ""},
    ],
)
async def test_mismatched_patient_details_open_no_session(tmp_path: Path, mismatch: dict[str, str]) -> None:
    async with booking_env(tmp_path) as (_, hub):
        assert (await hub.identify(ANNA, **mismatch)).code == "PATIENT_NOT_FOUND"
        assert (await hub.call("GetMOInfoExtended")).code == "SESSION_TIMED_OUT"


async def test_patient_is_found_by_snils(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        env.emias.put("policy", record("policy", policy_number="7756410834100027"))
        await env.synchronize()
        assert (await hub.identify("", SNILS="112-233-445 95")).first("Patient_Id")
        assert (await hub.identify("", SNILS="112-233-445 96")).code == "PATIENT_NOT_FOUND"


async def test_repeated_failed_identifications_are_rate_limited(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        responses = [await hub.identify(ANNA, Birth_Date=f"1985-03-{day}") for day in range(16, 22)]
        codes = [response.code for response in responses]
        assert codes == ["PATIENT_NOT_FOUND"] * 5 + ["INTERNAL_ERROR"]


async def test_request_from_unlisted_address_is_forbidden(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        response = await hub.call("GetMOInfoExtended", address="192.0.2.7")
        assert (response.response.status, response.first("faultstring")) == (
            403,
            "this address is not allowed",
        )
        assert (await hub.call("GetMOInfoExtended", address="::ffff:127.0.0.1")).response.status == 200


async def test_unknown_method_returns_not_supported(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        assert (await hub.call("GetReferralInfo")).code == "UNDEFINED_ERROR"
