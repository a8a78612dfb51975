"""Tests for matching a newly reported record to a pair (rule: one-pair-per-record)."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import detach_record
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Observation, Reading, Side
from medmost.store import rollback, settings
from medmost.store.controls import safety_stops
from medmost.store.records.consents.links import patient_index
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.matching.find_pair import _is_same_occurrence, is_for_other_patient
from medmost.sync.outbound.claim import claim
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.bench import LOST, NUMBER, Bench
from support.stepped.systems import Behavior
from support.stepped.users import UNLINKED_PATIENT
from support.stepped.world import CIPHER

OTHER_NUMBERS = ("7756410834100001", "7756410834100002")


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    test_bench = Bench(tmp_path, Behavior())
    yield test_bench
    test_bench.close()


def visit(bench: Bench, side: Side, ref: str, **fields: Any) -> Observation:
    """Return an observation of a visit. By default, all visits share a patient, a doctor and a time."""
    defaults = bench.__dict__.setdefault("visit_fields", bench.users.new_fields("visit", NUMBER))
    doc = bench.users.document("visit", side, defaults | fields)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


def refs(bench: Bench) -> list[tuple[str | None, str | None]]:
    return [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()]


# ---------------------------------------------------------------- origin IDs
def test_copy_restored_with_a_new_id_and_number_is_matched_by_origin_id(bench: Bench) -> None:
    g, e = bench.synced_policy()
    copy = bench.systems[Side.EMIAS].observation("policy", e)
    bench.systems[Side.EMIAS].remove("policy", e)
    bench.poll_policies(Side.EMIAS)
    doc = (copy.doc or {}) | {"policyNumber": OTHER_NUMBERS[0]}
    bench.receive(msgspec.structs.replace(copy, ref="restored", doc=doc))
    assert refs(bench) == [(g, "restored")]


def test_copy_restored_under_a_new_id_stays_in_its_pair(bench: Bench) -> None:
    g, e = bench.synced_policy()
    copy = bench.systems[Side.EMIAS].observation("policy", e)
    bench.systems[Side.EMIAS].remove("policy", e)
    bench.poll_policies(Side.EMIAS)
    bench.receive(msgspec.structs.replace(copy, ref="restored"))
    assert (refs(bench), bench.row.state) == ([(g, "restored")], "level")


@pytest.mark.parametrize(("pair", "hold"), [(1, None), (99, "orphaned")])
def test_origin_id_from_before_a_restore_is_ignored(bench: Bench, pair: int, hold: str | None) -> None:
    """The pair ID in the origin ID now belongs to another record, or has not been assigned yet."""
    bench.synced_policy()
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "v"), origin=CIPHER.origin_id(pair, 0)))
    assert [(row.pair.kind, row.pair.hold) for row in bench.rows()] == [("policy", None), ("visit", hold)]


def test_origin_id_of_a_lost_pair_stops_sending(bench: Bench) -> None:
    """rule: rollback-stops-sending"""
    bench.database.write_sync(lambda tx: settings.set_setting(tx, rollback.SKIPPED_IDS, "[[99, 99]]"))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "v"), origin=CIPHER.origin_id(99, 0)))
    assert [stop.detail for stop in bench.database.read_sync(safety_stops.active)] == ["origin:unknown"]


def test_copy_edited_before_it_is_read_is_matched_by_origin_id(bench: Bench) -> None:
    """The origin ID identifies the pair even if most of the personal data has changed."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.step(task, Transient(*LOST))
    (e,) = bench.systems[Side.EMIAS].refs("policy")
    other = bench.users.document("policy", Side.EMIAS, bench.users.new_fields("policy", OTHER_NUMBERS[0]))
    bench.systems[Side.EMIAS].put("policy", other | {"birthDate": "1950-01-01", "firstName": "Пётр"}, e)
    bench.poll_policies(Side.EMIAS)
    assert bench.row.pair.hold is None


