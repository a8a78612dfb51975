"""Table-driven tests of every outcome of an unconfirmed write (rule: unanswered-until-seen)."""

from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain import decisions, pairing
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import merge
from medmost.domain.pair import Pair, PendingDecision, Rejection
from medmost.domain.record import Observation, Problem, Reading, Sent, Side, SideState, packed
from support.pair_fields import pair_with


def kind(**overrides: Any) -> Kind:
    field = Field(name="f", **{"owner": Owner.PERSON, **overrides})
    return Kind(name="thing", collection="things", title_ru="", title_en="", fields=(field,), key=("key",))


def write(op: Any, value: Any = "b", **overrides: Any) -> Sent:
    sent_fields = {} if op == "delete" else {"f": value}
    defaults = {
        "fields": sent_fields,
        "source": dict(sent_fields),
        "doc": {"f": value},
        "expected": 1,
        "ref": "e1",
    }
    return Sent(op=op, key="k", origin="mark", **{**defaults, **overrides})


def side(value: Any, **overrides: Any) -> SideState:
    defaults = {
        "ref": "r",
        "version": 2,
        "presence": "here",
        "current": {"f": value},
        "baseline": {"f": "a"},
        "packed_doc": packed({}),
    }
    return SideState(**{**defaults, **overrides})


def make_pair(emias_state: SideState, sent: Sent | None, g: Any = "b", **overrides: Any) -> Pair:
    emias_state.sent = sent
    return pair_with(id=1, kind="thing", gosuslugi=side(g), emias=emias_state, **overrides)


DELETED = {"presence": "gone", "current": None, "version": 2}
OUTCOMES: dict[str, tuple[Any, dict[str, Any], str, str]] = {
    # operation, EMIAS state, phases in which the write is resolved, outcome
    "a put at the version it was made for": ("put", {"version": 1}, "ended", "late"),
    "a put that arrived": ("put", {"current": {"f": "b"}}, "in_flight returned ended", "arrived"),
    "a put that did not, another field moved": ("put", {"current": {"f": "a"}}, "returned ended", "late"),
    "a put over a third value": ("put", {"current": {"f": "x"}}, "returned ended", "review_fields"),
    "a put of an unreadable record": ("put", {"current": None}, "", ""),
    "a put at a record that is gone": ("put", DELETED, "returned ended", ""),
    "a create that was not observed": (
        "create",
        {"presence": "never", "current": None, "version": -1},
        "",
        "",
    ),
    "a create that was applied": (
        "create",
        {"current": {"f": "b"}, "origin": "mark"},
        "returned ended",
        "arrived",
    ),
    "a create that has the version of a previous one": (
        "create",
        {"version": 1, "current": {"f": "b"}, "origin": "mark"},
        "returned ended",
        "arrived",
    ),
    "a create changed since": (
        "create",
        {"current": {"f": "x"}, "origin": "mark", "baseline": None},
        "returned ended",
        "baseline",
    ),
    "a create that matched an existing record": (
        "create",
        {"current": {"f": "b"}, "origin": None},
        "returned ended",
        "late",
    ),
    "a create that is gone": ("create", DELETED, "ended", ""),
    "a delete that is done": ("delete", DELETED, "in_flight returned ended", "recreate_side"),
    "a delete at the version it was made for": ("delete", {"version": 1}, "ended", ""),
    "a delete at a newer version": ("delete", {"current": {"f": "x"}}, "returned ended", ""),
    "a delete of an unreadable record": ("delete", {"current": None}, "returned ended", ""),
}
PHASES = {
    "in_flight": (True, False),
    "returned": (False, False),
    "ended": (False, True),
    "in_flight, ended": (True, True),
}


@pytest.mark.parametrize("phase", PHASES)
@pytest.mark.parametrize(("op", "remote", "resolved_in", "outcome"), OUTCOMES.values(), ids=OUTCOMES)
def test_unconfirmed_write_is_resolved_as_early_as_possible(
    phase: str, op: Any, remote: dict[str, Any], resolved_in: str, outcome: str
) -> None:
    in_flight, ended = PHASES[phase]
    pair = make_pair(side("?", **remote), write(op))
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=in_flight, deadline_passed=ended)
    state = pair.emias
    is_resolved = ("ended" if ended else phase) in resolved_in.split()
    assert (state.sent is None) is is_resolved
    arrived = outcome == "arrived" and (is_resolved or in_flight) and op != "delete"
    assert ((state.baseline or {}).get("f") == "b") is (arrived or (is_resolved and outcome == "baseline"))
    assert (state.late_values == {"f": ["b"]}) is (is_resolved and outcome == "late")
    assert (pair.review_fields == ["f"]) is (is_resolved and outcome == "review_fields")
    assert (state.presence == "never" and state.ref is None) is (outcome == "recreate_side")


