"""The audit's own arithmetic: what is kept of a record, how records meet, what is known already."""

from __future__ import annotations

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
from medmost.features.runs.audit.digest import Digester, RecordDigest
from medmost.features.runs.audit.known_state import KnownPair, belongs_nowhere, excuse, is_former, named
from medmost.features.runs.audit.scan import one_ahead
from medmost.features.runs.audit.schemas import AuditReport, Finding, KindCounts
from medmost.features.runs.audit.scratch_db import NotesDb
from medmost.features.runs.audit.sql_compare import Comparison, Judged
from medmost.mapping import load_mappings
from medmost.systems.contract import Page
from medmost.systems.error_mapping import lost

G, E = Side.GOSUSLUGI, Side.EMIAS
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


def noted(digester: Digester, ref: str, fields: Fields, version: int = 1) -> RecordDigest:
    seen = Observation(side=G, kind=digester.kind.name, ref=ref, version=version, doc={})
    return digester.note(seen, Reading(fields), readable=True)


@contextmanager
def comparing(digester: Digester) -> Iterator[Comparison]:
    with NotesDb(memory=128) as shelf:
        yield Comparison(shelf, digester)


def compared(
    kind: Kind,
    gosuslugi: dict[str, Fields],
    emias: dict[str, Fields],
    bound: list[tuple[str, str]] | None = None,
) -> tuple[dict[str, int], list[Judged]]:
    digester = Digester(kind)
    with comparing(digester) as comparison:
        comparison.bind(bound or [])
        comparison.add(G, [noted(digester, ref, fields) for ref, fields in gosuslugi.items()])
        comparison.add(E, [noted(digester, ref, fields) for ref, fields in emias.items()])
        comparison.judge()
        return comparison.settled(), [judged for batch in comparison.unsettled() for judged in batch]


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


def test_nothing_and_empty_text_differ():
    digester = Digester(KINDS["policy"])
    assert digester.differing(POLICY, POLICY | {"phone": ""}) == ["phone"]
    assert digester.digests(POLICY) != digester.digests(POLICY | {"phone": ""})


def test_two_people_of_one_name_have_nothing_in_common():
    digester = Digester(KINDS["policy"])
    notes = [noted(digester, number, POLICY | {"policy_number": number}) for number in ("1", "2")]
    named = [
        {note.digests[at : at + 16] for at in range(0, len(note.digests), 16)} - {"0" * 16} for note in notes
    ]
    assert not named[0] & named[1]


def test_each_audit_has_another_key():
    assert Digester(KINDS["policy"]).digests(POLICY) != Digester(KINDS["policy"]).digests(POLICY)


def test_notes_hold_no_value_of_a_record():
    note = noted(Digester(KINDS["policy"]), "ref-1", POLICY)
    for value in (value for value in POLICY.values() if value):
        assert str(value).encode().hex() not in note.digests
        assert value != note.key


def test_histories_compare_by_state_and_minute():
    digester = Digester(KINDS["request"])
    rows = [{"id": "1", "status_id": 2, "at": "2026-11-23T10:00:07+03:00", "title": "Принято"}]
    same = [
        {"id": "99", "origin": "1", "status_id": 2, "at": "2026-11-23T10:00:00+03:00", "title": "принято"}
    ]
    more = [*same, {"id": "100", "status_id": 3, "at": "2026-11-23T11:00:00+03:00"}]
    assert digester.differing({"history": rows}, {"history": same}) == []
    assert digester.differing({"history": rows}, {"history": more}) == ["history"]
    assert digester.digests({"history": rows}) == digester.digests({"history": same})


def test_a_past_slot_is_expired():
    digester = Digester(KINDS["slot"])
    slot = {
        "schedule_id": "1",
        "starts_at": "2026-11-23T10:00:00+03:00",
        "ends_at": "2026-11-23T10:12:00+03:00",
    }
    for now, account in ((2e9, "expired"), (1e9, "live")):
        with comparing(digester) as comparison:
            comparison.add(E, [noted(digester, "s", slot)])
            comparison.judge(now)
            assert comparison.records() == {(E, account): 1}
            assert len(list(comparison.unsettled())) == (account == "live")