def test_restored_record_does_not_rejoin_its_previous_patient(bench: Bench) -> None:
    """The origin ID still refers to the previous patient, who has a new copy (rule: patient-stays)."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    copy = msgspec.structs.replace(visit(bench, Side.EMIAS, "1"), origin=CIPHER.origin_id(1, 0))
    corrected = visit(bench, Side.EMIAS, "1", policy_number=OTHER_NUMBERS[0]).doc
    for version, doc in ((1, copy.doc), (2, corrected), (3, None)):
        bench.receive(msgspec.structs.replace(copy, version=version, doc=doc))
    bench.resolve_conflict(0, Side.GOSUSLUGI)  # keep the previous patient's visit
    bench.complete(bench.start_delivery(Side.EMIAS))
    (recreated,) = bench.systems[Side.EMIAS].refs("visit")
    bench.receive(msgspec.structs.replace(copy, version=4, doc=corrected))
    assert refs(bench) == [("a", recreated), (None, "1")]


def test_record_of_an_erased_patient_gets_no_pair(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """rule: erased-stays-out"""
    monkeypatch.setattr(
        CIPHER, "erased", frozenset({CIPHER.erasure_marker(patient_index(CIPHER, UNLINKED_PATIENT))})
    )
    bench.enter(Side.GOSUSLUGI, UNLINKED_PATIENT)
    bench.poll_policies(Side.GOSUSLUGI)
    assert refs(bench) == []


@pytest.mark.parametrize(("status", "hold"), [("booked", "duplicate"), ("cancelled", None)])
def test_visit_mistaken_for_the_copy_gets_its_own_pair(bench: Bench, status: str, hold: str | None) -> None:
    """The real copy takes over the pair. The other visit is a duplicate unless it was canceled."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    bench.start_delivery(Side.EMIAS)
    bench.receive(visit(bench, Side.EMIAS, "own"))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "own", status=status), version=2))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "ours"), origin=CIPHER.origin_id(1, 0)))
    assert refs(bench) == [("a", "ours"), (None, "own")]
    assert [row.pair.hold for row in bench.rows()] == [None, hold]


def test_late_copy_that_is_deleted_immediately_opens_a_conflict(bench: Bench) -> None:
    """The create was abandoned, so medmost no longer expects the copy."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=True)
    assert task.at is not None
    arrive = task.at.arrive
    assert arrive is not None
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.clock.at += 60.0
    bench.systems[Side.EMIAS].reject_writes("policy", times=1)
    bench.complete(*bench.deliver(Side.EMIAS))
    arrive()
    bench.systems[Side.EMIAS].remove("policy", *bench.systems[Side.EMIAS].refs("policy"))
    bench.poll_policies(Side.EMIAS)
    assert (bench.row.state, bench.open()) == ("conflict", ["*"])


def test_copy_deleted_before_it_is_read_deletes_its_source(bench: Bench) -> None:
    """A user deleted the copy, so the delete is propagated (rule: unanswered-until-seen)."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.drop(task, leaves=False)
    bench.systems[Side.EMIAS].remove("policy", *bench.systems[Side.EMIAS].refs("policy"))
    bench.poll_policies(Side.EMIAS)
    assert ("gosuslugi", "due") in bench.due()


def test_deleting_a_second_copy_does_not_delete_the_record(bench: Bench) -> None:
    """A system that duplicates a record also duplicates its origin ID."""
    g, e = bench.synced_policy()
    copy = msgspec.structs.replace(
        bench.systems[Side.EMIAS].observation("policy", e), ref="copy", version=5, doc=None
    )
    bench.receive(copy)
    assert (refs(bench), bench.row.state) == ([(g, e)], "level")