NEW_ROW = {"id": None, "status_id": 2, "at": "2026-11-23T10:00:00+03:00"}
REMOTE_VALUES: dict[str, tuple[Style, Any, Any, bool]] = {
    # style, sent value, current remote value, whether the write was applied
    "in a different case": (Style.REPLACE, "Иванова", "ИВАНОВА", True),
    "a reason in a different case": (Style.FOLLOWS, "Не пришла", "НЕ ПРИШЛА", True),
    "a number": (Style.REPLACE, 7, 7, True),
    "no history": (Style.GROW, None, None, True),
    "a row if no history is returned": (Style.GROW, [NEW_ROW], None, False),
    "a row with a server-assigned ID": (Style.GROW, [NEW_ROW], [{**NEW_ROW, "id": "7"}], True),
    "another row": (Style.GROW, [NEW_ROW], [{**NEW_ROW, "id": "7", "status_id": 3}], False),
    "another state": (Style.FORWARD, "arrived", "booked", False),
}


@pytest.mark.parametrize(
    ("style", "sent", "remote_value", "resolved"), REMOTE_VALUES.values(), ids=REMOTE_VALUES
)
def test_deferred_write_is_confirmed_once_visible(
    style: Style, sent: Any, remote_value: Any, resolved: bool
) -> None:
    pair = make_pair(side(remote_value), write("put", sent))
    pairing.resolve_unconfirmed_write(
        pair, kind(style=style), Side.EMIAS, in_flight=True, deadline_passed=False
    )
    assert (pair.emias.sent is None) is resolved
    has_baseline = resolved and style is not Style.GROW  # only a merge settles a history
    assert ((pair.emias.baseline or {}).get("f") == remote_value) is has_baseline


@pytest.mark.parametrize(
    ("channel", "visible", "resolved"), [("smev3", 1, True), ("smev3", 0, False), ("exchange", 1, False)]
)
def test_last_event_confirms_the_statuses_before_it(channel: str, visible: int, resolved: bool) -> None:
    rows = [{**NEW_ROW, "status_id": 99}, NEW_ROW]
    pair = Pair(
        id=1, kind="thing", gosuslugi=side([rows[visible]], sent=write("put", rows)), emias=side(rows)
    )
    request = replace(kind(style=Style.GROW), channel=channel)
    pairing.resolve_unconfirmed_write(pair, request, Side.GOSUSLUGI, in_flight=True, deadline_passed=False)
    assert (pair.gosuslugi.sent is None) is resolved


def test_partly_applied_update_leaves_other_fields_unconfirmed() -> None:
    two_field_kind = Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        key=("key",),
        fields=(Field(name="f", owner=Owner.PERSON), Field(name="g", owner=Owner.PERSON)),
    )
    for in_flight in (True, False):
        emias_state = side("b", current={"f": "b", "g": "x"}, baseline={"f": "a", "g": "a"})
        pair = make_pair(emias_state, write("put", fields={"f": "b", "g": "b"}, source={"f": "B", "g": "B"}))
        pairing.resolve_unconfirmed_write(
            pair, two_field_kind, Side.EMIAS, in_flight=in_flight, deadline_passed=False
        )
        assert (pair.emias.baseline, pair.gosuslugi.baseline) == ({"f": "b", "g": "a"}, {"f": "B"})
        assert (pair.emias.sent is not None) is in_flight
        assert pair.review_fields == ([] if in_flight else ["g"])
        if pair.emias.sent is not None:
            assert pair.emias.sent.fields == {"g": "b"}


def test_pair_without_pending_write_is_unchanged() -> None:
    pair = make_pair(side("x"), None)
    before = repr(pair)
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=True)
    assert repr(pair) == before


