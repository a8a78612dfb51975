"""How a pair moves, on pairs alone: a version seen, an answer received,
a write unanswered, a person's decision.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain import decisions, pairing
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import merge
from medmost.domain.record import (
    BOTH,
    Edit,
    Observation,
    Pair,
    Problem,
    Reading,
    Sent,
    Side,
    SideState,
    Wanted,
    packed,
)

G, E = Side.GOSUSLUGI, Side.EMIAS


def kind(owner: Owner = Owner.PERSON, **more: Any) -> Kind:
    field = Field(name="f", owner=owner, **more)
    return Kind(name="thing", collection="things", title_ru="", title_en="", fields=(field,), key=("key",))


def seen(
    version: int, value: Any = "a", ref: str = "e1", origin: str | None = None
) -> tuple[Observation, Reading]:
    doc = {"f": value}
    return Observation(side=E, kind="thing", ref=ref, version=version, doc=doc, origin=origin), Reading(
        {"f": value}
    )


def gone(version: int) -> Observation:
    return Observation(side=E, kind="thing", ref="e1", version=version, doc=None)


def side(value: Any, settled: Any = "a", version: int = 1, ref: str = "e1", **more: Any) -> SideState:
    return SideState(ref=ref, version=version, presence="here", packed_doc=packed({"f": value}),
                     now={"f": value}, settled={"f": settled}, **more)  # fmt: skip


def put(value: Any = "b", source: Any = "b", expected: int = 1) -> Sent:
    return Sent(op="put", fields={"f": value}, source={"f": source}, doc={"f": value}, expected=expected,
                ref="e1",
                key="k", origin=None, before={"f": "a"})  # fmt: skip


def carrying(now: Any = "b", **more: Any) -> Pair:
    """Gosuslugi shows b, which was sent to EMIAS over an a."""
    return Pair(id=1, kind="thing", gosuslugi=side(now, ref="g1"), emias=side("a", sent=put(**more)))


# ---------------------------------------------------------------- versions
@given(st.lists(st.tuples(st.integers(1, 6), st.sampled_from("abc")), min_size=1, max_size=8))
def test_the_newest_version_stays_in_any_order(versions: list[tuple[int, str]]) -> None:
    pair, first = Pair(id=1, kind="thing"), dict(reversed(versions))
    for version, value in versions:
        pairing.apply_version(pair, kind(), *seen(version, value))
    newest = max(first)
    assert (pair.emias.version, pair.emias.now) == (newest, {"f": first[newest]})


def test_what_could_not_be_read_is_taken_once_the_same_version_can() -> None:
    """A system that shows a record otherwise for a while does not count its versions for it."""
    pair = Pair(id=1, kind="thing")
    spoilt = Reading({}, (Problem(field="f", reason="unknown_code", value_class="text"),))
    assert pairing.apply_version(pair, kind(), seen(3)[0], spoilt)
    assert not pairing.apply_version(pair, kind(), seen(3)[0], spoilt)
    assert not pairing.apply_version(pair, kind(), *seen(2))
    assert pairing.apply_version(pair, kind(), *seen(3))
    assert (pair.emias.now, pair.emias.problems) == ({"f": "a"}, ())
    assert not pairing.apply_version(pair, kind(), seen(3)[0], spoilt)


def test_a_tombstone_empties_and_a_newer_version_fills() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"))
    assert pairing.apply_version(pair, kind(), gone(2), None)
    assert (pair.emias.presence, pair.emias.now) == ("gone", None)
    assert not pairing.apply_version(pair, kind(), *seen(1))
    assert pair.emias.presence == "gone"


def test_a_body_that_may_be_kept_now_is_taken_at_its_version() -> None:
    pair = Pair(id=1, kind="thing", emias=SideState(ref="e1", version=3, presence="here"))
    assert pairing.apply_version(pair, kind(), *seen(3))
    assert pair.emias.now == {"f": "a"}


def test_a_change_ends_a_refusal() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"), refused="no")
    pairing.apply_version(pair, kind(), *seen(1))
    assert pair.refused == "no"
    pairing.apply_version(pair, kind(), *seen(2))
    assert pair.refused is None


# ---------------------------------------------------------------- the last edit of a field
def shows(pair: Pair, version: int, author: str, **fields: Any) -> dict[str, Edit]:
    """Lets EMIAS show a version made on that day of December; returns the edits that are known then."""
    stamp = datetime(2026, 12, version, tzinfo=UTC) if author else None
    record = Observation(
        side=E, kind="thing", ref="e1", version=version, doc=fields, stamp=stamp, author=author
    )
    pairing.apply_version(pair, kind(), record, Reading(fields))
    return pair.emias.edits


SECOND = Edit(datetime(2026, 12, 2, tzinfo=UTC), "Orlova")


def test_a_field_keeps_its_last_edit_while_others_change() -> None:
    pair = Pair(id=1, kind="thing")
    assert shows(pair, 1, "Belova", f="a", g=1) == {}  # nobody has seen when it came to be so
    pair.emias.settled = {"f": "a", "g": 1}
    assert shows(pair, 2, "Orlova", f="b", g=1) == {"f": SECOND}
    assert shows(pair, 3, "Belova", f="b", g=1) == {"f": SECOND}
    assert shows(pair, 4, "Belova", f="b", g=2) == {
        "f": SECOND, "g": Edit(datetime(2026, 12, 4, tzinfo=UTC), "Belova"),
    }  # fmt: skip
    assert "f" not in shows(pair, 5, "Belova", f="a", g=2)


def test_an_edit_is_known_by_its_time() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a", settled="a"))
    assert shows(pair, 2, "", f="b") == {}
    pair = Pair(
        id=1,
        kind="thing",
        emias=SideState(version=1, presence="here", packed_doc=packed({}), now={"f": "a", "g": 1}),
    )
    assert shows(pair, 2, "Orlova", f="b", g=1) == {"f": SECOND}  # never level, and g was so before


def test_a_record_that_is_read_again_keeps_its_edits_until_it_is_gone() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"))
    shows(pair, 2, "Orlova", f="b")
    pair.emias.doc = pair.emias.now = None
    assert shows(pair, 2, "Orlova", f="b") == {"f": SECOND}
    pairing.apply_version(pair, kind(), gone(3), None)
    assert pair.emias.edits == {}


# ---------------------------------------------------------------- answers
def test_an_answer_settles_both_in_their_own_words() -> None:
    pair = carrying(value="b", source="b")
    pairing.apply_write_response(pair, kind(), E, *seen(2, "B"))
    assert (pair.gosuslugi.settled, pair.emias.settled) == ({"f": "b"}, {"f": "B"})
    assert pair.emias.sent is None
    assert not merge(pair, kind()).writes


def test_an_answer_settles_what_was_sent_not_what_is_there_now() -> None:
    pair = carrying(now="newer")
    pairing.apply_write_response(pair, kind(), E, *seen(2, "b"))
    assert pair.gosuslugi.settled == {"f": "b"}
    assert merge(pair, kind()).writes[E].fields == {"f": "newer"}


def test_an_older_answer_settles_but_does_not_move_back() -> None:
    pair = carrying()
    pairing.apply_version(pair, kind(), *seen(3, "person"), flying=True)
    pairing.apply_write_response(pair, kind(), E, *seen(2, "b"))
    assert (pair.emias.version, pair.emias.now, pair.emias.settled) == (3, {"f": "person"}, {"f": "b"})
    assert merge(pair, kind()).writes[G].fields == {"f": "person"}


def read_back(version: int, value: str) -> tuple[Observation, Reading]:
    record, reading = seen(version, value)
    return msgspec.structs.replace(record, read_back=True), reading


def test_an_edit_read_back_after_a_write_is_no_answer() -> None:
    """What a person entered between the write and the reading is not taken for how EMIAS spells our value."""
    pair = carrying()
    pairing.apply_write_response(pair, kind(), E, *read_back(3, "person"))
    assert pair.emias.settled == {"f": "a"}
    assert merge(pair, kind()).conflicts == {"f": ("b", "person")}


@pytest.mark.parametrize(("version", "shown", "writes"), [(2, "b", set()), (2, "a", {E}), (1, "a", {E})])
def test_a_record_read_back_shows_whether_the_write_arrived(
    version: int, shown: str, writes: set[Side]
) -> None:
    pair = carrying()
    pairing.apply_write_response(pair, kind(), E, *read_back(version, shown))
    assert pair.emias.sent is None
    assert set(merge(pair, kind()).writes) == writes


def test_an_unreadable_answer_settles_nothing() -> None:
    pair = carrying()
    answer, _ = seen(2, "?")
    pairing.apply_write_response(
        pair, kind(), E, answer, Reading({"f": None}, (Problem("f", "format", "text"),))
    )
    assert (pair.emias.settled, pair.emias.sent) == ({"f": "a"}, None)
    assert (pair.emias.version, len(pair.emias.problems)) == (2, 1)


@pytest.mark.parametrize("shown", [[], None])
def test_rows_that_were_taken_and_are_not_shown_are_asked_about(shown: list[Any] | None) -> None:
    """Else they would be written again for ever."""
    rows = [{"id": "1", "status_id": 2, "at": "2026-11-23T10:00"}]
    pair = Pair(
        id=1, kind="thing", gosuslugi=side(rows, ref="g1"), emias=side([], settled=[], sent=put(rows, rows))
    )
    growing = kind(style=Style.GROW)
    pairing.apply_write_response(pair, growing, E, *seen(2, shown))
    merged = merge(pair, growing)
    assert not merged.writes
    assert set(merged.conflicts) == {"f"}


# ---------------------------------------------------------------- no answer: every end of it
DOUBT: dict[str, tuple[Owner, Any, Any, str]] = {
    # what EMIAS shows at a newer version, what Gosuslugi shows by now -> what follows
    "it arrived": (Owner.PERSON, "b", "b", "level"),
    "it arrived, the source moved on": (Owner.PERSON, "b", "c", "E:=c"),
    "not applied, another field changed": (Owner.PERSON, "a", "b", "E:=b"),
    "a third value is a person's": (Owner.PERSON, "x", "b", "conflict"),
    "a third value though the target's side rules": (Owner.EMIAS, "x", "b", "conflict"),
    "a third value where the source rules, unmoved": (Owner.GOSUSLUGI, "x", "b", "conflict"),
    "a third value where the source rules and moved": (Owner.GOSUSLUGI, "x", "c", "E:=c"),
}


@pytest.mark.parametrize(("owner", "shows", "source", "expected"), DOUBT.values(), ids=DOUBT)
def test_doubt_ends_by_what_is_shown(owner: Owner, shows: Any, source: Any, expected: str) -> None:
    one, pair = kind(owner), carrying(now=source)
    pairing.apply_version(pair, one, *seen(2, shows))
    assert pair.emias.sent is None
    merged = merge(pair, one)
    if "f" in merged.conflicts or "f" in merged.level:
        assert ("conflict" if "f" in merged.conflicts else "level") == expected
    else:
        assert [f"{s.value[0].upper()}:={plan.fields['f']}" for s, plan in merged.writes.items()] == [
            expected
        ]


def test_an_unmoved_version_means_nothing_before_the_deadline() -> None:
    pair = carrying()
    pairing.resolve_unconfirmed_write(pair, kind(), E, flying=False, ended=False)
    assert pair.emias.sent is not None
    pairing.resolve_unconfirmed_write(pair, kind(), E, flying=False, ended=True)
    assert pair.emias.sent is None
    assert pair.emias.late == {"f": ["b"]}


def test_nothing_is_doubted_while_an_answer_may_come() -> None:
    pair = carrying()
    pairing.apply_version(pair, kind(), *seen(2, "x"), flying=True)
    assert pair.emias.sent is not None
    assert pair.unsure == []


def test_doubt_about_an_unreadable_record_waits() -> None:
    pair = carrying()
    answer, _ = seen(2, "?")
    pairing.apply_version(pair, kind(), answer, Reading({"f": None}, (Problem("f", "format", "text"),)))
    assert pair.emias.sent is not None
    pairing.apply_version(pair, kind(), *seen(3, "b"))
    assert pair.emias.sent is None
    assert "f" in merge(pair, kind()).level


def test_late_values_are_remembered_once_and_not_for_ever() -> None:
    state = SideState()
    for value in "abcdeea":
        pairing.record_late_values(state, {"f": value})
    assert state.late["f"] == ["c", "d", "e", "a"]


# ---------------------------------------------------------------- deletes, births, decisions
def test_our_own_delete_closes_the_pair_unless_the_source_is_back() -> None:
    for back in (False, True):
        left = (
            side("a", ref="g2")
            if back
            else SideState(ref="g1", version=2, presence="gone", settled={"f": "a"})
        )
        pair = Pair(id=1, kind="thing", gosuslugi=left, emias=side("a", incarnation=1))
        pair.emias.sent = Sent(
            op="delete", fields={}, source={}, doc=None, expected=1, ref="e1", key="k", origin=None
        )
        pairing.confirm_delete(pair, E, 2)
        merged = merge(pair, kind())
        assert merged.over is not back
        assert [plan.op for plan in merged.writes.values()] == (["create"] if back else [])
        assert pair.emias.incarnation == (2 if back else 1)


def test_a_delete_that_only_a_tombstone_tells_of_is_ours_too() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("a", ref="g2"), emias=side("a"))
    pair.emias.sent = Sent(
        op="delete", fields={}, source={}, doc=None, expected=1, ref="e1", key="k", origin=None
    )
    pairing.apply_version(pair, kind(), gone(2), None)
    assert merge(pair, kind()).writes[E].op == "create"


def test_a_created_record_replaces_a_former_one_of_higher_version() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("b", ref="g1"),
                emias=SideState(ref="e1", version=9, presence="gone"))  # fmt: skip
    pair.emias.sent = Sent(op="create", fields={"f": "b"}, source={"f": "b"}, doc={}, expected=-1, ref=None,
                           key="k",
                           origin="mark")  # fmt: skip
    pairing.apply_write_response(pair, kind(), E, *seen(1, "b", ref="e2", origin="mark"))
    assert (pair.emias.ref, pair.emias.version, pair.emias.presence) == ("e2", 1, "here")
    assert pair.emias.incarnation == 1


def test_nothing_there_begins_another_incarnation() -> None:
    pair = carrying()
    pairing.discard_unconfirmed_write(pair, E)
    assert (pair.emias.sent, pair.emias.incarnation) == (None, 1)


@pytest.mark.parametrize("chosen", ["x", "y", "z"])
def test_a_decision_settles_both_and_goes_where_it_lacks(chosen: str) -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"), unsure=["f"])
    decisions.decide(pair, "f", chosen)
    merged = merge(pair, kind())
    assert {s for s in BOTH if s in merged.writes} == {s for s, v in ((G, "x"), (E, "y")) if v != chosen}
    assert all(plan.fields == {"f": chosen} for plan in merged.writes.values())
    assert pair.unsure == []


def test_left_as_it_is_nothing_is_carried() -> None:
    for presence, now in (("here", {"f": "y"}), ("gone", None)):
        pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"), unsure=["f"])
        pair.emias.presence, pair.emias.now, pair.wanted["f"] = presence, now, Wanted("z", [E])
        for _ in range(2):
            decisions.accept_difference(pair, "f")
        assert (pair.unsure, pair.wanted) == ([], {})
        assert "f" not in merge(pair, kind()).conflicts
        assert pair.gosuslugi.settled == {"f": "x"}
        assert pair.emias.settled == {"f": "y" if presence == "here" else "a"}


def test_an_answer_takes_a_decision_off_the_list() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"))
    decisions.decide(pair, "f", "x")
    pairing.record_pending_write(
        pair, E, op="put", fields={"f": "x"}, doc={}, key="k", origin=None, until=1.0
    )
    pairing.apply_write_response(pair, kind(), E, *seen(2, "x"))
    assert pair.wanted == {}


def test_a_refusal_is_wanted_at_the_source() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("booked", ref="g1"))
    decisions.write_back(pair, G, {"f": "rejected"})
    assert pair.wanted == {"f": Wanted("rejected", [G])}
    assert merge(pair, kind()).writes[G].fields == {"f": "rejected"}


def test_a_refusal_of_a_record_that_has_gone_ends_it() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=SideState(ref="g1", version=2, presence="gone"))
    decisions.write_back(pair, G, {"f": "rejected"})
    assert merge(pair, kind()).over


@pytest.mark.parametrize(
    ("op", "shown", "presence", "moved"),
    [
        ("put", "b", "here", False),
        ("put", "c", "here", True),
        ("create", "b", "gone", True),
        ("put", None, "never", False),  # a decision about a record that lives at one side only
        ("delete", None, "gone", False),
        ("delete", "b", "here", True),
    ],
)
def test_a_refusal_counts_for_what_was_sent(op: str, shown: str | None, presence: str, moved: bool) -> None:
    """What the source shows since has not been refused yet."""
    source = SideState(
        ref="g1", version=2, presence=presence, now=None if shown is None else {"f": shown, "g": "b"}
    )
    sent = msgspec.structs.replace(put("b"), op=op, source={"f": "b", "g": "b"})
    if shown is None:
        sent = msgspec.structs.replace(sent, source={"f": None})
    assert decisions.source_has_changed(Pair(id=1, kind="thing", gosuslugi=source), G, sent) is moved


# -------------------------------------------------------- what a write has lost, and sides that are forgotten
def test_a_value_that_our_write_lost_is_carried_once_more() -> None:
    pair = carrying()
    state = pair.emias
    pairing.record_dropped_fields(state, {"f": None})
    pairing.record_dropped_fields(state, {"f": None})
    assert state.unkept == ()  # the write was made for it: what is not taken is not sent again
    state.sent = msgspec.structs.replace(put(), op="create")
    pairing.record_dropped_fields(state, {"f": None})
    assert state.unkept == ("f",)
    state.now, state.unshown = {"f": None}, ("f",)
    pairing.field_visible_again(pair, kind(), E)
    assert (state.settled, pair.gosuslugi.settled, state.unkept, pair.unsure) == ({"f": None}, {}, (), [])


@pytest.mark.parametrize("owner", list(Owner))
def test_what_a_created_record_does_not_show_empties_nothing(owner: Owner) -> None:
    """The create got no answer, and a look finds the record without a value that it had: nobody has emptied
    it, the system may call the field otherwise by now."""
    pair = Pair(id=1, kind="thing", gosuslugi=side("b", ref="g1"), emias=SideState())
    sent = msgspec.structs.replace(put(expected=-1), op="create", ref=None, origin="mark", before={})
    pair.emias.sent = sent
    pairing.apply_version(pair, kind(owner), *seen(1, None, origin="mark"), ended=True)
    assert merge(pair, kind(owner)).writes == {}
    assert pair.emias.unkept == ("f",)
    pair.emias.unshown = ("f",)
    pairing.field_visible_again(pair, kind(owner), E)
    if owner is not Owner.PERSON:
        assert merge(pair, kind(owner)).writes[E].fields == {"f": "b"}


@pytest.mark.parametrize(("now", "lost"), [({"f": "a", "g": "z", "h": None, "i": 1}, ("g",)), (None, ())])
def test_a_write_may_lose_what_it_did_not_mean_to_change(
    now: dict[str, Any] | None, lost: tuple[str, ...]
) -> None:
    """Only what the record was seen to hold can be missing from the answer."""
    state = side("a", sent=put())
    state.now = now
    for _ in range(2):  # what is lost again is remembered once
        pairing.record_dropped_fields(state, {"f": "b", "i": 1})
    assert state.unkept == lost


@pytest.mark.parametrize("sent", [None, msgspec.structs.replace(put(), op="delete", fields={})])
def test_only_writes_with_values_lose_any(sent: Sent | None) -> None:
    state = side("a", sent=sent)
    pairing.record_dropped_fields(state, {})
    assert state.unkept == ()


@pytest.mark.parametrize(
    ("refused", "left"), [("emias NO", None), ("gosuslugi NO", "gosuslugi NO"), (None, None)]
)
def test_a_forgotten_side_takes_its_refusal_along(refused: str | None, left: str | None) -> None:
    pair = carrying()
    pair.refused, pair.unsure = refused, ["f"]
    pairing.reset_side(pair, E)
    assert (pair.emias.presence, pair.refused, pair.unsure) == ("never", left, [])


def test_an_empty_field_beside_a_settled_value_was_never_kept() -> None:
    at_gosuslugi, at_emias = (
        SideState(settled={"f": "a", "g": None, "i": "a"}),
        SideState(settled={"f": None, "g": None, "i": "a"}),
    )
    pair = Pair(id=1, kind="thing", gosuslugi=at_gosuslugi, emias=at_emias)
    assert pairing.was_never_stored(pair, Side.EMIAS, "f")
    assert not any(
        pairing.was_never_stored(pair, side, name)
        for side, name in ((Side.GOSUSLUGI, "f"), (Side.EMIAS, "g"), (Side.EMIAS, "h"), (Side.EMIAS, "i"))
    )
    pair.gosuslugi = SideState()
    assert not any(pairing.was_never_stored(pair, side, "f") for side in BOTH)
