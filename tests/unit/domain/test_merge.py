"""Table-driven tests of the three-way merge (rule: change-per-field).

In the tables, a letter is a value, `-` is an empty value and `.` means that there is no baseline. `a/A`
is the baseline a in Gosuslugi and A in EMIAS. `E:=b` is a write of b to EMIAS, and a trailing `!` marks
a conflict that the ownership rule resolved.
"""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import WHOLE_RECORD, MergeResult, PlannedWrite, merge, update_baselines
from medmost.domain.pair import Pair, PendingDecision
from medmost.domain.record import BOTH, Problem, Sent, Side, SideState, packed
from medmost.domain.states import Hold
from medmost.features.records.conflicts.service import _decide_presence
from medmost.store.records.pairs import PairRow
from support.pair_fields import pair_with

NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)
ORDER = {"booked": ("arrived", "fulfilled", "noshow", "cancelled"), "arrived": ("fulfilled", "noshow")}


def kind(*fields: Field, **overrides: Any) -> Kind:
    describe = {"name": "thing", "collection": "things", "title_ru": "", "title_en": "", "key": ("key",)}
    return Kind(fields=fields, **{**describe, **overrides})


def live(now: dict[str, Any], baseline: dict[str, Any] | None = None, **overrides: Any) -> SideState:
    before = None if baseline is None else dict(baseline)
    return SideState(
        ref="r", version=1, presence="here", current=now, packed_doc=packed({}), baseline=before, **overrides
    )


def deleted(baseline: dict[str, Any] | None = None, **overrides: Any) -> SideState:
    return SideState(ref="r", version=2, presence="gone", baseline=baseline, **overrides)


def sent(op: Any, **fields: Any) -> Sent:
    return Sent(op=op, fields=fields, source=dict(fields), doc={}, expected=1, ref="r", key="k", origin=None)


def describe(merged: MergeResult, name: str = "f") -> str:
    """Return the merge result for a field in the notation of the tables."""
    if name in merged.conflicts:
        return "conflict"
    if name in merged.in_sync:
        return "level"
    written = [
        f"{side.value[0].upper()}:={plan.fields[name] or '-'}"
        for side, plan in merged.writes.items()
        if name in plan.fields
    ]
    decided = "!" if any(decision.field == name for decision in merged.decided) else ""
    return " ".join(written) + decided if written else "nothing"


def value(letter: str) -> str | None:
    return None if letter == "-" else letter


def baselines(letters: str) -> tuple[dict[str, Any] | None, dict[str, Any] | None]:
    g, _, e = letters.partition("/")
    return tuple(None if baseline == "." else {"f": value(baseline)} for baseline in (g, e or g))  # type: ignore[return-value]  # two items


def rows(table: str) -> list[tuple[str, ...]]:
    return [tuple(line.split(None, 4)) for line in table.strip().splitlines()[1:] if line.strip()]


FIELDS = """
settled gosuslugi emias owner     expected
a       a         a     person    level
a       b         b     person    level
.       a         a     gosuslugi level
.       -         -     gosuslugi level
a       b         a     gosuslugi E:=b
a       b         a     emias     E:=b
a       b         a     person    E:=b
a       b         a     latest    E:=b
a       a         b     gosuslugi G:=b
a       a         b     emias     G:=b
a       a         b     person    G:=b
a       -         a     person    E:=-
a       a         -     emias     G:=-
-       b         -     person    E:=b
a       b         c     gosuslugi E:=b!
a       b         c     emias     G:=c!
a       b         c     person    conflict
a       -         c     emias     G:=c!
.       a         b     gosuslugi E:=a!
.       a         b     emias     G:=b!
.       a         b     person    conflict
.       a         A     person    level
a       b         B     person    level
.       a         A     gosuslugi E:=a!
.       -         b     gosuslugi G:=b
.       a         -     emias     E:=a
.       -         b     person    conflict
a/A     a         A     person    nothing
a/A     b         A     person    E:=b
a/A     a         B     person    G:=B
a/A     b         B     emias     G:=B!
a/.     a         b     emias     G:=b
./a     b         a     emias     E:=b
"""


