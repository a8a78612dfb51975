"""State transitions of a pair: new versions, write responses, unconfirmed writes and operator decisions."""

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain import decisions, pairing
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import merge
from medmost.domain.pair import Pair, PendingDecision, Rejection
from medmost.domain.record import BOTH, Edit, Observation, Problem, Reading, Sent, Side, SideState, packed
from support.pair_fields import pair_with


def kind(owner: Owner = Owner.PERSON, **overrides: Any) -> Kind:
    field = Field(name="f", owner=owner, **overrides)
    return Kind(name="thing", collection="things", title_ru="", title_en="", fields=(field,), key=("key",))


def make_observation(
    version: int, value: Any = "a", ref: str = "e1", origin: str | None = None
) -> tuple[Observation, Reading]:
    doc = {"f": value}
    return Observation(
        side=Side.EMIAS, kind="thing", ref=ref, version=version, doc=doc, origin=origin
    ), Reading({"f": value})


def tombstone(version: int) -> Observation:
    return Observation(side=Side.EMIAS, kind="thing", ref="e1", version=version, doc=None)


def side(value: Any, baseline: Any = "a", version: int = 1, ref: str = "e1", **overrides: Any) -> SideState:
    return SideState(
        ref=ref,
        version=version,
        presence="here",
        packed_doc=packed({"f": value}),
        current={"f": value},
        baseline={"f": baseline},
        **overrides,
    )


def put(value: Any = "b", source: Any = "b", expected: int = 1) -> Sent:
    return Sent(
        op="put",
        fields={"f": value},
        source={"f": source},
        doc={"f": value},
        expected=expected,
        ref="e1",
        key="k",
        origin=None,
        before={"f": "a"},
    )


def pending_pair(current: Any = "b", **overrides: Any) -> Pair:
    """Return a pair with a pending write of Gosuslugi's value b over the EMIAS value a."""
    return Pair(id=1, kind="thing", gosuslugi=side(current, ref="g1"), emias=side("a", sent=put(**overrides)))


# ---------------------------------------------------------------- versions
@given(st.lists(st.tuples(st.integers(1, 6), st.sampled_from("abc")), min_size=1, max_size=8))
def test_newest_version_wins_in_any_order(versions: list[tuple[int, str]]) -> None:
    pair = Pair(id=1, kind="thing")
    first = dict(reversed(versions))
    for version, value in versions:
        pairing.apply_version(pair, kind(), *make_observation(version, value))
    newest = max(first)
    assert (pair.emias.version, pair.emias.current) == (newest, {"f": first[newest]})


def test_invalid_version_is_replaced_by_valid_read_of_same_version() -> None:
    """A system does not increment the version when it temporarily returns a record in another format."""
    pair = Pair(id=1, kind="thing")
    invalid = Reading({}, (Problem(field="f", reason="unknown_code", value_class="text"),))
    assert pairing.apply_version(pair, kind(), make_observation(3)[0], invalid)
    assert not pairing.apply_version(pair, kind(), make_observation(3)[0], invalid)
    assert not pairing.apply_version(pair, kind(), *make_observation(2))
    assert pairing.apply_version(pair, kind(), *make_observation(3))
    assert (pair.emias.current, pair.emias.problems) == ({"f": "a"}, ())
    assert not pairing.apply_version(pair, kind(), make_observation(3)[0], invalid)


def test_older_version_does_not_undo_tombstone() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"))
    assert pairing.apply_version(pair, kind(), tombstone(2), None)
    assert (pair.emias.presence, pair.emias.current) == ("gone", None)
    assert not pairing.apply_version(pair, kind(), *make_observation(1))
    assert pair.emias.presence == "gone"


def test_missing_body_is_stored_at_same_version() -> None:
    pair = Pair(id=1, kind="thing", emias=SideState(ref="e1", version=3, presence="here"))
    assert pairing.apply_version(pair, kind(), *make_observation(3))
    assert pair.emias.current == {"f": "a"}


