"""An independent implementation of the merge rules in docs/dev/merge.md. It does not import medmost.

The result for a field is looked up in small tables by its changes on both sides. The result for a record
combines those of its fields. Sides, owners and styles are plain strings.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

GOSUSLUGI = "gosuslugi"
EMIAS = "emias"
OTHER = {GOSUSLUGI: EMIAS, EMIAS: GOSUSLUGI}
UNSET = "<no baseline>"
WHOLE_RECORD = "*"
KEY = "f"  # the key field of every generated record
STATES = ("booked", "arrived", "fulfilled", "noshow", "cancelled")
FORWARD = {
    ("booked", "arrived"),
    ("booked", "fulfilled"),
    ("booked", "noshow"),
    ("booked", "cancelled"),
    ("arrived", "fulfilled"),
    ("arrived", "noshow"),
}


class Spec(NamedTuple):
    """The definition of a field."""

    name: str
    style: str = "replace"
    owner: str = "emias"
    leader: str | None = None
    source: str | None = None  # the side whose value always wins
    only: str | None = None  # the only side that has this field


class FieldState(NamedTuple):
    """The current values and baselines of a field on both sides, and its pending writes and decisions."""

    g: Any
    e: Any
    baseline_g: Any = UNSET
    baseline_e: Any = UNSET
    sent: tuple[str, ...] = ()  # the sides with an unconfirmed write of this field
    unsure: bool = False
    wanted: Any = UNSET  # the value that an operator chose
    todo: tuple[str, ...] = ()  # the sides that have not received the chosen value yet
    late_g: tuple[Any, ...] = ()  # values that medmost wrote and that may still appear
    late_e: tuple[Any, ...] = ()


class FieldResult(NamedTuple):
    conflict: bool = False
    to_g: Any = UNSET
    to_e: Any = UNSET
    lost: tuple[str, Any] | None = None  # the winning side and the overwritten value
    void: bool = False  # whether a later change invalidated an operator's decision


NOTHING = FieldResult()
IN_SYNC = FieldResult()
CONFLICT = FieldResult(conflict=True)
MOVES = {
    (False, False): "stay",
    (True, False): "g moved",
    (False, True): "e moved",
    (True, True): "both moved",
}
WINNER = {
    "gosuslugi": dict.fromkeys((GOSUSLUGI, EMIAS, None), GOSUSLUGI),
    "emias": dict.fromkeys((GOSUSLUGI, EMIAS, None), EMIAS),
    "latest": {GOSUSLUGI: GOSUSLUGI, EMIAS: EMIAS, None: EMIAS},
}
"""Owner -> the side whose timestamp is more than two seconds later -> the winning side."""


def moved(current: Any, baseline: Any) -> bool:
    return bool(baseline == UNSET or current != baseline)


def merge_field(spec: Spec, state: FieldState, later: str | None, kind_source: str | None) -> FieldResult:
    """Return the result for a field that has no leader, if the record exists on both sides."""
    if spec.only or state.sent:
        return NOTHING
    if state.g == state.e and len(state.todo) == 2:  # the sides agree, but an operator chose a third value
        if not (moved(state.g, state.baseline_g) or moved(state.e, state.baseline_e)):
            return FieldResult(to_g=state.wanted, to_e=state.wanted)
        return IN_SYNC
    if spec.style == "grow":
        return merge_history(state, later, spec.source or kind_source)
    if state.g == state.e:
        return IN_SYNC
    if state.unsure:
        return CONFLICT
    moves = moved(state.g, state.baseline_g), moved(state.e, state.baseline_e)
    if state.wanted != UNSET:
        if moves == (False, False):
            return FieldResult(**{f"to_{side[0]}": state.wanted for side in state.todo})
        return change(spec, state, moves, later, kind_source)._replace(void=True)
    return change(spec, state, moves, later, kind_source)


def change(
    spec: Spec, state: FieldState, moves: tuple[bool, bool], later: str | None, kind_source: str | None
) -> FieldResult:
    if moves == (True, True):  # an echo of medmost's own write is not a change
        moves = state.g not in state.late_g, state.e not in state.late_e
        if moves == (False, False):  # if both values are echoes, the sides must still converge
            moves = True, True
    change_type = MOVES[moves]
    if change_type == "stay":
        return NOTHING
    source = spec.source or kind_source
    if source:
        return propagate(source, state, moves)
    if spec.style == "forward":
        mover, value, baseline = (
            (GOSUSLUGI, state.g, state.baseline_g) if moves[0] else (EMIAS, state.e, state.baseline_e)
        )
        if change_type != "both moved" and spec.owner == mover and value and baseline not in (None, UNSET):
            return propagate(mover, state, moves)
        if change_type != "both moved" and spec.owner != OTHER[mover] and (value, baseline) in FORWARD:
            return CONFLICT  # a status that no system owns was reverted
        return advance(state, moves)
    if change_type == "both moved":
        if (
            spec.owner != "person"
            and state.baseline_g == state.baseline_e == UNSET
            and None in (state.g, state.e)
        ):
            return FieldResult(to_g=state.e) if state.g is None else FieldResult(to_e=state.g)
        return CONFLICT if spec.owner == "person" else propagate(WINNER[spec.owner][later], state, moves)
    return propagate(GOSUSLUGI if change_type == "g moved" else EMIAS, state, moves)


def propagate(winner: str, state: FieldState, moves: tuple[bool, bool]) -> FieldResult:
    """Copy the winner's value to the other side. If that side changed too, record its value as lost."""
    if winner == GOSUSLUGI:
        return FieldResult(to_e=state.g, lost=(GOSUSLUGI, state.e) if moves[1] else None)
    return FieldResult(to_g=state.e, lost=(EMIAS, state.g) if moves[0] else None)


