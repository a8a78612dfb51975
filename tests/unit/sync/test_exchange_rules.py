"""The rules of docs/dev/rules.md, tested with the real engine and database and two in-memory systems.

Workers are stepped manually. `start_delivery` starts a request, `step` advances it to its next pause (before
or after the call takes effect), and `settle` commits the results.
"""

import sqlite3
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import msgspec
import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Side
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.bench import LOST, NUMBER, Bench
from support.stepped.systems import Behavior, Webhook
from support.stepped.world import CIPHER

pytestmark = pytest.mark.slow


@pytest.fixture
def make_bench(tmp_path: Path) -> Iterator[Callable[..., Bench]]:
    """Yield a factory of benches with configurable system behavior."""
    benches: list[Bench] = []

    def build(**flavour: bool) -> Bench:
        benches.append(Bench(tmp_path, Behavior(**flavour)))
        return benches[-1]

    yield build
    for item in benches:
        item.close()


@pytest.fixture
def bench(make_bench: Callable[..., Bench]) -> Bench:
    return make_bench()


@pytest.fixture
def non_idempotent_bench(make_bench: Callable[..., Bench]) -> Bench:
    """Return a bench whose systems ignore idempotency keys."""
    return make_bench(stores_idempotency_keys=False)


# ---------------------------------------------------------------- version order
def test_older_version_never_replaces_newer(bench: Bench) -> None:
    """rule: newer-versions-only"""
    g, _ = bench.synced_policy()
    old = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.receive(old)
    assert (bench.row.pair.gosuslugi.current or {})["phone"] == "+79101111111"