def test_new_version_clears_rejection() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"), rejection=Rejection.parse("no"))
    pairing.apply_version(pair, kind(), *make_observation(1))
    assert str(pair.rejection) == "no"
    pairing.apply_version(pair, kind(), *make_observation(2))
    assert pair.rejection is None


# ---------------------------------------------------------------- the last edit of a field
def observe_version(pair: Pair, version: int, author: str, **fields: Any) -> dict[str, Edit]:
    """Apply an EMIAS version dated December `version` and return the recorded edits."""
    stamp = datetime(2026, 12, version, tzinfo=UTC) if author else None
    record = Observation(
        side=Side.EMIAS, kind="thing", ref="e1", version=version, doc=fields, stamp=stamp, author=author
    )
    pairing.apply_version(pair, kind(), record, Reading(fields))
    return pair.emias.edits


SECOND = Edit(datetime(2026, 12, 2, tzinfo=UTC), "Orlova")


def test_last_edit_of_field_survives_changes_to_other_fields() -> None:
    pair = Pair(id=1, kind="thing")
    assert observe_version(pair, 1, "Belova", f="a", g=1) == {}  # the time of the initial values is unknown
    pair.emias.baseline = {"f": "a", "g": 1}
    assert observe_version(pair, 2, "Orlova", f="b", g=1) == {"f": SECOND}
    assert observe_version(pair, 3, "Belova", f="b", g=1) == {"f": SECOND}
    assert observe_version(pair, 4, "Belova", f="b", g=2) == {
        "f": SECOND,
        "g": Edit(datetime(2026, 12, 4, tzinfo=UTC), "Belova"),
    }
    assert "f" not in observe_version(pair, 5, "Belova", f="a", g=2)


def test_edit_requires_timestamp() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a", baseline="a"))
    assert observe_version(pair, 2, "", f="b") == {}
    pair = Pair(
        id=1,
        kind="thing",
        emias=SideState(version=1, presence="here", packed_doc=packed({}), current={"f": "a", "g": 1}),
    )
    assert observe_version(pair, 2, "Orlova", f="b", g=1) == {"f": SECOND}  # no baseline, and g is unchanged


def test_edits_survive_reread_until_record_is_deleted() -> None:
    pair = Pair(id=1, kind="thing", emias=side("a"))
    observe_version(pair, 2, "Orlova", f="b")
    pair.emias.doc = pair.emias.current = None
    assert observe_version(pair, 2, "Orlova", f="b") == {"f": SECOND}
    pairing.apply_version(pair, kind(), tombstone(3), None)
    assert pair.emias.edits == {}


# ---------------------------------------------------------------- write responses
def test_response_sets_separate_baseline_for_each_side() -> None:
    pair = pending_pair(value="b", source="b")
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(2, "B"))
    assert (pair.gosuslugi.baseline, pair.emias.baseline) == ({"f": "b"}, {"f": "B"})
    assert pair.emias.sent is None
    assert not merge(pair, kind()).writes


def test_response_confirms_sent_value_not_current_value() -> None:
    pair = pending_pair(current="newer")
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(2, "b"))
    assert pair.gosuslugi.baseline == {"f": "b"}
    assert merge(pair, kind()).writes[Side.EMIAS].fields == {"f": "newer"}


def test_valid_response_replaces_the_time_and_the_validation_errors() -> None:
    pair = pending_pair()
    stamp = datetime(2026, 11, 23, tzinfo=UTC)
    pair.emias.problems = (Problem("f", "format", "text"),)
    response, reading = make_observation(2, "b")
    pairing.apply_write_response(
        pair, kind(), Side.EMIAS, msgspec.structs.replace(response, stamp=stamp), reading
    )
    assert (pair.emias.stamp, pair.emias.problems) == (stamp, ())


