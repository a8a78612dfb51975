"""The citizen sees the clinic's current status of a request, and operators learn if that fails."""

from collections.abc import AsyncIterator
from datetime import datetime

import pytest

from medmost.domain import decisions
from medmost.domain.record import BOTH
from medmost.features.daily_work.tasks.schemas import AcceptRecords, ListTasks
from medmost.features.daily_work.tasks.service import accept_records, list_tasks
from medmost.features.reconciliation.audit.compare import Classifier, audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.reconciliation.audit.verify_range import RangeVerifier
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.features.records.conflicts.schemas import ListConflicts, ResolveConflict
from medmost.features.records.conflicts.service import list_conflicts, resolve_conflict
from medmost.store.records import pairs
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.server import app_of
from support.memory.app import MemoryEnv, memory_env
from support.memory.patients import ANNA, register_patients

pytestmark = pytest.mark.slow

RECEIVED, GRANTED, REFUSED, CANCELING, CANCELED, RETURNED = 2, 3, 4, 9, 10, 15


class Desk:
    """One request, with the actions of its applicant and of the clinic's clerk."""

    def __init__(self, env: MemoryEnv, app) -> None:
        self.env = env
        self.app = app
        self.minute = 0
        attributes = [{"name": "policyNumber", "value": ANNA}]
        self.ref = env.gosuslugi.put("request", {"order": {"id": 7, "orderAttributes": attributes}})
        self.add_at_portal(RECEIVED)

    def _row(self, status: int, time_name: str) -> dict:
        self.minute += 1
        at = datetime.fromisoformat(f"2024-11-20T10:{self.minute:02}:00+03:00").isoformat()
        return {"id": self.minute, "statusId": status, "title": f"t{status}", time_name: at}

    def add_at_portal(self, status: int) -> None:
        row = self._row(status, "date")
        rows = [*self.order.get("statuses", ()), row]
        order = self.order | {"statuses": rows, "currentStatusHistoryId": row["id"]}
        self.env.gosuslugi.edit("request", self.ref, order=order)

    @property
    def order(self) -> dict:
        return self.env.gosuslugi.doc("request", self.ref)["order"]

    @property
    def record(self) -> dict:
        return self.env.emias.doc_where("request", "orderId", 7)

    def save(self, rows: list[dict]) -> None:
        header = {"statusId": rows[-1]["statusId"], "statusAt": rows[-1]["at"]}
        self.env.emias.edit("request", self.env.emias.refs("request")[0], history=rows, final=None, **header)

    def decide(self, status: int, comment: str | None = None) -> None:
        row = self._row(status, "at")
        self.save([*self.record["history"], row | {"id": f"e{row['id']}", "comment": comment}])

    def edit(self, **changes) -> None:
        *earlier, last = self.record["history"]
        self.save([*earlier, last | changes])

    def pin_portal(self) -> None:
        """Make the portal store new rows without changing its current status."""
        portal = self.env.gosuslugi
        pinned = {"currentStatusHistoryId": self.order["currentStatusHistoryId"]}
        append = portal._with_new_rows
        portal._with_new_rows = lambda *docs: {"order": append(*docs)["order"] | pinned}

    async def outcome(self) -> tuple[int, str | None, int, list[str]]:
        """Return the portal's status and comment, the clinic's status, and the causes of the tasks."""
        await self.env.synchronize()
        [shown] = [row for row in self.order["statuses"] if row["id"] == self.order["currentStatusHistoryId"]]
        causes = [task.cause for task in await list_tasks(self.app, ListTasks())]
        return shown["statusId"], shown.get("comment"), self.record["statusId"], causes

    async def findings(self) -> list:
        """Return an audit's findings, which an audit in slices must confirm."""
        env = self.env
        report = await audit(
            env.context, env.database, env.systems, ["request"], lambda *_: None, pauses=(0, 0)
        )
        verified = []
        for side in BOTH:
            classifier = Classifier(env.context, env.database, env.systems)
            part = Slice(task="verify", kind="request", side=side.value, since_ms=0, until_ms=2**42)
            await RangeVerifier(env.context, env.database, env.systems[side], classifier, part).verify(0)
            verified += (await classifier.confirm((0, 0))).findings
        assert bool(verified) == bool(report.findings)
        return report.findings


@pytest.fixture
async def desk(tmp_path) -> AsyncIterator[Desk]:
    async with memory_env(tmp_path) as env:
        env.skip_waits()
        await register_patients(env)
        desk = Desk(env, app_of(env, tmp_path))
        await env.synchronize()
        yield desk