THIRD_VALUE_CASES: dict[str, tuple[dict[str, Any], dict[str, Any], bool]] = {
    # field options, overrides for the Gosuslugi state, whether review is required
    "a person's": ({}, {}, True),
    "the target's own": ({"owner": Owner.EMIAS}, {"current": {"f": "c"}}, True),
    "the source's, which has moved": ({"owner": Owner.GOSUSLUGI}, {"current": {"f": "c"}}, False),
    "the source's, which has not": ({"owner": Owner.GOSUSLUGI}, {}, True),
    "the source's, which is gone": ({"owner": Owner.GOSUSLUGI}, {"presence": "gone", "current": None}, False),
    "the source's, which cannot be read": ({"owner": Owner.GOSUSLUGI}, {"current": None}, True),
    "the latest's": ({"owner": Owner.LATEST}, {}, False),
    "a state's": ({"style": Style.FORWARD}, {}, False),
    "a follower's": ({"style": Style.FOLLOWS}, {}, False),
    "ruled by one side": ({"source": Side.GOSUSLUGI}, {}, False),
}


@pytest.mark.parametrize(("field", "source", "persons"), THIRD_VALUE_CASES.values(), ids=THIRD_VALUE_CASES)
def test_third_value_requires_review_unless_a_rule_is_safe(
    field: dict[str, Any], source: dict[str, Any], persons: bool
) -> None:
    pair = make_pair(side("x"), write("put"))
    for name, value in source.items():
        setattr(pair.gosuslugi, name, value)
    for _ in range(2):  # resolving the same field twice adds nothing
        pairing.resolve_unconfirmed_write(
            pair, kind(**field), Side.EMIAS, in_flight=False, deadline_passed=False
        )
        assert pair.review_fields == (["f"] if persons else [])
        assert pair.emias.late_values == {}
        pair.emias.sent = write("put")


def test_one_way_kind_has_no_suspect_fields() -> None:
    one_way_kind = Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        key=("key",),
        source=Side.GOSUSLUGI,
        fields=(Field(name="f", owner=Owner.PERSON),),
    )
    pair = make_pair(side("x"), write("put"))
    pairing.resolve_unconfirmed_write(pair, one_way_kind, Side.EMIAS, in_flight=False, deadline_passed=False)
    assert (pair.review_fields, pair.emias.late_values, pair.emias.sent) == ([], {}, None)


def test_value_from_before_write_is_not_a_third_value() -> None:
    """The value at the time the write was built is known even without a baseline."""
    pair = make_pair(side("x", baseline=None), write("put", before={"f": "x"}))
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=False)
    assert (pair.review_fields, pair.emias.late_values, pair.emias.baseline) == ([], {"f": ["b"]}, {})


def test_created_record_sets_source_baseline_to_sent_value() -> None:
    pair = make_pair(side("x", baseline=None, origin="mark"), write("create", "b", source={"f": "B"}), g="c")
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=True)
    assert (pair.emias.baseline, pair.gosuslugi.baseline) == ({"f": "b"}, {"f": "B"})
    assert pair.review_fields == []


@pytest.mark.parametrize("op", ["put", "create"])
def test_reformatted_value_confirms_write(op: Any) -> None:
    """No review is needed if the response is lost, the system uppercases names and the source has changed."""
    sent = write(op, "Ivanova  Anna", source={"f": "ivanova anna"})
    pair = make_pair(
        side("IVANOVA ANNA ", origin="mark"),
        sent,
        g="petrova anna",
        pending_decisions={"f": PendingDecision("x", [Side.GOSUSLUGI, Side.EMIAS])},
    )
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=False)
    assert (pair.emias.baseline, pair.gosuslugi.baseline) == ({"f": "IVANOVA ANNA "}, {"f": "ivanova anna"})
    assert (pair.review_fields, pair.pending_decisions["f"].pending_sides) == ([], [Side.GOSUSLUGI])


@pytest.mark.parametrize(("sent", "remote_value"), [("anna", "anne"), (7, "7"), ("7", 7), ("anna", None)])
def test_different_value_is_not_treated_as_reformatting(sent: Any, remote_value: Any) -> None:
    pair = make_pair(side(remote_value), write("put", sent, source={"f": sent}))
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=False)
    assert pair.review_fields == ["f"]