@pytest.mark.parametrize(
    ("hold", "in_flight", "resolved"),
    [("reassigned", False, True), ("reassigned", True, False), (None, False, False)],
)
def test_unreadable_copy_of_a_reassigned_record_ends_its_unconfirmed_update(
    hold, in_flight, resolved
) -> None:
    """An unconfirmed update would prevent the deletion of the previous patient's copy."""
    pair = pending_pair()
    pair.holds = {hold} - {None}
    pairing.apply_version(pair, kind(), make_observation(2, "b")[0], None, in_flight=in_flight)
    assert (pair.emias.sent is None) is resolved


def test_readable_copy_of_a_reassigned_record_confirms_its_update() -> None:
    pair = pending_pair()
    pair.holds = {"reassigned"}
    pairing.apply_version(pair, kind(), *make_observation(2, "b"))
    assert (pair.emias.sent, pair.emias.baseline) == (None, {"f": "b"})


def test_older_response_updates_baseline_but_not_version() -> None:
    pair = pending_pair()
    pairing.apply_version(pair, kind(), *make_observation(3, "person"), in_flight=True)
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(2, "b"))
    assert (pair.emias.version, pair.emias.current, pair.emias.baseline) == (3, {"f": "person"}, {"f": "b"})
    assert merge(pair, kind()).writes[Side.GOSUSLUGI].fields == {"f": "person"}


def read_back(version: int, value: str) -> tuple[Observation, Reading]:
    record, reading = make_observation(version, value)
    return msgspec.structs.replace(record, read_back=True), reading


def test_edit_in_read_back_is_not_treated_as_response() -> None:
    """A user's edit between the write and the read-back is not EMIAS's formatting of the sent value."""
    pair = pending_pair()
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *read_back(3, "person"))
    assert pair.emias.baseline == {"f": "a"}
    assert merge(pair, kind()).conflicts == {"f": ("b", "person")}


@pytest.mark.parametrize(
    ("version", "remote_value", "writes"), [(2, "b", set()), (2, "a", {Side.EMIAS}), (1, "a", {Side.EMIAS})]
)
def test_read_back_determines_whether_write_was_applied(
    version: int, remote_value: str, writes: set[Side]
) -> None:
    pair = pending_pair()
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *read_back(version, remote_value))
    assert pair.emias.sent is None
    assert set(merge(pair, kind()).writes) == writes


def test_invalid_response_does_not_update_baseline() -> None:
    pair = pending_pair()
    response, _ = make_observation(2, "?")
    pairing.apply_write_response(
        pair, kind(), Side.EMIAS, response, Reading({"f": None}, (Problem("f", "format", "text"),))
    )
    assert (pair.emias.baseline, pair.emias.sent) == ({"f": "a"}, None)
    assert (pair.emias.version, len(pair.emias.problems)) == (2, 1)


@pytest.mark.parametrize("remote_value", [[], None])
def test_accepted_but_missing_rows_cause_conflict(remote_value: list[Any] | None) -> None:
    """Otherwise the rows would be written again indefinitely."""
    rows = [{"id": "1", "status_id": 2, "at": "2026-11-23T10:00"}]
    pair = Pair(
        id=1, kind="thing", gosuslugi=side(rows, ref="g1"), emias=side([], baseline=[], sent=put(rows, rows))
    )
    growing = kind(style=Style.GROW)
    pairing.apply_write_response(pair, growing, Side.EMIAS, *make_observation(2, remote_value))
    merged = merge(pair, growing)
    assert not merged.writes
    assert set(merged.conflicts) == {"f"}


# ---------------------------------------------------------------- unconfirmed writes
UNCONFIRMED_CASES: dict[str, tuple[Owner, Any, Any, str]] = {
    # owner, EMIAS value at a newer version, current Gosuslugi value, expected result
    "it arrived": (Owner.PERSON, "b", "b", "level"),
    "it arrived, the source moved on": (Owner.PERSON, "b", "c", "E:=c"),
    "not applied, another field changed": (Owner.PERSON, "a", "b", "E:=b"),
    "a third value is a person's": (Owner.PERSON, "x", "b", "conflict"),
    "a third value though the target's side rules": (Owner.EMIAS, "x", "b", "conflict"),
    "a third value where the source rules, unmoved": (Owner.GOSUSLUGI, "x", "b", "conflict"),
    "a third value where the source rules and moved": (Owner.GOSUSLUGI, "x", "c", "E:=c"),
}