def reassign_visit(bench: Bench, side: Side) -> None:
    """Simulate the system on `side` moving the visit of pair 1 to the correct patient."""

    def detach(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        detach_record(work.rows[1].pair, side, copied=True)
        replan(work, work.rows[1])
        work.save()

    bench.database.write_sync(detach)


@pytest.mark.parametrize("patient", [NUMBER, OTHER_NUMBERS[0]])
def test_origin_id_of_a_reassigned_visit_is_ignored(bench: Bench, patient: str) -> None:
    """The copy now belongs to another patient, so its duplicate is a new visit (rule: patient-stays)."""
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    bench.receive(visit(bench, Side.EMIAS, "1"))
    reassign_visit(bench, Side.EMIAS)
    moved = visit(bench, Side.EMIAS, "2", policy_number=patient, **bench.users.time_slot())
    bench.receive(msgspec.structs.replace(moved, origin=CIPHER.origin_id(1, 0)))
    assert refs(bench) == [("a", None), (None, "2")]


def test_late_copy_for_the_previous_patient_joins_its_pair(bench: Bench) -> None:
    """The copy joins the old pair so that it can be deleted (rule: patient-stays)."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    reassign_visit(bench, Side.GOSUSLUGI)
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "late"), origin=CIPHER.origin_id(1, 0)))
    assert refs(bench) == [(None, "late")]


def test_out_of_order_tombstones_do_not_revive_a_record(bench: Bench) -> None:
    """rule: tombstones-stay"""
    alive = bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI))
    for version, doc in ((5, None), (3, None), (4, alive.doc)):
        bench.receive(msgspec.structs.replace(alive, version=version, doc=doc))
    assert refs(bench) == []


def test_only_a_version_newer_than_the_latest_tombstone_revives_a_record(bench: Bench) -> None:
    """rule: tombstones-stay"""
    alive = bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI))
    pair_counts = []
    for version, doc in ((3, None), (5, None), (4, alive.doc), (6, alive.doc)):
        bench.receive(msgspec.structs.replace(alive, version=version, doc=doc))
        pair_counts.append(len(bench.rows()))
    assert pair_counts == [0, 0, 0, 1]


# ---------------------------------------------------------------- records of different patients
def test_result_with_the_number_of_another_patients_result_is_a_duplicate(bench: Bench) -> None:
    """The first result releases its number only when it is deleted (rule: swaps-make-way)."""
    fields = bench.users.new_fields("result", NUMBER)
    for ref, patient in (("1", NUMBER), ("2", OTHER_NUMBERS[0])):
        doc = bench.users.document("result", Side.EMIAS, fields | {"policy_number": patient})
        bench.receive(Observation(side=Side.EMIAS, kind="result", ref=ref, version=1, doc=doc))
    assert [(row.pair.emias.ref, row.pair.hold) for row in bench.rows()] == [("1", None), ("2", "duplicate")]


@pytest.mark.parametrize(
    ("kind", "number", "is_other"),
    [("visit", OTHER_NUMBERS[0], True), ("visit", None, False), ("policy", OTHER_NUMBERS[0], False)],
)
def test_only_personal_record_with_a_known_patient_can_belong_to_another(
    bench: Bench, kind: str, number: str | None, is_other: bool
) -> None:
    """A policy with a different number may only have been renumbered."""
    fields = bench.users.new_fields(kind, NUMBER)
    stored, observed = (
        Observation(
            side=Side.EMIAS, kind=kind, ref="1", version=1, doc=bench.users.document(kind, Side.EMIAS, values)
        )
        for values in (fields, fields | {"policy_number": number})
    )
    bench.receive(stored)
    row = bench.row
    record = bench.context.map_observation(observed)
    assert is_other is bench.database.write_sync(
        lambda tx: is_for_other_patient(UnitOfWork(tx, bench.context, "test"), row, record)
    )


# ---------------------------------------------------------------- previous policy numbers
@pytest.mark.parametrize("before", ["nothing", "a deleted copy"])
def test_same_number_for_two_people_is_held_for_review(bench: Bench, before: str) -> None:
    """rule: never-by-name"""
    if before == "nothing":
        bench.enter(Side.GOSUSLUGI)
        bench.poll_policies(Side.GOSUSLUGI)
    else:
        _, e = bench.synced_policy()
        bench.systems[Side.EMIAS].remove("policy", e)
        bench.poll_policies(Side.EMIAS)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.users.document("policy", Side.EMIAS, bench.users.new_fields("policy", NUMBER))
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="e", version=1, doc=doc | person))
    assert bench.row.pair.hold == "identity"


def create_and_renumber(bench: Bench, side: Side = Side.GOSUSLUGI) -> str:
    """Create a policy in one system only, change its number and return its ID."""
    ref = bench.enter(side)
    bench.poll_policies()
    bench.edit(side, ref, "key", OTHER_NUMBERS[0])
    bench.poll_policies(side)
    return ref


def test_policy_is_matched_by_its_previous_number(bench: Bench) -> None:
    """EMIAS does not have the new number yet (rule: former-numbers-count)."""
    g = create_and_renumber(bench)
    e = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert refs(bench) == [(g, e)]


def test_policy_reentered_with_its_previous_number_is_matched(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "key", OTHER_NUMBERS[0])
    bench.poll_policies(Side.GOSUSLUGI)
    bench.systems[Side.EMIAS].remove("policy", e)
    bench.poll_policies(Side.EMIAS)
    reentered = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert refs(bench) == [(g, reentered)]


def test_invalid_record_with_a_previous_number_is_not_held_for_review(bench: Bench) -> None:
    """The patient's identity can be reviewed only after the record becomes valid."""
    _, e = bench.synced_policy()
    doc = bench.remote_doc(Side.EMIAS, e)
    bench.edit(Side.EMIAS, e, "key", OTHER_NUMBERS[0])
    bench.poll_policies(Side.EMIAS)
    bench.receive(
        Observation(side=Side.EMIAS, kind="policy", ref="new", version=1, doc=doc | {"birthDate": "вчера"})
    )
    assert [(row.state, row.pair.hold) for row in bench.rows()][1] == ("invalid", None)


@pytest.mark.parametrize(
    ("person", "hold"),
    [
        ({}, "identity"),
        (
            {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"},
            None,
        ),
    ],
)
def test_second_policy_with_the_persons_previous_number_is_held_for_review(
    bench: Bench, person: dict[str, str], hold: str | None
) -> None:
    """Either a merge of two policies was undone, or the person has two policies."""
    _, e = bench.synced_policy()
    doc = bench.remote_doc(Side.EMIAS, e)
    bench.edit(Side.EMIAS, e, "key", OTHER_NUMBERS[0])
    bench.poll_policies(Side.EMIAS)
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="new", version=1, doc=doc | person))
    assert bench.rows()[1].pair.hold == hold


