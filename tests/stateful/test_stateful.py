"""A Hypothesis state machine over the real store and engine, with more than 25 rules.

Users, networks and operators act in any order. The invariants must hold after every step, and the systems
must converge at the end. A failing run is shrunk to a minimal example.
"""

from __future__ import annotations

import os
import tempfile
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, assume, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from medmost.domain.kinds import Style
from medmost.domain.merge import is_rejected_record
from medmost.domain.record import BOTH, Doc, Side
from medmost.store.controls import stages
from medmost.store.history import counters
from medmost.store.leader import SoleProcess
from medmost.store.records import pairs
from medmost.sync.engine.housekeeping import run_housekeeping
from stateful.harness import CIPHER, HOUR, KINDS, MAPPINGS, Harness, parse_fields

EXAMPLES, STEPS = (400, 80) if os.environ.get("MEDMOST_FULL") else (15, 40)
PATIENTS = tuple(f"77564108341{n:05d}" for n in range(3))
UNLINKED = PATIENTS[2]
sides = st.sampled_from(BOTH)
kinds = st.sampled_from(KINDS)
patients = st.sampled_from(PATIENTS)
indexes = st.integers(0, 7)
EDITABLE_FIELDS = {
    "policy": ("phone", "email", "last_name"),
    "visit": ("comment", "room"),
    "result": ("conclusion",),
    "vaccination": ("series",),
}
CONCURRENTLY_EDITED_FIELD = {
    "policy": "email",
    "visit": "comment",
    "result": "conclusion",
    "vaccination": "series",
}
NEXT_STATUS = {"booked": "arrived", "arrived": "fulfilled"}


