"""Every channel follows the one decision about visibility, and follows it back if its cause is undone."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.reads.pair_part import Suspicion
from medmost.domain.reads.rereads import UNKNOWN
from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.features.citizens.citizen.reports_service import decide_report
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.store.channels.citizen_reports import Topic
from medmost.store.controls import safety_stops, stages
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.documents import clinic as remd
from support.fakes import fer_hub
from support.fakes.fer_hub import ANNA, BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.citizen import citizen_pages, operator_app, session_of
from support.memory.patients import records, release_stops
from support.memory.visits import register_anna

pytestmark = pytest.mark.slow

SHOWN = "shown"
CANCELLED = "cancelled"
NOTHING = "nothing"
EDITS = {
    "moved": {"policyNumber": BORIS},
    "cancelled": {"status": "CANCELLED"},
    "restricted": {"confidentialityCode": "NOPAT"},
}
# What the channel and the citizen's page show after each event.
EXPECTED = {
    "exchange": {
        "moved": (NOTHING, NOTHING),
        "deleted": (NOTHING, NOTHING),
        "cancelled": (CANCELLED, CANCELLED),
        "restricted": (NOTHING, NOTHING),
        "disputed": (SHOWN, NOTHING),  # the copy is withdrawn only if the report is confirmed
    },
    "remd-186": {
        "moved": (NOTHING, NOTHING),
        "deleted": (CANCELLED, NOTHING),
        "cancelled": (CANCELLED, CANCELLED),
        "restricted": (NOTHING, NOTHING),
        "disputed": (NOTHING, NOTHING),
    },
    "remd-75": {"cancelled": (NOTHING, CANCELLED)},
    "fer": {
        "moved": (CANCELLED, NOTHING),
        "deleted": (CANCELLED, CANCELLED),
        "cancelled": (CANCELLED, CANCELLED),
        "restricted": (SHOWN, NOTHING),
        "disputed": (NOTHING, NOTHING),
    },
}
# What the citizen is warned of, because the channel cannot withdraw a document: wrong copies, listed records.
WARNED = {
    ("remd-186", "moved"): (1, 0),
    ("remd-75", "cancelled"): (0, 1),
}


def shown(statuses: list[Any]) -> str:
    return NOTHING if not statuses else CANCELLED if set(statuses) == {"cancelled"} else SHOWN


@dataclass
class Exchange:
    env: MemoryEnv
    kind = "result"

    async def settle(self) -> None:
        self.env.context.clock.at += 60
        await remd.deliver(self.env)
        await remd.deliver(self.env)

    async def shows(self) -> str:
        copies = records(self.env, Side.GOSUSLUGI, self.kind)
        return shown([copy["status"] for copy in copies if copy["policy_number"] == ANNA])


@dataclass
class Remd(Exchange):
    register: Register
    folder: Path

    async def settle(self) -> None:
        await super().settle()
        await remd.sign_all(self.env, self.folder)
        await self.register.work()
        await super().settle()
        stored = await self.env.database.read(lambda tx: list(tx.execute("SELECT uid FROM document")))
        assert {uid for (uid,) in stored} >= self.register.registered.keys()

    async def shows(self) -> str:
        files = [file for uid in self.register.registered if (file := await self.register.file(uid))]
        return NOTHING if not files else CANCELLED if "Исследование отменено".encode() in files[-1] else SHOWN


@dataclass
class Fer(Exchange):
    hub: fer_hub.HubCalls
    slot: str
    booking: str
    kind = "visit"

    async def shows(self) -> str:
        statuses = [status for _, status, _ in self.hub.client.notifications]
        if statuses[-1:] == ["cancelled"]:
            return CANCELLED
        repeated = await self.hub.book(self.slot)
        return SHOWN if (repeated.code, repeated.booking) == ("SUCCESS", self.booking) else NOTHING


@asynccontextmanager
async def delivered(name: str, folder: Path) -> AsyncIterator[Any]:
    """Yield a channel with one record of Anna's."""
    if name == "fer":
        async with fer_hub.booking_env(folder, ManualClock()) as (env, hub):
            await env.link(ANNA)
            await hub.identify(ANNA)
            slot = (await hub.free_times())[0]
            yield Fer(env, hub, slot, (await hub.book(slot)).booking)
    elif name == "exchange":
        async with memory_env(folder, clock=ManualClock()) as env:
            await register_anna(env)
            env.emias.put("result", remd.record("result"))
            yield Exchange(env)
    else:
        register = Register()
        editions = {"result": (name.removeprefix("remd-"),)}
        async with remd.clinic(folder, remd=register.at(folder), editions=editions) as env:
            register.connect(env)
            env.emias.put("result", remd.record("result"))
            yield Remd(env, register, folder)