# ---------------------------------------------------------------- write responses
def response(
    version: int = 3, value: Any = "b", ref: str = "r", **overrides: Any
) -> tuple[Observation, Reading]:
    observation = Observation(
        side=Side.EMIAS, kind="thing", ref=ref, version=version, doc={"f": value}, **overrides
    )
    return observation, Reading({"f": value})


def test_response_clears_suspect_field_and_decision() -> None:
    pair = make_pair(
        side("a"),
        write("put"),
        review_fields=["f", "other"],
        pending_decisions={"f": PendingDecision("b", [Side.GOSUSLUGI, Side.EMIAS])},
    )
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *response(origin="mark"))
    assert (pair.review_fields, pair.pending_decisions) == (
        ["other"],
        {"f": PendingDecision("b", [Side.GOSUSLUGI])},
    )
    assert (pair.emias.version, pair.emias.current, pair.emias.doc, pair.emias.origin) == (
        3,
        {"f": "b"},
        {"f": "b"},
        "mark",
    )
    assert pair.emias.incarnation == 0


def test_response_without_origin_id_preserves_it() -> None:
    pair = make_pair(side("a", origin="mark"), write("put"))
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *response())
    assert pair.emias.origin == "mark"


def test_response_with_known_version_does_not_replace_record() -> None:
    pair = make_pair(side("person", origin="theirs"), write("put"))
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *response(version=2))
    assert (pair.emias.current, pair.emias.origin, pair.emias.sent) == ({"f": "person"}, "theirs", None)
    assert (pair.emias.baseline, pair.gosuslugi.baseline) == ({"f": "b"}, {"f": "b"})


def test_create_response_does_not_replace_newer_version() -> None:
    """The record was read before the response arrived, so the response is older than the stored version."""
    pair = make_pair(side("person", version=5), write("create"))
    pairing.apply_write_response(pair, kind(), Side.EMIAS, *response(version=3))
    assert (pair.emias.version, pair.emias.current, pair.emias.incarnation) == (5, {"f": "person"}, 1)


def test_returned_rows_are_not_suspect() -> None:
    rows = [{"id": "1", "status_id": 2, "at": "2026-11-23T10:00"}]
    pair = make_pair(side([], baseline={"f": []}), write("put", rows))
    pairing.apply_write_response(pair, kind(style=Style.GROW), Side.EMIAS, *response(value=rows))
    assert pair.review_fields == []


@pytest.mark.parametrize(
    ("stored", "baseline", "dropped"),
    [("b", "b", ()), ("B", "B", ()), ("edited", "b", ()), (None, None, ("f",))],
)
def test_superseded_create_sets_only_the_baselines(stored, baseline, dropped) -> None:
    pair = make_pair(SideState(ref="e8", current={"f": "c"}), write("create", "b", source={"f": "s"}))
    pairing.confirm_superseded_create(pair, kind(), Side.EMIAS, {"f": stored})
    state = pair.emias
    assert (state.ref, state.current, state.sent, state.incarnation) == ("e8", {"f": "c"}, None, 1)
    assert (state.baseline, pair.gosuslugi.baseline) == ({"f": baseline}, {"f": "s"})
    assert state.dropped_fields == dropped


def test_copy_deleted_by_user_counts_as_previously_in_sync() -> None:
    pair = make_pair(
        SideState(current={"f": "b"}, packed_doc=packed({})), write("create", "b", source={"f": "B"}), g="B"
    )
    pair.gosuslugi.baseline = {"other": 1}
    tombstone = Observation(side=Side.EMIAS, kind="thing", ref="e7", version=4, doc=None)
    pairing.created_then_deleted(pair, Side.EMIAS, tombstone)
    state = pair.emias
    assert (state.ref, state.version, state.presence, state.incarnation) == ("e7", 4, "gone", 1)
    assert (state.current, state.doc, state.sent) == (None, None, None)
    assert (state.baseline, pair.gosuslugi.baseline) == ({"f": "b"}, {"other": 1, "f": "B"})
    assert merge(pair, kind()).writes[Side.GOSUSLUGI].op == "delete"
    pair = make_pair(SideState(), write("create"))
    pair.gosuslugi.baseline = None
    pairing.created_then_deleted(pair, Side.EMIAS, tombstone)
    assert pair.gosuslugi.baseline == {"f": "b"}


