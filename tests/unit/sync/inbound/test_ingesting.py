"""Ingesting a page of records: what counts as a change, and which patient it belongs to."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.reads.read_purposes import CITIZEN_REQUEST, REPAIR, WEBHOOK, ReadPurpose
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.store.controls import comparisons, stages, trials
from medmost.store.controls.trials import Trial
from medmost.store.history import journal
from medmost.store.records.consents.links import patient_index
from medmost.store.records.indexes import unknown_keys
from medmost.store.records.reads import cursors
from medmost.store.records.reads.cursors import CycleCounters
from medmost.sync.inbound.ingest import IngestResult, _mark_unknown_keys, ingest_list_page, ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.bench import LOST, NUMBER, Bench
from support.stepped.systems import Behavior
from support.stepped.users import UNLINKED_PATIENT
from support.stepped.world import CIPHER


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


POLL = ReadPurpose("poll")


def ingest_record(
    bench: Bench, observation: Observation, action: ReadPurpose, *, requested: bool = False
) -> int:
    mapped_record = bench.context.map_observation(observation)
    mapped_record.requested = requested
    return bench.database.write_sync(
        lambda tx: ingest_mapped(tx, bench.context, [mapped_record], purpose=action)
    ).new_count


def visit(bench: Bench, side: Side, ref: str, patient: str = NUMBER, **fields: Any) -> Observation:
    known = bench.__dict__.setdefault(patient, bench.users.new_fields("visit", patient))
    doc = bench.users.document("visit", side, known | fields)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


# ---------------------------------------------------------------- changes
def test_only_pages_with_changes_are_journaled(bench: Bench) -> None:
    observation = bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI))
    for _ in range(2):
        bench.receive(observation)
    (entry,) = bench.database.read_sync(lambda tx: journal.newest(tx, act="test"))
    assert '"new":1' in entry
    assert '"read":1' in entry


def test_cursor_commits_with_its_page(bench: Bench) -> None:
    """rule: cursor-with-page"""
    page = [visit(bench, Side.EMIAS, "1")]
    cursor = ("emias", "visit", {"after": "1"})
    bench.database.write_sync(
        lambda tx: ingest_list_page(tx, bench.context, page, action="poll", cursor=cursor)
    )
    assert bench.database.read_sync(lambda tx: cursors.cursor(tx, "emias", "visit")) == {"after": "1"}


@pytest.mark.parametrize("cursor", [None, ("emias", "visit", {"after": "1"})])
def test_empty_page_only_moves_the_cursor(bench: Bench, cursor: Any) -> None:
    statements: list[str] = []

    def ingest_traced(tx: Any) -> IngestResult:
        tx.set_trace_callback(statements.append)
        result = ingest_list_page(tx, bench.context, [], action="poll", cursor=cursor)
        tx.set_trace_callback(None)
        return result

    assert bench.database.write_sync(ingest_traced) == IngestResult(0)
    assert len(statements) == (1 if cursor else 0)
    assert bench.database.read_sync(lambda tx: cursors.cursor(tx, "emias", "visit")) == (cursor and cursor[2])


def test_delivery_uses_correlation_id_of_record_or_page(bench: Bench) -> None:
    ids = []
    for number, own in ((NUMBER, "own"), ("7756410834100001", "")):
        observation = bench.context.map_observation(
            bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI, number))
        )
        observation.correlation = own
        bench.database.write_sync(
            lambda tx, observation=observation: ingest_mapped(
                tx, bench.context, [observation], purpose=ReadPurpose("poll"), correlation="page"
            )
        )
        query = "SELECT correlation FROM delivery ORDER BY pair DESC"
        ids.append(bench.database.read_sync(lambda tx, query=query: tx.execute(query).fetchone()[0]))
    assert ids == ["own", "page"]


@pytest.mark.parametrize(
    ("case", "mapped"),
    [("", 10), ("a record maps differently", 40), ("a field is held", 40), ("new", 40), ("half new", 30)],
)
def test_only_a_sample_of_unchanged_records_is_mapped(bench: Bench, case: str, mapped: int) -> None:
    """All records are mapped if one is invalid, or while a field is held (rule: held-field)."""
    policy = bench.context.mappings["policy"]
    docs = [
        bench.users.document(
            "policy", Side.GOSUSLUGI, bench.users.new_fields("policy", f"77564108341{number:05}")
        )
        for number in range(40)
    ]
    page = [
        Observation(side=Side.GOSUSLUGI, kind="policy", ref=str(at), version=1, doc=doc)
        for at, doc in enumerate(docs)
    ]
    copies = [
        msgspec.structs.replace(
            item,
            side=Side.EMIAS,
            doc=policy.write(Side.EMIAS, policy.read(Side.GOSUSLUGI, item.doc or {}).fields, None),
        )
        for item in page
    ]
    if case != "new":
        known_ones = slice(20 if case == "half new" else None)
        observation = [
            bench.context.map_observation(item) for item in (*page[known_ones], *copies[known_ones])
        ]
        bench.database.write_sync(
            lambda tx: ingest_mapped(tx, bench.context, observation, purpose=ReadPurpose("poll"))
        )
    if case == "a record maps differently":
        page[0] = msgspec.structs.replace(page[0], doc=docs[0] | {"Дата рождения": "вчера"})
    elif case == "a field is held":
        bench.context.schema_watch.hold((Side.GOSUSLUGI, "policy"), "phone")
    known: dict[int, Any] = {}
    bench.database.write_sync(
        lambda tx: ingest_list_page(tx, bench.context, page, action="poll", mapped=known)
    )
    assert len(known) == mapped


@pytest.mark.parametrize("state", ["level", "behind"])
def test_silent_change_is_ingested_only_during_repair(bench: Bench, state: str) -> None:
    """After a manual edit of its database, a system returns different values with the same version."""
    g, e = bench.synced_policy()
    if state == "behind":
        bench.edit(Side.EMIAS, e, "name", "Петрова")
        bench.poll_policies(Side.EMIAS)
    observation = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    silent = msgspec.structs.replace(
        observation, doc={**(observation.doc or {}), "Телефон": "+7(910)7777777"}
    )
    assert (ingest_record(bench, silent, POLL), bench.row.state) == (0, state)
    assert (bench.row.pair.gosuslugi.current or {})["phone"] != "+79107777777"
    assert ingest_record(bench, silent, REPAIR) == 1
    assert (bench.row.pair.gosuslugi.current or {})["phone"] == "+79107777777"


def test_record_that_becomes_valid_is_ingested(bench: Bench) -> None:
    """This happens after a mapping is corrected, although the record itself is unchanged."""
    observation = bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI))
    bench.receive(
        msgspec.structs.replace(observation, doc={**(observation.doc or {}), "Дата рождения": "вчера"})
    )
    assert bench.row.state == "invalid"
    bench.receive(observation)
    assert (bench.row.state, bench.due()) == ("behind", [("emias", "due")])


def test_mix_up_is_reported_once(bench: Bench) -> None:
    """Every polling cycle returns the record again until an operator reviews it."""
    bench.receive(visit(bench, Side.EMIAS, "1"))
    other = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", "7756410834100001"), version=2)
    assert [ingest_record(bench, other, POLL) for _ in range(2)] == [1, 0]
    assert (bench.row.state, bench.row.pair.emias.version) == ("quarantined", 1)  # not stored


def test_mix_up_ends_when_record_is_deleted(bench: Bench) -> None:
    bench.receive(visit(bench, Side.EMIAS, "1"))
    other = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", "7756410834100001"), version=2)
    for observation in (other, msgspec.structs.replace(other, version=3, doc=None)):
        bench.receive(observation)
    assert bench.rows() == []


def test_identity_hold_survives_deletion(bench: Bench) -> None:
    """rule: never-by-name"""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.users.document("policy", Side.EMIAS, bench.users.new_fields("policy", NUMBER)) | person
    observation = Observation(side=Side.EMIAS, kind="policy", ref="e", version=1, doc=doc)
    for item in (observation, msgspec.structs.replace(observation, version=2, doc=None)):
        bench.receive(item)
    assert bench.row.pair.hold == "identity"


def test_invalid_record_gets_identity_check_while_create_is_in_flight(bench: Bench) -> None:
    """A user entered a record with the same number before the create arrived (rule: never-by-name)."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    bench.start_delivery(Side.EMIAS)
    person = {"firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.users.document("policy", Side.EMIAS, bench.users.new_fields("policy", NUMBER)) | person
    for version, born in ((1, "вчера"), (2, "1950-01-01")):
        bench.receive(
            Observation(
                side=Side.EMIAS, kind="policy", ref="e", version=version, doc=doc | {"birthDate": born}
            )
        )
    assert bench.row.pair.hold == "identity"


def test_corrected_result_moves_to_correct_patient(bench: Bench) -> None:
    """All other identifying fields are unchanged (rule: patient-stays)."""
    fields = bench.users.new_fields("result", NUMBER)
    for version, patient in ((1, NUMBER), (2, "7756410834100001")):
        doc = bench.users.document("result", Side.EMIAS, fields | {"policy_number": patient})
        bench.receive(Observation(side=Side.EMIAS, kind="result", ref="1", version=version, doc=doc))
    known = [(row.pair.emias.current or {}).get("policy_number") for row in bench.rows()]
    assert known == ["7756410834100001"]


def test_result_reassigned_to_erased_patient_is_not_stored(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """rule: erased-stays-out"""
    monkeypatch.setattr(
        CIPHER, "erased", frozenset({CIPHER.erasure_marker(patient_index(CIPHER, UNLINKED_PATIENT))})
    )
    fields = bench.users.new_fields("result", NUMBER)
    for version, patient in ((1, NUMBER), (2, UNLINKED_PATIENT), (3, UNLINKED_PATIENT)):
        doc = bench.users.document("result", Side.EMIAS, fields | {"policy_number": patient})
        bench.receive(Observation(side=Side.EMIAS, kind="result", ref="1", version=version, doc=doc))
    assert bench.rows() == []


def test_unlinked_patient_is_stored_as_blind_index(bench: Bench) -> None:
    """The index is used to find the visit once the policy is linked."""
    bench.receive(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT))
    assert bench.row.patient_index == patient_index(CIPHER, UNLINKED_PATIENT)


def test_previous_record_of_moved_visit_does_not_cancel_it(bench: Bench) -> None:
    """rule: moved-visit-stays-paired"""
    previous = visit(bench, Side.EMIAS, "1")
    moved = visit(bench, Side.EMIAS, "2", **bench.users.time_slot())
    bench.receive(previous)
    bench.receive(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "1", status="cancelled"), version=2))
    assert (bench.row.pair.emias.current or {})["status"] == "booked"


