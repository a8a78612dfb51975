"""Tests that rescheduling a visit in EMIAS updates the existing Gosuslugi record.

See rule: moved-visit-stays-paired.
"""

from datetime import date, datetime, time, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Side
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.webhooks import Receiver
from medmost_stand.world import World
from support.e2e.processes import command, link_all_citizens, medmost, simulator_process, until
from support.memory.app import MemoryEnv, memory_env

MOSCOW = timezone(timedelta(hours=3))


async def test_moved_visit_keeps_its_portal_record(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10, seed=5) as systems:
        linked = {citizen["policy_number"] for citizen in await link_all_citizens(systems)}
        assert (await command(systems, "sync")).code == 0
        slots = [
            record
            for record in (await systems.export("emias", "slots")).values()
            if record.get("status") == "FREE"
        ]
        schedules = await systems.export("emias", "schedules")
        by_id = {record["scheduleId"]: record for record in schedules.values() if "scheduleId" in record}
        first, second = _two_hours(slots)
        schedule = by_id[first["scheduleId"]]
        body = {
            "policyNumber": min(linked),
            "lpuOid": schedule["lpuOid"],
            "doctor": {"snils": schedule["doctor"]["snils"]},
            "startTime": first["startTime"],
            "endTime": first["endTime"],
            "scheduleId": first["scheduleId"],
            "status": "BOOKED",
            "source": "REGISTRY",
        }
        async with medmost(systems, poll=(3600, 3600)):
            booked = await systems.as_user("emias", "POST", "visits", body)

            async def find_portal_visit(when: str) -> dict[str, Any] | None:
                portal_time = datetime.fromisoformat(when).strftime("%d.%m.%Y %H:%M")
                for record in (await systems.export("gosuslugi", "visits")).values():
                    if (
                        record.get("Номер полиса") == body["policyNumber"]
                        and record.get("Начало приёма") == portal_time
                    ):
                        return record
                return None

            before = await until(
                lambda: find_portal_visit(first["startTime"]), "the visit at the portal", within=60
            )
            to = {
                "startTime": second["startTime"],
                "endTime": second["endTime"],
                "scheduleId": second["scheduleId"],
            }
            moved = await systems.as_user("emias", "POST", f"visits/{booked['id']}:move", to)
            assert moved["id"] != booked["id"]
            after = await until(
                lambda: find_portal_visit(second["startTime"]), "the new time at the portal", within=60
            )
            assert after["id"] == before["id"]
            assert after["Статус записи"] == "Записан"
            assert await find_portal_visit(first["startTime"]) is None