@pytest.mark.parametrize("target", [Side.GOSUSLUGI, Side.EMIAS])
def test_recreated_side_is_reset(target: Side) -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("b", incarnation=4), emias=side("b", incarnation=4))
    pairing.recreate_side(pair, target)
    assert pair.side(target) == SideState(incarnation=5)
    assert pair.side(target.other).baseline is None
    assert pair.side(target.other).incarnation == 4
    assert merge(pair, kind()).writes[target].op == "create"


def test_decision_for_the_remaining_side_is_written_before_the_copy_is_recreated() -> None:
    """Otherwise, the copy would receive the losing value, and the systems would differ permanently."""
    pair = Pair(id=1, kind="thing", gosuslugi=side("a"), emias=side("b"))
    pair.gosuslugi.baseline = {"f": "a", "other": "x"}
    pair.pending_decisions = {
        "f": PendingDecision("b", [Side.GOSUSLUGI]),
        "other": PendingDecision("y", [Side.EMIAS]),
    }
    pairing.recreate_side(pair, Side.EMIAS)
    assert pair.gosuslugi.baseline == {"f": "a"}
    writes = merge(pair, kind()).writes
    assert {target: (plan.op, plan.fields) for target, plan in writes.items()} == {
        Side.GOSUSLUGI: ("put", {"f": "b"})
    }
    for _ in range(2):  # the second reset finds no baseline
        pairing.reset_side(pair, Side.EMIAS)
        assert pair.gosuslugi.baseline is None


def test_edit_of_the_remaining_side_supersedes_a_decision_before_the_copy_is_recreated() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("edited"), emias=side("b"))
    pair.pending_decisions = {"f": PendingDecision("b", [Side.GOSUSLUGI])}
    pairing.recreate_side(pair, Side.EMIAS)
    merged = merge(pair, kind())
    assert (merged.superseded, merged.writes[Side.EMIAS].fields) == (["f"], {"f": "edited"})


@pytest.mark.parametrize("op", ["create", "put", None])
def test_created_record_replaces_adopted_record(op: str | None) -> None:
    """The adopted record is returned as first observed, and both baselines are cleared."""
    problems = (Problem("g", "format", "text of 3 letters"),)
    own_record: dict[str, Any] = {
        "ref": "x",
        "version": 3,
        "stamp": 7.0,
        "origin": "theirs",
        "problems": problems,
        "packed_doc": packed({"f": "a"}),
    }
    pair = make_pair(
        side("a", **own_record, incarnation=2, late_values={"f": ["z"]}), write(op) if op else None
    )
    pair.review_fields = ["f"]
    pair.rejection = Rejection.parse("no")
    pair.pending_decisions = {"f": PendingDecision("x", [Side.GOSUSLUGI])}
    sent = pair.emias.sent
    assert pairing.replace_adopted(pair, Side.EMIAS, "ours") == SideState(
        presence="here", current={"f": "a"}, **own_record
    )
    pending = sent if op == "create" else None
    assert pair.emias == SideState(ref="ours", sent=pending, incarnation=2, late_values={"f": ["z"]})
    assert (pair.gosuslugi.baseline, pair.review_fields, pair.pending_decisions, pair.rejection) == (
        None,
        [],
        {},
        None,
    )


@pytest.mark.parametrize("owner", [Owner.PERSON, Owner.LATEST, Owner.EMIAS, Owner.GOSUSLUGI])
def test_field_that_reappears_empty_is_matched_again(owner: Owner) -> None:
    """It is unknown who cleared the field, so its owner decides, unless the owner lost the value."""
    pair = Pair(id=1, kind="thing", gosuslugi=side("a"), emias=side(None, omitted_fields=("f",)))
    for _ in range(2):
        pairing.field_visible_again(pair, kind(owner=owner), Side.EMIAS)
    assert (pair.gosuslugi.baseline, pair.emias.baseline, pair.emias.omitted_fields) == ({}, {}, ())
    assert pair.review_fields == ([] if owner is Owner.GOSUSLUGI else ["f"])
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=side("a", baseline=None),
        emias=side(None, omitted_fields=("f",)),
        review_fields=["f"],
    )
    pairing.field_visible_again(pair, kind(owner=owner), Side.EMIAS)
    assert pair.review_fields == ["f"]