@pytest.mark.parametrize(("before", "g", "e", "owner", "expected"), rows(FIELDS))
def test_field_is_written_to_outdated_side(before: str, g: str, e: str, owner: str, expected: str) -> None:
    record_kind = kind(Field(name="f", owner=Owner(owner)))
    g_baseline, e_baseline = baselines(before)
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": value(g)}, g_baseline),
        emias=live({"f": value(e)}, e_baseline),
    )
    assert describe(merge(pair, record_kind)) == expected


@pytest.mark.parametrize("owner", list(Owner))
@pytest.mark.parametrize(
    ("before", "g", "e", "expected"),
    [
        ("open/open", "done", "paused", "E:=done!"),  # final value versus concurrent edit
        ("open/open", "paused", "done", "G:=done!"),
        ("done/done", "open", "done", "E:=open"),  # no competing change, so a user may reopen the record
    ],
)
def test_final_value_wins(before: str, g: str, e: str, expected: str, owner: Owner) -> None:
    record_kind = kind(Field(name="f", owner=owner), final={"f": ("done",)})
    g_baseline, e_baseline = baselines(before)
    pair = Pair(id=1, kind="thing", gosuslugi=live({"f": g}, g_baseline), emias=live({"f": e}, e_baseline))
    assert describe(merge(pair, record_kind)) == expected


def test_owner_chooses_between_two_final_values() -> None:
    record_kind = kind(Field(name="f", owner=Owner.EMIAS), final={"f": ("done", "void")})
    g_baseline, e_baseline = baselines("open/open")
    pair = Pair(
        id=1, kind="thing", gosuslugi=live({"f": "done"}, g_baseline), emias=live({"f": "void"}, e_baseline)
    )
    assert describe(merge(pair, record_kind)) == "G:=void!"


STATES = """
settled gosuslugi emias     - expected
booked  booked    booked    - level
booked  cancelled booked    - E:=cancelled
booked  booked    arrived   - G:=arrived
booked  booked    fulfilled - G:=fulfilled
booked  cancelled arrived   - conflict
booked  cancelled fulfilled - conflict
booked  noshow    fulfilled - conflict
booked  arrived   fulfilled - G:=fulfilled!
.       booked    cancelled - G:=cancelled!
.       fulfilled arrived   - E:=fulfilled!
.       cancelled fulfilled - conflict
arrived booked    arrived   - G:=arrived!
.       -         booked    - G:=booked!
.       booked    -         - E:=booked!
"""


@pytest.mark.parametrize(("before", "g", "e", "_", "expected"), rows(STATES))
def test_status_only_moves_forward(before: str, g: str, e: str, _: str, expected: str) -> None:
    record_kind = kind(Field(name="f", style=Style.FORWARD, order=ORDER))
    g_baseline, e_baseline = baselines(before)
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": value(g)}, g_baseline),
        emias=live({"f": value(e)}, e_baseline),
    )
    assert describe(merge(pair, record_kind)) == expected


@pytest.mark.parametrize(
    ("g_after_e", "winner"),
    [
        (timedelta(seconds=3), Side.GOSUSLUGI),
        (timedelta(seconds=2), Side.EMIAS),
        (timedelta(0), Side.EMIAS),
        (timedelta(seconds=-3), Side.EMIAS),
        (None, Side.EMIAS),
    ],
)
def test_latest_change_wins_unless_within_two_seconds(g_after_e: timedelta | None, winner: Side) -> None:
    record_kind = kind(Field(name="f", owner=Owner.LATEST))
    stamp = NOON + g_after_e if g_after_e is not None else None
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "x"}, {"f": "a"}, stamp=stamp),
        emias=live({"f": "y"}, {"f": "a"}, stamp=NOON),
    )
    merged = merge(pair, record_kind)
    assert merged.writes[winner.other].fields == {"f": "x" if winner is Side.GOSUSLUGI else "y"}
    assert [(d.winner, d.losing_value) for d in merged.decided] == [
        (winner, "y" if winner is Side.GOSUSLUGI else "x")
    ]