def test_update_sent_to_a_deleted_record_does_not_apply_to_its_replacement(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.start_delivery(Side.EMIAS)
    bench.systems[Side.EMIAS].remove("policy", e)
    bench.poll_policies(Side.EMIAS)
    bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert bench.row.pair.emias.sent is None


def test_previous_number_does_not_match_a_held_pair(bench: Bench) -> None:
    """Otherwise, a new patient's record would wait for a decision about two other patients."""
    bench.enter(Side.GOSUSLUGI, OTHER_NUMBERS[0])
    bench.synchronize(3)
    e = create_and_renumber(bench, Side.EMIAS)
    assert [row.state for row in bench.rows()] == ["ambiguous", "ambiguous"]
    new = bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)
    assert (refs(bench)[1:], bench.rows()[2].pair.hold) == ([(None, e), (new, None)], None)


def test_only_the_number_that_was_sent_matches_a_pending_create(bench: Bench) -> None:
    """The policy had an earlier number, which now belongs to another person."""
    g = create_and_renumber(bench)
    bench.start_delivery(Side.EMIAS)
    bench.edit(Side.GOSUSLUGI, g, "key", OTHER_NUMBERS[1])
    bench.poll_policies(Side.GOSUSLUGI)
    e = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert refs(bench) == [(g, None), (None, e)]


def test_second_record_with_the_number_that_was_sent_displaces_nothing(bench: Bench) -> None:
    g = bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    bench.start_delivery(Side.EMIAS)
    bench.edit(Side.GOSUSLUGI, g, "key", OTHER_NUMBERS[0])
    bench.poll_policies(Side.GOSUSLUGI)
    first = bench.enter(Side.EMIAS)
    second = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert refs(bench) == [(g, first), (None, second)]