@pytest.mark.parametrize("baseline", [{"f": "a"}, None])
@pytest.mark.parametrize(("ruler", "review_fields"), [(None, []), (Side.GOSUSLUGI, []), (Side.EMIAS, ["f"])])
def test_field_dropped_on_authoritative_side_requires_review(
    ruler: Side | None, review_fields: list[str], baseline: dict[str, Any] | None
) -> None:
    """On the other side the value is sent again. Here the empty value would win and clear the copy."""
    pair = Pair(
        id=1,
        kind="thing",
        gosuslugi=side("a", baseline=baseline),
        emias=side(None, omitted_fields=("f",), dropped_fields=("f",)),
    )
    pairing.field_visible_again(pair, kind(source=ruler), Side.EMIAS)
    assert (pair.review_fields, pair.emias.dropped_fields) == (review_fields, ())
    assert not pair.gosuslugi.baseline


@pytest.mark.parametrize(("current", "remaining"), [({"f": "x"}, ()), ({}, ()), (None, ("f",))])
def test_field_that_reappears_with_value_retains_baseline(
    current: dict[str, Any] | None, remaining: tuple[str, ...]
) -> None:
    """A user may have changed the field in the meantime. The field stays held while the record is unread."""
    pair = Pair(
        id=1, kind="thing", gosuslugi=side("a"), emias=side("?", current=current, omitted_fields=("f",))
    )
    pairing.field_visible_again(pair, kind(), Side.EMIAS)
    assert (pair.emias.omitted_fields, pair.emias.baseline, pair.review_fields) == (remaining, {"f": "a"}, [])


def test_own_delete_clears_side() -> None:
    pair = make_pair(side("a", current={"f": "a"}), write("delete", fields={}, source={}))
    pair.gosuslugi = SideState(ref="g", version=3, presence="gone", baseline={"f": "a"})
    pairing.confirm_delete(pair, Side.EMIAS, 7)
    state = pair.emias
    assert (state.presence, state.current, state.doc, state.sent, state.version) == (
        "gone",
        None,
        None,
        None,
        7,
    )
    assert merge(pair, kind()).finished


# ---------------------------------------------------------------- pending writes and decisions
def test_pending_write_stores_data_needed_to_resolve_it() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("b"), emias=side("a", ref="e1", version=6))
    defaults = {"doc": {"f": "b"}, "key": "k", "origin": "mark", "until": 9.0}
    put = pairing.record_pending_write(pair, Side.EMIAS, op="put", fields={"f": "b"}, **defaults)
    assert put is pair.emias.sent
    assert (put.source, put.before, put.expected, put.ref) == ({"f": "b"}, {"f": "a"}, 6, "e1")
    assert (put.op, put.fields, put.doc, put.key, put.origin, put.until) == (
        "put",
        {"f": "b"},
        *defaults.values(),
    )
    pair.gosuslugi.current = pair.emias.current = None
    assert pairing.record_pending_write(pair, Side.EMIAS, op="put", fields={"f": "z"}, **defaults).before == {
        "f": None
    }
    create = pairing.record_pending_write(pair, Side.EMIAS, op="create", fields={"f": "z"}, **defaults)
    assert (create.before, create.source) == ({}, {"f": None})


def test_decision_targets_only_existing_sides_that_differ() -> None:
    pair = Pair(
        id=1, kind="thing", gosuslugi=side("x", baseline=None), emias=SideState(), review_fields=["other"]
    )
    decisions.decide(pair, "f", "z")
    assert pair.pending_decisions == {"f": PendingDecision("z", [Side.GOSUSLUGI])}
    assert (pair.gosuslugi.baseline, pair.emias.baseline, pair.review_fields) == ({"f": "x"}, None, ["other"])
    pair.pending_decisions = {}
    decisions.decide(pair, "f", "x")
    assert pair.pending_decisions == {}


