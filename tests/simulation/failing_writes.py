"""Runs in which Gosuslugi fails every write of a few records for days, while it accepts all others."""

from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from medmost.domain.record import Side
from medmost.features.daily_work.tasks import store as tasks
from medmost.features.records.failed_deliveries.schemas import RetryFailedDeliveries
from medmost.features.records.failed_deliveries.service import retry
from medmost.store.records.outbox import deliveries
from simulation.faults import FAILING_WRITES
from simulation.runner import Plan, Simulation
from simulation.system_apis import Gosuslugi
from simulation.system_model import Doc, Op
from simulation.transport import pair_id_in

HOUR = 3600.0
TASK_SECONDS = 72 * HOUR
RETRY_SECONDS = 900.0
"""The documented times within which a failing write gets a task, and an update or delete is retried."""
SETTLING_SECONDS = 2 * HOUR
"""The time in which the users' last changes reach medmost."""
HOP_SECONDS = 2 * HOUR
"""The clock skips this much at a time, because days of idle loops would take minutes."""
WORK_SECONDS = 20.0
MAX_RECORDS = 2
"""The number of failing records for each collection and operation."""


@dataclass
class FailingRecord:
    op: Op  # the first write that failed
    reports_conflict: bool  # the response is a version conflict instead of status 500
    failed_at: float = 0.0
    retried_at: float | None = None  # the first write after the recovery


class FailingPortal(Gosuslugi):
    """A portal that picks records as medmost writes them. A new record is known by its origin ID."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.failing: dict[tuple[str, str], FailingRecord] = {}
        self.has_recovered = False
        self.simulation: Simulation

    def _create(self, collection: str, body: Doc, key: str | None, origin: str | None) -> None:
        self._fail("create", collection, origin or "")
        super()._create(collection, body, key, origin)

    def _update(
        self, collection: str, ref: str, body: Doc | None, key: str | None, expected: str | None
    ) -> None:
        self._fail("delete" if body is None else "put", collection, ref)
        super()._update(collection, ref, body, key, expected)

    def _fail(self, op: Op, collection: str, name: str) -> None:
        simulation = self.simulation
        # Users often delete a record that fails, so each collection has several.
        similar = [key for key, record in self.failing.items() if (key[0], record.op) == (collection, op)]
        # Every other record of a patient would wait for the create of the policy.
        is_free = len(similar) < MAX_RECORDS and (op, collection) != ("create", "policies")
        if is_free and simulation.faults.triggers(FAILING_WRITES, 0.15):
            reports_conflict = op != "create" and simulation.rng.random() < 0.25
            self.failing.setdefault((collection, name), FailingRecord(op, reports_conflict))
        if (record := self.failing.get((collection, name))) is None:
            return
        if self.has_recovered:
            record.retried_at = record.retried_at or simulation.loop.now
            return
        record.failed_at = simulation.loop.now
        simulation.record_fault(FAILING_WRITES, self.side, collection, "" if op == "create" else name, None)
        raise self.stale() if record.reports_conflict else self.error_response(500, "internal", "x")


class FailingWritesSimulation(Simulation):
    """The failures start during the workload, and end more than three days after it."""

    portal_class = FailingPortal

    def __init__(self, plan: Plan, directory: Path, kill_at: dict[str, int] | None = None) -> None:
        super().__init__(plan, directory, kill_at)
        portal = self.systems["gosuslugi"]
        assert isinstance(portal, FailingPortal)
        self.portal = portal
        portal.simulation = self

    def _stop_faults(self) -> None:
        super()._stop_faults()
        self._pass_days()
        last_attempts_at = self.loop.now
        self.run_for(RETRY_SECONDS)
        listed = self._listed_records()
        for (collection, name), record in self.portal.failing.items():
            if record.failed_at >= last_attempts_at and (collection, name) not in listed:
                self.log.problems.append(f"unnoticed: {collection} {name} fails for days without a task")
        self._check_stop_condition()
        self._recover(listed)

    def _pass_days(self) -> None:
        self.run_for(RETRY_SECONDS)
        end = self.loop.now + SETTLING_SECONDS + TASK_SECONDS
        while self.loop.now < end:
            if self.process is not None and self.process.ready:
                self.process.review_safety_stops()
            self.run_for(WORK_SECONDS)
            if self.process is not None and self.process.ready and self.rng.random() < 0.1:
                self._kill("during the failure")
            self.log.suspensions.append((self.loop.now, self.loop.now + HOP_SECONDS))
            self.loop.jump(HOP_SECONDS)

    def _recover(self, listed: set[tuple[str, str]]) -> None:
        """Check that displayed copies heal without an operator, who then retries the failed creates."""
        self.portal.has_recovered = True
        self.run_for(RETRY_SECONDS)
        for collection, name in sorted(listed):
            record = self.portal.failing[collection, name]
            if record.op != "create" and record.retried_at is None:
                self.log.problems.append(f"not-healed: {collection} {name} is not retried after the recovery")
        for collection, name in sorted(self._listed_records()):
            if self.portal.failing[collection, name].op != "create":
                self.log.problems.append(f"not-healed: {collection} {name} keeps its task after the recovery")
        self._check_stop_condition()
        assert self.process is not None
        app: Any = SimpleNamespace(context=self.process.context)

        def retry_all(tx: Any) -> None:
            ids = [f"{row.pair}.{row.side}" for row in deliveries.list_failed(tx)]
            retry(tx, app, RetryFailedDeliveries(ids))

        self.process.start_task(self.process.database.write(retry_all))

    def _listed_records(self) -> set[tuple[str, str]]:
        """Return the failing records that the task for failed deliveries lists."""
        assert self.process is not None
        now = self.process.context.clock.now()

        def read(tx: Any) -> list[tasks.ItemRefs]:
            problems = {group.problem for group in tasks.groups(tx, now) if group.problem.cause == "dead"}
            problems = {problem for problem in problems if problem.detail == "gosuslugi"}
            return tasks.refs(tx, tasks.Selection(problems, now)) if problems else []

        items = self.process.database.read_sync(read)
        return {
            (collection, name)
            for collection, name in self.portal.failing
            for item in items
            if name == item.refs[Side.GOSUSLUGI] or pair_id_in(f'"{name}'.encode()) == item.pair
        }