def advance(state: FieldState, moves: tuple[bool, bool]) -> FieldResult:
    if state.g is None or (state.g, state.e) in FORWARD:
        return propagate(EMIAS, state, moves)
    if state.e is None or (state.e, state.g) in FORWARD:
        return propagate(GOSUSLUGI, state, moves)
    return CONFLICT


# Histories.
def is_same_row(a: Mapping[str, Any], b: Mapping[str, Any]) -> bool:
    if a == b or (a["origin"] or "-") == b["id"] or (b["origin"] or "-") == a["id"]:
        return True
    if (a["origin"] and b["id"]) or (b["origin"] and a["id"]):
        return False
    return bool(a["status_id"] == b["status_id"] and a["at"][:16] == b["at"][:16])


def covers(have: Sequence[Any] | None, rows: Sequence[Any]) -> bool:
    return all(any(is_same_row(row, mine) for mine in have or ()) for row in rows)


def merge_history(state: FieldState, later: str | None, source: str | None) -> FieldResult:
    """Return the result for a history of intermediate statuses. Its last row is the current one."""
    portal, clinic = state.g or [], state.e or []
    unsent = [row for row in clinic if not covers(portal, [row])]
    own = [row for row in portal if not (clinic and row["origin"])]  # a row that medmost sent never returns
    unseen = [row for row in own if not covers(clinic, [row])]
    status = (clinic or portal or [None])[-1]
    if clinic and own and own[-1] in unseen:
        has_followed = own[-1] is portal[-1] and covers(portal, [status])
        status = own[-1] if has_followed or status["at"] <= own[-1]["at"] else status
    is_shown = not portal or portal[-1]["status_id"] == status["status_id"]
    if portal == clinic or (is_shown and not unsent and not unseen):
        return IN_SYNC
    if state.unsure:
        return CONFLICT
    is_changed = moved(state.g, state.baseline_g) or moved(state.e, state.baseline_e)
    saved_at = f"2026-11-23T15:00:0{3 if later == EMIAS else 0}+03:00"
    if state.wanted != UNSET and not is_changed:
        if not portal:
            return FieldResult(to_g=unsent)
        if EMIAS in state.todo:
            return FieldResult(
                to_e=[*clinic, repeated(state.wanted[-1], after(state.wanted[-1], portal + clinic))]
            )
        return FieldResult(to_g=[*portal, *(unsent or [repeated(state.wanted[-1], saved_at)])])
    to_g = unsent or ([repeated(status, saved_at)] if is_changed and not is_shown else [])
    to_e = [*(row for row in clinic + unseen if row is not status), status]
    return FieldResult(
        to_g=portal + to_g if to_g and source != GOSUSLUGI else UNSET,
        to_e=to_e if unseen and source != EMIAS else UNSET,
        void=state.wanted != UNSET,
    )


def repeated(status: Mapping[str, Any], at: str) -> dict[str, Any]:
    return {**status, "id": None, "origin": None, "at": at}


def after(status: Mapping[str, Any], rows: Sequence[Any]) -> str:
    """Return the first time after all rows at which a repetition counts as a new row."""
    at = datetime.fromisoformat(max(row["at"] for row in rows)) + timedelta(seconds=1)
    if covers(rows, [repeated(status, at.isoformat())]):
        at = at.replace(second=0) + timedelta(minutes=1)
    return at.isoformat()


# Records.
Puts = dict[str, dict[str, Any]]
Outcome = tuple[Puts, dict[str, tuple[Any, Any]], list[tuple[str, str, Any]], list[str], list[str]]
"""The writes by side, conflicts, automatic decisions, fields in sync, and invalidated decisions."""
FieldCase = tuple[str, Spec, FieldState, FieldResult | None]
"""The name, definition and state of a field, and the result of `merge_field`, or None for a follower."""