def test_copy_is_deleted_after_reassignment() -> None:
    """The copy is deleted regardless of its content, even if it is unreadable (rule: patient-stays)."""
    pair = Pair(id=1, kind="thing", emias=deleted(), gosuslugi=SideState(ref="r", presence="here"))
    pair.holds = {Hold.REASSIGNED}
    assert merge(pair, kind(Field(name="f"), source=Side.EMIAS)).writes == {
        Side.GOSUSLUGI: PlannedWrite("delete", {})
    }


# ---------------------------------------------------------------- a reason follows its status
VISIT = kind(
    Field(name="state", style=Style.FORWARD, order=ORDER),
    Field(name="reason", owner=Owner.LATEST, style=Style.FOLLOWS, leader="state"),
)


def visit(
    g: tuple[str, str | None], e: tuple[str, str | None], before: tuple[str, str | None]
) -> MergeResult:
    def state(now: tuple[str, str | None]) -> dict[str, Any]:
        return {"state": now[0], "reason": now[1]}

    return merge(
        Pair(
            id=1, kind="thing", gosuslugi=live(state(g), state(before)), emias=live(state(e), state(before))
        ),
        VISIT,
    )


def test_operator_chosen_reason_survives_status_change() -> None:
    """rule: decision-for-seen-versions"""
    g = live({"state": "cancelled", "reason": "ill"}, {"state": "booked", "reason": "ill"})
    e = live({"state": "booked", "reason": "late"}, {"state": "booked", "reason": "late"})
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=g,
        emias=e,
        pending_decisions={"reason": PendingDecision("moved", [Side.GOSUSLUGI, Side.EMIAS])},
    )
    assert merge(pair, VISIT).writes[Side.EMIAS].fields == {"state": "cancelled", "reason": "moved"}


def test_reason_is_sent_with_its_status() -> None:
    merged = visit(("cancelled", "ill"), ("booked", None), ("booked", None))
    assert merged.writes[Side.EMIAS].fields == {"state": "cancelled", "reason": "ill"}


def test_reason_on_losing_side_is_replaced() -> None:
    merged = visit(("booked", "late"), ("cancelled", "ill"), ("booked", None))
    assert merged.writes[Side.GOSUSLUGI].fields == {"state": "cancelled", "reason": "ill"}


def test_reason_alone_merges_like_any_field() -> None:
    merged = visit(("cancelled", "ill"), ("cancelled", None), ("cancelled", None))
    assert merged.writes == {Side.EMIAS: merged.writes[Side.EMIAS]}
    assert merged.writes[Side.EMIAS].fields == {"reason": "ill"}


def test_reason_is_not_sent_during_status_conflict() -> None:
    merged = visit(("cancelled", "ill"), ("arrived", None), ("booked", None))
    assert set(merged.conflicts) == {"state"}
    assert not merged.writes


def test_reason_in_unconfirmed_write_is_not_merged() -> None:
    pending = sent("put", reason="ill")
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"state": "booked", "reason": "ill"}, {"state": "booked"}),
        emias=live({"state": "cancelled", "reason": "late"}, {"state": "booked"}, sent=pending),
    )
    merged = merge(pair, VISIT)
    assert merged.writes[Side.GOSUSLUGI].fields == {"state": "cancelled"}
    assert merged.in_sync == []


def test_losing_reason_is_recorded() -> None:
    merged = visit(("booked", "late"), ("cancelled", "ill"), ("booked", None))
    assert [(decision.field, decision.winner, decision.losing_value) for decision in merged.decided] == [
        ("reason", Side.EMIAS, "late")
    ]


# ---------------------------------------------------------------- append-only histories
GROWING = kind(Field(name="f", style=Style.GROW))


def row(number: int, origin: str | None = None) -> dict[str, Any]:
    return {
        "id": str(number),
        "origin": origin,
        "status_id": number,
        "at": f"2026-11-23T10:{number:02d}:00+03:00",
    }


def test_new_rows_are_sent_in_both_directions() -> None:
    old = row(1)
    g_row = row(2)
    e_row = row(3)
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": [old, g_row]}, {"f": [old]}),
        emias=live({"f": [old, e_row]}, {"f": [old]}),
    )
    merged = merge(pair, GROWING)
    assert [r["id"] for r in merged.writes[Side.GOSUSLUGI].fields["f"]] == ["1", "2", "3"]
    assert [r["id"] for r in merged.writes[Side.EMIAS].fields["f"]] == ["1", "2", "3"]