# ---------------------------------------------------------------- visits at the same time
@pytest.mark.parametrize("first", BOTH)
@pytest.mark.parametrize(
    ("cancelled", "booked", "status", "visits"),
    [
        (12, 11, "booked", 1),
        (11, 12, "booked", 2),
        (11, 12, "arrived", 1),
        (None, 12, "booked", 2),
        (12, None, "booked", 2),
    ],
)
def test_booking_after_a_cancellation_is_a_separate_visit(
    bench: Bench, first: Side, cancelled: int | None, booked: int | None, status: str, visits: int
) -> None:
    """If the order of the changes is unknown, the visits stay separate, which is harmless."""
    observations = {
        Side.GOSUSLUGI: (visit(bench, Side.GOSUSLUGI, "g", status="cancelled"), cancelled),
        Side.EMIAS: (visit(bench, Side.EMIAS, "e", status=status), booked),
    }
    for side in (first, first.other):
        observation, hour = observations[side]
        stamp = None if hour is None else datetime(2026, 11, 1, hour, tzinfo=UTC)
        bench.receive(msgspec.structs.replace(observation, stamp=stamp))
    assert len(bench.rows()) == visits


@pytest.mark.parametrize(
    ("observed", "stored", "has_baseline", "previous_ref", "same"),
    [
        ("cancelled", "cancelled", False, None, True),
        ("cancelled", "rejected", False, None, False),
        ("arrived", "rejected", True, None, False),  # medmost wrote the rejection back
        ("arrived", "rejected", False, None, True),
        ("arrived", "rejected", True, "deleted", True),  # the baseline may come from the deleted record
        ("rejected", "arrived", True, None, True),
    ],
)
def test_visit_that_this_system_rejected_matches_none_of_its_records(
    bench: Bench, observed: str, stored: str, has_baseline: bool, previous_ref: str | None, same: bool
) -> None:
    pair = Pair(id=1, kind="visit")
    pair.gosuslugi.current = {"status": stored}
    pair.gosuslugi.baseline = {"status": stored} if has_baseline else None
    pair.emias.ref = previous_ref
    observation = visit(bench, Side.EMIAS, "e", status=observed)
    reading = Reading({"status": observed})
    assert _is_same_occurrence(bench.context.kind("visit"), pair, observation, reading) is same


@pytest.mark.parametrize("copy", [None, "booked", "arrived"])
def test_canceled_visit_is_not_a_duplicate_of_the_next_booking(bench: Bench, copy: str | None) -> None:
    """One system has both visits and reports the new one first. The patient may already have arrived."""
    bench.receive(visit(bench, Side.GOSUSLUGI, "new"))
    if copy is not None:
        bench.receive(visit(bench, Side.EMIAS, "copy", status=copy))
    bench.receive(visit(bench, Side.GOSUSLUGI, "old", status="cancelled"))
    assert [row.pair.hold for row in bench.rows()] == [None, None]
    accounts = bench.database.read_sync(lambda tx: tx.execute("SELECT account FROM books").fetchall())
    assert ("ambiguous",) not in accounts


def test_reentered_visit_of_an_unlinked_patient_rejoins_its_pair(bench: Bench) -> None:
    """The match uses the visit's time, which is stored only as a blind index (rule: one-pair-per-record)."""
    bench.receive(visit(bench, Side.EMIAS, "1", policy_number=UNLINKED_PATIENT))
    original = visit(bench, Side.GOSUSLUGI, "a", policy_number=UNLINKED_PATIENT)
    bench.receive(original)
    bench.receive(msgspec.structs.replace(original, version=2, doc=None))
    bench.receive(visit(bench, Side.GOSUSLUGI, "b", policy_number=UNLINKED_PATIENT))
    assert refs(bench) == [("b", "1")]


def test_record_does_not_join_a_held_pair(bench: Bench) -> None:
    """Each system has two visits at the same time."""
    for side, ref in ((Side.EMIAS, "1"), (Side.EMIAS, "2"), (Side.GOSUSLUGI, "a"), (Side.GOSUSLUGI, "b")):
        bench.receive(visit(bench, side, ref))
    assert refs(bench) == [("a", "1"), (None, "2"), ("b", None)]