def test_list_may_contain_deleted_records(bench: Bench) -> None:
    page = [
        Observation(side=Side.EMIAS, kind="visit", ref="1", version=1, doc=None),
        visit(bench, Side.EMIAS, "2"),
    ]
    assert (
        bench.database.write_sync(
            lambda tx: ingest_list_page(tx, bench.context, page, action="poll")
        ).new_count
        == 1
    )


def test_tombstone_with_stored_version_is_sampled_like_any_unchanged_record(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    page = [msgspec.structs.replace(bench.systems[Side.GOSUSLUGI].observation("policy", g), doc=None)]
    result = bench.database.write_sync(lambda tx: ingest_list_page(tx, bench.context, page, action="poll"))
    assert (result.new_count, bench.row.state) == (0, "level")


@pytest.mark.parametrize(
    ("fields", "marked"),
    [({}, False), ({"status": None}, False), ({"starts_at": None}, True)],
    ids=["valid", "invalid with a key", "invalid without a key"],
)
def test_list_is_marked_if_the_key_of_a_record_is_unreadable(
    bench: Bench, fields: dict[str, None], marked: bool
) -> None:
    """Any create could duplicate such a record (rule: look-before-repeat)."""
    bench.receive(visit(bench, Side.EMIAS, "1", **fields))
    assert (bench.row.state == "invalid") is bool(fields)
    assert bench.database.read_sync(lambda tx: bool(unknown_keys.refs(tx, "emias", "visit"))) is marked


def test_valid_record_without_a_key_does_not_mark_its_list(bench: Bench) -> None:
    """The key of a custom kind can include an optional field."""
    record = bench.context.map_observation(visit(bench, Side.EMIAS, "1"))
    record.key_index = None
    bench.database.write_sync(lambda tx: _mark_unknown_keys(UnitOfWork(tx, bench.context, "test"), [record]))
    assert not bench.database.read_sync(lambda tx: bool(unknown_keys.refs(tx, "emias", "visit")))


@pytest.mark.parametrize(("version", "state"), [(1, "behind"), (2, "quarantined")])
def test_other_person_is_a_mix_up_unless_the_version_is_older(bench: Bench, version: int, state: str) -> None:
    """rule: patient-stays"""
    doc = bench.users.document("policy", Side.EMIAS, bench.users.new_fields("policy", NUMBER))
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    other = doc | person | {"policyNumber": "7756410834100001"}
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="e", version=2, doc=doc))
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="e", version=version, doc=other))
    assert bench.row.state == state