# ---------------------------------------------------------------- records side by side
def test_equal_records_are_level():
    settled, rest = compared(KINDS["policy"], {"g": POLICY}, {"e": POLICY})
    assert (settled, rest) == ({"level": 1}, [])


def test_a_record_at_one_side_is_missing_at_the_other():
    _, rest = compared(KINDS["policy"], {"g": POLICY}, {"e": POLICY | {"policy_number": "7756410834120099"}})
    assert sorted(one.what for one in rest) == ["missing_at_emias", "missing_at_gosuslugi"]


def test_the_newest_version_of_a_record_counts():
    digester = Digester(KINDS["policy"])
    with comparing(digester) as comparison:
        comparison.add(G, [noted(digester, "g", POLICY | {"phone": "1"}, 1), noted(digester, "g", POLICY, 2)])
        comparison.add(E, [noted(digester, "e", POLICY)])
        comparison.judge()
        assert comparison.settled() == {"level": 1}


def test_a_later_tombstone_ends_a_record():
    digester = Digester(KINDS["policy"])
    gone = digester.note(
        Observation(side=G, kind="policy", ref="g", version=2, doc=None), None, readable=True
    )
    with comparing(digester) as comparison:
        comparison.add(G, [noted(digester, "g", POLICY), gone])
        comparison.judge()
        assert comparison.settled() == {}
        assert list(comparison.unsettled()) == []


def test_two_records_with_one_key_are_duplicates():
    settled, (twins,) = compared(KINDS["policy"], {"g1": POLICY, "g2": POLICY}, {"e": POLICY})
    assert settled == {}
    assert twins.what == "duplicate"
    assert {twins.refs[G], *twins.others} == {"g1", "g2"}


def test_an_invalid_record_takes_its_partner_along():
    digester = Digester(KINDS["policy"])
    seen = Observation(side=E, kind="policy", ref="e", version=1, doc={})
    problem = load_mappings()["policy"].read(E, {"policyNumber": POLICY["policy_number"]}).problems
    bad = digester.note(seen, Reading(POLICY, problem), readable=True)
    with comparing(digester) as comparison:
        comparison.add(G, [noted(digester, "g", POLICY)])
        comparison.add(E, [bad])
        comparison.judge()
        (judged,) = next(comparison.unsettled())
    assert (judged.what, judged.refs) == ("invalid", {G: "g", E: "e"})


def test_cancelled_and_new_bookings_of_an_hour_are_told_apart():
    cancelled = VISIT | {"status": "cancelled"}
    settled, rest = compared(
        KINDS["visit"],
        {"g1": cancelled, "g2": VISIT, "g3": cancelled},
        {"e1": VISIT, "e2": cancelled, "e3": cancelled},
    )
    assert (settled, rest) == ({"level": 3}, [])


def test_cancelled_visits_meet_by_the_state_first():
    one, two = VISIT | {"status": "cancelled", "room": "1"}, VISIT | {"status": "cancelled", "room": "2"}
    sides: tuple[dict[str, Fields], dict[str, Fields]] = ({"g1": one, "g2": two}, {"e1": two, "e2": one})
    assert compared(KINDS["visit"], *sides)[0] == {}
    assert compared(KINDS["visit"], *sides, bound=[("g1", "e2"), ("g2", "e1")])[0] == {"level": 2}


def test_a_visit_cancelled_at_one_side_only_differs():
    _, rest = compared(KINDS["visit"], {"g": VISIT | {"status": "cancelled"}}, {"e": VISIT})
    assert [one.what for one in rest] == ["differing"]


def test_a_rejected_visit_is_level_alone():
    settled, rest = compared(KINDS["visit"], {"g": VISIT | {"status": "rejected"}}, {})
    assert (settled, rest) == ({"rejected": 1}, [])


