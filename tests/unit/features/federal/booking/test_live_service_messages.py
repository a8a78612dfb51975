"""Queries are read as the clients of live booking services write them."""

from datetime import datetime, timedelta
from pathlib import Path

import pytest

from medmost.features.federal.booking.periods import span_of
from support.fakes.fer_hub import ANNA, CLINIC, DOCTOR, at, booking_env, record
from support.memory.app import ManualClock

DOCTOR_ONLY = f"<Specialist_SNILS>{DOCTOR}</Specialist_SNILS>"


def posts(id_: str) -> str:
    return f"<Service_Posts><Post><Post_Id>{id_}</Post_Id></Post></Service_Posts>"


async def test_query_parameters_are_honored_or_rejected(tmp_path: Path) -> None:
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (_, hub):
        await hub.identify(ANNA)
        post = (await hub.call("GetServicePostSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>")).first("Post_Id")
        assert (await hub.call("GetMOInfoExtended", posts(post))).all("MO_OID") == [CLINIC]
        assert (await hub.call("GetMOInfoExtended", posts("99999"))).code == "NO_DATA_FOUND"
        today = f"<End_Date_Range>{at(clock, 0)[:10]}Z</End_Date_Range>"
        assert (await hub.call("GetScheduleInfo", DOCTOR_ONLY + today)).all("Slot_Id") == []
        for unsupported in (
            "<Vaccination_Id>3</Vaccination_Id>",
            "<Booking_Type>VACCINATION</Booking_Type>",
            "<End_Date_Range>soon</End_Date_Range>",
        ):
            assert (await hub.call("GetScheduleInfo", DOCTOR_ONLY + unsupported)).code == "UNDEFINED_ERROR"
        ordinary = "<Booking_Type>APPOINTMENT</Booking_Type><Pass_referral>0</Pass_referral>"
        assert (await hub.call("GetScheduleInfo", DOCTOR_ONLY + ordinary)).all("Slot_Id")


async def test_control_character_in_a_record_leaves_the_response_well_formed(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        (ref,) = env.emias.refs("organization")
        env.emias.edit(
            "organization",
            ref,
            **record("organization", oid=CLINIC, parent_oid=None, address="д. 1\x01корп. 2"),
        )
        await env.synchronize()
        await hub.identify(ANNA)
        assert (await hub.call("GetMOInfoExtended")).first("MO_Address") == "д. 1 корп. 2"


@pytest.mark.parametrize("last", ["2026-12-28", "2026-12-28Z", "2026-12-28+05:00", "2026-12-27T22:00:00Z"])
def test_period_ends_with_the_named_day(last: str) -> None:
    assert span_of(0, "", last).until == datetime.fromisoformat("2026-12-29T00:00:00+03:00").timestamp()


@pytest.mark.parametrize(("early", "late"), [("09:00", "12:00"), ("06:00:00Z", "14:00:00+05:00")])
def test_time_range_is_inclusive_and_in_moscow_time(early: str, late: str) -> None:
    nine = datetime.fromisoformat("2026-12-28T09:00:00+03:00")
    span = span_of(0, "", "", early, late)
    minutes = [-1, 0, 180, 181]
    assert [span.holds(int((nine + timedelta(minutes=n)).timestamp())) for n in minutes] == [
        False,
        True,
        True,
        False,
    ]