def test_quarantine_persists_after_record_is_correct_again(bench: Bench) -> None:
    """rule: patient-stays"""
    for version, patient in ((1, NUMBER), (2, "7756410834100001"), (3, NUMBER)):
        bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "1", patient), version=version))
    assert bench.row.state == "quarantined"


@pytest.mark.parametrize("case", ["without a link", "deleted"])
def test_record_without_stored_body_is_journaled_once(bench: Bench, case: str) -> None:
    if case == "deleted":
        g, _ = bench.synced_policy()
        bench.systems[Side.GOSUSLUGI].remove("policy", g)
        observation = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    else:
        observation = visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT)
    for _ in range(2):
        bench.receive(observation)
    assert len(bench.database.read_sync(lambda tx: journal.newest(tx, act="test"))) == 1


# ---------------------------------------------------------------- which records may be synchronized
def test_visit_requested_by_patient_needs_no_link(bench: Bench) -> None:
    observation = visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT)
    ingest_record(bench, observation, CITIZEN_REQUEST, requested=True)
    assert bench.row.state == "behind"
    bench.receive(
        msgspec.structs.replace(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT, room="7"), version=2)
    )
    assert (bench.row.pair.emias.current or {})["room"] == "7"


def test_known_visit_needs_no_link_once_patient_changes_it(bench: Bench) -> None:
    bench.receive(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT))
    changed = msgspec.structs.replace(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT, room="7"), version=2)
    ingest_record(bench, changed, CITIZEN_REQUEST, requested=True)
    assert (bench.row.pair.emias.current or {}).get("room") == "7"