def test_row_is_sent_even_if_baseline_contains_it() -> None:
    """Storing the union as the baseline must not hide the rows that the source is missing."""
    all_rows = [row(1), row(2), row(3, origin="3")]
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": all_rows}, {"f": all_rows}),
        emias=live({"f": [row(1), row(3)]}, {"f": [row(1), row(3)]}),
    )
    merged = merge(pair, GROWING)
    assert set(merged.writes) == {Side.EMIAS}


def test_equivalent_rows_are_in_sync() -> None:
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": [row(1, origin="7")]}),
        emias=live({"f": [row(1) | {"id": "7"}]}),
    )
    assert describe(merge(pair, GROWING)) == "level"


# ---------------------------------------------------------------- records without a counterpart
PLAIN = kind(Field(name="f", owner=Owner.EMIAS))
TO_G = kind(Field(name="f"), source=Side.EMIAS, creates=(Side.GOSUSLUGI,))


def presence(g: SideState, e: SideState, record_kind: Kind = PLAIN, **overrides: Any) -> str:
    merged = merge(pair_with(id=1, kind="thing", gosuslugi=g, emias=e, **overrides), record_kind)
    plans = [f"{plan.op} {side.value}" for side, plan in merged.writes.items()]
    labels = ["edit/delete"] if WHOLE_RECORD in merged.conflicts else []
    labels += [label for label, is_set in (("foreign", merged.foreign), ("over", merged.finished)) if is_set]
    return " ".join([*plans, *labels]) or "nothing"


BASE = {"f": "a"}
PRESENCE: dict[str, tuple[SideState, SideState, Kind, str]] = {
    "new at Gosuslugi": (live(BASE), SideState(), PLAIN, "create emias"),
    "new at EMIAS": (SideState(), live(BASE), PLAIN, "create gosuslugi"),
    "gone at Gosuslugi, untouched at EMIAS": (deleted(BASE), live(BASE, BASE), PLAIN, "delete emias"),
    "gone at EMIAS, untouched at Gosuslugi": (live(BASE, BASE), deleted(BASE), PLAIN, "delete gosuslugi"),
    "gone at EMIAS, changed at Gosuslugi": (live({"f": "b"}, BASE), deleted(BASE), PLAIN, "edit/delete"),
    "deleted in EMIAS, never in sync": (live(BASE), deleted(), PLAIN, "edit/delete"),
    "gone at EMIAS with a write unanswered": (
        live(BASE, BASE),
        deleted(BASE, sent=sent("put", f="b")),
        PLAIN,
        "edit/delete",
    ),
    "gone at both": (deleted(BASE), deleted(BASE), PLAIN, "over"),
    "deleted in both, a write unconfirmed": (
        deleted(BASE),
        deleted(BASE, sent=sent("create", f="a")),
        PLAIN,
        "nothing",
    ),
    "one way: new at the ruling side": (SideState(), live(BASE), TO_G, "create gosuslugi"),
    "one way: only at the other side": (live(BASE), SideState(), TO_G, "foreign"),
    "one way: gone at the ruling side": (live({"f": "b"}, BASE), deleted(BASE), TO_G, "delete gosuslugi"),
    "one way: gone at the other side": (deleted(BASE), live(BASE, BASE), TO_G, "nothing"),
}


@pytest.mark.parametrize(("g", "e", "record_kind", "expected"), PRESENCE.values(), ids=PRESENCE)
def test_create_or_delete_is_propagated_or_conflicts(
    g: SideState, e: SideState, record_kind: Kind, expected: str
) -> None:
    assert presence(g, e, record_kind) == expected


@pytest.mark.parametrize("winner", [Side.GOSUSLUGI, Side.EMIAS])
def test_undelivered_decision_causes_only_one_conflict(winner: Side) -> None:
    """An operator chose the EMIAS value, but the Gosuslugi record was deleted before the update."""
    decisions = {"f": PendingDecision("b", [Side.GOSUSLUGI])}
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=deleted(BASE),
        emias=live({"f": "b"}, {"f": "b"}),
        pending_decisions=decisions,
    )
    assert presence(pair.gosuslugi, pair.emias, pending_decisions=decisions) == "edit/delete"
    _decide_presence(PairRow(pair), winner)
    decided = presence(pair.gosuslugi, pair.emias, pending_decisions=pair.pending_decisions)
    assert decided == ("delete emias" if winner is Side.GOSUSLUGI else "create gosuslugi")


