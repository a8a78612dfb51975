"""Tests for the audit's internals: record digests, matching and the handling of known differences."""

import asyncio
import os
import stat
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec
import pytest

from medmost.config.system_files import with_channels
from medmost.domain.errors import Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import Fields, Observation, Reading, Side
from medmost.features.reconciliation.audit.digest import Digester, RecordDigest
from medmost.features.reconciliation.audit.known_state import (
    KnownPair,
    cannot_be_created,
    explain_difference,
    is_replaced,
    refine_finding_type,
)
from medmost.features.reconciliation.audit.scan import prefetch_pages
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditReport, KindCounts
from medmost.features.reconciliation.audit.scratch_db import ScratchDb
from medmost.features.reconciliation.audit.sql_compare import ComparedObject, SqlComparison
from medmost.mapping import load_mappings
from medmost.systems.contract import Page
from medmost.systems.error_mapping import lost_response_error

MAPPINGS = load_mappings()
KINDS = {name: mapping.kind for name, mapping in MAPPINGS.items()}
POLICY: Fields = {
    "policy_number": "7756410834120013",
    "last_name": "Мостова",
    "birth_date": "1980-02-29",
    "phone": None,
}
VISIT: Fields = {
    "policy_number": "7756410834120013",
    "organization_oid": "1.2.643.5",
    "doctor_snils": "11223344595",
    "starts_at": "2026-11-23T10:00:00+03:00",
    "status": "booked",
}


def make_digest(digester: Digester, ref: str, fields: Fields, version: int = 1) -> RecordDigest:
    observation = Observation(side=Side.GOSUSLUGI, kind=digester.kind.name, ref=ref, version=version, doc={})
    return digester.digest_record(observation, Reading(fields), readable=True)


@contextmanager
def open_comparison(digester: Digester) -> Iterator[SqlComparison]:
    with ScratchDb(memory=128) as scratch_db:
        yield SqlComparison(scratch_db, digester)


def compare(
    kind: Kind,
    gosuslugi: dict[str, Fields],
    emias: dict[str, Fields],
    bound: list[tuple[str, str]] | None = None,
) -> tuple[dict[str, int], list[ComparedObject]]:
    digester = Digester(kind)
    with open_comparison(digester) as comparison:
        comparison.bind(bound or [])
        comparison.add(
            Side.GOSUSLUGI, [make_digest(digester, ref, fields) for ref, fields in gosuslugi.items()]
        )
        comparison.add(Side.EMIAS, [make_digest(digester, ref, fields) for ref, fields in emias.items()])
        comparison.classify()
        return comparison.count_without_confirmation(), [
            mismatch for batch in comparison.mismatches() for mismatch in batch
        ]


# ---------------------------------------------------------------- digests
def test_equal_values_have_equal_digests():
    digester = Digester(KINDS["policy"])
    assert digester.digests(POLICY) == digester.digests(dict(POLICY))


