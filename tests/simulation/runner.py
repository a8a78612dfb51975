"""One run of the whole-engine simulation: two systems, their users, a medmost process and injected faults.

A run has three phases. First, users change records while faults occur. Then the faults stop, and the systems
must converge within a time limit. Finally, the run checks that idle systems receive no writes and that erased
patients leave no data behind and are shown only true visits. Every random choice is derived from the seed.
"""

import asyncio
import base64
import hashlib
import hmac
import random
import shutil
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import orjson

from simulation import medmost_process
from simulation.documents import (
    BOTH,
    COLLECTIONS,
    KIND,
    OTHER,
    PERSONAL,
    RARE_FIELD,
    TRACKED_FIELDS,
    get,
    natural_key,
    normalize_value,
    patient_of,
)
from simulation.effect_log import EffectLog
from simulation.erased_visits import ErasedVisits
from simulation.faults import (
    CARD_EVENTS,
    FAILING_WRITES,
    IDENTITY_EVENTS,
    LONG_FAULTS,
    ON_REQUEST,
    PROCESS_FAULTS,
    RELEASE,
    RESTORE_EVENTS,
    SHORT_FAULTS,
    UNTIDY,
    WEBHOOK_FAULTS,
    FaultInjector,
)
from simulation.invariants import check_final_state, describe_backlog, is_drained
from simulation.loop import NoProgress, SimLoop
from simulation.medmost_process import Process, database_template, dump_state, pending_deliveries
from simulation.runaway import CommitCounter, interrupt_endless_step, looping_commits
from simulation.system_apis import Emias, Gosuslugi
from simulation.system_model import EPOCH, Effect, Rules, StoredRecord, SystemModel
from simulation.transport import pair_id_in
from simulation.workload import Users

SIGN_KEY = base64.b64decode(medmost_process.SECRET[6:] + "==")
CONVERGENCE_TIMEOUT = 3600.0
"""The virtual time allowed for convergence after faults stop. It covers two polls and the maximum backoff."""

ASYNC_WRITE_TIMEOUT = 4200.0
"""Additional time if a system responds with 202, because medmost waits an hour for a missing result."""

ERASE_ONE_IN = 4
"""One in this many patients is erased at the end of a run."""

PAUSE_SECONDS = 60.0
"""How long an operator leaves a system paused."""


@dataclass(frozen=True)
class Plan:
    """The parameters of a run."""

    seed: int
    actions: int = 400
    actions_per_second: float = 2.0
    patients: int = 8
    collections: tuple[str, ...] = COLLECTIONS
    poll_interval: tuple[float, float] = (20.0, 60.0)
    fault_level: float = 1.0
    idle_seconds: float = 400.0
    fault_free: bool = False  # disables random faults
    forced_faults: tuple[str, ...] = ()  # always enabled; repeating a name multiplies its rate
    forced_rate: float = 1.0  # the base rate of forced faults
    rules: tuple[str, ...] = ()  # forced system behavior: "accepts later", "doubles" or "many pages"
    # The request timeout in seconds. Leases, restart delays and retries scale with it.
    deadline: float = 20.0
    # Seconds between creating the initial records and starting medmost. A poll's overlap must not reach them.
    initial_age: float = 0.0
    in_sync_share: float = 0.0  # share of initial policies that already match in both systems
    busy: bool = False  # skip actions that have no effect, and resolve conflicts sooner
    convergence_timeout: float = CONVERGENCE_TIMEOUT
    reopens: bool = False  # staff take back cancellations and attendances
    forwards: bool = False  # `legal.unlinked_bookings` is `forward` instead of `decline`
    quick_seconds: float = 0.0  # `poll.quick`


COLLECTION_SETS = (
    ("policies",),
    ("policies", "visits"),
    ("policies", "results", "organizations"),
    ("policies", "requests"),
    ("policies", "visits", "vaccinations"),
    COLLECTIONS,
)


def random_plan(seed: int, actions: int = 400) -> Plan:
    """Return the default plan for a seed."""
    rng = random.Random(f"plan {seed}")
    return Plan(
        seed,
        actions=actions,
        actions_per_second=rng.choice((0.5, 2.0, 2.0, 6.0)),
        patients=rng.choice((3, 8, 20)),
        collections=rng.choice(COLLECTION_SETS),
        poll_interval=rng.choice(((20.0, 60.0), (20.0, 60.0), (300.0, 900.0))),
        fault_level=rng.choice((0.5, 1.0, 2.0)),
    )


MASS_DELETION_PLAN: dict[str, Any] = {
    "patients": 60,
    "collections": ("policies", "visits"),
    "forced_faults": ("mass deletion",),
}
"""Plan overrides that create enough records to trigger the mass deletion safety stop."""