@pytest.mark.parametrize(
    ("owner", "observe_version", "source", "expected"), UNCONFIRMED_CASES.values(), ids=UNCONFIRMED_CASES
)
def test_remote_value_resolves_unconfirmed_write(
    owner: Owner, observe_version: Any, source: Any, expected: str
) -> None:
    data_kind = kind(owner)
    pair = pending_pair(current=source)
    pairing.apply_version(pair, data_kind, *make_observation(2, observe_version))
    assert pair.emias.sent is None
    merged = merge(pair, data_kind)
    if "f" in merged.conflicts or "f" in merged.in_sync:
        assert ("conflict" if "f" in merged.conflicts else "level") == expected
    else:
        assert [f"{s.value[0].upper()}:={plan.fields['f']}" for s, plan in merged.writes.items()] == [
            expected
        ]


def test_unchanged_version_is_inconclusive_before_deadline() -> None:
    pair = pending_pair()
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=False)
    assert pair.emias.sent is not None
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=True)
    assert pair.emias.sent is None
    assert pair.emias.late_values == {"f": ["b"]}


def test_field_is_not_suspect_while_request_is_in_flight() -> None:
    pair = pending_pair()
    pairing.apply_version(pair, kind(), *make_observation(2, "x"), in_flight=True)
    assert pair.emias.sent is not None
    assert pair.review_fields == []


def test_write_stays_unconfirmed_while_record_is_invalid() -> None:
    pair = pending_pair()
    response, _ = make_observation(2, "?")
    pairing.apply_version(pair, kind(), response, Reading({"f": None}, (Problem("f", "format", "text"),)))
    assert pair.emias.sent is not None
    pairing.apply_version(pair, kind(), *make_observation(3, "b"))
    assert pair.emias.sent is None
    assert "f" in merge(pair, kind()).in_sync


def test_late_values_are_deduplicated_and_bounded() -> None:
    state = SideState()
    for value in "abcdeea":
        pairing.record_late_values(state, {"f": value})
    assert state.late_values["f"] == ["c", "d", "e", "a"]


# ---------------------------------------------------------------- deletes, creates, decisions
def test_own_delete_closes_pair_unless_source_reappears() -> None:
    for reappears in (False, True):
        remaining = (
            side("a", ref="g2")
            if reappears
            else SideState(ref="g1", version=2, presence="gone", baseline={"f": "a"})
        )
        pair = Pair(id=1, kind="thing", gosuslugi=remaining, emias=side("a", incarnation=1))
        pair.emias.sent = Sent(
            op="delete", fields={}, source={}, doc=None, expected=1, ref="e1", key="k", origin=None
        )
        pairing.confirm_delete(pair, Side.EMIAS, 2)
        merged = merge(pair, kind())
        assert merged.finished is not reappears
        assert [plan.op for plan in merged.writes.values()] == (["create"] if reappears else [])
        assert pair.emias.incarnation == (2 if reappears else 1)


def test_tombstone_confirms_own_delete() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("a", ref="g2"), emias=side("a"))
    pair.emias.sent = Sent(
        op="delete", fields={}, source={}, doc=None, expected=1, ref="e1", key="k", origin=None
    )
    pairing.apply_version(pair, kind(), tombstone(2), None)
    assert merge(pair, kind()).writes[Side.EMIAS].op == "create"


def test_created_record_replaces_previous_record_with_higher_version() -> None:
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=side("b", ref="g1"),
        emias=SideState(ref="e1", version=9, presence="gone"),
    )
    pair.emias.sent = Sent(
        op="create",
        fields={"f": "b"},
        source={"f": "b"},
        doc={},
        expected=-1,
        ref=None,
        key="k",
        origin="mark",
    )
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(1, "b", ref="e2", origin="mark"))
    assert (pair.emias.ref, pair.emias.version, pair.emias.presence) == ("e2", 1, "here")
    assert pair.emias.incarnation == 1