def _two_hours(slots: list[dict[str, Any]]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return two free slots of one schedule that are more than three hours away."""
    horizon = datetime.now().astimezone() + timedelta(hours=3)
    later = [record for record in slots if datetime.fromisoformat(record["startTime"]) > horizon]
    for record in later:
        for other in later:
            if record["scheduleId"] == other["scheduleId"] and record["startTime"] < other["startTime"]:
                return record, other
    raise AssertionError("the world has no two free slots of one schedule")


async def test_visit_moved_twice_keeps_portal_record_if_last_move_arrives_first(
    tmp_path: Path,
) -> None:
    """Deliver only the last of three webhooks, so medmost must fetch the unknown predecessors."""
    async with memory_env(tmp_path) as env:
        number, booked = await _patient(env)
        hours = [datetime.combine(date(2030, 1, 14), time(hour), MOSCOW) for hour in (10, 11, 12)]
        env.emias.put("visit", booked | {"startTime": hours[0].isoformat()}, "1")
        await env.synchronize()
        (before,) = _on_that_day(env, number)
        portal = env.gosuslugi.written("visit")[-1].ref
        cancellation = {"status": "CANCELLED", "movedTo": "3", "movedFrom": "1"}
        env.emias.put("visit", booked | {"startTime": hours[2].isoformat(), "movedFrom": "2"}, "3")
        env.emias.put("visit", booked | cancellation | {"startTime": hours[1].isoformat()}, "2")
        env.emias.edit("visit", "1", status="CANCELLED", movedTo="2")
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, "whsec_" + "AAAA" * 8)
        assert (
            await receiver._ingest("n-1", "visit", {"collection": "visits", "id": "3", "version": 1})
            == "accepted"
        )
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        await env.synchronize()
        (after,) = _on_that_day(env, number)
        assert after == before | {"Начало приёма": f"{hours[2]:%d.%m.%Y %H:%M}"}
        assert env.gosuslugi.written("visit")[-1].ref == portal


@pytest.mark.parametrize("variant", ["canceled", "both canceled", "deleted", "moved on", "retracted"])
async def test_two_bookings_of_same_time_wait_until_one_is_removed(tmp_path: Path, variant: str) -> None:
    """Move a visit in EMIAS to a time that the patient just booked on the portal, then free it."""
    async with memory_env(tmp_path) as env:
        number, booked = await _patient(env)
        first, second = (datetime.combine(date(2030, 1, 14), time(hour), MOSCOW) for hour in (10, 11))
        env.emias.put("visit", booked | {"startTime": first.isoformat()}, "1")
        await env.synchronize()
        (before,) = _on_that_day(env, number)
        portal_ref = env.gosuslugi.put("visit", before | {"Начало приёма": f"{second:%d.%m.%Y %H:%M}"})
        await env.engine.poll_once()  # not yet delivered to EMIAS
        env.emias.put("visit", booked | {"startTime": second.isoformat(), "movedFrom": "1"}, "2")
        env.emias.edit("visit", "1", status="CANCELLED", movedTo="2")
        await env.engine.poll_once()  # the next delivery would retract the copy with the old time
        assert (await env.states("visit"))["ambiguous"] == 2

        if variant == "both canceled":
            (moved,) = (
                ref for ref in env.gosuslugi.refs("visit") if env.gosuslugi.doc("visit", ref) == before
            )
            env.gosuslugi.edit("visit", moved, **{"Статус записи": "Отменена"})
        if variant.endswith("canceled"):
            env.gosuslugi.edit("visit", portal_ref, **{"Статус записи": "Отменена"})
        elif variant == "deleted":
            env.gosuslugi.remove("visit", portal_ref)
        elif variant == "moved on":
            env.emias.edit("visit", "2", startTime=first.isoformat())
        await env.synchronize()
        assert "ambiguous" not in await env.states("visit")
        portal_visits = sorted(
            (visit["Начало приёма"][-5:], visit["Статус записи"]) for visit in _on_that_day(env, number)
        )
        assert (
            portal_visits
            == {
                "canceled": [("11:00", "Записан"), ("11:00", "Отменена")],
                "both canceled": [("11:00", "Отменена"), ("11:00", "Отменена")],
                "deleted": [("11:00", "Записан")],
                "retracted": [("11:00", "Записан")],
                "moved on": [("10:00", "Записан"), ("11:00", "Записан")],
            }[variant]
        )


def _populate(env: MemoryEnv) -> World:
    """Fill both systems with everything but slots, because the visits of these tests have no schedule."""
    world = env.populate(10, 5, datetime.now(MOSCOW).date())
    for system in env.systems.values():
        system._records["slot"].clear()
    return world


async def _patient(env: MemoryEnv) -> tuple[str, dict[str, Any]]:
    """Return a linked patient's policy number and an EMIAS visit for them without a start time."""
    world = _populate(env)
    number = next(citizen.policy_number for citizen in world.citizens if citizen.trusted)
    await env.link(number)
    known = [env.emias.doc("visit", ref) for ref in env.emias.refs("visit")]
    template = next(visit for visit in known if visit["status"] == "BOOKED")
    return number, {name: template[name] for name in ("lpuOid", "doctor", "source", "status")} | {
        "policyNumber": number
    }


def _on_that_day(env: MemoryEnv, number: str) -> list[dict[str, Any]]:
    portal = [env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")]
    return [
        visit
        for visit in portal
        if visit.get("Номер полиса") == number and "14.01.2030" in visit["Начало приёма"]
    ]


async def test_move_received_out_of_order_loses_nothing(tmp_path: Path) -> None:
    """Ingest the old, already canceled record first, when neither record is known."""
    async with memory_env(tmp_path) as env:
        world = _populate(env)
        number = next(citizen.policy_number for citizen in world.citizens if citizen.trusted)
        await env.synchronize()
        await env.link(number)
        await env.synchronize()
        known = [env.emias.doc("visit", ref) for ref in env.emias.refs("visit")]
        template = next(visit for visit in known if visit["status"] == "BOOKED")
        hours = [datetime.combine(date(2030, 1, 14), time(hour), MOSCOW).isoformat() for hour in (10, 11)]
        copied_fields = (
            "lpuOid",
            "doctor",
            "source",
            "status",
        )  # omit the schedule to avoid clashes with other visits
        booked = {name: template[name] for name in copied_fields} | {"policyNumber": number}
        old = booked | {"startTime": hours[0], "status": "CANCELLED", "movedTo": "moved-2"}
        env.emias.put("visit", booked | {"startTime": hours[1], "movedFrom": "moved-1"}, "moved-2")
        env.emias.put("visit", old, "moved-1")
        first = await env.emias.read("visit", "moved-1")
        assert first is not None
        observations = [env.context.map_observation(first)]
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, observations, purpose=WEBHOOK))
        await env.synchronize()
        portal_visits = _on_that_day(env, number)
        assert [(record["Начало приёма"], record["Статус записи"]) for record in portal_visits] == [
            ("14.01.2030 11:00", "Записан")
        ]