@pytest.mark.parametrize("patient", [NUMBER, UNLINKED_PATIENT])
def test_new_visit_that_was_moved_is_indexed_and_stored_only_with_link(bench: Bench, patient: str) -> None:
    """A reference to another visit excludes the record from the fast path."""
    moved = visit(bench, Side.EMIAS, "2", patient)
    bench.receive(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert (bench.row.pair.emias.current is not None) is (patient == NUMBER)
    assert bench.row.patient_index == patient_index(CIPHER, patient)
    assert bench.row.key_index == bench.context.map_observation(moved).key_index


def test_visit_with_invalid_policy_number_is_reported_as_invalid(bench: Bench) -> None:
    """The patient is still known, so the visit does not wait for a link."""
    observation = visit(bench, Side.EMIAS, "1")
    bench.receive(observation)
    doc = {name: "?" if value == NUMBER else value for name, value in (observation.doc or {}).items()}
    assert doc != observation.doc
    bench.receive(msgspec.structs.replace(observation, version=2, doc=doc))
    assert bench.row.state == "invalid"


def test_visit_records_are_paired_without_link(bench: Bench) -> None:
    """Only a blind index of the time slot is stored. It identifies the copy once the policy is linked."""
    bench.receive(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT))
    bench.receive(visit(bench, Side.GOSUSLUGI, "a", UNLINKED_PATIENT))
    assert (bench.row.pair.gosuslugi.ref, bench.row.pair.emias.ref) == ("a", "1")