def new_fields(kind: str, policy: str, number: int) -> dict[str, Any]:
    """Return the canonical fields of a new record."""
    if kind == "policy":
        return {
            "policy_number": policy,
            "policy_type": "single",
            "last_name": "Воробьёва",
            "first_name": "Алёна",
            "birth_date": "1985-03-15",
            "sex": "female",
            "snils": "11223344595",
            "status": "active",
        }
    if kind == "visit":
        return {
            "policy_number": policy,
            "organization_oid": "1.2.643.5.1.13.13.12.2.77.10425",
            "doctor_snils": "08765430300",
            "starts_at": slot_time(number),
            "status": "booked",
            "booked_by": "patient",
        }
    if kind == "result":
        return {
            "policy_number": policy,
            "document_id": f"d-{number}",
            "category": "laboratory",
            "status": "final",
            "title": "Общий анализ крови",
            "issued_at": slot_time(number),
        }
    return {
        "policy_number": policy,
        "infection": "Грипп",
        "date": f"2026-10-{1 + number % 28:02d}",
        "dose": str(1 + number // 28),
        "vaccine": "Ультрикс",
    }


def slot_time(number: int) -> str:
    return f"2026-12-{1 + number // 10 % 28:02d}T{8 + number % 10:02d}:{number // 280:02d}:00+03:00"


HELD_STATES = ("ambiguous", "quarantined", "refused", "foreign", "invalid")
EVENT_COUNTS: Counter[str] = Counter()
"""Counts of what happened in all runs of this process."""


class SyncStateMachine(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.directory = tempfile.TemporaryDirectory(dir="/dev/shm" if Path("/dev/shm").is_dir() else None)  # noqa: S108  # use memory if possible
        self.harness = Harness(Path(self.directory.name))
        self.count = 0
        self.invalid_records: dict[tuple[Side, str, str], Doc] = {}
        self.linked: set[str] = set()

    @initialize(start=st.booleans())
    def create_initial_policies(self, start: bool) -> None:
        for policy in PATIENTS[:2]:
            self.create_record("policy", Side.EMIAS, policy)
        if start:
            for policy in PATIENTS[:2]:
                self.give_consent(policy)
            self.run_sync_cycle()

    # Users of both systems.
    def create_record(self, kind: str, side: Side, policy: str, number: int | None = None) -> None:
        self.count += 1
        fields = new_fields(kind, policy, self.count if number is None else number)
        self.harness.systems[side].put(kind, MAPPINGS[kind].write(side, fields, None))

    def pick(self, side: Side, kind: str, number: int) -> str:
        """Return the ID of an existing record. Hypothesis rejects the step if there is none."""
        refs = self.harness.systems[side].refs(kind)
        assume(refs)
        return refs[number % len(refs)]

    def update_record(self, side: Side, kind: str, ref: str, fields: dict[str, Any]) -> None:
        system = self.harness.systems[side]
        system.put(kind, MAPPINGS[kind].write(side, fields, system.doc(kind, ref)), ref)

    @rule(side=sides, policy=patients)
    def create_policy(self, side: Side, policy: str) -> None:
        existing = [
            parse_fields(side, "policy", self.harness.systems[side].doc("policy", ref))
            for ref in self.harness.systems[side].refs("policy")
        ]
        assume(policy not in {fields.get("policy_number") for fields in existing})
        self.create_record("policy", side, policy)

    @rule(side=sides, policy=patients)
    def book_visit(self, side: Side, policy: str) -> None:
        self.create_record("visit", side, policy)

    @rule(policy=patients)
    def book_same_visit_in_both_systems(self, policy: str) -> None:
        self.count += 1
        for side in BOTH:
            self.create_record("visit", side, policy, self.count)

    @rule(policy=patients)
    def create_result(self, policy: str) -> None:
        self.create_record("result", Side.EMIAS, policy)

    @rule(policy=patients)
    def create_vaccination(self, policy: str) -> None:
        self.create_record("vaccination", Side.EMIAS, policy)

    @rule(side=sides, kind=kinds, number=indexes, which=indexes)
    def edit_record(self, side: Side, kind: str, number: int, which: int) -> None:
        ref, name = self.pick(side, kind, number), EDITABLE_FIELDS[kind][which % len(EDITABLE_FIELDS[kind])]
        self.count += 1
        self.update_record(side, kind, ref, {name: self.unique_value(name)})

    def unique_value(self, name: str) -> str:
        if name == "phone":
            return f"+7910{self.count:07d}"
        if name == "email":
            return f"n{self.count}@example.ru"
        letters = "".join(chr(ord("а") + int(digit)) for digit in str(self.count))
        return f"Зн{letters}" if name == "last_name" else f"запись {self.count}"

    @rule(policy=patients)
    def edit_name_in_both_systems(self, policy: str) -> None:
        for side in BOTH:
            self.count += 1
            for ref in self.harness.systems[side].refs("policy"):
                if (
                    parse_fields(side, "policy", self.harness.systems[side].doc("policy", ref)).get(
                        "policy_number"
                    )
                    == policy
                ):
                    self.update_record(side, "policy", ref, {"last_name": self.unique_value("last_name")})
            self.harness.poll(side, "policy")

    @rule(side=sides, number=indexes)
    def advance_visit_status(self, side: Side, number: int) -> None:
        ref = self.pick(side, "visit", number)
        status = parse_fields(side, "visit", self.harness.systems[side].doc("visit", ref)).get("status")
        assume(status in NEXT_STATUS)
        self.update_record(side, "visit", ref, {"status": NEXT_STATUS[str(status)]})

    @rule(side=sides, number=indexes)
    def cancel_visit(self, side: Side, number: int) -> None:
        ref = self.pick(side, "visit", number)
        assume(
            parse_fields(side, "visit", self.harness.systems[side].doc("visit", ref)).get("status")
            == "booked"
        )
        self.update_record(side, "visit", ref, {"status": "cancelled", "cancel_reason": "Заболел"})

    @rule(number=indexes)
    def reschedule_visit(self, number: int) -> None:
        emias = self.harness.systems[Side.EMIAS]
        ref = self.pick(Side.EMIAS, "visit", number)
        doc = emias.doc("visit", ref)
        assume(doc.get("status") == "BOOKED")
        self.count += 1
        moved = MAPPINGS["visit"].write(Side.EMIAS, {"starts_at": slot_time(self.count)}, doc)
        new = emias.put("visit", {**moved, "movedFrom": ref})
        emias.put("visit", {**doc, "status": "CANCELLED", "movedTo": new}, ref)

    @rule(side=sides, kind=kinds, number=indexes)
    def delete_record(self, side: Side, kind: str, number: int) -> None:
        ref = self.pick(side, kind, number)
        self.invalid_records.pop((side, kind, ref), None)
        self.harness.systems[side].remove(kind, ref)

    @rule(side=sides, number=indexes)
    def make_record_invalid(self, side: Side, number: int) -> None:
        ref = self.pick(side, "policy", number)
        assume((side, "policy", ref) not in self.invalid_records)
        doc = self.harness.systems[side].doc("policy", ref)
        self.invalid_records[side, "policy", ref] = doc
        name = "Дата рождения" if side is Side.GOSUSLUGI else "birthDate"
        self.harness.systems[side].edit("policy", ref, **{name: "32.13.1985"})

    @rule()
    @precondition(lambda self: self.invalid_records)
    def fix_invalid_record(self) -> None:
        (side, kind, ref), doc = self.invalid_records.popitem()
        current = self.harness.systems[side].doc(kind, ref)
        name = "Дата рождения" if side is Side.GOSUSLUGI else "birthDate"
        self.harness.systems[side].put(kind, {**current, name: doc[name]}, ref)

    # Network and system faults.
    @rule(side=sides, calls=st.integers(1, 6))
    def start_outage(self, side: Side, calls: int) -> None:
        self.harness.systems[side].start_outage(calls)

    @rule(side=sides, count=st.integers(1, 3))
    def lose_responses(self, side: Side, count: int) -> None:
        self.harness.systems[side].drop_responses(count)

    @rule(side=sides, count=st.integers(1, 3))
    def lose_requests(self, side: Side, count: int) -> None:
        self.harness.systems[side].drop_requests(count)

    @rule(side=sides)
    def corrupt_page(self, side: Side) -> None:
        self.harness.systems[side].corrupt_pages()

    @rule(side=sides)
    def reject_credentials(self, side: Side) -> None:
        self.harness.systems[side].reject_credentials()

    @rule(side=sides, number=indexes)
    def reject_write(self, side: Side, number: int) -> None:
        ref = self.pick(side.other, "policy", number)
        self.count += 1
        self.update_record(side.other, "policy", ref, {"email": self.unique_value("email")})
        self.harness.systems[side].reject_writes("policy", times=1)
        for polled in BOTH:  # a record is created only after the target system has been read
            self.harness.poll(polled, "policy")
        self.harness.deliver(side)

    @rule()
    def reject_booking(self) -> None:
        self.harness.systems[Side.EMIAS].reject_writes(
            "visit", "SIM_SLOT_TAKEN", "Это время уже занято", times=1
        )

    @rule(side=sides, kind=kinds, number=indexes)
    def edit_just_before_write(self, side: Side, kind: str, number: int) -> None:
        ref = self.pick(side, kind, number)
        self.count += 1
        name, value = CONCURRENTLY_EDITED_FIELD[kind], self.unique_value(CONCURRENTLY_EDITED_FIELD[kind])

        def edit() -> None:
            if ref in self.harness.systems[side].refs(kind):
                self.update_record(side, kind, ref, {name: value})

        self.harness.systems[side].before_call("write", edit)

    # medmost and its operators.
    @rule(side=sides, kind=kinds)
    def poll(self, side: Side, kind: str) -> None:
        self.harness.poll(side, kind)

    @rule(side=sides, kind=kinds, number=indexes)
    def receive_webhook(self, side: Side, kind: str, number: int) -> None:
        self.harness.receive_webhook(side, kind, self.pick(side, kind, number))

    @rule(side=sides)
    def read_pending_records(self, side: Side) -> None:
        self.harness.read_pending_records(side)

    @rule(side=sides)
    def deliver(self, side: Side) -> None:
        self.harness.deliver(side)

    @rule(side=sides, when=st.sampled_from(("before", "after")))
    def kill_during_delivery(self, side: Side, when: str) -> None:
        self.harness.kill_during_delivery(side, when)

    @rule()
    def restart(self) -> None:
        self.harness.restart()

    @rule(seconds=st.sampled_from((5.0, 70.0, HOUR)))
    def advance_time(self, seconds: float) -> None:
        self.harness.clock.at += seconds

    @rule()
    def housekeeping(self) -> None:
        self.harness.run(run_housekeeping(self.harness.context, self.harness.database, SoleProcess()))

    @rule(take=sides)
    def resolve_conflicts(self, take: Side) -> None:
        self.harness.resolve_conflicts(take)

    @rule(action=st.sampled_from(("retry", "drop")))
    def handle_dead_letters(self, action: str) -> None:
        self.harness.handle_dead_letters(action)

    @rule()
    def release_holds(self) -> None:
        self.harness.release_holds()

    @rule(kind=kinds, paused=st.booleans())
    def set_paused(self, kind: str, paused: bool) -> None:
        self.harness.write(lambda tx: stages.set_paused(tx, kind, paused))

    @rule(kind=kinds, stage=st.sampled_from(("observe", "full")))
    def set_stage(self, kind: str, stage: str) -> None:
        self.harness.write(lambda tx: stages.set_stage(tx, kind, stage))

    @rule(policy=st.sampled_from(PATIENTS[:2]))
    def give_consent(self, policy: str) -> None:
        assume(policy not in self.linked)
        self.harness.link(policy)
        self.linked.add(policy)

    @rule(policy=st.sampled_from(PATIENTS[:2]))
    def withdraw_consent(self, policy: str) -> None:
        self.harness.unlink(policy)
        self.linked.discard(policy)

    # Invariants.
    @invariant()
    def no_violations(self) -> None:
        assert self.harness.violations() == []

    @invariant()
    def no_personal_data_sent_without_link(self) -> None:
        gosuslugi = self.harness.systems[Side.GOSUSLUGI]
        created_refs = {effect.ref for effect in gosuslugi.written() if effect.op == "create"}
        for kind in ("visit", "result", "vaccination"):
            for ref in created_refs & set(gosuslugi.refs(kind)):
                assert (
                    parse_fields(Side.GOSUSLUGI, kind, gosuslugi.doc(kind, ref)).get("policy_number")
                    != UNLINKED
                )

    def run_sync_cycle(self) -> None:
        """Advance the clock by an hour, then poll and deliver everything."""
        self.harness.clock.at += HOUR
        for kind in KINDS:
            for side in BOTH:
                self.harness.poll(side, kind)
        for side in BOTH:
            self.harness.read_pending_records(side)
        for _ in range(3):
            for side in BOTH:
                self.harness.deliver(side)

    def teardown(self) -> None:
        try:
            self.check_convergence()
        finally:
            self.harness.close()
            self.directory.cleanup()

    def check_convergence(self) -> None:
        """Stop all faults, fix invalid records, resolve conflicts and check that the systems match."""
        for system in self.harness.systems.values():
            system.end_outage()
            system.accept_all_writes()
            system._lost_responses = system._lost_requests = system._broken_pages = system._denied = 0
            system._callbacks.clear()
        while self.invalid_records:
            self.fix_invalid_record()
        for kind in KINDS:
            self.harness.write(
                lambda tx, kind=kind: (
                    stages.set_paused(tx, kind, False),
                    stages.set_stage(tx, kind, "full"),
                )
            )  # type: ignore[misc]  # lambda defaults are untyped
        for _ in range(10):
            progress = self.harness.progress()
            self.run_sync_cycle()
            self.harness.release_holds()
            self.harness.handle_dead_letters("retry")
            self.harness.resolve_conflicts(Side.EMIAS)
            if self.harness.progress() == progress and self.harness.is_idle() and not self.differences():
                break
        EVENT_COUNTS["conflicts"] += sum(
            self.harness.query(lambda tx: tx.execute("SELECT COUNT(*) FROM conflict").fetchone())
        )
        EVENT_COUNTS["rejections"] += sum(
            count
            for (_, _, account), count in self.harness.query(counters.totals).items()
            if account == "refusals"
        )
        EVENT_COUNTS["synced pairs"] += sum(
            self.harness.query(
                lambda tx: tx.execute("SELECT COUNT(*) FROM pair WHERE state = 'level'").fetchone()
            )
        )
        EVENT_COUNTS["writes"] += sum(len(system.written()) for system in self.harness.systems.values())
        before = {side: len(system.written()) for side, system in self.harness.systems.items()}
        self.harness.clock.at += 24 * HOUR
        self.run_sync_cycle()
        self.no_violations()
        assert {side: len(system.written()) for side, system in self.harness.systems.items()} == before
        assert self.differences() == []

    def differences(self) -> list[str]:
        """Return the differences between the systems, ignoring held records and inactive links."""
        problems = []
        active = self.linked - self.harness.suspended_policies()  # for example, after the policy is deleted
        for kind in KINDS:
            mapping = MAPPINGS[kind].kind
            by_side: dict[Side, dict[str, list[dict[str, Any]]]] = {side: defaultdict(list) for side in BOTH}
            for side, system in self.harness.systems.items():
                for ref in system.refs(kind):
                    fields = parse_fields(side, kind, system.doc(kind, ref))
                    if mapping.personal and fields.get("policy_number") not in active:
                        continue
                    key = mapping.key_of(fields)
                    if (
                        key is not None
                        and not is_rejected_record(mapping, fields)
                        and not mapping.key_released(fields)
                    ):
                        by_side[side][key].append(fields)
            held = self.held_keys(kind)
            for key in by_side[Side.EMIAS].keys() | by_side[Side.GOSUSLUGI].keys():
                at_emias, at_gosuslugi = (
                    by_side[Side.EMIAS].get(key, []),
                    by_side[Side.GOSUSLUGI].get(key, []),
                )
                if key in held:
                    continue
                if len(at_emias) != 1 or len(at_gosuslugi) != 1:
                    problems.append(
                        f"{kind} {key}: {len(at_emias)} at EMIAS, {len(at_gosuslugi)} at Gosuslugi"
                    )
                else:
                    names = [
                        mapped_field.name
                        for mapped_field in mapping.fields
                        if mapped_field.only is None and mapped_field.style is not Style.GROW
                    ]
                    differing = [name for name in names if at_emias[0].get(name) != at_gosuslugi[0].get(name)]
                    if differing:
                        problems.append(f"{kind} {key}: {differing} differ")
        return problems

    def held_keys(self, kind: str) -> set[str]:
        """Return the keys of the records that are waiting for an operator."""
        rows = self.harness.query(
            lambda tx: tx.execute("SELECT id, state FROM pair WHERE kind = ?", (kind,)).fetchall()
        )
        ids = [id_ for id_, state in rows if state in HELD_STATES]
        keys = set()
        for row in self.harness.query(lambda tx: pairs.by_ids(tx, CIPHER, ids)).values():
            for side in BOTH:
                key = MAPPINGS[kind].kind.key_of(row.pair.side(side).current or {})
                keys.add(key)
        return {key for key in keys if key is not None}


def run_examples(machine: Callable[[], SyncStateMachine]) -> None:
    run_state_machine_as_test(
        machine,
        settings=settings(
            max_examples=EXAMPLES,
            stateful_step_count=STEPS,
            deadline=None,
            derandomize=True,
            suppress_health_check=list(HealthCheck),
            phases=(Phase.explicit, Phase.generate, Phase.shrink),
        ),
    )


def missing_events() -> list[str]:
    events = ("writes", "conflicts", "rejections", "synced pairs")
    return [event for event in events if not EVENT_COUNTS[event]]


@pytest.mark.timeout(1800)
def test_invariants_hold_for_any_sequence_of_events() -> None:
    """The examples change with the source code, so more are generated if they lack a key event."""
    run_examples(SyncStateMachine)
    for number in range(5):
        if missing_events():
            run_examples(seed(number)(partial(SyncStateMachine)))
    assert missing_events() == []


def test_state_machine_has_enough_rules() -> None:
    rules = [
        name for name, member in vars(SyncStateMachine).items() if hasattr(member, "hypothesis_stateful_rule")
    ]
    assert len(rules) >= 25