def campaign_plan(seed: int) -> Plan:
    """Return a long plan for `make simulate`, with enough records that most changes are synchronized."""
    rng = random.Random(f"campaign {seed}")
    plan = replace(
        random_plan(seed, 900),
        actions_per_second=rng.choice((4.0, 6.0, 12.0)),
        patients=rng.choice((20, 40, 60)),
        fault_level=rng.choice((0.1, 0.1, 0.3, 0.3, 1.0)),
        idle_seconds=60.0,
        busy=True,
        initial_age=900.0,
        in_sync_share=0.3,
        forced_faults=("new policy",) if seed % 3 == 0 else (),
        quick_seconds=5.0 if seed % 7 == 6 else 0.0,
    )
    if seed % 20 in (2, 12):
        return replace(plan, forced_faults=(SHORT_FAULTS if seed % 20 == 2 else LONG_FAULTS,))
    if seed % 10 in (3, 7):
        return replace(
            plan, forced_faults=rng.choice([RESTORE_EVENTS, *((name,) for name in RESTORE_EVENTS)])
        )
    if seed % 20 == 18:
        return replace(plan, forced_faults=(UNTIDY,))
    if seed % 20 == 8:
        return replace(plan, forced_faults=(FAILING_WRITES,))
    if seed % 10 in (5, 9):
        return replace(plan, forced_faults=IDENTITY_EVENTS + (CARD_EVENTS if seed % 10 == 9 else ()))
    if seed % 10 == 0:
        return replace(plan, **MASS_DELETION_PLAN)
    plan = replace(plan, forwards=seed % 10 in (1, 6), reopens=seed % 10 in (4, 6))
    return replace(plan, forced_faults=ON_REQUEST) if seed % 3 == 1 else plan


def silent_plan(seed: int) -> Plan:
    """Return a plan with a clinic that does not announce its changes. Odd seeds have long faults."""
    return replace(random_plan(seed), forced_faults=(LONG_FAULTS if seed % 2 else SHORT_FAULTS,))


@dataclass
class RunResult:
    """The violations and statistics of a run."""

    plan: Plan
    problems: list[str]
    synced: Counter[str]
    actions: Counter[str]
    faults: Counter[str]
    coverage: Counter[tuple[str, str]]
    steps: int
    seconds: float
    writes: int
    digest: str
    lags: list[float]
    points: int = 0
    quick_reads: int = 0  # those that have succeeded

    @property
    def category(self) -> str:
        return self.problems[0].partition(":")[0] if self.problems else ""


StopCondition = Callable[[list[str]], bool]
"""A function that receives the violations recorded so far, and returns whether they are sufficient."""


class _Stopped(Exception):
    """Raised to end a run whose stop condition is met, or whose engine has raised an exception."""