async def test_corrections_and_a_deletion_reach_the_citizen(desk) -> None:
    desk.decide(REFUSED, "Нет документов")
    assert await desk.outcome() == (REFUSED, "Нет документов", REFUSED, [])
    for number in range(5):
        desk.edit(statusId=GRANTED, comment=f"Участок {number}")
        assert await desk.outcome() == (GRANTED, f"Участок {number}", GRANTED, [])
    desk.save(desk.record["history"][:-1])
    assert await desk.outcome() == (RECEIVED, None, RECEIVED, [])
    assert (len(desk.order["statuses"]), len(desk.record["history"])) == (8, 1)
    assert await desk.findings() == []


@pytest.mark.parametrize("ending", ["dismissed", "taken back"])
async def test_decision_that_replaces_a_cancellation_has_a_task(desk, ending) -> None:
    desk.decide(GRANTED)
    desk.add_at_portal(CANCELING)
    assert await desk.outcome() == (GRANTED, None, GRANTED, ["replaced_cancellation"])
    assert [row["statusId"] for row in desk.record["history"]] == [RECEIVED, GRANTED, CANCELING]
    if ending == "dismissed":
        [task] = await list_tasks(desk.app, ListTasks())
        assert await accept_records(desk.app, AcceptRecords([], "", task.id, count=1)) == 1
    status = GRANTED if ending == "dismissed" else CANCELED
    desk.decide(status, "Позвонили")
    assert await desk.outcome() == (status, "Позвонили", status, [])


async def test_rejected_repetition_has_a_task_and_is_not_sent_again(desk) -> None:
    desk.decide(REFUSED)
    await desk.outcome()
    attempts = []
    desk.env.gosuslugi.reject_writes("request", when=lambda doc: attempts.append(doc) or True)
    desk.edit(statusId=GRANTED)
    for _ in range(2):
        assert await desk.outcome() == (REFUSED, None, GRANTED, ["refused"])
    assert len(attempts) == 1


@pytest.mark.parametrize(
    ("resolution", "expected", "row_count"),
    [
        ({"take": "gosuslugi"}, (REFUSED, None, REFUSED, []), 5),
        ({"take": "emias"}, (REFUSED, None, GRANTED, ["conflict"]), 6),
        ({"leave": True}, (REFUSED, None, GRANTED, []), 5),
    ],
)
async def test_operator_resolves_repetitions_without_effect(desk, resolution, expected, row_count) -> None:
    desk.decide(REFUSED)
    await desk.outcome()
    desk.pin_portal()
    desk.edit(statusId=GRANTED)
    assert await desk.outcome() == (REFUSED, None, GRANTED, ["conflict"])
    [conflict] = await list_conflicts(desk.app, ListConflicts())
    await resolve_conflict(desk.app, ResolveConflict(id=conflict.id, **resolution))
    assert await desk.outcome() == expected
    assert len(desk.order["statuses"]) == row_count


async def test_status_that_an_earlier_release_left_waits_for_a_repair(desk) -> None:
    env = desk.env
    desk.decide(RETURNED, "Приложите полис")
    await desk.outcome()
    desk.edit(comment="Приложите паспорт")
    await env.engine.poll_once()

    def store_as_in_sync(tx) -> None:
        work = UnitOfWork(tx, env.context, "test")
        for row in work.open_pairs(pairs.ids_in_states(tx, ["request"], ["behind"], 9)):
            decisions.accept_difference(row.pair, "history")
            replan(work, row)
        finish(work)

    await env.database.write(store_as_in_sync)
    assert await desk.outcome() == (RETURNED, "Приложите полис", RETURNED, [])
    findings = await desk.findings()
    assert [list(finding.fields) for finding in findings] == [["history"]]
    await repair(env.context, env.database, env.systems, findings)
    assert await desk.outcome() == (RETURNED, "Приложите паспорт", RETURNED, [])
    assert await desk.findings() == []


async def test_restored_clinic_gets_its_decision_back(desk) -> None:
    env = desk.env
    restore = env.emias.back_up()
    desk.decide(GRANTED, "Вы прикреплены")
    await desk.outcome()
    restore()
    await repair(env.context, env.database, env.systems, await desk.findings())
    assert await desk.outcome() == (GRANTED, "Вы прикреплены", GRANTED, [])
    desk.save(desk.record["history"][:-1])
    assert await desk.outcome() == (RECEIVED, None, RECEIVED, [])