def test_version_order_does_not_depend_on_timestamp(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    newer = msgspec.structs.replace(
        bench.systems[Side.GOSUSLUGI].observation("policy", g), version=9, stamp=None
    )
    bench.receive(newer)
    assert bench.row.pair.gosuslugi.version == 9


# ---------------------------------------------------------------- finding the pair
def test_record_is_found_by_origin_id(non_idempotent_bench: Bench) -> None:
    """The origin ID identifies the pair even if the natural key has changed."""
    non_idempotent_bench.enter(Side.GOSUSLUGI)
    non_idempotent_bench.poll_policies()
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    non_idempotent_bench.to(task, "write", before=False)
    non_idempotent_bench.drop(task, leaves=False)
    (ref,) = non_idempotent_bench.systems[Side.EMIAS].refs("policy")
    non_idempotent_bench.edit(Side.EMIAS, ref, "key", "7756410834100003")
    non_idempotent_bench.poll_policies(Side.EMIAS)
    assert non_idempotent_bench.row.pair.emias.ref == ref


def test_record_is_found_by_sent_key(bench: Bench) -> None:
    """A record entered with the sent key matches the pair after the source's key has changed.

    See rule: one-pair-per-record.
    """
    g = bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.edit(Side.GOSUSLUGI, g, "key", "7756410834100003")
    bench.poll_policies(Side.GOSUSLUGI)
    e = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert bench.row.pair.emias.ref == e
    bench.complete(task)
    bench.synchronize()
    assert bench.creates(Side.EMIAS) == []


def test_new_record_replaces_deleted_record(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    _, e = bench.synced_policy()
    bench.systems[Side.EMIAS].remove("policy", e)
    recreated = bench.enter(Side.EMIAS)
    bench.poll_policies(Side.EMIAS)
    assert bench.row.pair.emias.ref == recreated


def test_second_record_with_same_origin_id_holds_pair(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    _, e = bench.synced_policy()
    duplicate = msgspec.structs.replace(bench.systems[Side.EMIAS].observation("policy", e), ref="another")
    bench.receive(duplicate)
    assert bench.row.state == "ambiguous"


def test_second_record_with_live_key_is_held(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    bench.synced_policy()
    bench.enter(Side.GOSUSLUGI)
    bench.synchronize(2)
    assert sorted(row.state for row in bench.rows()) == ["ambiguous", "level"]
    assert len(bench.systems[Side.EMIAS].refs("policy")) == 1


def test_record_with_unchanged_key_needs_no_key_lookup(bench: Bench) -> None:
    """A new record needs a key lookup, but one with its pair's live key does not.

    See rule: one-pair-per-record.
    """
    known, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, known, "phone", "+7(910)0000001")
    traced: list[list[str]] = []

    def ingest(tx: sqlite3.Connection, ref: str) -> None:
        traced.append([])
        tx.set_trace_callback(traced[-1].append)
        ingest_mapped(
            tx,
            bench.context,
            [bench.context.map_observation(bench.systems[Side.GOSUSLUGI].observation("policy", ref))],
            purpose=ReadPurpose("poll"),
        )
        tx.set_trace_callback(None)

    for ref in (known, bench.enter(Side.GOSUSLUGI, "7756410834100001")):
        bench.database.write_sync(partial(ingest, ref=ref))
    assert [any("key_index IN" in item for item in queries) for queries in traced] == [False, True]


def test_key_collision_holds_both_pairs(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    bench.synced_policy()
    bench.enter(Side.EMIAS, "7756410834100001")
    bench.synchronize(3)
    second = bench.systems[Side.EMIAS].refs("policy")[1]
    bench.edit(Side.EMIAS, second, "key", NUMBER)
    bench.synchronize(2)
    assert [row.state for row in bench.rows()] == ["ambiguous", "ambiguous"]


def test_halves_matched_during_unconfirmed_create_are_merged_if_unapplied(bench: Bench) -> None:
    """The record is entered in both systems, once with a wrong number that is then corrected.

    See rule: one-pair-per-record.
    """
    fields = bench.users.new_fields("policy", NUMBER)
    bench.systems[Side.GOSUSLUGI].put("policy", bench.users.document("policy", Side.GOSUSLUGI, fields))
    bench.poll_policies()
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    wrong = fields | {"policy_number": "7756410834100001"}
    e = bench.systems[Side.EMIAS].put("policy", bench.users.document("policy", Side.EMIAS, wrong))
    bench.poll_policies(Side.EMIAS)
    bench.edit(Side.EMIAS, e, "key", NUMBER)
    bench.poll_policies(Side.EMIAS)
    assert [row.state for row in bench.rows()] == ["ambiguous", "ambiguous"]
    bench.synchronize(4)
    assert (bench.row.pair.emias.ref, bench.row.pair.hold) == (e, None)
    assert [bench.creates(side) for side in BOTH] == [[], []]


def test_visit_halves_are_merged_even_if_one_was_canceled(bench: Bench) -> None:
    """A canceled visit has released its slot but is still matched by it (rule: one-pair-per-record)."""

    def edit(side: Side, ref: str, **fields: str) -> None:
        portal = bench.systems[side]
        portal.put(
            "visit", bench.context.mappings["visit"].write(side, fields, portal.doc("visit", ref)), ref
        )
        bench.poll_both("visit")

    fields = bench.users.new_fields("visit", NUMBER)
    g = bench.systems[Side.GOSUSLUGI].put("visit", bench.users.document("visit", Side.GOSUSLUGI, fields))
    bench.poll_both("visit")
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    wrong = fields | {"starts_at": "2026-12-01T07:00:00+03:00"}
    e = bench.systems[Side.EMIAS].put("visit", bench.users.document("visit", Side.EMIAS, wrong))
    bench.poll_both("visit")
    edit(Side.EMIAS, e, starts_at=fields["starts_at"])
    assert [row.state for row in bench.rows()] == ["ambiguous", "ambiguous"]
    edit(Side.GOSUSLUGI, g, status="cancelled")
    bench.synchronize(4)
    assert (bench.row.pair.gosuslugi.ref, bench.row.pair.emias.ref, bench.row.pair.hold) == (g, e, None)
    assert [bench.systems[side].refs("visit") for side in BOTH] == [[g], [e]]


def test_moved_visit_is_found_by_previous_record_on_same_page(bench: Bench) -> None:
    """The previous record is unchanged, but it still identifies the pair."""
    fields = bench.users.new_fields("visit", NUMBER)
    bench.systems[Side.GOSUSLUGI].put("visit", bench.users.document("visit", Side.GOSUSLUGI, fields))
    for _ in range(2):
        bench.poll_both("visit")
        for task in [item for side in BOTH for item in bench.deliver(side)]:
            bench.complete(task)
    (previous,) = bench.systems[Side.EMIAS].refs("visit")
    moved = bench.users.document("visit", Side.EMIAS, fields | bench.users.time_slot()) | {
        "movedFrom": previous
    }
    later = bench.systems[Side.EMIAS].put("visit", moved)
    page = [
        bench.context.map_observation(bench.systems[Side.EMIAS].observation("visit", ref))
        for ref in (previous, later)
    ]
    bench.database.write_sync(lambda tx: ingest_mapped(tx, bench.context, page, purpose=ReadPurpose("poll")))
    assert bench.row.pair.emias.ref == later


def test_tombstone_of_unknown_record_is_stored(bench: Bench) -> None:
    """rule: tombstones-stay"""
    g = bench.enter(Side.GOSUSLUGI)
    old = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    bench.systems[Side.GOSUSLUGI].remove("policy", g)
    bench.receive(bench.systems[Side.GOSUSLUGI].observation("policy", g))
    bench.receive(old)
    assert bench.rows() == []


def test_tombstone_with_origin_id_belongs_to_its_pair(non_idempotent_bench: Bench) -> None:
    """A user deletes the copy before medmost reads it. The delete is propagated, not undone.

    See rule: unanswered-until-seen.
    """
    non_idempotent_bench.enter(Side.GOSUSLUGI)
    non_idempotent_bench.poll_policies()
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    non_idempotent_bench.to(task, "write", before=False)
    non_idempotent_bench.drop(task, leaves=False)
    (ref,) = non_idempotent_bench.systems[Side.EMIAS].refs("policy")
    non_idempotent_bench.systems[Side.EMIAS].remove("policy", ref)
    non_idempotent_bench.synchronize(4)
    assert [non_idempotent_bench.systems[side].refs("policy") for side in BOTH] == [[], []]
    assert non_idempotent_bench.creates(Side.EMIAS) == [ref]


@pytest.mark.parametrize("side", BOTH)
def test_rotated_keys_do_not_mix_up_records(bench: Bench, side: Side) -> None:
    """Three policies rotate their numbers, and each record stays with its person on both sides.

    Two pairs that collided during the rotation stay held for review, even after the rotation is
    complete (rule: one-pair-per-record). At Gosuslugi, all three have received a number that EMIAS has for
    another patient.
    """
    numbers = [f"775641083410000{last}" for last in range(3)]
    refs = [bench.enter(Side.GOSUSLUGI, number) for number in numbers]
    bench.synchronize(4)
    refs_by_pair = {row.pair.id: (row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()}
    emias_refs = dict(refs_by_pair.values())
    last_names = {e: bench.remote_doc(Side.EMIAS, e)["lastName"] for e in emias_refs.values()}
    for ref, number in zip(refs, (*numbers[1:], numbers[0]), strict=True):
        bench.edit(side, ref if side is Side.GOSUSLUGI else str(emias_refs[ref]), "key", number)
    bench.synchronize(12)
    assert {row.pair.id: (row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()} == refs_by_pair
    assert {e: bench.remote_doc(Side.EMIAS, e)["lastName"] for e in emias_refs.values()} == last_names
    expected = ["conflict"] * 3 if side is Side.GOSUSLUGI else ["ambiguous", "ambiguous", "level"]
    assert sorted(row.state for row in bench.rows()) == expected


def _deleted_policy(bench: Bench) -> tuple[str, str]:
    """Synchronize a record, then delete it so that it is gone from both systems."""
    g, e = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.synchronize(3)
    assert (bench.rows(), bench.systems[Side.EMIAS].refs("policy")) == ([], [])
    return g, e


def _reenter(bench: Bench, side: Side, ref: str) -> None:
    """Enter the record again with its previous ID and the next version."""
    doc = bench.users.document("policy", side, bench.users.new_fields("policy", NUMBER))
    bench.systems[side].put("policy", doc, ref=ref)


def test_reused_id_starts_new_pair(bench: Bench) -> None:
    """Both records were deleted, and the ID returns with a newer version (rule: ended-pair-stays-closed)."""
    g, _ = _deleted_policy(bench)
    _reenter(bench, Side.GOSUSLUGI, g)
    bench.synchronize(3)
    assert [(row.state, row.pair.gosuslugi.ref) for row in bench.rows()] == [("level", g)]
    assert len(bench.systems[Side.EMIAS].refs("policy")) == 1


def test_both_reused_ids_form_one_new_pair(bench: Bench) -> None:
    refs = _deleted_policy(bench)
    for side, ref in zip(BOTH, refs, strict=True):
        _reenter(bench, side, ref)
    bench.poll_policies()
    assert (bench.row.pair.gosuslugi.ref, bench.row.pair.emias.ref) == refs


def test_search_adopts_record_with_reused_id(bench: Bench) -> None:
    """The record was reentered, unobserved, with the closed pair's ID (rule: look-before-repeat)."""
    g, e = _deleted_policy(bench)
    _reenter(bench, Side.GOSUSLUGI, g)
    bench.poll_policies(Side.GOSUSLUGI)
    _reenter(bench, Side.EMIAS, e)
    bench.complete(bench.start_delivery(Side.EMIAS))
    assert (bench.row.pair.emias.ref, bench.row.pair.emias.presence) == (e, "here")
    assert bench.creates(Side.EMIAS) == [e]


def test_response_may_return_previous_id(bench: Bench) -> None:
    """Some systems restore the deleted record when one with the same number is created."""
    g, e = _deleted_policy(bench)
    _reenter(bench, Side.GOSUSLUGI, g)
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=True)
    bench.systems[Side.EMIAS]._new_ref = lambda *_: e  # type: ignore[method-assign]  # reuse the ID
    bench.complete(task)
    assert (bench.row.state, bench.row.pair.emias.ref) == ("level", e)


def test_deleted_record_is_not_restored(bench: Bench) -> None:
    """An old page, a repeated tombstone or a late webhook does not restore it (rule: tombstones-stay)."""
    g, _ = bench.synced_policy()
    alive = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    bench.delete_unreviewed(g)
    bench.synchronize(3)
    for observation in (alive, bench.systems[Side.GOSUSLUGI].observation("policy", g), alive):
        bench.receive(observation)
    stale = {"id": g, "version": alive.version, "record": alive.doc}
    bench.finish(bench.receive_webhook(Webhook("late", Side.GOSUSLUGI, "policy", stale)))
    assert bench.rows() == []


def test_webhook_for_previous_id_triggers_read(bench: Bench) -> None:
    """The record in the webhook was reentered and then deleted again (rule: notice-says-where)."""
    g, _ = _deleted_policy(bench)
    _reenter(bench, Side.GOSUSLUGI, g)
    payload = {
        "id": g,
        "version": bench.systems[Side.GOSUSLUGI].observation("policy", g).version,
        "record": bench.remote_doc(Side.GOSUSLUGI, g),
    }
    bench.systems[Side.GOSUSLUGI].remove("policy", g)
    bench.finish(bench.receive_webhook(Webhook("quick", Side.GOSUSLUGI, "policy", payload)))
    assert bench.rows() == []


def test_webhook_for_unknown_record_triggers_read(bench: Bench) -> None:
    """The webhook body may be older than the current record (rule: notice-says-where)."""
    g = bench.enter(Side.GOSUSLUGI)
    stale = bench.systems[Side.GOSUSLUGI].observation("policy", g).doc
    bench.systems[Side.GOSUSLUGI].remove("policy", g)
    bench.finish(
        bench.receive_webhook(
            Webhook("one", Side.GOSUSLUGI, "policy", {"id": g, "version": 1, "record": stale})
        )
    )
    assert bench.rows() == []


# ---------------------------------------------------------------- the delivery row
def test_delivery_exists_only_while_side_is_outdated(bench: Bench) -> None:
    g, e = bench.synced_policy()
    assert bench.due() == []
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    assert bench.due() == [("emias", "due")]
    bench.edit(Side.EMIAS, e, "phone", "+79101111111")
    bench.poll_policies(Side.EMIAS)
    assert bench.due() == []


# ---------------------------------------------------------------- sending
def test_request_is_committed_before_it_is_sent(bench: Bench) -> None:
    """rule: recorded-before-sent"""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    (task,) = bench.deliver(Side.EMIAS)
    assert task.at is None
    bench.restart([1])
    sent = bench.row.pair.emias.sent
    assert sent is not None
    assert (sent.op, sent.origin) == ("create", CIPHER.origin_id(bench.row.pair.id, 0))


def test_at_most_one_request_per_pair_and_side(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.start_delivery(Side.EMIAS)
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    assert bench.deliver(Side.EMIAS) == []


def test_worker_checks_lease_before_sending(bench: Bench) -> None:
    """The check also follows a slow search (rule: one-request-at-a-time)."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "find", before=False)
    bench.clock.at += bench.context.lease
    bench.complete(task)
    assert bench.systems[Side.EMIAS].refs("policy") == []


def test_request_never_outlives_its_lease(bench: Bench) -> None:
    """rule: one-request-at-a-time"""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    assert task.request is not None
    assert task.request.lease_until + bench.context.deadline <= bench.clock.at + bench.context.lease
    sent = bench.row.pair.emias.sent
    assert sent is not None
    assert task.request.lease_until + bench.context.deadline <= sent.until


def test_first_create_searches_for_existing_record(bench: Bench) -> None:
    """A record that a user has just entered is adopted, not duplicated (rule: look-before-repeat)."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    bench.enter(Side.EMIAS)
    bench.complete(bench.start_delivery(Side.EMIAS))
    assert bench.creates(Side.EMIAS) == []
    assert bench.row.pair.emias.presence == "here"


# ---------------------------------------------------------------- responses
def test_only_sent_values_update_baseline(bench: Bench) -> None:
    """The response does not hide a concurrent edit (rule: settle-per-field)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.complete(task)
    baseline = bench.row.pair.gosuslugi.baseline
    assert baseline is not None
    assert baseline["phone"] == "+79101111111"
    bench.synchronize(2)
    assert bench.remote_doc(Side.EMIAS, e)["phone"] == "+79102222222"


def test_each_side_retains_its_own_formatting(make_bench: Callable[..., Bench]) -> None:
    """A system that uppercases all text does not cause an update loop."""
    bench = make_bench(uppercases=True)
    g, e = bench.synced_policy()
    before = [len(bench.systems[side].effects) for side in BOTH]
    bench.synchronize(3)
    assert before == [len(bench.systems[side].effects) for side in BOTH]
    assert (
        bench.remote_doc(Side.EMIAS, e)["lastName"]
        == bench.remote_doc(Side.GOSUSLUGI, g)["Фамилия"].upper()
        != bench.remote_doc(Side.GOSUSLUGI, g)["Фамилия"]
    )


def test_response_never_replaces_newer_version(bench: Bench) -> None:
    """rule: look-before-repeat"""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.edit(Side.EMIAS, e, "name", "Иванова")
    bench.poll_policies(Side.EMIAS)
    bench.complete(task)
    state = bench.row.pair.emias
    assert (state.version, (state.current or {})["last_name"]) == (3, "Иванова")


def test_request_that_lost_its_lease_confirms_nothing(bench: Bench) -> None:
    """Its response is treated as an ordinary observation (rule: one-request-at-a-time)."""
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    slow = bench.start_delivery(Side.EMIAS)
    bench.to(slow, "write", before=False)
    bench.clock.at += bench.context.lease + 1
    (quick,) = bench.deliver(Side.EMIAS)
    bench.complete(quick)
    assert bench.row.state == "level"
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    third = bench.start_delivery(Side.EMIAS)
    bench.complete(slow)
    sent = bench.row.pair.emias.sent
    assert sent is not None
    assert sent.fields == {"phone": "+79102222222"}
    bench.complete(third)
    assert bench.row.state == "level"


def test_echo_of_own_write_is_not_a_change(bench: Bench) -> None:
    """rule: newer-versions-only"""
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.synchronize(4)
    assert [len(bench.systems[side].written()) for side in BOTH] == [0, 2]


# ---------------------------------------------------------------- unconfirmed writes
def test_lost_request_is_detected_and_retried(bench: Bench) -> None:
    """The version is unchanged, so the write is sent once more (rule: unanswered-until-seen)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.synchronize(4)
    assert bench.remote_doc(Side.EMIAS, e)["phone"] == "+79101111111"
    assert len(bench.systems[Side.EMIAS].written()) == 2


def test_write_with_lost_response_is_confirmed(bench: Bench) -> None:
    """The write is not repeated, and both baselines are updated."""
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.synchronize(4)
    assert len(bench.systems[Side.EMIAS].written()) == 2
    assert bench.row.state == "level"


def test_unconfirmed_field_waits_for_read_back(bench: Bench) -> None:
    """The fields of an unconfirmed write are not merged (rule: unanswered-until-seen)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "name", "Иванова")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.edit(Side.GOSUSLUGI, g, "name", "Петрова")
    bench.poll_policies(Side.GOSUSLUGI)
    assert bench.open() == []
    bench.synchronize(4)
    assert bench.remote_doc(Side.EMIAS, e)["lastName"] == "Петрова"


def test_third_value_after_unconfirmed_write_is_a_conflict(bench: Bench) -> None:
    """rule: unanswered-until-seen"""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "name", "Иванова")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.synchronize(4)
    assert bench.open() == ["last_name"]
    assert [bench.remote_doc(Side.GOSUSLUGI, g)["Фамилия"], bench.remote_doc(Side.EMIAS, e)["lastName"]] == [
        "Иванова",
        "Петрова",
    ]


def test_abandoned_write_is_detected_if_applied_late(bench: Bench) -> None:
    """rule: late-write-is-no-change"""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "name", "Иванова")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.clock.at += 60
    bench.complete(*bench.deliver(Side.EMIAS))
    assert bench.row.pair.emias.late_values == {"last_name": ["Иванова"]}
    bench.edit(Side.GOSUSLUGI, g, "name", "Петрова")
    bench.edit(Side.EMIAS, e, "name", "Иванова")  # simulate the late write
    bench.synchronize(4)
    assert bench.open() == []
    assert bench.remote_doc(Side.EMIAS, e)["lastName"] == "Петрова"


def test_unconfirmed_create_is_repeated_exactly(non_idempotent_bench: Bench) -> None:
    """The retry has the same body, key and origin ID, although the source has changed.

    The change is sent afterward (rule: look-before-repeat).
    """
    g = non_idempotent_bench.enter(Side.GOSUSLUGI)
    non_idempotent_bench.poll_policies()
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    first = task.request
    non_idempotent_bench.to(task, "write", before=True)
    non_idempotent_bench.step(task, Transient(*LOST))
    non_idempotent_bench.commit_results()
    non_idempotent_bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    non_idempotent_bench.poll_policies(Side.GOSUSLUGI)
    non_idempotent_bench.clock.at += 60
    (task,) = non_idempotent_bench.deliver(Side.EMIAS)
    assert first is not None
    assert task.request is not None
    assert (task.request.key, task.request.origin, task.request.doc) == (first.key, first.origin, first.doc)
    non_idempotent_bench.complete(task)
    non_idempotent_bench.synchronize(3)
    assert non_idempotent_bench.remote_doc(Side.EMIAS)["phone"] == "+79101111111"


def test_abandoned_create_applied_late_undoes_no_edit(make_bench: Callable[..., Bench]) -> None:
    """The retry was rejected and the source has changed, so the late record is not a change.

    See rule: late-write-is-no-change.
    """
    bench = make_bench(unique=True)
    g = bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=True)
    assert task.at is not None
    apply_late = task.at.arrive
    assert apply_late is not None
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.clock.at += 5
    bench.systems[Side.EMIAS].reject_writes("policy", times=1)
    bench.complete(*bench.deliver(Side.EMIAS))
    bench.edit(Side.GOSUSLUGI, g, "name", "Петрова")
    bench.poll_policies(Side.GOSUSLUGI)
    apply_late()
    bench.synchronize(4)
    assert (bench.remote_doc(Side.GOSUSLUGI)["Фамилия"], bench.remote_doc(Side.EMIAS)["lastName"]) == (
        "Петрова",
        "Петрова",
    )
    assert (len(bench.creates(Side.EMIAS)), bench.open()) == (1, [])


def test_retried_create_searches_first(non_idempotent_bench: Bench) -> None:
    """rule: look-before-repeat"""
    non_idempotent_bench.enter(Side.GOSUSLUGI)
    non_idempotent_bench.poll_policies()
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    non_idempotent_bench.to(task, "write", before=False)
    non_idempotent_bench.step(task, Transient(*LOST))
    non_idempotent_bench.commit_results()
    non_idempotent_bench.synchronize(4)
    assert len(non_idempotent_bench.systems[Side.EMIAS].refs("policy")) == 1
    assert non_idempotent_bench.row.state == "level"


def test_search_never_adopts_record_of_another_pair(bench: Bench) -> None:
    """A create waits until another pair's record releases the key (rule: one-pair-per-record)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "key", "7756410834100001")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)
    other = next(row.pair.id for row in bench.rows() if row.pair.gosuslugi.ref != g)
    for task in bench.deliver(Side.EMIAS):
        if task.request and task.request.pair == other:
            bench.complete(task)
    assert bench.creates(Side.EMIAS) == [e]
    bench.synchronize(6)
    refs = {row.pair.id: row.pair.emias.ref for row in bench.rows()}
    assert len(set(refs.values())) == len(refs)


def test_recreated_record_is_a_new_incarnation(bench: Bench) -> None:
    """A definite response ends an incarnation, so the next create is not mistaken for a retry.

    See rule: look-before-repeat.
    """
    bench.enter(Side.GOSUSLUGI)
    bench.synchronize(3)
    (e,) = bench.systems[Side.EMIAS].refs("policy")
    bench.systems[Side.EMIAS].remove("policy", e)
    bench.edit(Side.GOSUSLUGI, bench.systems[Side.GOSUSLUGI].refs("policy")[0], "phone", "+7(910)1111111")
    bench.synchronize(2)
    assert bench.open() == ["*"]
    bench.resolve_conflict(0, Side.GOSUSLUGI)
    bench.synchronize(3)
    marks = {item.origin for item in bench.systems[Side.EMIAS]._of("policy").values()}
    assert len(marks) == 2
    assert bench.row.state == "level"


def test_observed_record_is_not_created_again(non_idempotent_bench: Bench) -> None:
    """rule: unanswered-until-seen"""
    non_idempotent_bench.enter(Side.GOSUSLUGI)
    non_idempotent_bench.poll_policies()
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    non_idempotent_bench.to(task, "write", before=False)
    non_idempotent_bench.drop(task, leaves=False)
    non_idempotent_bench.poll_policies(Side.EMIAS)
    non_idempotent_bench.synchronize(4)
    assert len(non_idempotent_bench.creates(Side.EMIAS)) == 1
    assert non_idempotent_bench.row.state == "level"


def test_created_visit_canceled_unobserved_is_not_created_again(non_idempotent_bench: Bench) -> None:
    """The origin ID identifies the visit although it has released its slot (rule: look-before-repeat)."""
    portal = non_idempotent_bench.systems[Side.EMIAS]
    mapping = non_idempotent_bench.context.mappings["visit"]
    fields = non_idempotent_bench.users.new_fields("visit", NUMBER)
    non_idempotent_bench.systems[Side.GOSUSLUGI].put(
        "visit", non_idempotent_bench.users.document("visit", Side.GOSUSLUGI, fields)
    )
    non_idempotent_bench.poll_both("visit")
    task = non_idempotent_bench.start_delivery(Side.EMIAS)
    non_idempotent_bench.to(task, "write", before=False)
    non_idempotent_bench.step(task, Transient(*LOST))
    non_idempotent_bench.commit_results()
    (ref,) = portal.refs("visit")
    portal.put("visit", mapping.write(Side.EMIAS, {"status": "cancelled"}, portal.doc("visit", ref)), ref)
    for _ in range(3):
        non_idempotent_bench.clock.at += 60
        for waiting in [
            *non_idempotent_bench.deliver(Side.EMIAS),
            *non_idempotent_bench.deliver(Side.GOSUSLUGI),
        ]:
            non_idempotent_bench.complete(waiting)
    assert portal.refs("visit") == [ref]
    assert [row.state for row in non_idempotent_bench.rows()] == ["level"]


def test_replayed_create_may_return_current_record(make_bench: Callable[..., Bench]) -> None:
    """The replayed response contains a user's edit, which must not be lost (rule: unanswered-until-seen)."""
    bench = make_bench(replays_current_state=True)
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    (e,) = bench.systems[Side.EMIAS].refs("policy")
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.edit(Side.EMIAS, e, "phone", "+79103333333")
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.synchronize(5)
    assert bench.remote_doc(Side.GOSUSLUGI)["Фамилия"] == "Петрова" or bench.open() == ["last_name"]
    assert bench.remote_doc(Side.EMIAS, e)["lastName"] == "Петрова"


# ---------------------------------------------------------------- stale, rejected and accepted writes
def test_stale_write_is_read_and_merged_again(bench: Bench) -> None:
    """rule: newer-versions-only"""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.complete(bench.start_delivery(Side.EMIAS))
    bench.synchronize(2)
    assert bench.remote_doc(Side.EMIAS, e)["phone"] == "+79101111111"
    assert bench.remote_doc(Side.GOSUSLUGI, g)["Фамилия"] == "Петрова"


def test_rejected_create_searches_again(make_bench: Callable[..., Bench]) -> None:
    """A user entered the record between the search and the write (rule: look-before-repeat)."""
    bench = make_bench(unique=True)
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=True)
    e = bench.enter(Side.EMIAS)
    bench.complete(task)
    assert bench.row.pair.emias.ref == e
    assert bench.row.state != "refused"


def test_rejection_persists_until_a_side_changes(bench: Bench) -> None:
    g = bench.enter(Side.GOSUSLUGI)
    bench.systems[Side.EMIAS].reject_writes("policy", "SIM_INVALID_FIELD", "нет")
    bench.synchronize(3)
    assert bench.row.state == "refused"
    assert bench.due() == []
    bench.systems[Side.EMIAS].accept_all_writes()
    bench.synchronize(2)
    assert bench.row.state == "refused"
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.synchronize(3)
    assert bench.row.state == "level"


def test_accepted_write_completes_when_observed(make_bench: Callable[..., Bench]) -> None:
    bench = make_bench(async_writes=True)
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.complete(bench.start_delivery(Side.EMIAS))
    assert bench.due() == [("emias", "awaiting_answer")]
    bench.pending.jobs.pop().apply()
    bench.poll_policies(Side.EMIAS)
    assert bench.due() == []
    assert bench.row.state == "level"


def test_accepted_write_may_already_be_observed(make_bench: Callable[..., Bench]) -> None:
    """rule: look-before-repeat"""
    bench = make_bench(async_writes=True)
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    bench.pending.jobs.pop().apply()
    bench.poll_policies(Side.EMIAS)
    bench.complete(task)
    assert bench.due() == []
    assert bench.row.state == "level"


def test_accepted_write_that_is_never_applied_is_retried(make_bench: Callable[..., Bench]) -> None:
    bench = make_bench(async_writes=True)
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.complete(bench.start_delivery(Side.EMIAS))
    bench.pending.jobs.clear()
    bench.clock.at += 3601
    bench.complete(*bench.deliver(Side.EMIAS))
    bench.complete(*bench.deliver(Side.EMIAS))
    bench.pending.jobs.pop().apply()
    bench.poll_policies(Side.EMIAS)
    assert bench.remote_doc(Side.EMIAS, e)["phone"] == "+79101111111"


# ---------------------------------------------------------------- deletes and operator decisions
def test_own_delete_is_not_treated_as_user_delete(bench: Bench) -> None:
    """The source reappears during the delete, so the copy is recreated (rule: own-delete-is-nobodys)."""
    g, e = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "delete", before=False)
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)
    bench.complete(task)
    bench.synchronize(3)
    assert bench.open() == []
    assert bench.creates(Side.EMIAS) == [e, bench.systems[Side.EMIAS].refs("policy")[0]]


def test_concurrent_delete_and_edit_conflict(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.synchronize(3)
    assert bench.open() == ["*"]
    assert bench.systems[Side.EMIAS].refs("policy") == [e]


def test_later_change_cancels_decision(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "name", "Иванова")
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.synchronize(2)
    assert bench.open() == ["last_name"]
    bench.resolve_conflict(0, Side.GOSUSLUGI)
    bench.edit(Side.EMIAS, e, "name", "Сидорова")
    bench.synchronize(3)
    assert bench.remote_doc(Side.GOSUSLUGI, g)["Фамилия"] == "Сидорова"
    assert bench.open() == []


def test_absence_is_never_a_delete(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.clock.at += 60
    removed = bench.systems[Side.EMIAS]._of("policy").pop(e)
    bench.complete(*bench.deliver(Side.EMIAS))
    assert bench.row.pair.emias.presence == "here"
    assert bench.systems[Side.GOSUSLUGI].refs("policy") == [g]
    bench.systems[Side.EMIAS]._of("policy")[e] = removed
    bench.clock.at += 60
    bench.synchronize(3)
    assert bench.remote_doc(Side.EMIAS, e)["phone"] == "+79101111111"


def test_rejection_is_reported_after_transaction_retry(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """The request holds the pair from its claim, which the aborted transaction has already mutated."""

    def cut_off(work: UnitOfWork, **entry: object) -> None:
        raise CutOffError

    ref, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, ref, "phone", "+7(999)1112233")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.step(task, Refused("MM-SYS-REFUSED", "не принят", "refused", said="PHONE", reason="taken"))
    results = list(bench.results)
    with monkeypatch.context() as patch:
        patch.setattr(UnitOfWork, "save", cut_off)
        with pytest.raises(CutOffError):
            bench.commit_results()
    bench.results = results
    bench.commit_results()
    assert bench.row.state == "refused"
    assert bench.database.read_sync(lambda tx: tx.execute("SELECT event, code FROM event").fetchall()) == [
        ("refused", "PHONE")
    ]


class CutOffError(Exception):
    """An error that aborts a unit of work."""