@pytest.mark.parametrize(("name", "event"), [(name, event) for name in EXPECTED for event in EXPECTED[name]])
async def test_channel_and_page_follow_an_event_and_its_undoing(
    tmp_path: Path, name: str, event: str
) -> None:
    async with delivered(name, tmp_path) as channel:
        env = channel.env
        pages = citizen_pages(env)
        anna = session_of(env, ANNA)

        async def seen() -> tuple[str, str]:
            await channel.settle()
            listed = (await pages.policy_history(anna, 0, "ru")).flowed
            return await channel.shows(), shown([record.fields.get("status") for record in listed])

        async def warned() -> tuple[int, int]:
            (copies,) = await pages.misleading(anna, await pages.choices(anna))
            return len(copies.wrong), copies.differing

        assert await seen() == (SHOWN, SHOWN)
        (ref,) = env.emias.refs(channel.kind)
        original = env.emias.doc(channel.kind, ref)
        if event == "disputed":
            (record,) = (await pages.policy_history(anna, 0, "ru")).flowed
            report = await pages.report(anna, 0, record.id, Topic.NOT_MINE, "")
        elif event == "deleted":
            env.emias.remove(channel.kind, ref)
        else:
            env.emias.edit(channel.kind, ref, **EDITS[event])
        assert await seen() == EXPECTED[name][event]
        assert await warned() == WARNED.get((name, event), (0, 0))

        if event == "disputed":
            decision = DecideReport(report, False, "Проверено", actor="olga")
            await decide_report(operator_app(env, tmp_path), decision)
        else:
            env.emias.put(channel.kind, original, ref)
        # A visit that is moved back is a new record, and the hub accepts none.
        assert await seen() == (CANCELLED if (name, event) == ("fer", "moved") else SHOWN, SHOWN)
        # The record that was moved back has a new document, and the old one still awaits its withdrawal.
        assert await warned() == ((name, event) == ("remd-186", "moved"), 0)


async def test_restricted_booking_is_canceled_only_by_the_citizen(tmp_path: Path) -> None:
    async with delivered("fer", tmp_path) as channel:
        (ref,) = channel.env.emias.refs("visit")
        channel.env.emias.edit("visit", ref, **EDITS["restricted"])
        await channel.settle()
        assert (await channel.hub.cancel(channel.booking)).code == "SUCCESS"
        await channel.settle()
        (visit,) = fer_hub.visits(channel.env)
        assert (visit["status"], visit["confidentialityCode"]) == ("CANCELLED", "NOPAT")
        assert channel.hub.client.notifications == []


async def test_deleted_fer_booking_is_shown_without_its_details(tmp_path: Path) -> None:
    async with delivered("fer", tmp_path) as channel:
        env = channel.env
        pages = citizen_pages(env)
        anna = session_of(env, ANNA)

        async def has_comment() -> list[bool]:
            await channel.settle()
            (copy,) = await pages.copies(anna)
            (record,) = copy.records
            return ["Перезвонить" in str(data) for data in (record, await pages.export(anna))]

        (ref,) = env.emias.refs("visit")
        env.emias.edit("visit", ref, comment="Перезвонить мужу")
        original = env.emias.doc("visit", ref)
        assert all(await has_comment())
        env.emias.remove("visit", ref)
        assert not any(await has_comment())
        env.emias.put("visit", original, ref)
        assert all(await has_comment())


async def change_pair(env: MemoryEnv, change: Callable[[UnitOfWork, PairRow], None]) -> None:
    def write(tx: Transaction) -> None:
        ((id_,),) = tx.execute("SELECT pair FROM document")
        work = UnitOfWork(tx, env.context, "incident")
        work.load([id_])
        change(work, work.rows[id_])
        work.dirty.add(id_)
        work.save()

    await env.database.write(write)


async def test_deletion_withholds_no_file_while_it_is_suspected_or_stopped(tmp_path: Path) -> None:
    def suspect(work: UnitOfWork, row: PairRow) -> None:
        times = dict.fromkeys(("read_at", "due_at", "opened_at"), work.now)
        row.pair.reads.suspicion = Suspicion(
            version=1, digest=UNKNOWN, stated_seconds=60, is_listed=True, **times
        )

    async with delivered("remd-186", tmp_path) as channel:
        env = channel.env
        await channel.settle()
        await change_pair(env, suspect)
        assert await channel.shows() == SHOWN
        await env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-DELETES", kind="result", at=0))
        env.emias.remove("result", *env.emias.refs("result"))
        await channel.settle()
        assert await channel.shows() == SHOWN
        await release_stops(env)
        await channel.settle()
        assert await channel.shows() == CANCELLED