def test_discarding_unconfirmed_write_starts_new_incarnation() -> None:
    pair = pending_pair()
    pairing.discard_unconfirmed_write(pair, Side.EMIAS)
    assert (pair.emias.sent, pair.emias.incarnation) == (None, 1)


@pytest.mark.parametrize("chosen_value", ["x", "y", "z"])
def test_decision_is_written_only_to_sides_that_differ(chosen_value: str) -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"), review_fields=["f"])
    decisions.decide(pair, "f", chosen_value)
    merged = merge(pair, kind())
    assert {s for s in BOTH if s in merged.writes} == {
        s for s, v in ((Side.GOSUSLUGI, "x"), (Side.EMIAS, "y")) if v != chosen_value
    }
    assert all(plan.fields == {"f": chosen_value} for plan in merged.writes.values())
    assert pair.review_fields == []


def test_accepted_difference_is_not_propagated() -> None:
    for presence, now in (("here", {"f": "y"}), ("gone", None)):
        pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"), review_fields=["f"])
        pair.emias.presence = presence
        pair.emias.current = now
        pair.pending_decisions["f"] = PendingDecision("z", [Side.EMIAS])
        for _ in range(2):
            decisions.accept_difference(pair, "f")
        assert (pair.review_fields, pair.pending_decisions) == ([], {})
        assert "f" not in merge(pair, kind()).conflicts
        assert pair.gosuslugi.baseline == {"f": "x"}
        assert pair.emias.baseline == {"f": "y" if presence == "here" else "a"}


def test_response_clears_pending_decision() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("x", ref="g1"), emias=side("y"))
    decisions.decide(pair, "f", "x")
    pairing.record_pending_write(
        pair, Side.EMIAS, op="put", fields={"f": "x"}, doc={}, key="k", origin=None, until=1.0
    )
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(2, "x"))
    assert pair.pending_decisions == {}


def test_rejection_is_written_back_to_source() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("booked", ref="g1"))
    decisions.write_back(pair, Side.GOSUSLUGI, {"f": "rejected"})
    assert pair.pending_decisions == {"f": PendingDecision("rejected", [Side.GOSUSLUGI])}
    assert merge(pair, kind()).writes[Side.GOSUSLUGI].fields == {"f": "rejected"}


def test_rejection_of_deleted_record_closes_pair() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=SideState(ref="g1", version=2, presence="gone"))
    decisions.write_back(pair, Side.GOSUSLUGI, {"f": "rejected"})
    assert merge(pair, kind()).finished


@pytest.mark.parametrize(
    ("op", "remote_value", "presence", "moved"),
    [
        ("put", "b", "here", False),
        ("put", "c", "here", True),
        ("put", None, "gone", False),
        ("put", None, "never", False),  # a decision about a record that exists on one side only
        ("delete", None, "gone", False),
        ("delete", "b", "here", True),
    ],
)
def test_rejection_applies_only_to_sent_values(
    op: str, remote_value: str | None, presence: str, moved: bool
) -> None:
    """A later change in the source has not been rejected yet."""
    source = SideState(
        ref="g1",
        version=2,
        presence=presence,
        current=None if remote_value is None else {"f": remote_value, "g": "b"},
    )
    sent = msgspec.structs.replace(put("b"), op=op, source={"f": "b", "g": "b"})
    if remote_value is None:
        sent = msgspec.structs.replace(sent, source={"f": None})
    assert (
        decisions.source_has_changed(Pair(id=1, kind="thing", gosuslugi=source), Side.GOSUSLUGI, sent)
        is moved
    )