# ---------------------------------------------------------------- rescheduled visits
def moved_away(bench: Bench, version: int = 2) -> Observation:
    """Return the first visit as EMIAS reports it after it was moved."""
    cancelled = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", status="cancelled"), version=version)
    return msgspec.structs.replace(cancelled, doc={**(cancelled.doc or {}), "movedTo": "2"})


@pytest.mark.parametrize("order", ["12a", "21a", "a12", "a21", "1a2"])
def test_moved_visit_and_its_copy_are_paired_in_any_order(bench: Bench, order: str) -> None:
    """Gosuslugi still has the old time (rule: moved-visit-stays-paired)."""
    observations = {
        "1": moved_away(bench),
        "2": visit(bench, Side.EMIAS, "2", **bench.users.time_slot()),
        "a": visit(bench, Side.GOSUSLUGI, "a"),
    }
    for ref in order:
        bench.receive(observations[ref])
    assert refs(bench) == [("a", "2")]


@pytest.mark.parametrize("order", ["a12", "12a"])
def test_successor_with_the_same_key_is_no_longer_a_duplicate(bench: Bench, order: str) -> None:
    for ref in order:
        bench.receive(visit(bench, Side.GOSUSLUGI if ref == "a" else Side.EMIAS, ref))
    assert bench.rows()[1].pair.hold == "duplicate"
    bench.receive(moved_away(bench))
    assert (refs(bench), bench.row.pair.hold) == ([("a", "2")], None)


def test_surviving_policy_of_a_merged_patient_is_no_longer_a_duplicate(bench: Bench) -> None:
    """A FHIR server links the replaced record to the survivor, which has the same number."""
    g, e = bench.synced_policy()
    replaced = bench.systems[Side.EMIAS].observation("policy", e)
    bench.receive(msgspec.structs.replace(replaced, ref="survivor", origin=None))
    assert bench.rows()[1].pair.hold == "duplicate"
    record = bench.context.map_observation(msgspec.structs.replace(replaced, version=2))
    record.moved_to = "survivor"
    bench.database.write_sync(
        lambda tx: ingest_mapped(tx, bench.context, [record], purpose=ReadPurpose("poll"))
    )
    assert (refs(bench), bench.row.pair.hold) == ([(g, "survivor")], None)


def test_replaced_record_that_is_reported_again_changes_nothing(bench: Bench) -> None:
    bench.receive(visit(bench, Side.EMIAS, "1"))
    bench.receive(moved_away(bench))
    bench.receive(visit(bench, Side.EMIAS, "2", **bench.users.time_slot()))
    bench.receive(moved_away(bench, version=3))
    assert bench.row.pair.emias.current is not None