def test_pending_decision_for_remaining_side_does_not_block_delete() -> None:
    assert (
        presence(deleted(BASE), live(BASE, BASE), pending_decisions={"f": PendingDecision("b", [Side.EMIAS])})
        == "delete emias"
    )


def test_rejected_visit_is_not_created() -> None:
    record_kind = kind(Field(name="f"), on_rejection={"SIM_SLOT_TAKEN": {"f": "rejected", "why": None}})
    assert presence(live({"f": "rejected"}), SideState(), record_kind) == "nothing"
    assert presence(live({"f": "booked"}), SideState(), record_kind) == "create emias"


def test_rejection_is_written_back_before_retry() -> None:
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "booked"}, {"f": "booked"}),
        pending_decisions={"f": PendingDecision("rejected", [Side.GOSUSLUGI])},
    )
    merged = merge(pair, PLAIN)
    assert merged.writes[Side.GOSUSLUGI].fields == {"f": "rejected"}
    assert Side.EMIAS not in merged.writes


# ---------------------------------------------------------------- source rules, writes, decisions
def test_change_on_receiving_side_is_reverted() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=live({"f": "mine"}, BASE), emias=live(BASE, BASE))
    merged = merge(pair, TO_G)
    assert merged.writes[Side.GOSUSLUGI].fields == BASE
    assert [(d.winner, d.losing_value) for d in merged.decided] == [(Side.EMIAS, "mine")]


def test_one_way_field_of_two_way_kind_is_reverted() -> None:
    record_kind = kind(Field(name="f", owner=Owner.GOSUSLUGI, source=Side.GOSUSLUGI))
    pair = Pair(id=1, kind="thing", gosuslugi=live(BASE, BASE), emias=live({"f": "mine"}, BASE))
    merged = merge(pair, record_kind)
    assert merged.writes[Side.EMIAS].fields == BASE
    assert [(d.winner, d.losing_value) for d in merged.decided] == [(Side.GOSUSLUGI, "mine")]


def test_single_side_field_is_never_propagated() -> None:
    record_kind = kind(Field(name="f", only=Side.GOSUSLUGI))
    pair = Pair(id=1, kind="thing", gosuslugi=live({"f": "b"}, BASE), emias=live({}, {}))
    assert merge(pair, record_kind) == MergeResult()


def test_field_in_unconfirmed_write_is_not_merged() -> None:
    record_kind = kind(Field(name="f"), Field(name="g"))
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "b", "g": "b"}, {"f": "a", "g": "a"}),
        emias=live({"f": "a", "g": "a"}, {"f": "a", "g": "a"}, sent=sent("put", f="b")),
    )
    assert merge(pair, record_kind).writes[Side.EMIAS].fields == {"g": "b"}


def test_late_write_is_not_treated_as_a_change() -> None:
    record_kind = kind(Field(name="f", owner=Owner.PERSON))
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "new"}, BASE),
        emias=live({"f": "echo"}, BASE, late_values={"f": ["echo"]}),
    )
    assert describe(merge(pair, record_kind)) == "E:=new"


def test_suspect_field_conflicts_until_both_sides_agree() -> None:
    record_kind = kind(Field(name="f", owner=Owner.EMIAS))
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live(BASE, BASE),
        emias=live({"f": "b"}, BASE),
        review_fields=["f"],
    )
    assert describe(merge(pair, record_kind)) == "conflict"
    pair.gosuslugi.current = {"f": "b"}
    merged = merge(pair, record_kind)
    update_baselines(pair, merged)
    assert describe(merged) == "level"
    assert pair.review_fields == []


def test_decision_is_sent_to_outdated_sides() -> None:
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "x"}, {"f": "x"}),
        emias=live({"f": "y"}, {"f": "y"}),
        pending_decisions={"f": PendingDecision("z", [Side.GOSUSLUGI, Side.EMIAS])},
    )
    merged = merge(pair, PLAIN)
    assert {side: plan.fields["f"] for side, plan in merged.writes.items()} == {
        Side.GOSUSLUGI: "z",
        Side.EMIAS: "z",
    }