async def test_chain_of_moves_received_out_of_order_is_one_pair(tmp_path: Path) -> None:
    """Use an unlinked patient, so that no portal record ties the chain together."""
    async with memory_env(tmp_path) as env:
        _populate(env)
        known = [env.emias.doc("visit", ref) for ref in env.emias.refs("visit")]
        template = next(visit for visit in known if visit["status"] == "BOOKED")
        booked = {name: template[name] for name in ("lpuOid", "doctor", "source", "policyNumber", "status")}
        hours = [
            datetime.combine(date(2030, 1, 14), time(hour), MOSCOW).isoformat() for hour in (10, 11, 12, 13)
        ]
        env.emias.put("visit", booked | {"startTime": hours[0]}, "1")
        await env.synchronize()
        before = sum((await env.states("visit")).values())
        env.emias.edit("visit", "1", status="CANCELLED", movedTo="2")
        for index in (2, 3):
            moved = {"movedFrom": f"{index - 1}", "movedTo": f"{index + 1}", "status": "CANCELLED"}
            env.emias.put("visit", booked | moved | {"startTime": hours[index - 1]}, f"{index}")
        env.emias.put("visit", booked | {"startTime": hours[3], "movedFrom": "3"}, "4")
        for ref in "1423":
            record = await env.emias.read("visit", ref)
            assert record is not None
            observations = [env.context.map_observation(record)]
            await env.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, env.context, observations, purpose=WEBHOOK
                )
            )
        await env.synchronize()
        assert sum((await env.states("visit")).values()) == before


@pytest.mark.parametrize("first", list(Side))
@pytest.mark.parametrize("backwards", [False, True])
async def test_visit_moved_before_first_sync_is_not_duplicated(
    tmp_path: Path, first: Side, backwards: bool
) -> None:
    """Start with a visit that EMIAS has moved while the portal still has the old time."""
    async with memory_env(tmp_path) as env:
        number, booked = await _patient(env)
        for kind in ("organization", "schedule", "policy"):
            await env.engine.poll_once([kind])
        hours = [datetime.combine(date(2030, 1, 14), time(hour), MOSCOW) for hour in (10, 11)]
        cancellation = {"startTime": hours[0].isoformat(), "status": "CANCELLED", "movedTo": "moved-2"}
        successor = {"startTime": hours[1].isoformat(), "movedFrom": "moved-1"}
        halves = [("moved-2", booked | successor), ("moved-1", booked | cancellation)]
        for ref, body in reversed(halves) if backwards else halves:
            env.emias.put("visit", body, ref)
        snils = booked["doctor"]["snils"]
        portal_fields = {
            "Номер полиса": number,
            "OID организации": booked["lpuOid"],
            "СНИЛС врача": f"{snils[:3]}-{snils[3:6]}-{snils[6:9]} {snils[9:]}",
            "Начало приёма": f"{hours[0]:%d.%m.%Y %H:%M}",
            "Статус записи": "Записан",
            "Кем записан": "Регистратура",
        }
        env.gosuslugi.put("visit", portal_fields, "shown")
        await env.engine.pollers[first].poll_once("visit")
        await env.synchronize()
        portal = {ref: env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")}
        times = {
            ref: visit["Начало приёма"]
            for ref, visit in portal.items()
            if "14.01.2030" in str(visit["Начало приёма"])
        }
        assert times == {"shown": "14.01.2030 11:00"}
        visits = [env.emias.doc("visit", ref) for ref in env.emias.refs("visit")]
        live = [
            visit
            for visit in visits
            if "2030-01-14" in str(visit["startTime"]) and visit["status"] == "BOOKED"
        ]
        assert len(live) == 1