def test_differing_fields_are_named():
    other = POLICY | {"phone": "+79990000000", "sex": "male"}
    _, (judged,) = compared(KINDS["policy"], {"g": POLICY}, {"e": other})
    assert (judged.what, set(judged.fields)) == ("differing", {"phone", "sex"})


def test_a_record_without_its_parent_is_an_orphan():
    references = bytes(32)
    schedules, slots = (Digester(KINDS[name], None, references) for name in ("schedule", "slot"))
    slot = {"schedule_id": "1", "starts_at": "2031-11-23T10:00:00+03:00"}
    with NotesDb(memory=128) as shelf:
        parents = Comparison(shelf, schedules)
        parents.add(E, [noted(schedules, "s1", {"schedule_id": "1"})])
        parents.judge()
        comparison = Comparison(shelf, slots)
        comparison.add(E, [noted(slots, "a", slot), noted(slots, "b", slot | {"schedule_id": "2"})])
        comparison.judge()
        ((orphan,),) = comparison.orphans("schedule_id", parents)
    assert (orphan.what, orphan.refs[E], orphan.fields) == ("orphan", "b", ("schedule_id",))


def test_what_is_spilled_lies_in_a_closed_folder():
    with NotesDb(memory=128) as shelf:
        assert stat.S_IMODE(shelf.folder.stat().st_mode) == 0o700
    assert not shelf.folder.exists()


def test_what_reads_as_before_is_known_again(tmp_path: Path):
    kept, digester = tmp_path / "notes.db", Digester(KINDS["policy"], bytes(32))
    numbers = [f"{number:016}" for number in range(50)]
    for turn in range(2):
        with NotesDb(128, kept) as shelf:
            comparison = Comparison(shelf, digester, name="a", passing=False)
            docs = {
                number: digester.document({"n": number, "v": turn if number == numbers[7] else 0})
                for number in numbers
            }
            known = comparison.recall(list(docs.values())) if comparison.notes else set()
            assert len(known) == (49 if turn else 0)
            new = [
                msgspec.structs.replace(noted(digester, number, {"policy_number": number}), doc=doc)
                for number, doc in docs.items()
                if doc not in known
            ]
            comparison.add(G, new)
            comparison.judge()
            assert comparison.records() == {(G, "live"): 50}
    assert stat.S_IMODE(kept.stat().st_mode) == 0o600


def test_notes_that_cannot_be_read_are_begun_anew(tmp_path: Path):
    kept = tmp_path / "notes.db"
    kept.write_bytes(b"no database" * 1000)
    with NotesDb(128, kept) as shelf:
        assert not Comparison(shelf, Digester(KINDS["policy"], bytes(32)), name="a", passing=False).notes


# ---------------------------------------------------------------- known already?
def standing(state: str = "level", *conflicts: str) -> KnownPair:
    return KnownPair(1, state, {G: "g", E: "e"}, {G: 1, E: 1}, frozenset(conflicts), delivering=False)


@pytest.mark.parametrize("state", ["foreign", "refused", "ambiguous", "quarantined"])
def test_open_states_account_for_any_difference(state: str):
    assert excuse(KINDS["policy"], "differing", ["phone"], standing(state)) == (state, [])


def test_an_invalid_record_is_known_only_as_long_as_it_is_invalid():
    assert excuse(KINDS["policy"], "invalid", ["phone"], standing("invalid")) == ("invalid", [])
    assert excuse(KINDS["policy"], "missing_at_emias", [], standing("invalid")) == (None, [])
    assert excuse(KINDS["policy"], "differing", ["phone"], standing("invalid")) == (None, ["phone"])


@pytest.mark.parametrize("state", ["level", "behind", "closed"])
def test_other_states_account_for_nothing(state: str):
    assert excuse(KINDS["policy"], "differing", ["phone"], standing(state)) == (None, ["phone"])


def test_record_whose_document_waits_for_a_signature_is_known() -> None:
    waiting = msgspec.structs.replace(standing("behind"), delivering=True, reasons=frozenset({"signature"}))
    result = with_channels(MAPPINGS, {"result": "remd"})["result"].kind
    assert excuse(result, "missing_at_gosuslugi", [], waiting) == ("document", [])
    assert excuse(KINDS["result"], "missing_at_gosuslugi", [], waiting) == (None, [])