class Simulation:
    """The systems, users and medmost process of one run, on a shared event loop."""

    process_class = Process
    log_class = EffectLog
    portal_class: type[Gosuslugi] = Gosuslugi
    clinic_class: type[Emias] = Emias
    stop_when: StopCondition | None = None

    def __init__(self, plan: Plan, directory: Path, kill_at: dict[str, int] | None = None) -> None:
        self.plan = plan
        self.seed = plan.seed
        self.directory = directory
        self.rng = random.Random(f"town {plan.seed}")
        self.loop = SimLoop(random.Random(f"loop {plan.seed}"), shuffles=plan.seed % 4 != 0)
        self.faults = (
            FaultInjector.without_faults(random.Random(0))
            if plan.fault_free
            else FaultInjector.from_seed(random.Random(f"weather {plan.seed}"), plan.fault_level)
        )
        self.faults.rates |= {
            name: plan.forced_rate * times for name, times in Counter(plan.forced_faults).items()
        }
        if not plan.fault_free and random.Random(f"release {plan.seed}").random() < 0.25:
            self.faults.rates.setdefault(RELEASE, 1.0)
        self.log = self.log_class()
        self.log.forwards = plan.forwards
        self.collections = plan.collections
        self.poll_interval = plan.poll_interval
        self.kinds = [KIND[name] for name in COLLECTIONS if name in plan.collections]
        self.in_flight = self.rng.choice((4, 16, 64))
        self.per_minute = 60_000
        self.clock_skew = 0.0
        self.trace = hashlib.blake2b(digest_size=16)
        self.event_log: list[str] | None = None
        self.systems: dict[str, SystemModel] = {}
        for cls in (self.portal_class, self.clinic_class):
            system = cls(self.loop.time, self._rules(cls.side), natural_key)
            system.on_effect = self._on_effect
            system.defer = lambda apply_write: self.loop.schedule(
                self.rng.random() * self.rng.choice((20.0, 20.0, 1500.0)), apply_write
            )
            self.systems[cls.side] = system
        numbers = [f"77564108341{n:05d}" for n in range(plan.patients + 1)]
        self.patients = tuple(numbers)
        self.log.identifiers |= set(numbers)
        self.users = Users(self, random.Random(f"people {plan.seed}"))
        self.process: Process | None = None
        self.owners = 0
        self.copy: Path | None = None
        self.outages: dict[tuple[str, str], float] = {}  # (system, scope) -> end time
        self.kill_at = kill_at or {}
        self.points: Counter[str] = Counter()
        self.quick_reads: Counter[str] = Counter()  # by outcome
        self.commits = CommitCounter()
        self.kills: list[str] = []
        self.pending_kill: str | None = None
        self.pending_webhooks = 0
        self.untouched_records: set[tuple[str, str, str]] = set()  # records that users never edit
        self.quiet_since = -1.0
        self.stopped_until = 0.0  # the restart time after a long shutdown
        self.loop.on_step = self._on_step
        self.loop.on_work = self._on_work
        self.path.write_bytes(database_template())
        medmost_process.create_patient_keys(directory)
        medmost_process.set_webhook_clock(lambda: EPOCH + self.loop.now + self.clock_skew)
        medmost_process.capture_logs(self.log.lines.append)

    @property
    def path(self) -> Path:
        return self.directory / "state.sqlite"

    def _rules(self, side: str) -> Rules:
        rng = random.Random(f"rules {side} {self.seed}")
        fault_free = self.plan.fault_free
        async_probability = 0.02 if self.plan.busy else 0.1  # a missing result costs two simulated hours
        rules = Rules(
            uppercases=side == "emias" and rng.random() < 0.25,
            trims=rng.random() < 0.3,
            async_writes=side == "emias" and rng.random() < async_probability and not fault_free,
            unique=rng.random() < 0.75,
            max_page_size=rng.choice((3, 7, 50)),
            token_lifetime=rng.choice((120.0, 600.0, 3600.0)),
            skew=0.0 if fault_free else rng.choice((0.0, 0.0, -7.0, 40.0, 3600.0)),
            id_only_webhooks=rng.random() < 0.3,
        )
        rules.async_writes |= side == "emias" and "accepts later" in self.plan.rules and not fault_free
        rules.unique &= "doubles" not in self.plan.rules
        if "many pages" in self.plan.rules:
            rules.max_page_size = 3
        return rules

    # ------------------------------------------------------------ phases of a run
    def run(self, stop_when: StopCondition | None = None) -> RunResult:
        """Run all phases, or only until the recorded violations satisfy `stop_when`."""
        self.stop_when = stop_when
        problems: list[str] = []
        asyncio._set_running_loop(self.loop)  # the loop is stepped manually
        hooks = sys.get_asyncgen_hooks()
        # Do not finalize the generators of killed processes.
        sys.set_asyncgen_hooks(finalizer=lambda _: None)
        try:
            with interrupt_endless_step(self.loop):
                problems = self._run_phases()
        except NoProgress as error:
            problems = [f"out-of-sync: {error}"]
        except _Stopped:
            pass  # the violations are in the log
        finally:
            asyncio._set_running_loop(None)
            sys.set_asyncgen_hooks(*hooks)
        problems = [
            *[f"raised: {message}" for message in self.loop.errors[:3]],
            *self.log.problems,
            *problems,
        ]
        writes = self.log.writes
        self._close()
        return RunResult(
            self.plan,
            list(dict.fromkeys(problems)),
            self.log.synced,
            self.log.actions,
            self.faults.counts,
            self.faults.coverage,
            self.loop.steps,
            self.loop.now,
            writes,
            self.trace.hexdigest(),
            self.log.lags,
            quick_reads=self.quick_reads["done"],
        )

    def _run_phases(self) -> list[str]:
        self._create_initial_records()
        if self.plan.initial_age:
            self.loop.jump(self.plan.initial_age)
            self.untouched_records = {
                (side, name, ref)
                for side, system in self.systems.items()
                for name in self.collections
                for ref in system.live_refs(name)[::4]
            }
        self.start()
        if self.plan.in_sync_share:  # an edit before the first poll would cause a legitimate conflict
            self.run_for(15.0)
        self._run_workload()
        self.faults.enabled = False
        self._stop_faults()
        return (
            self._check_convergence()
            or self._check_idle()
            or self._check_files_for_leaks()
            or self._check_erasure()
        )

    def _create_initial_records(self) -> None:
        """Create the records that exist before medmost starts, in one system or in both."""
        for number in self.patients:
            side = self.rng.choice(BOTH)
            ref = self.users.create("policies", number, side)
            if ref is not None and self.plan.in_sync_share and self.rng.random() < self.plan.in_sync_share:
                self.users.copy_policy(self.systems[side], ref)
            if self.faults.triggers("shared policy number", 0.3):
                other_system = self.systems[OTHER[side]]
                # The commit is delayed, so a search by number finds the record but a list does not.
                other_system.commit_lag = self.rng.choice((0.0, 30.0))
                self.users.create_patient_with_same_number(other_system, number)
                other_system.commit_lag = 0.0
                self.record_fault("shared policy number", OTHER[side], "policies", "", None)
        count = 30 if "many pages" in self.plan.rules else self.rng.choice((0, 5, 20))
        for _ in range(count + 2 * self.plan.patients * self.plan.busy):
            self.users.create_record()

    def start(self) -> None:
        if (
            self.process is not None
            and not self.process.main.done()
            and self.process.owner not in self.loop.dead
        ):
            return
        if self.loop.now < self.stopped_until:
            self.loop.schedule(self.stopped_until - self.loop.now, self.start)
            return
        if self.process is not None and self.process.owner not in self.loop.dead:
            self.process.kill()  # it ended with an unexpected exception and still locks the database
        self.owners += 1
        self.process = self.process_class(self, self.owners, self.path)
        if self.owners == 1:
            self.loop.schedule(1.0, self._create_initial_links)

    def _create_initial_links(self) -> None:
        if self.process is None or not self.process.ready:
            self.loop.schedule(1.0, self._create_initial_links)
            return
        for number in self.patients[:-1]:
            self.process.link(number)

    def _run_workload(self) -> None:
        self._next_action(self.plan.actions)
        self._next_fault()
        self._next_decision()
        if RELEASE in self.faults.rates and "policies" in self.collections:
            self.loop.schedule(self.rng.choice((8.0, 16.0)), self.release)
        if "paused by an operator" in self.faults.rates:
            self._resume_paused_systems()
        while self._workload_running:
            self._step()
            if self.log.problems:
                self._check_stop_condition()

    def _step(self) -> None:
        self.loop._run_once()
        if self.loop.errors:
            raise _Stopped(self.loop.errors[0])
        if self.commits.is_looping and self.process is not None and self.process.ready:
            raise looping_commits(pending_deliveries(self.process.database))

    def _check_stop_condition(self) -> None:
        if self.stop_when is not None and self.stop_when(self.log.problems):
            raise _Stopped

    _workload_running = True

    def _next_action(self, remaining: int) -> None:
        if remaining <= 0:
            self._workload_running = False
            return
        for system in self.systems.values():
            system.commit_lag = self.rng.random() * 60 if self.faults.triggers("committed late", 0.2) else 0.0
            if system.commit_lag:
                self.record_fault("committed late", system.side, "", "", None)
        self.users.perform_action()
        rate = self.plan.actions_per_second / (10.0 if self.plan.busy and self._is_sync_blocked() else 1.0)
        rate /= 10.0 if self.plan.busy and self.loop.now < self.stopped_until else 1.0
        self.loop.schedule(self.rng.expovariate(rate), self._next_action, remaining - 1)

    def _is_sync_blocked(self) -> bool:
        """Return whether synchronization is blocked. Users then slow down, or they would overwrite most
        edits.
        """
        process = self.process
        now = self.loop.now
        if process is None or not process.ready or self.loop.frozen.get(process.owner, 0.0) > now:
            return True
        if self.log.paused:
            return True
        return any(until > now for (_, scope), until in self.outages.items() if scope in ("", "writes"))

    def _next_decision(self) -> None:
        if not self._workload_running:
            return
        if self.process is not None and self.process.ready:
            draw = self.rng.random()
            side = self.rng.choice(BOTH)
            self.process.review_safety_stops()
            self.process.resolve_conflict(draw, side)
            if self.faults.triggers("two operators decide", 0.5):
                self.record_fault("two operators decide", "emias", "", "", None)
                self.process.resolve_conflict(draw, OTHER[side])
        pause = 3.0 if self.plan.busy else 20.0
        self.loop.schedule(pause + self.rng.random() * pause, self._next_decision)

    def _stop_faults(self) -> None:
        """End all outages and correct invalid records. Clock skew remains."""
        self.outages.clear()
        self.loop.frozen.clear()
        if self.systems["emias"].renames_field:
            self._roll_back_release()
        while self.users.invalid_records:
            self.users.fix_invalid_record()
        for ref in list(self.users.typos):
            self.users.correct_typo(ref)
        for system in self.systems.values():
            system.commit_lag = 0.0
        self.start_soon(0.1)

    def run_for(self, seconds: float) -> None:
        end = self.loop.now + seconds
        marker = self.loop.schedule(seconds, lambda: None)
        while self.loop.now < end:
            self._step()
        marker.cancel()
        self._check_stop_condition()

    def _check_convergence(self) -> list[str]:
        """Run until all invariants hold. If the timeout expires first, return the violations of the last
        check.
        """
        started = self.loop.now
        problems = ["out-of-sync: the invariants were never checked"]
        timeout = self.plan.convergence_timeout + (
            ASYNC_WRITE_TIMEOUT if any(system.rules.async_writes for system in self.systems.values()) else 0.0
        )
        pause = min(30.0, self.poll_interval[0], self.plan.deadline)
        while self.loop.now - started < timeout:
            self.run_for(pause)
            pause = min(1.1 * pause, 300.0)  # back off if convergence is slow
            if self.process is None or not self.process.ready or self.pending_webhooks:
                continue
            self.process.review_safety_stops()
            # The operator's decisions can release records, so apply them before the check.
            self.run_for(0.1)
            if not self.process.ready or not is_drained(pending_deliveries(self.process.database)):
                continue
            problems = self._check_invariants()
            if not problems or any(problem.endswith(" in a log line") for problem in problems):
                return problems  # waiting cannot remove a line from the log
        if self.process is None or not self.process.ready:
            return ["out-of-sync: medmost is not running"]
        return self._check_invariants() or [
            (
                f"out-of-sync: {timeout:.0f} s after the last fault: "
                f"{describe_backlog(dump_state(self.process.database))}"
            )
        ]

    def _check_invariants(self) -> list[str]:
        assert self.process is not None
        snapshot = dump_state(self.process.database)
        return check_final_state(
            self.log,
            self.systems,
            snapshot,
            self.collections,
            fault_free=self.plan.fault_free and not self.plan.forced_faults,
        )

    def _check_idle(self) -> list[str]:
        """Check that no writes occur while the systems are idle."""
        before = self.log.writes
        self.run_for(self.plan.idle_seconds)
        assert self.process is not None
        # A rejected create is retried if its record is read again, for example after a field hold.
        is_retrying = not is_drained(pending_deliveries(self.process.database))
        problems = self._check_convergence() if is_retrying else self._check_invariants()
        if self.log.writes != before:
            return [f"echo: {self.log.writes - before} writes after the systems were in sync"]
        return problems

    def _check_files_for_leaks(self) -> list[str]:
        """Check that no file in the run's directory contains a patient identifier in plain text."""
        names = {name: name.encode() for name in self.log.identifiers}
        files = [
            (file.name, file.read_bytes().replace(bytes(64), b"\0"))  # most pages are nearly empty
            for file in sorted(self.directory.iterdir())
            if file.is_file()
        ]
        return [
            f"leaked: {name} in {file}"
            for file, text in files
            for name, encoded in names.items()
            if encoded in text
        ]

    def _check_erasure(self) -> list[str]:
        """Erase some patients and check that their data is gone, even after the systems report it again.

        The check decrypts copies of the database from before and after the erasure with all remaining keys.
        """
        if not self.plan.idle_seconds:
            return []
        assert self.process is not None
        erased = {self.log.current_number(number) for number in self.patients[::ERASE_ONE_IN]}
        values = self._values_entered_for(erased)
        before = shutil.copy(self.path, self.directory / "before.sqlite")
        pairs = dump_state(self.process.database)["pairs"]
        for patient in sorted(filter(None, erased)) + self._previous_numbers(erased):
            self.process.erase(patient)
        self.run_for(1.0)
        self._kill("erased")
        for system in self.systems.values():
            for collection in self.collections:
                for ref in system.live_refs(collection):
                    doc = system.doc(collection, ref)
                    if self.log.current_number(patient_of(system.side, collection, doc)) in erased:
                        system.user_update(collection, ref, doc)
        self.run_for(2 * self.plan.deadline + 2 * self.poll_interval[1])
        problems = self._check_erased_visits(erased - {None}, pairs) if "visits" in self.collections else []
        values |= self._values_entered_for(erased)
        after = shutil.copy(self.path, self.directory / "after.sqlite")
        problems += self._check_files_for_leaks()
        return problems + [
            f"not-erased: {value} of an erased patient in {file.name}"
            for file in (before, after)
            for text in [medmost_process.decrypted_contents(file)]
            for value in sorted(values)
            if orjson.dumps(value) in text
        ]

    def _check_erased_visits(self, patients: set[Any], pairs: list[Any]) -> list[str]:
        """Change the visits of the erased patients, and wait until each change has been answered."""
        visits = ErasedVisits(self, patients, pairs)
        visits.play()
        deadline = self.loop.now + self.plan.convergence_timeout + ASYNC_WRITE_TIMEOUT
        while True:
            self.run_for(self.poll_interval[1])
            problems = list(visits.violations())
            if not problems or self.loop.now >= deadline:
                return problems
            if self.process is not None and self.process.ready:
                self.process.review_safety_stops()

    def _previous_numbers(self, patients: set[str | None]) -> list[str]:
        """Return previous numbers that medmost may be unable to attribute, so the patient must name them.

        That is the case if one of the two policies is held, or if they have different last names.
        """
        assert self.process is not None
        snapshot = medmost_process.dump_state(self.process.database)
        emias = self.systems["emias"]
        held = {row[7] for row in snapshot["pairs"] if row[2] in ("quarantined", "ambiguous")}
        policies = {ref: emias.doc("policies", ref) for ref in emias.live_refs("policies")}
        numbers = []
        for old, new in sorted(self.log.renamed.items()):
            refs = [ref for ref, doc in policies.items() if doc["policyNumber"] in (old, new)]
            if new in patients and (held & {*refs} or len({policies[ref]["lastName"] for ref in refs}) > 1):
                numbers.append(old)
        return numbers

    def _values_entered_for(self, patients: set[str | None]) -> set[str]:
        """Return the policy numbers of these patients and all values that users entered only for them."""
        values = {number for number in self.log.identifiers if self.log.current_number(number) in patients}
        for system in self.systems.values():
            for effect in system.effects:
                for tracked in TRACKED_FIELDS.get(effect.collection, ()):
                    value = get(effect.after or {}, tracked.at(system.side))
                    entry = self.log.tokens.get(normalize_value(tracked.value_type, value) or "")
                    if (
                        entry is not None
                        and not entry.later
                        and self.log.current_number(entry.patient) in patients
                    ):
                        values.add(str(value))
        return values

    def _close(self) -> None:
        if self.process is not None:
            self.process.database.disconnect()
        self.loop.dead |= set(range(1, self.owners + 1))
        self.loop.close_tasks()
        self.loop.close()

    # ------------------------------------------------------------ process and system faults
    def _on_step(self, owner: int) -> bool:
        self.points["step"] += 1
        if self.kill_at and self.points["step"] == self.kill_at.get("step"):
            return self._kill("step")
        if self.pending_kill is not None and self.rng.random() < 0.02:
            return self._kill(self.pending_kill)
        return False

    def _on_work(self, owner: int, writes: bool, before: bool) -> bool:
        if not writes:
            return False
        if before:
            self.commits.add(self.loop.now)
        name = "before a commit" if before else "after a commit"
        return self.maybe_kill(owner, name)

    def maybe_kill(self, owner: int, point: str) -> bool:
        """Kill the process if a fault is due at this crash point. Return whether the process is dead."""
        if self.process is None or owner != self.process.owner:
            return owner in self.loop.dead
        self.points[point] += 1
        if self.kill_at and self.points[point] == self.kill_at.get(point):
            return self._kill(point)
        event = "killed at a commit" if "commit" in point else "killed at a call"
        if self.faults.triggers(event, 0.0006):
            self.record_fault(event, "emias", "", "", None)
            return self._kill(point)
        if (
            not self.process.ready
            and self.owners > 1
            and self.faults.triggers("killed while recovering", 0.02)
        ):
            self.record_fault("killed while recovering", "emias", "", "", None)
            return self._kill(point)
        return False

    def _kill(self, point: str) -> bool:
        assert self.process is not None
        self.kills.append(point)
        self.pending_kill = None
        self.record_event(f"killed {point}")
        self.process.kill()
        self.start_soon(self.rng.choice((0.5, 3.0, 2 * self.plan.deadline)))
        return True

    def start_soon(self, seconds: float) -> None:
        self.loop.schedule(seconds, self.start)

    def on_process_exit(self, process: Process, code: str) -> None:
        """Restart medmost after a graceful shutdown or a fatal error."""
        self.record_event(f"ended {code}")
        if process is self.process:
            process.kill()
            self.start_soon(self.rng.choice((0.5, 5.0)))

    def _next_fault(self) -> None:
        if not self._workload_running:
            return
        for name in PROCESS_FAULTS:
            # A full disk needs a higher rate to occur often enough.
            if self.faults.triggers(name, 0.15 if name == "disk full" else 0.06):
                self._inject_fault(name)
        self.loop.schedule(10.0, self._next_fault)

    def _inject_fault(self, name: str) -> None:
        process = self.process
        side = self.rng.choice(BOTH)
        rng = self.rng
        if process is None or not process.ready:
            return
        if name in ("killed at a commit", "killed at a call", "killed while recovering", "committed late"):
            return  # these faults are injected elsewhere
        self.record_fault(name, side, "", "", None)
        if name == "killed":
            self.pending_kill = "await"
        elif name in ("graceful restart", "long shutdown") and process.stop is not None:
            process.stop.set()
            if name == "long shutdown":  # longer than the polling overlap and all webhook retries
                self.stopped_until = self.loop.now + rng.choice((200.0, 900.0))
        elif name == "process suspended":
            resume_at = self.loop.now + rng.choice((30.0, 90.0, 600.0))
            self.log.suspensions.append((self.loop.now, resume_at))
            self.loop.frozen[process.owner] = resume_at
        elif name == "loop blocked":
            blocked = rng.choice((5.0, 30.0, 70.0))
            self.log.suspensions.append((self.loop.now, self.loop.now + blocked))
            self.loop.jump(blocked)
        elif name == "disk full":
            process.database.failing_writes = rng.choice((1, 3, 20))
        else:
            self._inject_system_fault(name, side)

    def _inject_system_fault(self, name: str, side: str) -> None:
        rng = self.rng
        if name == "system down":
            self.outages[side, ""] = self.loop.now + rng.choice((5.0, 60.0, 200.0))
        elif name == "writes unavailable":
            self.outages[side, "writes"] = self.loop.now + rng.choice((30.0, 120.0))
        elif name == "one kind down":
            self.outages[side, rng.choice(self.collections)] = self.loop.now + rng.choice((30.0, 120.0))
        elif name == "remote clock jump":
            self.systems[side].rules.skew += rng.choice((-90.0, -20.0, 15.0, 300.0))
        elif name == "local clock jump":
            self.clock_skew += rng.choice((-3600.0, -30.0, 30.0, 3600.0))
        elif name == "key rotated":
            self.systems[side].tokens.clear()
        elif name == "paused by an operator" and self.process is not None:
            self.process.pause(side, paused=True)

    def release(self) -> None:
        self.systems["emias"].renames_field = self._workload_running
        if self._workload_running:
            self.log.released_at = self.loop.now
            self.record_fault(RELEASE, "emias", "policies", "", None)

    def _roll_back_release(self) -> None:
        """Roll back the EMIAS release that renamed a field.

        medmost can detect the rename only if it receives a record that previously had the old field. If it
        has not detected it, users save the affected policies again, as they would after an audit.
        """
        emias = self.systems["emias"]
        gosuslugi = self.systems["gosuslugi"]
        emias.renames_field = False
        if self.process is not None and self.process.detected_drift():
            return
        dated = {
            natural_key("gosuslugi", "policies", doc)
            for ref in gosuslugi.live_refs("policies")
            if (doc := gosuslugi.doc("policies", ref)).get(RARE_FIELD["gosuslugi"])
        }
        for ref in emias.live_refs("policies"):
            doc = emias.doc("policies", ref)
            if RARE_FIELD["emias"] in doc:
                emias.user_update("policies", ref, doc)
            # EMIAS dropped the field that medmost wrote.
            elif natural_key("emias", "policies", doc) in dated:
                emias.user_update("policies", ref, {**doc, RARE_FIELD["emias"]: "2030-12-31"})

    def _resume_paused_systems(self) -> None:
        """Resume paused systems after a delay. This repeats, because a crash can interrupt the request."""
        for side, since in tuple(self.log.paused.items()):
            if (
                self.process is not None
                and self.process.ready
                and self.loop.now - since > PAUSE_SECONDS * self.faults.enabled
            ):
                self.process.pause(side, paused=False)
        self.loop.schedule(PAUSE_SECONDS / 10, self._resume_paused_systems)

    def current_outage(self, side: str, call: str, collection: str) -> str | None:
        """Return the name of the current outage that affects this call, if any."""
        if not self.outages:
            return None
        now = self.loop.now
        if self.outages.get((side, ""), 0.0) > now:
            return "no connection"
        if call in ("create", "put", "delete") and self.outages.get((side, "writes"), 0.0) > now:
            return "writes unavailable"
        return "one kind down" if collection and self.outages.get((side, collection), 0.0) > now else None

    # ------------------------------------------------------------ network
    def latency(self) -> float:
        return 0.002 + self.rng.random() * 0.03

    def record_fault(self, name: str, side: str, collection: str, ref: str, body: bytes | None) -> None:
        """Count a fault together with the states of the affected pairs."""
        states: tuple[str, ...] = ("new",)
        if self.process is not None:
            pair = pair_id_in(body) if body is not None and not ref else None
            states = self.process.states_of(side, collection, ref, pair)
        self.faults.record(name, states)
        self.record_event(f"{self.loop.now:.6f} {name} {side} {collection} {ref}")

    def record_event(self, line: str) -> None:
        self.trace.update(line.encode())
        if self.event_log is not None:
            self.event_log.append(f"{self.loop.now:10.3f} {line}")

    def with_wrong_patient(self, system: SystemModel, collection: str, ref: str, body: bytes) -> bytes:
        """Replace a response body with another patient's record (rule: patient-stays).

        The replacement sometimes has the requested ID and version. This happens only if medmost already knows
        the record, because the substitution could not be detected otherwise.
        """
        try:
            doc = orjson.loads(body)
        except orjson.JSONDecodeError:
            return body
        if not isinstance(doc, dict) or collection == "organizations":
            return body
        patient = patient_of(system.side, collection, self._stored_document(system, collection, doc))
        others = [
            stored
            for stored in system.records_in(collection).values()
            if stored.doc is not None and patient_of(system.side, collection, stored.doc) != patient
        ]
        if not others or collection == "requests":
            return body
        picked = self.rng.choice(others)
        self.log.substituted_records |= {
            (system.side, collection, record_id) for record_id in (ref, str(doc.get("id")), picked.ref)
        }
        other = system.serialize(collection, picked)
        known = self.process is not None and "new" not in self.process.states_of(
            system.side, collection, ref, None
        )
        if ref and known and collection in PERSONAL and self.rng.random() < 0.5:
            header_fields = ("id", "version", "updatedAt", "originId", "редакция", "изменено", "внешнийИд")
            other = {name: value for name, value in other.items() if name not in header_fields}
            other |= {name: value for name, value in doc.items() if name in header_fields}
        return orjson.dumps(other)

    def _stored_document(self, system: SystemModel, collection: str, doc: dict[str, Any]) -> dict[str, Any]:
        stored = system.records_in(collection).get(str(doc.get("id")))
        return stored.doc if stored is not None and stored.doc is not None else {}

    # ------------------------------------------------------------ effects and webhooks
    def _on_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        description = (
            f"{effect.side} {effect.op} {effect.collection} {effect.ref} v{effect.version} {effect.by}"
        )
        self.record_event(f"{self.loop.now:.6f} {description}")
        if system.side == "emias":
            self.log.history.first_served = system.first_served
        self.log.record_effect(system, effect, stored)
        if (
            effect.by == "medmost"
            and effect.op == "create"
            and self.faults.triggers("edited after create", 0.4)
        ):
            self.loop.schedule(
                self.rng.random() * 0.3, self.users.edit_after_create, system, effect.collection, effect.ref
            )
        if system.subscription is None:
            return
        if self.faults.triggers("webhook lost", 0.3):
            self._record_webhook_fault("webhook lost", effect)
            return
        times = 1
        if self.faults.triggers("webhook duplicated", 0.3):
            self._record_webhook_fault("webhook duplicated", effect)
            times = 2
        body = self._webhook_body(system, effect)
        id_ = f"{system.side}-{effect.n}"
        for _ in range(times):
            delay = self.rng.random() * 0.4
            if self.faults.triggers("webhook late", 0.2):
                self._record_webhook_fault("webhook late", effect)
                delay += self.rng.random() * 10 * self.plan.deadline
            self.pending_webhooks += 1
            self.loop.schedule(delay, self._send_webhook, system.side, id_, body, 0, "")
        for name in ("webhook forged", "webhook replayed", "webhook corrupted", "webhook for unknown ID"):
            if self.faults.triggers(name, 0.05):
                self._record_webhook_fault(name, effect)
                self._send_invalid_webhook(name, system.side, id_, body)

    def _record_webhook_fault(self, name: str, effect: Effect) -> None:
        assert name in WEBHOOK_FAULTS
        self.record_fault(name, effect.side, effect.collection, effect.ref, None)

    def _webhook_body(self, system: SystemModel, effect: Effect) -> bytes:
        stored = system.records_in(effect.collection)[effect.ref]
        payload: dict[str, Any] = {
            "collection": effect.collection,
            "id": effect.ref,
            "version": effect.version,
            "event": "deleted" if effect.op == "delete" else "changed",
        }
        if not system.rules.id_only_webhooks and self.rng.random() < 0.8:
            was_served = effect.ref in system.first_served
            payload["record"] = system.serialize(effect.collection, stored)
            if not was_served:  # the webhook may be late, so it counts only when it is accepted
                system.first_served.pop(effect.ref, None)
        return orjson.dumps(payload)

    def _send_invalid_webhook(self, name: str, side: str, id_: str, body: bytes) -> None:
        self.pending_webhooks += 1
        if name == "webhook for unknown ID":
            payload = orjson.loads(body) | {"id": "never-was"}
            self.loop.schedule(
                0.3,
                self._send_webhook,
                side,
                id_ + "-u",
                orjson.dumps({**payload, "record": None}),
                0,
                "unknown",
            )
        elif name == "webhook replayed":
            self.loop.schedule(
                10.0 if self.plan.busy else 400.0, self._send_webhook, side, id_, body, 0, "replayed"
            )
        else:
            self.loop.schedule(
                0.3,
                self._send_webhook,
                side,
                id_ + "-x",
                body,
                0,
                "forged" if name == "webhook forged" else "corrupted",
            )

    def _send_webhook(
        self, side: str, id_: str, body: bytes, retries: int, tampering: str, at: float | None = None
    ) -> None:
        """Deliver a webhook, and retry with exponential backoff if it is not accepted."""
        process = self.process
        at = EPOCH + self.loop.now + self.clock_skew if at is None or tampering == "" else at
        if tampering == "replayed":
            at = EPOCH + self.loop.now + self.clock_skew - 400.0
        if process is None or not process.ready:
            self._retry_webhook(side, id_, body, retries, tampering)
            return
        headers = sign(id_, at, body)
        if tampering == "forged":
            headers["webhook-signature"] = "v1," + base64.b64encode(b"x" * 32).decode()
        if tampering == "corrupted":
            body = body.replace(b'"version":', b'"version":1')
        owner = process.owner
        responded = [False]

        def on_response(result: str) -> None:
            if responded[0]:
                return  # the sender has already given up
            responded[0] = True
            self.record_event(f"{self.loop.now:.6f} webhook {id_} {result}")
            if tampering in ("forged", "replayed", "corrupted"):
                self.pending_webhooks -= 1
                if result != "bad_signature":
                    self.log.problems.append(f"invalid-webhook: a {tampering} webhook was {result}")
            elif result in ("accepted", "duplicate"):
                self.pending_webhooks -= 1
                if (payload := orjson.loads(body)).get("record"):
                    self.systems[side].first_served.setdefault(payload["id"], self.loop.now)
            else:
                self._retry_webhook(side, id_, body, retries, tampering)

        process.receive_webhook(side, headers, body, on_response)
        self.loop.schedule(
            3 * self.plan.deadline,
            self._check_webhook_timeout,
            owner,
            responded,
            side,
            id_,
            body,
            retries,
            tampering,
        )

    def _check_webhook_timeout(
        self,
        owner: int,
        responded: list[bool],
        side: str,
        id_: str,
        body: bytes,
        retries: int,
        tampering: str,
    ) -> None:
        """Retry a webhook if the receiving process was killed before it responded."""
        if responded[0]:
            return
        if owner in self.loop.dead:
            responded[0] = True
            self._retry_webhook(side, id_, body, retries, tampering)
        else:
            self.loop.schedule(
                3 * self.plan.deadline,
                self._check_webhook_timeout,
                owner,
                responded,
                side,
                id_,
                body,
                retries,
                tampering,
            )

    def _retry_webhook(self, side: str, id_: str, body: bytes, retries: int, tampering: str) -> None:
        if retries >= 5:
            self.pending_webhooks -= 1
            return
        self.loop.schedule(5.0 * 2**retries, self._send_webhook, side, id_, body, retries + 1, tampering)


