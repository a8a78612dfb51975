"""Compares both sides of a pair field by field and says what each of them lacks (rule: change-per-field).

Read `merge` first, then `_merge_fields` for records that both sides have, and `_merge_presence` for the
others. docs/en/matching.md has the rules as a table. Nothing here changes a pair but `settle_level`.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from medmost.domain import history
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.reassignment import to_be_taken_away
from medmost.domain.record import BOTH, Fields, Pair, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.domain.values.normalize import respelt

LATEST_TIE_SECONDS = 2.0
WHOLE = "*"  # the "field" of a conflict that concerns the record itself


class Planned(msgspec.Struct):
    """Holds what a side lacks: the write that brings it level."""

    op: Literal["create", "put", "delete"]
    fields: Fields


class Decided(msgspec.Struct, frozen=True):
    """Holds a field that both sides had changed and its owner decided. The losing value is journalled."""

    field: str
    winner: Side
    lost: Any


class Merged(msgspec.Struct):
    """Holds what a merge has found: writes for the sides, conflicts for a person, fields that are level."""

    writes: dict[Side, Planned] = msgspec.field(default_factory=dict)
    conflicts: dict[str, tuple[Any, Any]] = msgspec.field(default_factory=dict)  # field -> (gosuslugi, emias)
    decided: list[Decided] = msgspec.field(default_factory=list)
    level: list[str] = msgspec.field(default_factory=list)
    overtaken: list[str] = msgspec.field(default_factory=list)  # decisions that newer changes made void
    foreign: bool = False
    over: bool = False  # both sides are gone and nothing is unanswered

    def carry(self, side: Side, field: str, value: Any) -> None:
        """Adds a field to what is written to `side`."""
        self.writes.setdefault(side, Planned("put", {})).fields[field] = value


def merge(pair: Pair, kind: Kind) -> Merged:
    """Returns what has to be written, what needs a person, and what is level. Changes nothing.

    The comments say what is known at that point.
    """
    out = Merged()
    g, e = pair.gosuslugi, pair.emias
    # The record was given to another patient: the former one's copy goes, whatever else there is.
    if (target := to_be_taken_away(pair, kind)) is not None:
        out.writes[target] = Planned("delete", {})
        return out
    if pair.hold not in (None, Hold.REASSIGNED) or pair.refused or g.problems or e.problems:
        return out  # a person has to look first, or a side cannot be understood
    if g.is_unread or e.is_unread:
        return out  # body not kept or not yet read: nothing to compare
    if g.presence == Presence.HERE and e.presence == Presence.HERE:
        _merge_fields(pair, kind, out)
        # Half a result or visit is worse than none: its conflict holds all of it.
        if kind.clinical and out.conflicts:
            out.writes.clear()
            out.decided.clear()
    else:
        _merge_presence(pair, kind, out)
    return out


def settle_level(pair: Pair, merged: Merged) -> None:
    """Notes that fields which look equal are level at both sides. Ends doubts and decisions about them."""
    if merged.level:
        for state in (pair.gosuslugi, pair.emias):
            now, settled = state.now or {}, state.settled or {}
            settled.update(zip(merged.level, map(now.get, merged.level), strict=True))
            state.settled = settled
        if pair.unsure or pair.wanted:
            pair.unsure = [name for name in pair.unsure if name not in merged.level]
            pair.wanted = {name: wanted for name, wanted in pair.wanted.items() if name not in merged.level}
    for name in merged.overtaken:
        pair.wanted.pop(name, None)


def changed(state: SideState, name: str) -> bool:
    """Tells whether somebody changed this field at this side since it settled. True where it never did."""
    if state.settled is None or name not in state.settled:
        return True
    return bool((state.now or {}).get(name) != state.settled[name])


def lives_alone(kind: Kind, fields: Fields) -> bool:
    """Tells whether the other system has refused this record and the record says so, as a rejected visit
    does.

    Such a record is level though it is at one side only.
    """
    return any(
        value is not None and fields.get(name) == value
        for written in kind.refusal.values()
        for name, value in written.items()
    )


# ---------------------------------------------------------------- records at one side only
def _merge_presence(pair: Pair, kind: Kind, out: Merged) -> None:
    """Merges a record that one side lacks: creates it there, or carries its delete."""
    g, e = pair.gosuslugi, pair.emias
    for target in BOTH:
        there, here = pair.side(target), pair.side(target.other)
        if here.presence != Presence.HERE:
            continue
        if there.presence == Presence.NEVER:
            merge_newcomer(pair, kind, target, out)
        else:
            _merge_delete(pair, kind, target.other, out)
    if Presence.HERE not in (g.presence, e.presence) and not (g.sent or e.sent):
        out.over = True


def merge_newcomer(pair: Pair, kind: Kind, target: Side, out: Merged) -> None:
    """Plans the create at a side that never had the record. `foreign`: the kind is not created there.

    A side that asks for records is sent none: the record is level where it is.
    """
    source = pair.side(target.other)
    assert source.now is not None
    back = {
        name: w.value
        for name, w in pair.wanted.items()
        if target.other in w.todo and not changed(source, name)
    }
    if back:
        out.writes[target.other] = Planned("put", back)
    elif target in kind.asks or lives_alone(kind, source.now):
        return
    elif target not in kind.creates or kind.source is target:
        out.foreign = True
    else:
        out.writes[target] = Planned("create", dict(source.now))


def _merge_delete(pair: Pair, kind: Kind, target: Side, out: Merged) -> None:
    """Carries the other side's delete, unless somebody has changed the record here since
    (rule: delete-only-untouched)."""
    left, here = pair.side(target.other), pair.side(target)
    if kind.source is target:
        return  # the ruling side still has it: the record is put back, see `recreate_side`
    if kind.source is target.other:
        out.writes[target] = Planned("delete", {})
        return
    names = [field.name for field in kind.fields if not field.only]
    # a person's choice that never got there
    untold = any(target.other in one.todo for one in pair.wanted.values())
    if left.sent or here.settled is None or untold or any(changed(here, name) for name in names):
        out.conflicts[WHOLE] = (pair.gosuslugi.now, pair.emias.now)
    else:
        out.writes[target] = Planned("delete", {})


# ---------------------------------------------------------------- fields, both sides present
def _merge_fields(pair: Pair, kind: Kind, out: Merged) -> None:
    """Merges the fields of a record that both sides have. Fields of an unanswered write are left alone."""
    g, e = pair.gosuslugi.now, pair.emias.now
    assert g is not None
    assert e is not None
    if g == e and not (pair.wanted or pair.gosuslugi.sent or pair.emias.sent):  # as after most answers
        out.level = [field.name for field in kind.fields if field.only is None]
        return
    doubtful = {
        name for sent in (pair.gosuslugi.sent, pair.emias.sent) if sent is not None for name in sent.fields
    }
    followers = []
    for field in kind.fields:
        name = field.name
        if field.only is not None:
            continue
        if field.style is Style.FOLLOWS:
            followers.append(field)
        elif name not in doubtful:
            x, y = g.get(name), e.get(name)
            if x == y:  # most fields of most records: no call for them
                if pair.wanted and _wanted_at_both(pair, name):
                    _merge_wanted(pair, name, out)
                else:
                    out.level.append(name)
            else:
                _merge_unequal(pair, kind, field, x, y, out)
    for field in followers:
        _merge_follower(pair, kind, field, field.name in doubtful, out)


def _merge_unequal(pair: Pair, kind: Kind, field: Field, x: Any, y: Any, out: Merged) -> None:
    """Merges a field whose values differ. A doubt stays a conflict; a person's decision comes first."""
    name = field.name
    if (field.style is Style.GROW and history.level(x, y)) or field.same(x, y):
        out.level.append(name)
    elif name in pair.unsure:
        out.conflicts[name] = (x, y)
    elif not _merge_wanted(pair, name, out):
        _merge_change(pair, kind, field, out)