def test_restored_value_replaces_value_shared_by_both_sides() -> None:
    decisions = {"f": PendingDecision("z", [Side.GOSUSLUGI, Side.EMIAS])}
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live(BASE, BASE),
        emias=live(BASE, BASE),
        pending_decisions=decisions,
    )
    merged = merge(pair, PLAIN)
    assert {side: plan.fields["f"] for side, plan in merged.writes.items()} == {
        Side.GOSUSLUGI: "z",
        Side.EMIAS: "z",
    }
    pair.emias = live(BASE, {"f": "older"})
    assert describe(merge(pair, PLAIN)) == "level"


def test_newer_change_cancels_decision() -> None:
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "n"}, {"f": "x"}),
        emias=live({"f": "y"}, {"f": "y"}),
        pending_decisions={"f": PendingDecision("z", [Side.GOSUSLUGI, Side.EMIAS])},
    )
    merged = merge(pair, PLAIN)
    update_baselines(pair, merged)
    assert describe(merged) == "E:=n"
    assert pair.pending_decisions == {}


def test_late_write_is_ignored_unless_both_sides_have_one() -> None:
    record_kind = kind(Field(name="f", owner=Owner.PERSON))
    echo = {"f": ["echo"]}
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "echo"}, BASE, late_values=echo),
        emias=live({"f": "new"}, BASE),
    )
    assert describe(merge(pair, record_kind)) == "G:=new"
    pair.emias = live({"f": "other"}, BASE, late_values={"f": ["other"]})
    assert describe(merge(pair, record_kind)) == "conflict"
    assert describe(merge(pair, kind(Field(name="f", owner=Owner.EMIAS)))) == "G:=other!"


def test_change_on_authoritative_side_has_no_losing_value() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=live(BASE, BASE), emias=live({"f": "b"}, BASE))
    assert describe(merge(pair, TO_G)) == "G:=b"


def test_in_sync_fields_update_their_baselines() -> None:
    fields = kind(*(Field(name=name) for name in "fgh"))
    remote = {"f": "a", "g": "b", "h": "c"}
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live(remote, {"h": "old"}),
        emias=live({**remote, "h": "d"}, None),
    )
    update_baselines(pair, merge(pair, fields))
    assert (pair.gosuslugi.baseline, pair.emias.baseline) == (
        {"f": "a", "g": "b", "h": "old"},
        {"f": "a", "g": "b"},
    )
    pair.review_fields = ["f", "h"]
    pair.pending_decisions = {
        "g": PendingDecision("z", [Side.GOSUSLUGI]),
        "h": PendingDecision("z", [Side.EMIAS]),
    }
    update_baselines(pair, merge(pair, fields))
    assert (pair.review_fields, set(pair.pending_decisions)) == (["h"], {"h"})
    untouched = Pair(id=1, kind="thing", gosuslugi=live({"f": "a"}), emias=live({"f": "b"}))
    update_baselines(untouched, MergeResult())
    assert (untouched.gosuslugi.baseline, untouched.emias.baseline) == (None, None)


def test_single_timestamp_does_not_determine_latest() -> None:
    record_kind = kind(Field(name="f", owner=Owner.LATEST))
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "x"}, BASE, stamp=NOON),
        emias=live({"f": "y"}, BASE),
    )
    assert describe(merge(pair, record_kind)) == "G:=y!"


def test_equal_reason_is_in_sync_while_status_changes() -> None:
    merged = visit(("cancelled", "ill"), ("booked", "ill"), ("booked", None))
    assert merged.in_sync == ["reason"]
    assert merged.writes[Side.EMIAS].fields == {"state": "cancelled"}


def test_conflict_blocks_entire_clinical_record() -> None:
    fields = Field(name="f", owner=Owner.PERSON), Field(name="g")
    for clinical in (False, True):
        pair = Pair(
            id=1,
            kind="thing",
            gosuslugi=live({"f": "x", "g": "n"}, {"f": "a", "g": "a"}),
            emias=live({"f": "y", "g": "a"}, {"f": "a", "g": "a"}),
        )
        merged = merge(pair, kind(*fields, clinical=clinical))
        assert "f" in merged.conflicts
        assert bool(merged.writes) is not clinical