# ---------------------------------------------------------------- dropped fields and reset sides
def test_value_dropped_by_write_is_sent_again() -> None:
    pair = pending_pair()
    state = pair.emias
    pairing.record_dropped_fields(state, {"f": None})
    pairing.record_dropped_fields(state, {"f": None})
    assert state.dropped_fields == ()  # an update's own field is not sent again if it is dropped
    state.sent = msgspec.structs.replace(put(), op="create")
    pairing.record_dropped_fields(state, {"f": None})
    assert state.dropped_fields == ("f",)
    state.current = {"f": None}
    state.omitted_fields = ("f",)
    pairing.field_visible_again(pair, kind(), Side.EMIAS)
    assert (state.baseline, pair.gosuslugi.baseline, state.dropped_fields, pair.review_fields) == (
        {"f": None},
        {},
        (),
        [],
    )


@pytest.mark.parametrize("owner", list(Owner))
def test_field_missing_from_created_record_does_not_clear_source(owner: Owner) -> None:
    """A field that is missing after an unconfirmed create is not treated as cleared.

    The read-back finds the record without a value that was sent. The system may have renamed the field.
    """
    pair = Pair(id=1, kind="thing", gosuslugi=side("b", ref="g1"), emias=SideState())
    sent = msgspec.structs.replace(put(expected=-1), op="create", ref=None, origin="mark", before={})
    pair.emias.sent = sent
    pairing.apply_version(pair, kind(owner), *make_observation(1, None, origin="mark"), deadline_passed=True)
    assert merge(pair, kind(owner)).writes == {}
    assert pair.emias.dropped_fields == ("f",)
    pair.emias.omitted_fields = ("f",)
    pairing.field_visible_again(pair, kind(owner), Side.EMIAS)
    if owner is not Owner.PERSON:
        assert merge(pair, kind(owner)).writes[Side.EMIAS].fields == {"f": "b"}


@pytest.mark.parametrize(("now", "lost"), [({"f": "a", "g": "z", "h": None, "i": 1}, ("g",)), (None, ())])
def test_write_can_drop_fields_it_did_not_change(now: dict[str, Any] | None, lost: tuple[str, ...]) -> None:
    """A field counts as dropped only if the record was known to contain it."""
    state = side("a", sent=put())
    state.current = now
    for _ in range(2):  # a field that is dropped twice is recorded once
        pairing.record_dropped_fields(state, {"f": "b", "i": 1})
    assert state.dropped_fields == lost


@pytest.mark.parametrize(
    ("sent", "version", "value", "expected"),
    [
        (put(), 2, "b", True),
        (put(), 1, "b", False),
        (put(), 3, "b", False),
        (put(), 2, "c", False),
        (msgspec.structs.replace(put(), fields={"f": "b", "g": "z"}), 2, "b", False),
        (msgspec.structs.replace(put(), op="create"), 2, "b", False),
        (None, 2, "b", False),
    ],
)
def test_update_produces_the_next_version_with_all_its_values(
    sent: Sent | None, version: int, value: str, expected: bool
) -> None:
    record_kind = kind()
    record_kind = msgspec.structs.replace(
        record_kind, fields=(*record_kind.fields, msgspec.structs.replace(record_kind.fields[0], name="g"))
    )
    assert pairing.is_result_of_update(side("a", sent=sent), record_kind, version, {"f": value}) is expected


@pytest.mark.parametrize("sent", [None, msgspec.structs.replace(put(), op="delete", fields={})])
def test_only_writes_with_values_drop_fields(sent: Sent | None) -> None:
    state = side("a", sent=sent)
    pairing.record_dropped_fields(state, {})
    assert state.dropped_fields == ()


@pytest.mark.parametrize(
    ("rejected", "remaining"), [("emias NO", None), ("gosuslugi NO", "gosuslugi NO"), (None, None)]
)
def test_resetting_side_clears_its_rejection(rejected: str | None, remaining: str | None) -> None:
    pair = pending_pair()
    pair.rejection = rejected and Rejection.parse(rejected)
    pair.review_fields = ["f"]
    pairing.reset_side(pair, Side.EMIAS)
    assert (pair.emias.presence, pair.rejection, pair.review_fields) == (
        "never",
        remaining and Rejection.parse(remaining),
        [],
    )