def _wanted_at_both(pair: Pair, name: str) -> bool:
    """Tells whether a person has chosen another value for a field in which both sides agree.

    That happens where a former value is brought back. Once either side has it, the field is an unequal one.
    """
    wanted = pair.wanted.get(name)
    waited_for = wanted is not None and len(wanted.todo) == len(BOTH)
    return waited_for and not any(changed(pair.side(side), name) for side in BOTH)


def _merge_wanted(pair: Pair, name: str, out: Merged) -> bool:
    """Carries a person's decision to the sides that lack it. Returns False where there is none, or a newer
    change has ended it (rule: decision-for-seen-versions)."""
    wanted = pair.wanted.get(name)
    if wanted is None:
        return False
    if any(changed(pair.side(side), name) for side in BOTH):
        out.overtaken.append(name)
        return False
    for side in wanted.todo:
        out.carry(side, name, wanted.value)
    return True


def _merge_change(pair: Pair, kind: Kind, field: Field, out: Merged) -> None:
    """Decides by who has changed the field since both sides were last level (rule: change-per-field)."""
    name, g, e = field.name, pair.gosuslugi, pair.emias
    x, y = (g.now or {}).get(name), (e.now or {}).get(name)
    ruler = field.source or kind.source
    if field.style is Style.GROW:  # rows tell for themselves who lacks them
        _merge_history(name, x, y, ruler, out)
        return
    by_g, by_e = changed(g, name), changed(e, name)
    if by_g and by_e:
        late_g, late_e = x in g.late.get(name, ()), y in e.late.get(name, ())
        # A write of ours that arrived late is nobody's change. Where both sides show one, both count as
        # changes: otherwise the two would differ for good.
        if late_g != late_e:
            by_g, by_e = late_e, late_g
    if not (by_g or by_e):
        return  # nothing changed, yet they differ: nothing is written, the audit reports it
    if ruler is not None:
        out.carry(ruler.other, name, (pair.side(ruler).now or {}).get(name))
        if (by_g, by_e)[ruler is Side.GOSUSLUGI]:
            out.decided.append(Decided(name, ruler, y if ruler is Side.GOSUSLUGI else x))
    elif field.style is Style.FORWARD:
        _merge_state(field, x, y, (by_g, by_e), out)
    elif by_g and by_e:
        _merge_both(pair, kind, field, x, y, out)
    elif by_g:
        out.carry(Side.EMIAS, name, x)
    else:
        out.carry(Side.GOSUSLUGI, name, y)