def test_a_conflict_accounts_for_its_field_only():
    found = excuse(KINDS["policy"], "differing", ["phone", "sex"], standing("conflict", "sex"))
    assert found == (None, ["phone"])
    assert excuse(KINDS["policy"], "differing", ["sex"], standing("conflict", "sex")) == ("conflict", [])


def test_a_clinical_conflict_holds_the_whole_record():
    found = excuse(KINDS["visit"], "differing", ["status", "room"], standing("conflict", "status"))
    assert found == ("conflict", [])


def test_an_unknown_record_is_excused_by_nothing():
    assert excuse(KINDS["policy"], "missing_at_emias", [], None) == (None, [])


def test_one_way_objects_at_the_receiving_side_are_foreign():
    assert belongs_nowhere(KINDS["slot"], E)
    assert not belongs_nowhere(KINDS["slot"], G)
    assert not belongs_nowhere(KINDS["policy"], E)
    assert belongs_nowhere(KINDS["request"], G)


def test_a_replaced_visit_is_a_former_one():
    assert is_former(KINDS["visit"], E, "old", standing())
    assert not is_former(KINDS["visit"], E, "e", standing())
    assert not is_former(KINDS["policy"], E, "old", standing())


# ---------------------------------------------------------------- what is told
@pytest.mark.parametrize(
    ("kind", "fields", "shown"),
    [
        ("policy", POLICY, "77******0013"),
        ("visit", VISIT, "77******0013"),
        ("slot", {"schedule_id": "sch-1", "starts_at": "2026-11-23T10:00"}, "sch-1 2026-11-23T10:00"),
        ("request", {"order_id": "123"}, "***"),
        ("policy", {}, ""),
    ],
)
def test_keys_that_name_a_person_are_masked(kind: str, fields: Fields, shown: str):
    assert KINDS[kind].masked_key(fields) == shown


def test_silent_differences_have_a_name_of_their_own():
    versions: dict[Side, int | None] = {G: 1, E: 1}
    assert named("differing", versions, standing()) == "neither_changed"
    assert named("differing", {G: 2, E: 1}, standing()) == "differing"
    assert named("differing", versions, standing("behind")) == "differing"
    assert named("missing_at_emias", versions, standing()) == "missing_at_emias"


def test_known_differences_leave_a_report_healthy():
    report = AuditReport(started="", kinds={"policy": KindCounts()})
    report.kinds["policy"].enter_known("differing", "conflict")
    assert report.healthy
    report.find(Finding(kind="policy", what="differing", refs={}))
    assert not report.healthy
    assert report.kinds["policy"].differing == 2


@pytest.mark.parametrize(("cores", "memory", "threads"), [(64, 512, 4), (64, 128, 1), (2, 4096, 2)])
def test_threads_get_the_memory_they_want(monkeypatch, cores: int, memory: int, threads: int) -> None:
    monkeypatch.setattr(os, "cpu_count", lambda: cores)
    with NotesDb(memory) as shelf:
        assert int(shelf.run("SELECT current_setting('threads')").fetchone()[0]) == threads


async def test_system_makes_the_next_page_while_the_last_one_is_compared() -> None:
    asked: list[int] = []

    async def pages() -> AsyncIterator[Page]:
        for number in range(3):
            asked.append(number)
            yield Page((), {"page": number})

    seen = []
    async for page in one_ahead(pages()):
        await asyncio.sleep(0)
        seen.append((page.cursor["page"], len(asked)))
    assert seen == [(0, 2), (1, 3), (2, 3)]


async def test_page_that_fails_ends_the_list() -> None:
    async def pages() -> AsyncIterator[Page]:
        yield Page((), {})
        raise lost(G, "timeout")

    with pytest.raises(Transient):
        assert [page async for page in one_ahead(pages())]