@pytest.mark.parametrize(("change", "hold"), [({"room": "7"}, "duplicate"), ({"status": "cancelled"}, None)])
def test_slot_of_unlinked_patient_is_taken_until_cancellation(
    bench: Bench, change: dict[str, str], hold: str | None
) -> None:
    """Nothing else is known about the visit, and a slot must not be booked twice."""
    bench.receive(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT))
    bench.receive(
        msgspec.structs.replace(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT, **change), version=2)
    )
    bench.receive(visit(bench, Side.EMIAS, "2", UNLINKED_PATIENT))
    assert [row.pair.hold for row in bench.rows()] == [None, hold]


def test_slot_of_visit_canceled_before_first_read_is_free(bench: Bench) -> None:
    """This also applies to an unlinked patient, about whom nothing else is known."""
    bench.receive(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT, status="cancelled"))
    bench.receive(visit(bench, Side.EMIAS, "2", UNLINKED_PATIENT))
    assert [row.pair.hold for row in bench.rows()] == [None, None]


def start_double_entry(bench: Bench, kind: str) -> None:
    """Start double entry for `kind`: users enter records in both systems and medmost compares them."""

    def start_write(tx: Any) -> None:
        at = bench.clock.at
        stages.set_stage(tx, kind, "double-entry")
        trial = Trial(
            kind=kind, round=1, began_at=at, began_by="", mapping="", profile="{}", digest="", stage_at=at
        )
        trials.save(tx, trial)

    bench.database.write_sync(start_write)