def _merge_state(field: Field, x: Any, y: Any, changes: tuple[bool, bool], out: Merged) -> None:
    """Carries the state that is further along. Two states that no way joins are a conflict."""
    if x is None or y in field.order.get(str(x), ()):
        winner, lost, moved = Side.EMIAS, x, changes[0]
    elif y is None or x in field.order.get(str(y), ()):
        winner, lost, moved = Side.GOSUSLUGI, y, changes[1]
    else:
        out.conflicts[field.name] = (x, y)
        return
    out.carry(winner.other, field.name, x if winner is Side.GOSUSLUGI else y)
    if moved:
        out.decided.append(Decided(field.name, winner, lost))


def _merge_history(name: str, x: Any, y: Any, ruler: Side | None, out: Merged) -> None:
    """Brings each side the rows that it lacks."""
    both = history.grow(x or [], y or [])
    for side, rows in ((Side.GOSUSLUGI, x or []), (Side.EMIAS, y or [])):
        if side is not ruler and history.lacks(rows, both):
            out.carry(side, name, both)


def _merge_both(pair: Pair, kind: Kind, field: Field, x: Any, y: Any, out: Merged) -> None:
    """Decides a field that both sides have changed (rule: owner-decides)."""
    # The sides meet for the first time in this field, and one has nothing: it is filled, whoever owns it.
    if (x is None or y is None) and field.owner is not Owner.PERSON and _never_met(pair, field.name):
        out.carry(Side.GOSUSLUGI if x is None else Side.EMIAS, field.name, y if x is None else x)
        return
    final = kind.final.get(field.name, ())
    if (x in final) != (y in final):  # whoever ended the record is right, whoever owns the field
        winner: Side | None = Side.GOSUSLUGI if x in final else Side.EMIAS
    else:
        winner = owner_of(pair, field)
    if winner is None:
        # one of the systems writes names in capitals: nobody is asked, each keeps its letters
        if respelt(x, y):
            out.level.append(field.name)
        else:
            out.conflicts[field.name] = (x, y)
        return
    value, lost = (x, y) if winner is Side.GOSUSLUGI else (y, x)
    out.carry(winner.other, field.name, value)
    out.decided.append(Decided(field.name, winner, lost))


def _never_met(pair: Pair, name: str) -> bool:
    """Tells whether the field was never level at both sides, so that an empty value may be a gap in what a
    system shows and nobody's wish."""
    return all(name not in (pair.side(side).settled or {}) for side in BOTH)


def owner_of(pair: Pair, field: Field) -> Side | None:
    """Returns the side whose value wins when both have changed the field; None where a person decides."""
    if field.owner is Owner.PERSON:
        return None
    if field.owner is Owner.LATEST:
        g, e = pair.gosuslugi.stamp, pair.emias.stamp
        if g is not None and e is not None and (g - e).total_seconds() > LATEST_TIE_SECONDS:
            return Side.GOSUSLUGI
        return Side.EMIAS
    return Side(field.owner.value)


def _merge_follower(pair: Pair, kind: Kind, field: Field, doubtful: bool, out: Merged) -> None:
    """Lets a field such as a reason go with its state. Where the state stays, it merges like any other."""
    name, leader = field.name, field.leader or ""
    if doubtful or leader in out.conflicts:
        return
    target = next((side for side in BOTH if side in out.writes and leader in out.writes[side].fields), None)
    g, e = pair.gosuslugi.now or {}, pair.emias.now or {}
    x, y = g.get(name), e.get(name)
    if x == y:
        out.level.append(name)
    elif target is not None and name not in pair.wanted:
        won, lost = (x, y) if target is Side.EMIAS else (y, x)
        out.carry(target, name, won)
        if changed(pair.side(target), name):
            out.decided.append(Decided(name, target.other, lost))
    else:
        _merge_unequal(pair, kind, field, x, y, out)