@pytest.mark.parametrize("edition", ["75", "186"])
@pytest.mark.parametrize("edit", [None, EDITS["cancelled"], {"status": "?"}])
async def test_file_is_withheld_although_nothing_is_written(tmp_path: Path, edition: str, edit: Any) -> None:
    async with delivered(f"remd-{edition}", tmp_path) as channel:
        env = channel.env
        await channel.settle()
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        (ref,) = env.emias.refs("result")
        original = env.emias.doc("result", ref)
        if edit:
            env.emias.edit("result", ref, **edit)
        else:
            env.emias.remove("result", ref)
        await channel.settle()
        listed = (await citizen_pages(env).policy_history(session_of(env, ANNA), 0, "ru")).flowed
        assert (await channel.shows(), len(listed)) == (NOTHING, 1 if edit else 0)
        env.emias.put("result", original, ref)
        await channel.settle()
        assert await channel.shows() == SHOWN


@pytest.mark.parametrize(("clinics", "expected"), [([], SHOWN), (["1.2.3"], NOTHING)])
async def test_threshold_stop_keeps_only_the_files_whose_deletion_it_holds(
    tmp_path: Path, clinics: list[str], expected: str
) -> None:
    def stop(tx: Transaction) -> None:
        stages.set_stage(tx, "result", "observe")
        safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="result", at=0)
        safety_stops.set_scope(tx, *safety_stops.active(tx), ChangeType.DELETES, clinics, "")

    async with delivered("remd-186", tmp_path) as channel:
        await channel.settle()
        await channel.env.database.write(stop)
        channel.env.emias.remove("result", *channel.env.emias.refs("result"))
        await channel.settle()
        assert await channel.shows() == expected


async def test_version_is_not_served_if_its_pair_is_now_another_patients(tmp_path: Path) -> None:
    async with delivered("remd-186", tmp_path) as channel:
        env = channel.env
        env.emias.put("policy", fer_hub.record("policy", policy_number=BORIS, snils=None, first_name="Зоя"))
        await channel.settle()
        await env.link(BORIS)
        assert await channel.shows() == SHOWN
        boris = links.patient_index(env.context.cipher, BORIS)
        await change_pair(env, lambda work, row: work.index_patient(row, boris))
        assert await channel.shows() == NOTHING


async def served(channel: Remd) -> list[bool]:
    return [bool(await channel.register.file(uid)) for uid in channel.register.registered]


@pytest.mark.parametrize(
    ("change", "is_served"),
    [
        (lambda doc: {"observations": [doc["observations"][0] | {"value": 987.6}]}, False),
        (lambda doc: {"conclusion": f"Не {doc['conclusion']}"}, False),
        (lambda _: {"status": "CANCELLED"}, False),
        (lambda doc: {"conclusion": f"{doc['conclusion']}\nПовторить через месяц"}, True),
        (lambda doc: {"observations": [*doc["observations"], {"name": "Цвет", "value": "красный"}]}, True),
        (lambda _: {"issuedAt": "2026-11-21T15:00:00+03:00"}, True),
    ],
    ids=["value", "conclusion", "canceled", "added line", "added row", "issued"],
)
async def test_file_with_corrected_findings_is_never_served_again(
    tmp_path: Path, change: Callable[[Any], Any], is_served: bool
) -> None:
    async with delivered("remd-186", tmp_path) as channel:
        env = channel.env
        await channel.settle()
        (ref,) = env.emias.refs("result")
        env.emias.edit("result", ref, **change(env.emias.doc("result", ref)))
        await Exchange.settle(channel)  # the doctor is away
        assert await served(channel) == [is_served]
        await channel.settle()
        assert await served(channel) == [is_served, True]
        env.emias.edit("result", ref, status="?")
        await channel.settle()
        assert is_served or not (await served(channel))[0]


async def test_file_that_is_corrected_before_remd_fetches_it_is_replaced(tmp_path: Path) -> None:
    async with delivered("remd-186", tmp_path) as channel:
        env = channel.env
        await Exchange.settle(channel)
        await remd.sign_all(env, tmp_path)
        await Exchange.settle(channel)
        assert channel.register.cards
        env.emias.edit("result", *env.emias.refs("result"), conclusion="Ошибка ввода")
        for _ in range(4):
            await channel.settle()
        (file,) = channel.register.registered.values()
        assert "Ошибка ввода".encode() in file
        assert await env.states("result") == {"level": 1}