def test_decision_ends_after_last_delivery() -> None:
    pair = Pair(
        id=1, kind="thing", pending_decisions={"f": PendingDecision("z", [Side.GOSUSLUGI, Side.EMIAS])}
    )
    pairing.mark_decision_delivered(pair, "g", Side.GOSUSLUGI)
    pairing.mark_decision_delivered(pair, "f", Side.GOSUSLUGI)
    pairing.mark_decision_delivered(pair, "f", Side.GOSUSLUGI)
    assert pair.pending_decisions == {"f": PendingDecision("z", [Side.EMIAS])}
    pairing.mark_decision_delivered(pair, "f", Side.EMIAS)
    assert pair.pending_decisions == {}


def test_written_back_rejection_is_not_a_change() -> None:
    pair = Pair(id=1, kind="thing", gosuslugi=side("booked", baseline=None))
    decisions.write_back(pair, Side.GOSUSLUGI, {"f": "rejected"})
    assert pair.gosuslugi.baseline == {"f": "booked"}
    assert pair.pending_decisions == {"f": PendingDecision("rejected", [Side.GOSUSLUGI])}


# ---------------------------------------------------------------- versions
def test_new_version_updates_all_attributes() -> None:
    pair = Pair(
        id=1, kind="thing", emias=side("a", origin="mark", problems=()), rejection=Rejection.parse("no")
    )
    observation, reading = response(version=3, value="n", stamp=7.0)
    assert pairing.apply_version(pair, kind(), observation, reading)
    state = pair.emias
    assert (state.version, state.presence, state.current, state.doc) == (3, "here", {"f": "n"}, {"f": "n"})
    assert state.stamp == 7.0
    assert (state.origin, pair.rejection) == ("mark", None)
    # a body that must not be stored
    assert pairing.apply_version(pair, kind(), response(version=4, origin="new")[0], None)
    assert (state.origin, state.doc, state.current, state.presence) == ("new", None, None, "here")
    assert pairing.apply_version(pair, kind(), *response(version=3)) is False


def test_only_existing_record_can_become_valid() -> None:
    invalid = (Problem("f", "format", "text"),)
    assert pairing.has_become_valid(side("a", problems=invalid), Reading({"f": "a"}))
    assert not pairing.has_become_valid(side("a", problems=invalid), None)
    assert not pairing.has_become_valid(side("a", problems=invalid, presence="gone"), Reading({"f": "a"}))


def test_decision_ends_when_its_value_is_observed() -> None:
    pair = make_pair(side("b"), write("put"), pending_decisions={"f": PendingDecision("b", [Side.EMIAS])})
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=True, deadline_passed=False)
    assert pair.pending_decisions == {}


def test_equal_version_only_resolves_pending_write() -> None:
    pair = make_pair(side("b"), write("put"))
    pair.rejection = Rejection.parse("no")
    observation, reading = response(version=2, value="other")
    assert pairing.apply_version(pair, kind(), observation, reading) is False
    assert (pair.emias.current, pair.emias.sent, str(pair.rejection)) == ({"f": "b"}, None, "no")
    pair = make_pair(SideState(ref="r", version=2, presence="gone"), None)
    assert not pairing.apply_version(pair, kind(), observation, reading)
    assert pair.emias.presence == "gone"


def test_read_back_resolves_write_only_after_request_ends() -> None:
    for in_flight, ended, resolved in (
        (False, False, False),
        (True, False, False),
        (False, True, True),
        (True, True, True),
    ):
        pair = make_pair(side("a", version=1), write("put"))
        pairing.apply_version(
            pair, kind(), *response(version=1, value="a"), in_flight=in_flight, deadline_passed=ended
        )
        assert (pair.emias.sent is None) is resolved
        newer = make_pair(side("a", version=0), write("put"))
        pairing.apply_version(
            newer, kind(), *response(version=1, value="a"), in_flight=in_flight, deadline_passed=ended
        )
        assert (newer.emias.sent is None) is resolved


def test_record_from_earlier_create_attempt_is_updated() -> None:
    """An abandoned attempt was applied after all, and the source has changed since it was sent."""
    pair = make_pair(
        side("old", baseline=None, origin="mark", late_values={"f": ["old"]}), write("create", "b")
    )
    pairing.resolve_unconfirmed_write(pair, kind(), Side.EMIAS, in_flight=False, deadline_passed=True)
    assert ((pair.emias.baseline or {})["f"], (pair.gosuslugi.baseline or {})["f"]) == ("old", "old")
    assert merge(pair, kind()).writes[Side.EMIAS].fields == {"f": "b"}