def sign(id_: str, at: float, body: bytes) -> dict[str, str]:
    """Return the Standard Webhooks headers for a message."""
    stamp = str(int(at))
    digest = hmac.digest(SIGN_KEY, f"{id_}.{stamp}.".encode() + body, "sha256")
    return {
        "webhook-id": id_,
        "webhook-timestamp": stamp,
        "webhook-signature": "v1," + base64.b64encode(digest).decode(),
    }


def simulation_class_for(plan: Plan) -> type[Simulation]:
    if {SHORT_FAULTS, LONG_FAULTS} & set(plan.forced_faults):
        from simulation.silent_runs import SilentSimulation  # avoids a circular import

        return SilentSimulation
    if set(plan.forced_faults) & set(RESTORE_EVENTS):
        from simulation.restores import RestoreSimulation  # avoids a circular import

        return RestoreSimulation
    if set(plan.forced_faults) & set(CARD_EVENTS):
        from simulation.cards import CardSimulation  # avoids a circular import

        return CardSimulation
    if FAILING_WRITES in plan.forced_faults:
        from simulation.failing_writes import FailingWritesSimulation  # avoids a circular import

        return FailingWritesSimulation
    if UNTIDY in plan.forced_faults:
        from simulation.untidy import UntidySimulation  # avoids a circular import

        return UntidySimulation
    if set(plan.forced_faults) & set(IDENTITY_EVENTS):
        from simulation.identities import IdentitySimulation  # avoids a circular import

        return IdentitySimulation
    return Simulation


def run_plan(
    plan: Plan, directory: Path, kill_at: dict[str, int] | None = None, stop_when: StopCondition | None = None
) -> RunResult:
    """Run a plan in a temporary subdirectory."""
    run_directory = directory / f"run-{plan.seed}-{random.random()}"
    run_directory.mkdir()
    try:
        return simulation_class_for(plan)(plan, run_directory, kill_at).run(stop_when)
    finally:
        shutil.rmtree(run_directory)