def merge_record(
    fields: Sequence[FieldCase], later: str | None, kind_source: str | None, clinical: bool
) -> Outcome:
    """Return the result for a record that exists on both sides."""
    out: Outcome = ({}, {}, [], [], [])
    for name, _, state, result in fields:
        if result is not None and result is not NOTHING:
            add_result(out, name, state, result)
    for name, spec, state, result in fields:
        if result is None:
            add_result(out, name, state, follower(spec, state, out[0], out[1], later, kind_source))
    if clinical and kind_source == EMIAS and any(is_superseded(state) for _, _, state, _ in fields):
        for name, spec, state, _ in fields:  # the clinic's correction does not wait for an operator
            if name in out[1] and (name == KEY or spec.owner == EMIAS):
                del out[1][name]
                add_result(out, name, state, FieldResult(to_g=state.e, lost=(EMIAS, state.g)))
    elif clinical and out[1]:
        return {}, out[1], [], *out[3:]
    return out


def is_superseded(state: FieldState) -> bool:
    """Return whether EMIAS has changed a synchronized value and Gosuslugi shows a different one."""
    return bool(state.baseline_e != UNSET and moved(state.e, state.baseline_e) and state.g != state.e)


def add_result(out: Outcome, name: str, state: FieldState, result: FieldResult) -> None:
    puts, conflicts, decided, in_sync, void = out
    if result is IN_SYNC:
        in_sync.append(name)
    if result.conflict:
        conflicts[name] = (state.g, state.e)
    if result.to_g is not UNSET:
        puts.setdefault(GOSUSLUGI, {})[name] = result.to_g
    if result.to_e is not UNSET:
        puts.setdefault(EMIAS, {})[name] = result.to_e
    if result.lost is not None:
        decided.append((name, *result.lost))
    if result.void:
        void.append(name)


def follower(
    spec: Spec,
    state: FieldState,
    puts: dict[str, Any],
    conflicts: dict[str, Any],
    later: str | None,
    source: str | None,
) -> FieldResult:
    """Return the result for a follower, such as the reason for a status.

    It is written together with its leader and waits while the leader is in conflict. Otherwise, it is merged
    like any other field.
    """
    if spec.leader in conflicts or state.sent:
        return NOTHING
    if state.g == state.e:
        return IN_SYNC
    target = next((side for side in (GOSUSLUGI, EMIAS) if spec.leader in puts.get(side, ())), None)
    if target and state.wanted == UNSET:
        moves = moved(state.g, state.baseline_g), moved(state.e, state.baseline_e)
        return propagate(OTHER[target], state, moves)
    return merge_field(spec, state, later, source)


class OneSided(NamedTuple):
    """A record that exists only on the side `here`. The other side never had it or has deleted it."""

    here: str
    gone: bool
    fields: Sequence[tuple[Spec, Any, Any]]  # field, current value, and baseline or UNSET
    has_baseline: bool
    unconfirmed_there: bool  # whether a write to the other side is unconfirmed
    creates: tuple[str, ...]
    kind_source: str | None
    rejection_values: Mapping[str, Any]  # the values that mean that the other system rejected the record
    wanted: Mapping[str, tuple[Any, tuple[str, ...]]]


def merge_one_sided(record: OneSided) -> str | tuple[str, str, dict[str, Any]]:
    """Return `nothing`, `foreign`, `edit/delete`, or a write as (operation, side, fields)."""
    there = OTHER[record.here]
    now = {spec.name: value for spec, value, _ in record.fields}
    unchanged = {
        spec.name: record.has_baseline and not moved(value, baseline)
        for spec, value, baseline in record.fields
    }
    if record.gone:
        if record.kind_source:
            return "nothing" if record.kind_source == record.here else ("delete", record.here, {})
        modified = not record.has_baseline or not all(
            unchanged[spec.name] for spec, _, _ in record.fields if not spec.only
        )
        # The record was deleted before an operator's decision reached that side.
        undelivered = any(there in todo for _, todo in record.wanted.values())
        return (
            "edit/delete"
            if modified or undelivered or record.unconfirmed_there
            else ("delete", record.here, {})
        )
    decided = {
        name: value
        for name, (value, todo) in record.wanted.items()
        if record.here in todo and unchanged[name]
    }
    if decided:
        return "put", record.here, decided
    if any(now.get(name) == value for name, value in record.rejection_values.items()):
        return "nothing"
    if there not in record.creates or record.kind_source == there:
        return "foreign"
    return "create", there, now