def test_late_copy_is_not_counted_as_second_entry(bench: Bench) -> None:
    """The copy was sent before the kind returned to double entry, so no user entered it."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    start_double_entry(bench, "visit")
    bench.receive(bench.systems[Side.EMIAS].observation("visit", *bench.systems[Side.EMIAS].refs("visit")))
    assert bench.database.read_sync(lambda tx: comparisons.count_by_verdict(tx, ["visit"])) == {}


def test_visit_read_after_linking_is_not_a_new_entry(bench: Bench) -> None:
    """Double entry compares only newly entered visits, not those that already existed."""
    known = [
        visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT),
        visit(bench, Side.GOSUSLUGI, "a", UNLINKED_PATIENT),
    ]
    for observation in known:
        bench.receive(observation)
    start_double_entry(bench, "visit")
    bench.link(UNLINKED_PATIENT)
    compared = []
    for item in (
        *known,
        msgspec.structs.replace(visit(bench, Side.EMIAS, "1", UNLINKED_PATIENT, room="7"), version=2),
    ):
        bench.receive(item)
        compared.append(len(bench.database.read_sync(lambda tx: comparisons.unresolved_for_pair(tx, 1))))
    assert compared == [0, 0, 1]


# ---------------------------------------------------------------- safety stop counters
def cycle_counters(bench: Bench, side: Side = Side.GOSUSLUGI) -> CycleCounters:
    return bench.database.write_sync(
        lambda tx: cursors.add_to_counters(tx, side.value, "policy", CycleCounters(0, 0, 0))
    )


def start_cycle(bench: Bench, side: Side = Side.GOSUSLUGI) -> None:
    bench.clock.at += 60.0
    bench.database.write_sync(lambda tx: cursors.start_cycle(tx, side.value, "policy", bench.clock.at))


@pytest.mark.parametrize(
    ("action", "version", "later_pass", "older"),
    [(POLL, 1, True, 1), (POLL, 1, False, 0), (POLL, 2, True, 0), (WEBHOOK, 1, True, 0)],
)
def test_only_reverted_system_counts_as_restored(
    bench: Bench, action: ReadPurpose, version: int, later_pass: bool, older: int
) -> None:
    """An older version within the same polling cycle does not indicate a restore.

    A page can be older than a webhook that arrived during the cycle, and every cycle returns a record
    that differs.
    """
    g, e = bench.synced_policy()
    old = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    bench.edit(Side.GOSUSLUGI, g, "name", "Иванова")
    bench.edit(Side.EMIAS, e, "name", "Петрова")
    bench.poll_policies()
    assert bench.row.state == "conflict"
    if later_pass:
        start_cycle(bench)
    ingest_record(
        bench, old if version == 1 else bench.systems[Side.GOSUSLUGI].observation("policy", g), action
    )
    assert cycle_counters(bench).older == older


@pytest.mark.parametrize(
    ("known", "edits", "changes"),
    [
        ("level", [{"Телефон": "+7(910)1111111"}], 1),
        ("level", [{}], 0),  # saved without a change
        ("level", [{"Дата рождения": "вчера"}, {"Дата рождения": "15.03.1985"}], 0),  # causes no write
        ("never carried", [{"Телефон": "+7(910)1111111"}], 0),
    ],
)
def test_only_changes_to_synchronized_records_are_counted(
    bench: Bench, known: str, edits: list[dict[str, str]], changes: int
) -> None:
    """rule: stops-count-others"""
    if known == "level":
        g, _ = bench.synced_policy()
    else:
        g = bench.enter(Side.GOSUSLUGI)
        bench.poll_policies(Side.GOSUSLUGI)
    for edit in edits:
        start_cycle(bench)
        bench.systems[Side.GOSUSLUGI].edit("policy", g, **edit)
        ingest_record(bench, bench.systems[Side.GOSUSLUGI].observation("policy", g), POLL)
    assert cycle_counters(bench).changes == changes


def test_own_writes_are_not_counted(bench: Bench) -> None:
    """A poll may return a write before its response arrives (rule: stops-count-others)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    start_cycle(bench, Side.EMIAS)
    ingest_record(bench, bench.systems[Side.EMIAS].observation("policy", e), POLL)
    assert cycle_counters(bench, Side.EMIAS) == CycleCounters(0, 0, 0)
    bench.systems[Side.EMIAS].remove("policy", e)
    ingest_record(bench, bench.systems[Side.EMIAS].observation("policy", e), POLL)
    assert cycle_counters(bench, Side.EMIAS).deletes == 1


@pytest.mark.parametrize(("own_operation", "deletes"), [(None, 1), ("put", 0), ("delete", 0)])
def test_only_external_deletes_are_counted_once(
    bench: Bench, own_operation: str | None, deletes: int
) -> None:
    """A delete that conflicts with an update in flight causes no write (rule: stops-count-others)."""
    g, e = bench.synced_policy()
    if own_operation == "put":
        bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    elif own_operation:
        bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    assert [
        request.op
        for request in bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, 1)).requests
    ] == ([own_operation] if own_operation else [])
    for version in (5, 6):
        ingest_record(
            bench, Observation(side=Side.EMIAS, kind="policy", ref=e, version=version, doc=None), POLL
        )
    assert cycle_counters(bench, Side.EMIAS).deletes == deletes


# ---------------------------------------------------------------- record counters
def test_counters_record_outcome_of_each_record(bench: Bench) -> None:
    """A known record with no new information counts as unchanged."""
    bench.poll_policies()
    observation = bench.systems[Side.GOSUSLUGI].observation("policy", bench.enter(Side.GOSUSLUGI))
    bench.receive(observation)
    bench.start_delivery(Side.EMIAS)
    unreadable = msgspec.structs.replace(observation, side=Side.EMIAS, ref="e", doc={"policyNumber": NUMBER})
    for _ in range(2):
        bench.receive(unreadable)
    query = "SELECT system, account, count FROM books WHERE account NOT IN ('detected', 'delivered')"
    booked = bench.database.read_sync(lambda tx: tx.execute(query).fetchall())
    assert sorted(booked) == [("emias", "invalid", 1), ("emias", "unchanged", 1), ("gosuslugi", "behind", 1)]