def test_every_field_can_differ_alone():
    digester = Digester(KINDS["policy"])
    base = digester.digests(POLICY)
    for field in KINDS["policy"].fields:
        other = POLICY | {field.name: "another"}
        assert digester.differing(POLICY, other) == [field.name]
        changed = [
            at
            for at in range(0, len(base), 16)
            if base[at : at + 16] != digester.digests(other)[at : at + 16]
        ]
        assert [digester.names[at // 16] for at in changed] == [field.name]


def test_none_and_empty_string_differ():
    digester = Digester(KINDS["policy"])
    assert digester.differing(POLICY, POLICY | {"phone": ""}) == ["phone"]
    assert digester.digests(POLICY) != digester.digests(POLICY | {"phone": ""})


def test_namesakes_share_no_digests():
    digester = Digester(KINDS["policy"])
    notes = [make_digest(digester, number, POLICY | {"policy_number": number}) for number in ("1", "2")]
    digest_sets = [
        {note.digests[at : at + 16] for at in range(0, len(note.digests), 16)} - {"0" * 16} for note in notes
    ]
    assert not digest_sets[0] & digest_sets[1]


def test_each_audit_uses_a_new_key():
    assert Digester(KINDS["policy"]).digests(POLICY) != Digester(KINDS["policy"]).digests(POLICY)


def test_digests_contain_no_field_values():
    note = make_digest(Digester(KINDS["policy"]), "ref-1", POLICY)
    for value in (value for value in POLICY.values() if value):
        assert str(value).encode().hex() not in note.digests
        assert value != note.key


def test_histories_compare_by_state_and_minute():
    digester = Digester(KINDS["request"])
    rows = [{"id": "1", "status_id": 2, "at": "2026-11-23T10:00:07+03:00", "title": "Принято"}]
    same = [
        {"id": "99", "origin": "1", "status_id": 2, "at": "2026-11-23T10:00:00+03:00", "title": "принято"}
    ]
    extended = [*same, {"id": "100", "status_id": 3, "at": "2026-11-23T11:00:00+03:00"}]
    assert digester.differing({"history": rows}, {"history": same}) == []
    assert digester.differing({"history": rows}, {"history": extended}) == ["history"]
    assert digester.digests({"history": rows}) == digester.digests({"history": same})


def test_past_slot_is_expired():
    digester = Digester(KINDS["slot"])
    slot = {
        "schedule_id": "1",
        "starts_at": "2026-11-23T10:00:00+03:00",
        "ends_at": "2026-11-23T10:12:00+03:00",
    }
    for now, account in ((2e9, "expired"), (1e9, "live")):
        with open_comparison(digester) as comparison:
            comparison.add(Side.EMIAS, [make_digest(digester, "s", slot)])
            comparison.classify(now)
            assert comparison.records() == {(Side.EMIAS, account): 1}
            assert len(list(comparison.mismatches())) == (account == "live")


# ---------------------------------------------------------------- matching records
def test_equal_records_are_in_sync():
    counts, unmatched = compare(KINDS["policy"], {"g": POLICY}, {"e": POLICY})
    assert (counts, unmatched) == ({"level": 1}, [])


def test_record_in_only_one_system_is_missing_from_the_other():
    _, unmatched = compare(
        KINDS["policy"], {"g": POLICY}, {"e": POLICY | {"policy_number": "7756410834120099"}}
    )
    assert sorted(result.what for result in unmatched) == ["missing_at_emias", "missing_at_gosuslugi"]


def test_newest_version_of_a_record_is_used():
    digester = Digester(KINDS["policy"])
    with open_comparison(digester) as comparison:
        comparison.add(
            Side.GOSUSLUGI,
            [make_digest(digester, "g", POLICY | {"phone": "1"}, 1), make_digest(digester, "g", POLICY, 2)],
        )
        comparison.add(Side.EMIAS, [make_digest(digester, "e", POLICY)])
        comparison.classify()
        assert comparison.count_without_confirmation() == {"level": 1}


def test_later_tombstone_removes_a_record():
    digester = Digester(KINDS["policy"])
    tombstone = digester.digest_record(
        Observation(side=Side.GOSUSLUGI, kind="policy", ref="g", version=2, doc=None), None, readable=True
    )
    with open_comparison(digester) as comparison:
        comparison.add(Side.GOSUSLUGI, [make_digest(digester, "g", POLICY), tombstone])
        comparison.classify()
        assert comparison.count_without_confirmation() == {}
        assert list(comparison.mismatches()) == []


def test_two_records_with_one_key_are_duplicates():
    counts, (duplicate,) = compare(KINDS["policy"], {"g1": POLICY, "g2": POLICY}, {"e": POLICY})
    assert counts == {}
    assert duplicate.what == "duplicate"
    assert {duplicate.refs[Side.GOSUSLUGI], *duplicate.others} == {"g1", "g2"}


def test_invalid_record_is_reported_with_its_counterpart():
    digester = Digester(KINDS["policy"])
    observation = Observation(side=Side.EMIAS, kind="policy", ref="e", version=1, doc={})
    problem = load_mappings()["policy"].read(Side.EMIAS, {"policyNumber": POLICY["policy_number"]}).problems
    invalid = digester.digest_record(observation, Reading(POLICY, problem), readable=True)
    with open_comparison(digester) as comparison:
        comparison.add(Side.GOSUSLUGI, [make_digest(digester, "g", POLICY)])
        comparison.add(Side.EMIAS, [invalid])
        comparison.classify()
        (mismatch,) = next(comparison.mismatches())
    assert (mismatch.what, mismatch.refs) == ("invalid", {Side.GOSUSLUGI: "g", Side.EMIAS: "e"})


def test_canceled_and_new_bookings_at_the_same_time_are_distinguished():
    cancelled = VISIT | {"status": "cancelled"}
    counts, unmatched = compare(
        KINDS["visit"],
        {"g1": cancelled, "g2": VISIT, "g3": cancelled},
        {"e1": VISIT, "e2": cancelled, "e3": cancelled},
    )
    assert (counts, unmatched) == ({"level": 3}, [])


def test_canceled_visits_are_matched_by_stored_pairs_first():
    first = VISIT | {"status": "cancelled", "room": "1"}
    second = VISIT | {"status": "cancelled", "room": "2"}
    sides: tuple[dict[str, Fields], dict[str, Fields]] = (
        {"g1": first, "g2": second},
        {"e1": second, "e2": first},
    )
    assert compare(KINDS["visit"], *sides)[0] == {}
    assert compare(KINDS["visit"], *sides, bound=[("g1", "e2"), ("g2", "e1")])[0] == {"level": 2}


def test_visit_canceled_in_only_one_system_differs():
    _, unmatched = compare(KINDS["visit"], {"g": VISIT | {"status": "cancelled"}}, {"e": VISIT})
    assert [result.what for result in unmatched] == ["differing"]


def test_rejected_visit_needs_no_counterpart():
    counts, unmatched = compare(KINDS["visit"], {"g": VISIT | {"status": "rejected"}}, {})
    assert (counts, unmatched) == ({"rejected": 1}, [])


def test_differing_fields_are_named():
    other = POLICY | {"phone": "+79990000000", "sex": "male"}
    _, (mismatch,) = compare(KINDS["policy"], {"g": POLICY}, {"e": other})
    assert (mismatch.what, set(mismatch.fields)) == ("differing", {"phone", "sex"})


def test_a_record_without_its_parent_is_an_orphan():
    references = bytes(32)
    schedules, slots = (Digester(KINDS[name], None, references) for name in ("schedule", "slot"))
    slot = {"schedule_id": "1", "starts_at": "2031-11-23T10:00:00+03:00"}
    with ScratchDb(memory=128) as scratch_db:
        parents = SqlComparison(scratch_db, schedules)
        parents.add(Side.EMIAS, [make_digest(schedules, "s1", {"schedule_id": "1"})])
        parents.classify()
        comparison = SqlComparison(scratch_db, slots)
        comparison.add(
            Side.EMIAS, [make_digest(slots, "a", slot), make_digest(slots, "b", slot | {"schedule_id": "2"})]
        )
        comparison.classify()
        ((orphan,),) = comparison.orphans("schedule_id", parents)
    assert (orphan.what, orphan.refs[Side.EMIAS], orphan.fields) == ("orphan", "b", ("schedule_id",))


def test_spill_directory_is_private_and_removed_afterward():
    with ScratchDb(memory=128) as scratch_db:
        assert stat.S_IMODE(scratch_db.folder.stat().st_mode) == 0o700
    assert not scratch_db.folder.exists()


def test_unchanged_records_are_read_from_the_cache(tmp_path: Path):
    path = tmp_path / "notes.db"
    digester = Digester(KINDS["policy"], bytes(32))
    numbers = [f"{number:016}" for number in range(50)]
    for attempt in range(2):
        with ScratchDb(128, path) as scratch_db:
            comparison = SqlComparison(scratch_db, digester, name="a", temporary=False)
            docs = {
                number: digester.document({"n": number, "v": attempt if number == numbers[7] else 0})
                for number in numbers
            }
            cached = comparison.retain_cached(list(docs.values())) if comparison.cached_count else set()
            assert len(cached) == (49 if attempt else 0)
            new = [
                msgspec.structs.replace(make_digest(digester, number, {"policy_number": number}), doc=doc)
                for number, doc in docs.items()
                if doc not in cached
            ]
            comparison.add(Side.GOSUSLUGI, new)
            comparison.classify()
            assert comparison.records() == {(Side.GOSUSLUGI, "live"): 50}
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_corrupted_cache_is_recreated(tmp_path: Path):
    path = tmp_path / "notes.db"
    path.write_bytes(b"no database" * 1000)
    with ScratchDb(128, path) as scratch_db:
        assert not SqlComparison(
            scratch_db, Digester(KINDS["policy"], bytes(32)), name="a", temporary=False
        ).cached_count


# ---------------------------------------------------------------- known differences
def known_pair(state: str = "level", *conflicts: str) -> KnownPair:
    return KnownPair(
        1,
        state,
        {Side.GOSUSLUGI: "g", Side.EMIAS: "e"},
        {Side.GOSUSLUGI: 1, Side.EMIAS: 1},
        frozenset(conflicts),
        delivering=False,
    )


@pytest.mark.parametrize("state", ["foreign", "refused", "ambiguous", "quarantined"])
def test_states_under_review_explain_any_difference(state: str):
    assert explain_difference(KINDS["policy"], "differing", ["phone"], known_pair(state)) == (state, [])


def test_failed_write_does_not_explain_a_lost_copy():
    def explain(pair, kind=KINDS["result"], what="missing_at_gosuslugi"):
        return explain_difference(kind, what, [], pair)[0]

    refused = known_pair("refused")
    assert explain(refused) is None
    assert explain(known_pair("ambiguous")) == "ambiguous"
    assert {
        explain(refused, what="missing_at_emias"),
        explain(refused, with_channels(MAPPINGS, {"result": "remd"})["result"].kind),
        explain(msgspec.structs.replace(refused, has_deletion=True)),
        explain(msgspec.structs.replace(refused, refs=refused.refs | {Side.GOSUSLUGI: None})),
    } == {"refused"}


def test_invalid_state_explains_only_an_invalid_record():
    assert explain_difference(KINDS["policy"], "invalid", ["phone"], known_pair("invalid")) == ("invalid", [])
    assert explain_difference(KINDS["policy"], "missing_at_emias", [], known_pair("invalid")) == (None, [])
    assert explain_difference(KINDS["policy"], "differing", ["phone"], known_pair("invalid")) == (
        None,
        ["phone"],
    )


@pytest.mark.parametrize("state", ["level", "behind", "closed"])
def test_other_states_explain_no_difference(state: str):
    assert explain_difference(KINDS["policy"], "differing", ["phone"], known_pair(state)) == (None, ["phone"])


def test_record_whose_document_waits_for_a_signature_is_known() -> None:
    waiting = msgspec.structs.replace(known_pair("behind"), delivering=True, reasons=frozenset({"signature"}))
    result = with_channels(MAPPINGS, {"result": "remd"})["result"].kind
    assert explain_difference(result, "missing_at_gosuslugi", [], waiting) == ("document", [])
    assert explain_difference(KINDS["result"], "missing_at_gosuslugi", [], waiting) == (None, [])


def test_conflict_explains_only_its_field():
    result = explain_difference(KINDS["policy"], "differing", ["phone", "sex"], known_pair("conflict", "sex"))
    assert result == (None, ["phone"])
    assert explain_difference(KINDS["policy"], "differing", ["sex"], known_pair("conflict", "sex")) == (
        "conflict",
        [],
    )


def test_clinical_conflict_explains_the_entire_record():
    result = explain_difference(
        KINDS["visit"], "differing", ["status", "room"], known_pair("conflict", "status")
    )
    assert result == ("conflict", [])


def test_record_without_a_pair_is_not_explained():
    assert explain_difference(KINDS["policy"], "missing_at_emias", [], None) == (None, [])


def test_one_way_records_missing_from_the_source_are_foreign():
    assert cannot_be_created(KINDS["slot"], Side.EMIAS)
    assert not cannot_be_created(KINDS["slot"], Side.GOSUSLUGI)
    assert not cannot_be_created(KINDS["policy"], Side.EMIAS)
    assert cannot_be_created(KINDS["request"], Side.GOSUSLUGI)


def test_replaced_visit_is_detected():
    assert is_replaced(KINDS["visit"], Side.EMIAS, "old", known_pair())
    assert not is_replaced(KINDS["visit"], Side.EMIAS, "e", known_pair())
    assert not is_replaced(KINDS["policy"], Side.EMIAS, "old", known_pair())


# ---------------------------------------------------------------- reporting
@pytest.mark.parametrize(
    ("kind", "fields", "masked"),
    [
        ("policy", POLICY, "77******0013"),
        ("visit", VISIT, "77******0013"),
        ("slot", {"schedule_id": "sch-1", "starts_at": "2026-11-23T10:00"}, "sch-1 2026-11-23T10:00"),
        ("request", {"order_id": "123"}, "***"),
        ("policy", {}, ""),
    ],
)
def test_keys_that_identify_a_patient_are_masked(kind: str, fields: Fields, masked: str):
    assert KINDS[kind].masked_key(fields) == masked


def test_difference_without_a_version_change_is_reported_as_neither_changed():
    versions: dict[Side, int | None] = {Side.GOSUSLUGI: 1, Side.EMIAS: 1}
    assert refine_finding_type("differing", versions, known_pair()) == "neither_changed"
    assert refine_finding_type("differing", {Side.GOSUSLUGI: 2, Side.EMIAS: 1}, known_pair()) == "differing"
    assert refine_finding_type("differing", versions, known_pair("behind")) == "differing"
    assert refine_finding_type("missing_at_emias", versions, known_pair()) == "missing_at_emias"


def test_known_differences_leave_a_report_healthy():
    report = AuditReport(started="", kinds={"policy": KindCounts()})
    report.kinds["policy"].enter_known("differing", "conflict")
    assert report.healthy
    report.find(AuditFinding(kind="policy", what="differing", refs={}))
    assert not report.healthy
    assert report.kinds["policy"].differing == 2


@pytest.mark.parametrize(("cores", "memory", "threads"), [(64, 512, 4), (64, 128, 1), (2, 4096, 2)])
def test_thread_count_is_limited_by_memory_and_cores(
    monkeypatch, cores: int, memory: int, threads: int
) -> None:
    monkeypatch.setattr(os, "cpu_count", lambda: cores)
    with ScratchDb(memory) as scratch_db:
        assert int(scratch_db.run("SELECT current_setting('threads')").fetchone()[0]) == threads


async def test_next_page_is_prefetched_during_comparison() -> None:
    requested: list[int] = []

    async def pages() -> AsyncIterator[Page]:
        for number in range(3):
            requested.append(number)
            yield Page((), {"page": number})

    progress = []
    async for page in prefetch_pages(pages()):
        await asyncio.sleep(0)
        progress.append((page.cursor["page"], len(requested)))
    assert progress == [(0, 2), (1, 3), (2, 3)]


async def test_page_error_is_propagated() -> None:
    async def pages() -> AsyncIterator[Page]:
        yield Page((), {})
        raise lost_response_error(Side.GOSUSLUGI, "timeout")

    with pytest.raises(Transient):
        assert [page async for page in prefetch_pages(pages())]
