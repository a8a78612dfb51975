"""Random scenarios for the stepped simulation: generating, running and shrinking them."""

from __future__ import annotations

import random
import sqlite3
import tempfile
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from medmost.domain.errors import Fatal, MedmostError, Stale, Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.states import DeliveryState
from medmost.store.records import deliveries
from medmost.sync.rereads.patient_links import read_pending_records
from simulation.stepped_invariants import check_final_state
from simulation.stepped_systems import Behavior
from simulation.stepped_users import CREATED_AT, EDITED, PATIENTS, STATUSES
from simulation.stepped_world import MAPPINGS, InMemoryWorld, Task, World, WorldSnapshot, next_wake
from support.memory.faults import rejection

Action = tuple[str, tuple[int, ...]]
"""An action name and six random numbers that select its arguments.

The numbers are interpreted against the current state, so an action stays valid if shrinking removes others.
"""

WEIGHTS = {
    "create": 6,
    "duplicate": 2,
    "edit": 22,
    "status": 5,
    "row": 4,
    "rekey": 2,
    "move": 2,
    "remove": 3,
    "corrupt": 1,
    "fix": 1,
    "tick": 14,
    "poll": 5,
    "webhook": 12,
    "claim": 12,
    "run": 14,
    "step": 12,
    "commit_results": 8,
    "lose": 10,
    "kill": 5,
    "reject": 3,
    "stale": 4,
    "deny": 1,
    "late": 6,
    "time": 8,
    "restart": 2,
    "resolve_conflict": 3,
    "job": 4,
    "unlink": 1,
    "link": 1,
}

BEHAVIORS: dict[str, Behavior] = {
    "plain": Behavior(),
    "uppercase": Behavior(uppercases=True),
    "strict": Behavior(unique=True, id_only_webhooks=True),
    "no idempotency keys": Behavior(stores_idempotency_keys=False),
    "strict, no idempotency keys": Behavior(stores_idempotency_keys=False, unique=True),
    "replays the current state": Behavior(replays_current_state=True),
    "asynchronous writes": Behavior(async_writes=True),
}
KIND_SETS = (
    ("policy",),
    ("visit", "policy"),
    ("result", "policy"),
    ("request", "policy"),
    ("policy", "visit", "result"),
)


@dataclass(frozen=True)
class Scenario:
    seed: int
    behavior: str
    kinds: tuple[str, ...]
    starts_in_sync: bool
    actions: tuple[Action, ...]

    def describe(self) -> str:
        start = "synchronized" if self.starts_in_sync else "empty"
        head = f"seed {self.seed}: {self.behavior}, {', '.join(self.kinds)}, {start} start"
        return "\n".join([head, *(f"  {action} {numbers}" for action, numbers in self.actions)])


def random_scenario(seed: int, min_actions: int = 40, max_actions: int = 80) -> Scenario:
    rng = random.Random(seed)
    length = rng.randint(min_actions, max_actions)
    # Vary the weights, so that each scenario favors different actions.
    weights = [weight * rng.choice((0.2, 1, 1, 1, 3)) for weight in WEIGHTS.values()]
    names = rng.choices(list(WEIGHTS), weights, k=length)
    actions = tuple((action, tuple(rng.randrange(240) for _ in range(6))) for action in names)
    behavior = rng.choice(list(BEHAVIORS))
    return Scenario(seed, behavior, rng.choice(KIND_SETS), rng.random() < 0.8, actions)