def test_visit_moved_from_an_unknown_visit_is_new(bench: Bench) -> None:
    moved = visit(bench, Side.EMIAS, "2")
    bench.receive(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2")]


def test_second_successor_of_a_moved_visit_gets_its_own_pair(bench: Bench) -> None:
    bench.receive(visit(bench, Side.EMIAS, "1"))
    for ref in ("2", "3"):
        moved = visit(bench, Side.EMIAS, ref, **bench.users.time_slot())
        bench.receive(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2"), (None, "3")]


def test_visit_moved_from_a_deleted_visit_is_new(bench: Bench) -> None:
    old = visit(bench, Side.EMIAS, "1")
    bench.receive(old)
    bench.receive(msgspec.structs.replace(old, version=2, doc=None))
    assert refs(bench) == []
    moved = visit(bench, Side.EMIAS, "2", **bench.users.time_slot())
    bench.receive(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2")]


@pytest.mark.parametrize("hour", ["shown", "not shown"])
def test_pair_continues_with_the_successor_named_in_its_record(bench: Bench, hour: str) -> None:
    bench.receive(visit(bench, Side.EMIAS, "1"))
    cancelled = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", status="cancelled"), version=2)
    doc = {**(cancelled.doc or {}), "movedTo": "2"}
    if hour == "not shown":
        del doc["startTime"]
    bench.receive(msgspec.structs.replace(cancelled, doc=doc))
    assert refs(bench) == [(None, "2")]


def test_moved_visit_is_canceled_if_its_successor_already_has_a_copy(bench: Bench) -> None:
    """Both visits were synchronized separately before EMIAS reported that one replaced the other."""
    later = bench.users.time_slot()
    for side, first, second in ((Side.EMIAS, "1", "2"), (Side.GOSUSLUGI, "a", "b")):
        bench.receive(visit(bench, side, first))
        bench.receive(visit(bench, side, second, **later))
    cancelled = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", status="cancelled"), version=2)
    bench.receive(msgspec.structs.replace(cancelled, doc={**(cancelled.doc or {}), "movedTo": "2"}))
    assert (refs(bench), bench.due()) == ([("a", "1"), ("b", "2")], [("gosuslugi", "due")])


@pytest.mark.parametrize("copy", ["moved", "deleted"])
def test_time_freed_by_a_moved_visit_can_be_booked_again(bench: Bench, copy: str) -> None:
    later = bench.users.time_slot()
    for side, ref in ((Side.EMIAS, "1"), (Side.GOSUSLUGI, "a")):
        bench.receive(visit(bench, side, ref))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "1", **later), version=2))
    moved = msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", **later), version=2)
    bench.receive(moved if copy == "moved" else msgspec.structs.replace(moved, doc=None))
    bench.receive(visit(bench, Side.GOSUSLUGI, "b"))
    assert (refs(bench), bench.rows()[1].pair.hold) == ([("a", "1"), ("b", None)], None)


@pytest.mark.parametrize("order", ["12", "21"])
def test_unconfirmed_value_in_a_moved_visit_does_not_overwrite_a_later_edit(bench: Bench, order: str) -> None:
    """EMIAS owns the room, but it only copied medmost's own write (rule: late-write-is-no-change)."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.EMIAS, "1", room="old"))
    bench.receive(visit(bench, Side.GOSUSLUGI, "a", room="old"))
    bench.receive(msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", room="sent"), version=2))
    assert len(bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, 1)).requests) == 1
    bench.receive(msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", room="latest"), version=3))
    successor = visit(bench, Side.EMIAS, "2", room="sent", **bench.users.time_slot())
    observations = {
        "1": moved_away(bench, version=3),
        "2": msgspec.structs.replace(successor, doc={**(successor.doc or {}), "movedFrom": "1"}),
    }
    for ref in order:
        bench.receive(observations[ref])
    writes = merge(bench.row.pair, bench.context.kind("visit")).writes
    assert {side: write.fields["room"] for side, write in writes.items() if "room" in write.fields} == {
        Side.EMIAS: "latest"
    }


def test_visit_moved_twice_during_its_create_leaves_one_booking(bench: Bench) -> None:
    """rule: moved-visit-stays-paired"""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.EMIAS, "1"))
    task = bench.start_delivery(Side.GOSUSLUGI)
    bench.receive(moved_away(bench))
    bench.receive(visit(bench, Side.EMIAS, "3", **bench.users.time_slot()))
    intermediate = visit(bench, Side.EMIAS, "2", status="cancelled")
    bench.receive(msgspec.structs.replace(intermediate, doc={**(intermediate.doc or {}), "movedTo": "3"}))
    bench.complete(task)
    for due in bench.deliver(Side.GOSUSLUGI):
        bench.complete(due)
    docs = [
        bench.systems[Side.GOSUSLUGI].doc("visit", ref) for ref in bench.systems[Side.GOSUSLUGI].refs("visit")
    ]
    assert [doc["Статус записи"] for doc in docs] == ["Отменена", "Записан"]
    assert bench.due() == []


def test_visit_moved_before_its_copy_is_read_is_paired(bench: Bench) -> None:
    """Gosuslugi still has the old time (rule: moved-visit-stays-paired)."""
    bench.receive(visit(bench, Side.EMIAS, "1"))
    bench.receive(
        msgspec.structs.replace(visit(bench, Side.EMIAS, "1", **bench.users.time_slot()), version=2)
    )
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    assert refs(bench) == [("a", "1")]