def test_empty_baseline_opposite_a_value_means_never_stored() -> None:
    gosuslugi_state = SideState(baseline={"f": "a", "g": None, "i": "a"})
    emias_state = SideState(baseline={"f": None, "g": None, "i": "a"})
    pair = Pair(id=1, kind="thing", gosuslugi=gosuslugi_state, emias=emias_state)
    assert pairing.was_never_stored(pair, Side.EMIAS, "f")
    assert not any(
        pairing.was_never_stored(pair, side, name)
        for side, name in ((Side.GOSUSLUGI, "f"), (Side.EMIAS, "g"), (Side.EMIAS, "h"), (Side.EMIAS, "i"))
    )
    pair.gosuslugi = SideState()
    assert not any(pairing.was_never_stored(pair, side, "f") for side in BOTH)


def pair_with_update(value: Any, before: Any = "a") -> Pair:
    sent = msgspec.structs.replace(put(value, value), before={"f": before}, at=1_000)
    return Pair(id=1, kind="thing", gosuslugi=side(value, before), emias=side(before, before, sent=sent))


@pytest.mark.parametrize("read_back", [False, True])
@pytest.mark.parametrize(
    ("before", "value", "remote_value", "review_fields"),
    [
        ("a", None, "a", ["f"]),
        (["a"], [], ["a"], ["f"]),
        ("a", None, None, []),
        ("a", "b", "a", []),
        (None, None, None, []),
        ([], [], [], []),
    ],
)
def test_value_that_the_system_did_not_clear_needs_review(
    before: Any, value: Any, remote_value: Any, review_fields: list[str], read_back: bool
) -> None:
    pair = pair_with_update(value, before)
    response, reading = make_observation(2, remote_value)
    response = msgspec.structs.replace(response, read_back=read_back)
    pairing.apply_write_response(pair, kind(), Side.EMIAS, response, reading)
    assert pair.review_fields == review_fields


@pytest.mark.parametrize(("version", "review_fields"), [(1, []), (2, ["f"])])
def test_read_back_adds_no_review_if_unchanged_or_already_marked(
    version: int, review_fields: list[str]
) -> None:
    pair = pair_with_update(None)
    pair.review_fields = list(review_fields)
    response, reading = make_observation(version, "a")
    pairing.apply_write_response(
        pair, kind(), Side.EMIAS, msgspec.structs.replace(response, read_back=True), reading
    )
    assert pair.review_fields == review_fields


def test_time_of_a_confirmed_write_is_stored() -> None:
    by_response = pair_with_update("b")
    by_poll = pair_with_update("b")
    pairing.apply_write_response(by_response, kind(), Side.EMIAS, *make_observation(2, "b"))
    pairing.apply_version(by_poll, kind(), *make_observation(2, "b"))
    assert by_response.emias.sent_at == by_poll.emias.sent_at == 1_000


@pytest.mark.parametrize("marked", [False, True])
@pytest.mark.parametrize("deleted", [False, True])
def test_only_a_tombstone_retains_the_mark_for_recreation(marked: bool, deleted: bool) -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("a"), emias=side("a", must_recreate=marked))
    observation, reading = (tombstone(2), None) if deleted else make_observation(2)
    pairing.apply_version(pair, kind(), observation, reading)
    assert pair.emias.must_recreate is (marked and deleted)


def test_successful_update_clears_the_mark_for_recreation() -> None:
    pair = pair_with_update("b")
    pair.emias.must_recreate = True
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *make_observation(2, "b"))
    assert pair.emias.must_recreate is False


@pytest.mark.parametrize(("counterpart", "single"), [("never", True), ("here", False), ("gone", False)])
def test_pair_is_single_until_its_counterpart_is_known(counterpart, single):
    sides = {"gosuslugi": SideState(presence="here"), "emias": SideState(presence=counterpart)}
    assert pairing.is_single(pair_with(id=1, kind="thing", **sides)) is single