@pytest.mark.parametrize(
    "problem", [{"holds": {Hold.DUPLICATE}}, {"rejection": "x"}], ids=["hold", "rejection"]
)
def test_held_or_rejected_pair_is_not_merged(problem) -> None:
    pair = pair_with(
        id=1,
        kind="thing",
        gosuslugi=live({"f": "b"}, BASE),
        emias=live(BASE, BASE),
        **problem,
    )
    assert merge(pair, PLAIN) == MergeResult()


def test_disputed_pair_propagates_only_a_deletion_at_emias() -> None:
    pair = pair_with(
        id=1, kind="thing", gosuslugi=live(BASE, BASE), emias=live({"f": "b"}, BASE), disputed=True
    )
    assert merge(pair, PLAIN) == MergeResult()
    pair.emias = deleted()
    assert {side: write.op for side, write in merge(pair, PLAIN).writes.items()} == {Side.GOSUSLUGI: "delete"}
    pair.gosuslugi, pair.emias = pair.emias, pair.gosuslugi
    assert merge(pair, PLAIN) == MergeResult()


def test_invalid_or_unread_side_is_not_merged() -> None:
    for side in BOTH:
        pair = Pair(id=1, kind="thing", gosuslugi=live({"f": "b"}, BASE), emias=live(BASE, BASE))
        pair.side(side).current = None
        assert merge(pair, PLAIN) == MergeResult()
        pair.side(side).current = BASE
        pair.side(side).problems = (Problem("f", "format", "text"),)
        assert merge(pair, PLAIN) == MergeResult()


# ---------------------------------------------------------------- options of individual kinds
def test_decision_ends_when_both_sides_agree() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=live(BASE, BASE), emias=live(BASE, BASE))
    pair.pending_decisions = {"f": PendingDecision(value="b", pending_sides=[Side.EMIAS])}
    update_baselines(pair, merge(pair, kind(Field(name="f"))))
    assert pair.pending_decisions == {}


def test_side_that_requests_records_receives_no_creates() -> None:
    pair = Pair(id=1, kind="thing", emias=live({"f": "a"}))
    assert merge(pair, kind(Field(name="f"))).writes.keys() == {Side.GOSUSLUGI}
    merged = merge(pair, kind(Field(name="f"), on_demand_sides=(Side.GOSUSLUGI,)))
    assert (merged.writes, merged.foreign, merged.finished) == ({}, False, False)


def test_trailing_zeros_of_amount_are_ignored() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=live({"f": "5.0"}), emias=live({"f": "5.00"}))
    assert describe(merge(pair, kind(Field(name="f", amounts=("f",))))) == "level"
    assert describe(merge(pair, kind(Field(name="f", owner=Owner.PERSON)))) == "conflict"


def test_authoritative_side_receives_no_history_rows() -> None:
    first = {"id": "1", "at": "2026-11-23T10:00"}
    second = {"id": "2", "at": "2026-11-23T11:00"}
    pair = Pair(id=1, kind="thing", gosuslugi=live({"f": [first, second]}), emias=live({"f": [first]}))
    assert merge(pair, kind(Field(name="f", style=Style.GROW))).writes.keys() == {Side.EMIAS}
    assert merge(pair, kind(Field(name="f", style=Style.GROW), source=Side.EMIAS)).writes == {}


@pytest.mark.parametrize(("changed_at", "written"), [(0, {}), (1.0, {Side.GOSUSLUGI: {"key": "k"}})])
def test_another_doctor_causes_a_write_without_a_changed_field(changed_at: float, written: dict) -> None:
    fields = {"key": "k"}
    sides = {"emias": live(fields, fields), "gosuslugi": live(fields, fields)}
    pair = pair_with(id=1, kind="thing", doctor_changed_at=changed_at, **sides)
    merged = merge(pair, kind(Field(name="key"), channel="remd"))
    assert {side: plan.fields for side, plan in merged.writes.items()} == written