def test_records_left_out_of_a_page_are_counted_as_unchanged(bench: Bench) -> None:
    left_out = {(Side.EMIAS, "policy"): 3, (Side.EMIAS, "visit"): 0}
    bench.database.write_sync(
        lambda tx: ingest_list_page(tx, bench.context, [], action="poll", unchanged=left_out)
    )
    query = "SELECT kind, account, count FROM books"
    counters = bench.database.read_sync(lambda tx: tx.execute(query).fetchall())
    assert sorted(counters) == [("policy", "detected", 3), ("policy", "unchanged", 3)]


def test_observed_create_needs_no_read_back_after_lost_response(bench: Bench) -> None:
    """The record is observed both before and after the response is lost (rule: unanswered-until-seen)."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    task = bench.start_delivery(Side.EMIAS)
    bench.to(task, "write", before=False)
    (e,) = bench.systems[Side.EMIAS].refs("policy")
    bench.receive(bench.systems[Side.EMIAS].observation("policy", e))
    bench.step(task, Transient(*LOST))
    bench.commit_results()
    bench.receive(bench.systems[Side.EMIAS].observation("policy", e))
    assert (bench.row.state, bench.due()) == ("level", [])


# ---------------------------------------------------------------- resumed deliveries
def test_dead_delivery_resumes_on_next_change(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'"))
    bench.receive(
        bench.systems[Side.EMIAS].observation("policy", bench.systems[Side.EMIAS].refs("policy")[0])
    )
    assert bench.due() == [("emias", "dead")]
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    assert bench.due() == [("emias", "due")]


@pytest.mark.parametrize("request_pending", [False, True])
def test_read_back_resumes_once_record_is_valid(bench: Bench, request_pending: bool) -> None:
    """A read-back that is already in flight is not started again (rule: one-request-at-a-time)."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    bench.systems[Side.EMIAS].edit("policy", e, birthDate="вчера")
    bench.clock.at += 60.0
    bench.complete(bench.start_delivery(Side.EMIAS))
    assert bench.due() == [("emias", "waiting")]
    if request_pending:
        bench.clock.at += 600.0
        bench.start_delivery(Side.EMIAS)
    bench.systems[Side.EMIAS].edit("policy", e, birthDate="1985-03-15")
    bench.receive(bench.systems[Side.EMIAS].observation("policy", e))
    assert bench.due() == [("emias", "in_flight" if request_pending else "due")]


def test_change_does_not_shorten_backoff(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    assert bench.due() == [("emias", "waiting")]


def test_record_is_sent_once_its_parent_exists(bench: Bench) -> None:
    """It does not matter how medmost learns about the parent (rule: parents-first)."""
    g = bench.enter(Side.GOSUSLUGI)
    bench.poll_both("visit")
    bench.poll_policies()
    observation = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    requests = [
        request
        for _ in range(2)
        for request in bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, 1)).requests
    ]
    error = Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="", means="unknown_parent")
    outcome = Outcome(request=requests[1], result=SendResult.REFUSED, error=error)
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))
    query = "SELECT state, reason FROM delivery WHERE kind = 'visit'"
    waits = (DeliveryState.WAITING, f"{WaitReason.PARENT}:1")
    assert bench.database.read_sync(lambda tx: tx.execute(query).fetchall()) == [waits]
    mapping = bench.context.mappings["policy"]
    doc = mapping.write(Side.EMIAS, mapping.read(Side.GOSUSLUGI, observation.doc or {}).fields, None)
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="e", version=1, doc=doc))
    assert bench.database.read_sync(lambda tx: tx.execute(query).fetchone())[0] == DeliveryState.DUE


def test_ordinary_edit_of_a_policy_ends_no_overwritten_period(bench: Bench) -> None:
    _, e = bench.synced_policy()
    bench.systems[Side.EMIAS].edit("policy", e, phone="+79100000001")
    bench.poll_policies(Side.EMIAS)
    assert (bench.row.pair.emias.version, bench.row.pair.emias.restored_at_ms) == (2, None)