class ScenarioRunner:
    """An interpreter that runs a scenario in a `World`. Each action is a method of the same name."""

    def __init__(self, scenario: Scenario, world: World) -> None:
        self.scenario, self.world = scenario, world

    def synchronize_initial_records(self) -> None:
        for kind in self.scenario.kinds:
            self.create((0, 0, 0, 0, 0, 0), kind)
        self.converge()

    def execute(self) -> None:
        for action, numbers in self.scenario.actions:
            self.world.ledger.trace.append(f"{action} {numbers}")
            getattr(self, action)(numbers)

    # ------------------------------------------------------------ user actions
    def create(self, draws: tuple[int, ...], kind: str | None = None) -> None:
        kind = kind or self.scenario.kinds[draws[0] % len(self.scenario.kinds)]
        side = CREATED_AT[kind][draws[1] % len(CREATED_AT[kind])]
        patient = PATIENTS[draws[2] % len(PATIENTS)]
        fields = self.world.users.new_fields(kind, patient)
        if kind == "visit" and draws[3] % 4 == 0:  # a slot that may already be booked
            fields |= self.world.users.time_slot(back=1)
        self._create_document(kind, side, self.world.users.document(kind, side, fields))

    def _create_document(self, kind: str, side: Side, doc: dict[str, object]) -> None:
        system = self.world.systems[side]
        if system.find_duplicate(kind, doc) is None and not (
            side is Side.EMIAS and kind == "visit" and system._is_slot_taken(doc)
        ):
            system.put(kind, doc)

    def duplicate(self, draws: tuple[int, ...]) -> None:
        """Create a record with the same natural key in the other system."""
        target = self._pick(draws, sides=BOTH)
        if target is None or target[0] in ("request", "result"):
            return
        kind, side, ref = target
        fields = MAPPINGS[kind].read(side, self.world.systems[side].doc(kind, ref)).fields
        key = {name: fields[name] for name in MAPPINGS[kind].kind.key} | (
            {"ends_at": fields["ends_at"]} if kind == "visit" else {}
        )
        new = self.world.users.new_fields(kind, fields["policy_number"], key)
        self._create_document(kind, side.other, self.world.users.document(kind, side.other, new))

    def _pick(self, draws: tuple[int, ...], sides: tuple[Side, ...] = BOTH) -> tuple[str, Side, str] | None:
        side = sides[draws[0] % len(sides)]
        system = self.world.systems[side]
        live = [(kind, side, ref) for kind in self.scenario.kinds for ref in system.refs(kind)]
        target = live[draws[1] % len(live)] if live else None
        rescheduled = target is not None and "movedTo" in system.doc(target[0], target[2])
        return None if rescheduled else target  # users do not edit the old record of a rescheduled visit

    def edit(self, draws: tuple[int, ...]) -> None:
        target = self._pick(draws)
        if target is None:
            return
        kind, side, ref = target
        system, name = self.world.systems[side], EDITED[kind][draws[2] % len(EDITED[kind])]
        system.put(kind, self.world.users.changed(kind, side, ref, system.doc(kind, ref), name), ref)

    def status(self, draws: tuple[int, ...]) -> None:
        """Advance the status of a visit if the transition is valid. A cancellation also sets a reason."""
        target = self._pick(draws)
        if target is None or target[0] != "visit":
            return
        kind, side, ref = target
        system, mapping = self.world.systems[side], MAPPINGS[kind]
        doc, wanted = system.doc(kind, ref), STATUSES[draws[2] % len(STATUSES)]
        current = mapping.read(side, doc).fields["status"]
        if wanted in mapping.kind.field("status").order.get(str(current), ()):
            changes = {"status": wanted} | (
                {"cancel_reason": f"причина {draws[3]}"} if wanted == "cancelled" else {}
            )
            system.put(kind, mapping.write(side, changes, doc), ref)
            self.world.ledger.statuses.setdefault(ref, []).append(wanted)

    def row(self, draws: tuple[int, ...]) -> None:
        target = self._pick(draws)
        if target is not None and target[0] == "request":
            kind, side, ref = target
            system = self.world.systems[side]
            system.put(kind, self.world.users.with_row(side, system.doc(kind, ref), 3 + draws[2] % 3), ref)

    def rekey(self, draws: tuple[int, ...]) -> None:
        """Change the number of a policy or the time of a visit within its existing record."""
        target = self._pick(draws)
        if target is None or target[0] not in ("policy", "visit") or not self._is_paired(*target):
            return
        kind, side, ref = target
        system, mapping, users = self.world.systems[side], MAPPINGS[kind], self.world.users
        changes = (
            {"policy_number": f"77564108342{draws[2]:05d}"}
            if kind == "policy"
            else users.time_slot(back=draws[2] % 2)
        )
        doc = mapping.write(side, changes, system.doc(kind, ref))
        if system.find_duplicate(kind, doc, excluding=ref) is None:
            system.put(kind, doc, ref)

    def move(self, draws: tuple[int, ...]) -> None:
        """Reschedule a visit in EMIAS, which creates a new record and cancels the old one."""
        target = self._pick(draws, sides=(Side.EMIAS,))
        if target is None or target[0] != "visit":
            return
        kind, side, ref = target
        system, mapping = self.world.systems[side], MAPPINGS[kind]
        old = system.doc(kind, ref)
        if mapping.read(side, old).fields["status"] != "booked" or "movedTo" in old:
            return
        changes = {**self.world.users.time_slot(), "comment": mapping.read(side, old).fields["comment"]}
        new = system.put(kind, {**mapping.write(side, changes, old), "movedFrom": ref})
        system.put(kind, {**mapping.write(side, {"status": "cancelled"}, old), "movedTo": new}, ref)

    def _is_paired(self, kind: str, side: Side, ref: str) -> bool:
        query = "SELECT pair FROM alias WHERE kind = ? AND side = ? AND ref = ? AND pair IS NOT NULL"
        return (
            self.world.database.read_sync(lambda tx: tx.execute(query, (kind, side.value, ref)).fetchone())
            is not None
        )

    def remove(self, draws: tuple[int, ...]) -> None:
        target = self._pick(draws)
        if target is not None and target[0] != "request":
            self.world.systems[target[1]].remove(target[0], target[2])

    def corrupt(self, draws: tuple[int, ...]) -> None:
        """Enter a code that no dictionary contains."""
        target = self._pick(draws)
        if target is not None and target[0] in ("policy", "visit"):
            kind, side, ref = target
            name = {
                "policy": {Side.EMIAS: "sex", Side.GOSUSLUGI: "Пол"},
                "visit": {Side.EMIAS: "source", Side.GOSUSLUGI: "Кем записан"},
            }[kind][side]
            self.world.systems[side].edit(kind, ref, **{name: "?"})

    def fix(self, draws: tuple[int, ...]) -> None:
        for side in BOTH:
            for kind in ("policy", "visit"):
                for ref in self.world.systems[side].refs(kind):
                    doc = self.world.systems[side].doc(kind, ref)
                    invalid_fields = [name for name, value in doc.items() if value == "?"]
                    valid_codes = {"sex": "F", "Пол": "Женский", "source": "PORTAL", "Кем записан": "Пациент"}
                    if invalid_fields:
                        self.world.systems[side].edit(
                            kind, ref, **{name: valid_codes[name] for name in invalid_fields}
                        )

    def link(self, draws: tuple[int, ...]) -> None:
        self.world.link(PATIENTS[draws[0] % 3])

    def unlink(self, draws: tuple[int, ...]) -> None:
        self.world.unlink(PATIENTS[draws[0] % 3])
        self.world.ledger.unlinked.add(PATIENTS[draws[0] % 3])

    def resolve_conflict(self, draws: tuple[int, ...]) -> None:
        self.world.resolve_conflict(draws[0], BOTH[draws[1] % 2])

    # ------------------------------------------------------------ workers
    def poll(self, draws: tuple[int, ...]) -> None:
        task = self.world.poll(BOTH[draws[0] % 2], self.scenario.kinds[draws[1] % len(self.scenario.kinds)])
        for _ in range(99 if draws[2] % 2 else draws[3] % 4):
            if not self.world.step(task):
                break

    def tick(self, draws: tuple[int, ...]) -> None:
        """Poll both systems, then start the deliveries that are due."""
        for side in BOTH:
            for kind in self.scenario.kinds:
                self.world.finish(self.world.poll(side, kind))
        self.claim(draws)

    def webhook(self, draws: tuple[int, ...]) -> None:
        """Deliver a random pending webhook. Sometimes it stays pending and is delivered again."""
        webhooks = self.world.pending.webhooks
        if webhooks:
            webhook = webhooks[draws[0] % len(webhooks)]
            if draws[1] % 3:
                webhooks.remove(webhook)
            else:
                self.world.ledger.faults["webhook duplicated"] += 1
            task = self.world.receive_webhook(webhook)
            if draws[2] % 3:
                self.world.finish(task)

    def claim(self, draws: tuple[int, ...]) -> None:
        """Claim due deliveries for either side, and advance each by up to three steps."""
        side = BOTH[draws[0] % 2]
        for task in self.world.deliver(side, 1 + draws[1] % 3) or self.world.deliver(
            side.other, 1 + draws[1] % 3
        ):
            for _ in range(draws[2] % 4):
                if not self.world.step(task):
                    break

    def _task(self, number: int) -> Task | None:
        """Select a running task, preferring a delivery in two cases out of three."""
        requests = [candidate for candidate in self.world.tasks if candidate.request]
        tasks = requests if requests and number % 3 else self.world.tasks
        return tasks[number // 3 % len(tasks)] if tasks else None

    def run(self, draws: tuple[int, ...]) -> None:
        if task := self._task(draws[0]):
            self.world.finish(task)
            if draws[1] % 3:
                self.world.commit_results()

    def step(self, draws: tuple[int, ...]) -> None:
        if task := self._task(draws[0]):
            self.world.step(task)

    def commit_results(self, draws: tuple[int, ...]) -> None:
        self.world.commit_results()

    # ------------------------------------------------------------ faults
    def lose(self, draws: tuple[int, ...]) -> None:
        """Break a connection before the request is sent, while it is in transit or during the response."""
        task = self._waiting(draws)
        if task is None or task.at is None:
            return
        arrived = not (task.at.before and draws[1] % 3 == 0)
        self.world.ledger.faults["lost response" if not task.at.before else "lost request"] += 1
        if task.at.before and arrived and task.at.arrive is not None and self._may_arrive_late(task):
            self.world.in_transit.append(task.at)
        self.world.step(task, Transient("MM-SYS-LOST", "нет ответа", "no response", arrived=arrived))

    def _may_arrive_late(self, task: Task) -> bool:
        """Return whether the request may arrive late.

        For a create, this is safe only with idempotency keys.
        """
        return (
            self.world.behavior.stores_idempotency_keys or task.request is None or task.request.op != "create"
        )

    def _waiting(self, draws: tuple[int, ...], *calls: str) -> Task | None:
        tasks = [
            candidate
            for candidate in self.world.tasks
            if candidate.at and (not calls or (candidate.at.before and candidate.at.call in calls))
        ]
        requests = [
            candidate
            for candidate in tasks
            if candidate.request and candidate.at and candidate.at.call in ("write", "delete")
        ]
        tasks = requests if requests and draws[5] % 3 else tasks
        return tasks[draws[0] % len(tasks)] if tasks else None

    def _fail_request(self, draws: tuple[int, ...], name: str, error: MedmostError, *calls: str) -> None:
        if task := self._waiting(draws, *calls):
            self.world.ledger.faults[name] += 1
            self.world.step(task, error)

    def reject(self, draws: tuple[int, ...]) -> None:
        self._fail_request(
            draws, "rejection", rejection("SIM_INVALID_FIELD", "Не принято"), "write", "delete"
        )

    def stale(self, draws: tuple[int, ...]) -> None:
        if (task := self._waiting(draws, "write", "delete")) and task.request and task.request.op != "create":
            self.world.ledger.faults["stale"] += 1
            self.world.step(task, Stale("MM-SYS-STALE", "изменилась", "version changed"))

    def deny(self, draws: tuple[int, ...]) -> None:
        task = self._waiting(draws, "write", "delete", "find", "read")
        if task and task.request:
            self.world.ledger.faults["denied"] += 1
            self.world.step(task, Fatal("MM-SYS-CREDENTIALS", "не приняты", "not accepted"))

    def kill(self, draws: tuple[int, ...]) -> None:
        if task := self._task(draws[0]):
            self.world.ledger.faults["worker died"] += 1
            self.world.drop(task, leaves=draws[1] % 2 == 0)

    def late(self, draws: tuple[int, ...]) -> None:
        if self.world.in_transit:
            self.world.arrive(self.world.in_transit[draws[0] % len(self.world.in_transit)])

    def time(self, draws: tuple[int, ...]) -> None:
        self.world.advance_time((0.3, 2.0, 6.0, 21.0, 26.0, 400.0)[draws[0] % 6], list(draws[1:]))

    def restart(self, draws: tuple[int, ...]) -> None:
        self.world.ledger.faults["restart"] += 1
        self.world.restart(list(draws))

    def job(self, draws: tuple[int, ...]) -> None:
        if self.world.pending.jobs:
            job = self.world.pending.jobs.pop(draws[0] % len(self.world.pending.jobs))
            if draws[1] % 4:
                job.apply()

    # ------------------------------------------------------------ convergence
    def converge(self) -> int:
        """Poll and deliver without faults until nothing is due. Return the number of medmost's writes."""
        world = self.world
        for task in list(world.tasks):
            world.finish(task)
        world.commit_results()
        world.advance_time(world.context.deadline + 1, [0, 0])
        while world.pending.jobs:
            world.pending.jobs.pop(0).apply()
        for _ in range(40):
            before = self._writes()
            world.pending.webhooks.clear()
            for side in BOTH:
                for kind in self.scenario.kinds:
                    world.finish(world.poll(side, kind))
            pending_reads = read_pending_records(world.context, world.database, world.pollers)
            world.finish(world.start_task("pending records", pending_reads))
            busy = self._deliver_all() and not world.only_blocked_pending()
            if not busy and before == self._writes():
                return before
            world.clock.at += 700.0
        raise AssertionError("no convergence")

    def _deliver_all(self) -> bool:
        busy = False
        for _ in range(60):
            started = [task for side in BOTH for task in self.world.deliver(side, 64)]
            for task in started:
                self.world.finish(task)
            self.world.commit_results()
            while self.world.pending.jobs:
                self.world.pending.jobs.pop(0).apply()
            if started:
                busy = True
                continue
            busy = busy or bool(self.world.database.read_sync(deliveries.pending)[DeliveryState.DUE])
            wake = self.world.database.read_sync(next_wake)
            if wake is None:
                return busy
            busy = True
            self.world.clock.at = max(self.world.clock.at + 1.0, wake)
        raise AssertionError("no convergence: deliveries remain due")

    def _writes(self) -> int:
        return sum(len(system.written()) for system in self.world.systems.values())


@dataclass
class ScenarioResult:
    problems: list[str]
    faults: Counter[str]
    trace: list[str]
    steps: int
    writes: int

    @property
    def category(self) -> str:
        return self.problems[0].partition(":")[0] if self.problems else ""


Starts = dict[tuple[str, tuple[str, ...]], WorldSnapshot]
"""The worlds after the initial synchronization, which depends only on the behavior and the kinds."""


def run_scenario(scenario: Scenario, starts: Starts | None = None) -> ScenarioResult:
    """Run a scenario, let the systems converge and check the invariants.

    Scenarios that receive the same `starts` share their initial synchronization.
    """
    start_key = (scenario.behavior, scenario.kinds)
    snapshot = starts.get(start_key) if starts and scenario.starts_in_sync else None
    world = snapshot.restore() if snapshot else InMemoryWorld(BEHAVIORS[scenario.behavior])
    runner, problems, writes = ScenarioRunner(scenario, world), [], 0
    try:
        if scenario.starts_in_sync and snapshot is None:
            runner.synchronize_initial_records()
            if starts is not None:
                starts[start_key] = WorldSnapshot(world)
        runner.execute()
        world.ledger.trace.append("converge")
        runner.converge()
        problems = check_final_state(world)
        writes = runner._writes()
        world.clock.at += 86400.0
        runner.converge()
        if not problems and runner._writes() != writes:
            problems = ["echo: writes after convergence"]
    except AssertionError as failure:
        problems = [*world.ledger.problems, str(failure)]
    except (sqlite3.Error, Fatal, KeyError, RuntimeError, TypeError, ValueError, AttributeError) as error:
        problems = [f"raised: {type(error).__name__} {error}"]
    finally:
        world.close()
    return ScenarioResult(problems, world.ledger.faults, world.ledger.trace, len(scenario.actions), writes)


def shrink(scenario: Scenario, fails: Callable[[Scenario], bool], tries: int = 400) -> Scenario:
    """Return a shorter scenario that still fails, by removing progressively smaller runs of actions."""
    size = max(1, len(scenario.actions) // 2)
    while size and tries:
        start, smaller = 0, False
        while start < len(scenario.actions) and tries:
            candidate = Scenario(
                scenario.seed,
                scenario.behavior,
                scenario.kinds,
                scenario.starts_in_sync,
                scenario.actions[:start] + scenario.actions[start + size :],
            )
            tries -= 1
            if fails(candidate):
                scenario, smaller = candidate, True
            else:
                start += size
        if not smaller:
            size //= 2
    return scenario


def memory_directory() -> tempfile.TemporaryDirectory[str]:
    """Return a temporary directory, in memory if possible, because the simulation needs no durability."""
    memory = Path("/dev/shm")  # noqa: S108  # a private directory is created inside it
    return tempfile.TemporaryDirectory(prefix="medmost-history-", dir=memory if memory.is_dir() else None)
