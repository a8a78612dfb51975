"""Changes a pair after something has happened: a version was seen, an answer came, or a write got none.

Pure functions over one `Pair`. They change it in place; the store saves it in the same transaction. The rules
that they keep are explained in docs/en/rules.md.
"""

from __future__ import annotations

from typing import Any, Literal

from medmost.domain import history
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.record import Doc, Edit, Fields, Observation, Pair, Reading, Sent, Side, SideState
from medmost.domain.states import Presence
from medmost.domain.values.normalize import respelt


def apply_version(
    pair: Pair,
    kind: Kind,
    seen: Observation,
    reading: Reading | None,
    *,
    flying: bool = False,
    ended: bool = False,
) -> bool:
    """Notes a version that one side shows (rule: newer-versions-only). Returns whether something new was
    learned.

    `reading` is None for a tombstone and for a body that may not be kept. An equal version only ends the
    doubt about an unanswered write.
    """
    state = pair.side(seen.side)
    if seen.version < state.version:
        return False
    before = state.now
    kept_at_last = not state.has_doc and state.presence == Presence.HERE
    if seen.version == state.version and not kept_at_last and not reads_at_last(state, reading):
        resolve_unanswered(pair, kind, seen.side, flying=flying, ended=ended)
        return False
    state.version = seen.version
    state.presence = Presence.GONE if seen.gone else Presence.HERE
    state.stamp, state.author = seen.stamp, seen.author
    state.origin = seen.origin or state.origin
    state.doc = seen.doc if reading is not None else None
    state.problems = reading.problems if reading else ()
    state.now = reading.fields if reading and not reading.problems else None
    pair.refused = None  # a refusal holds until one side changes
    resolve_unanswered(pair, kind, seen.side, flying=flying, ended=ended)
    state.edits = _edits(state, before)
    return True


def _edits(state: SideState, before: Fields | None) -> dict[str, Edit]:
    """Returns the last edit of each field that is not as it was when last level.

    A field whose former value was not known has none: nobody saw when it changed. A record that is only read
    again keeps those that it had.
    """
    if state.now is None:
        return {}
    if before is None:
        return state.edits
    settled = state.settled or {}
    edits = {}
    for name, value in state.now.items():
        if value == settled.get(name):
            continue
        if value == before.get(name):
            if name in state.edits:
                edits[name] = state.edits[name]
        elif state.stamp is not None:
            edits[name] = Edit(state.stamp, state.author)
    return edits


def reads_at_last(state: SideState, reading: Reading | None) -> bool:
    """Tells whether a known version that could not be understood can be understood now."""
    return (
        bool(state.problems)
        and state.presence == Presence.HERE
        and reading is not None
        and not reading.problems
    )


def resolve_unanswered(pair: Pair, kind: Kind, target: Side, *, flying: bool, ended: bool) -> None:
    """Judges a write without an answer by what its side shows (rule: unanswered-until-seen).

    `flying`: the answer may still come. `ended`: the request's
    own deadline has passed, so what is not there did not happen.
    """
    state = pair.side(target)
    sent = state.sent
    if sent is None:
        return
    flying = flying and not ended
    if state.presence == Presence.GONE:
        if sent.op == "delete":
            settle_delete(pair, target, state.version)
        elif ended or (sent.op == "put" and not flying):
            state.sent = None
    if state.presence != Presence.HERE:
        return
    # the system's own: ours was not made, first meeting
    if sent.op == "create" and state.origin != sent.origin:
        state.sent = sent if flying else None
        return
    if sent.op != "create" and state.version == sent.expected:
        if ended:  # it did not happen; if it still arrives, its version is outdated and it is rejected
            remember_late(state, sent.fields)
            state.sent = None
        return
    if sent.op == "delete":
        if not flying:
            state.sent = None
        return
    if state.now is None:
        return  # not readable now: whether ours is in it shows when it can be read again
    _settle_arrived(pair, kind, target, sent)
    if not flying:
        _end_doubt(pair, kind, target, sent)
    elif sent.op == "put" and not sent.fields:
        state.sent = None  # all of it is there, whatever the answer will say


def _end_doubt(pair: Pair, kind: Kind, target: Side, sent: Sent) -> None:
    state = pair.side(target)
    for name in sent.fields:
        _doubt(pair, kind, target, sent, name)
    state.sent = None
    if state.settled is None:
        state.settled = {}


def _settle_arrived(pair: Pair, kind: Kind, target: Side, sent: Sent) -> None:
    """Settles the fields that the side shows as they were sent: those have arrived."""
    state, other = pair.side(target), pair.side(target.other)
    assert state.now is not None
    for name in list(sent.fields):
        shown, value = state.now.get(name), sent.fields[name]
        if _arrived(kind.field(name), value, shown):
            settle_field(state, name, shown)
            settle_field(other, name, sent.source.get(name))
            del sent.fields[name]
            decision_arrived(pair, name, target)


def _arrived(field: Field, value: Any, shown: Any) -> bool:
    """Tells whether a value has arrived. Systems number history rows themselves; some change capitals."""
    if field.style is Style.GROW:
        return not history.lacks(shown or (), value or ())
    return field.same(shown, value) or respelt(value, shown)


def _doubt(pair: Pair, kind: Kind, target: Side, sent: Sent, name: str) -> None:
    """Decides about a field that shows neither the old value nor the one sent.

    Where the owner's rule is safe it decides later, in the merge; else a person does.
    """
    state, other = pair.side(target), pair.side(target.other)
    assert state.now is not None
    value, shown = sent.fields[name], state.now.get(name)
    old = [fields[name] for fields in (state.settled or {}, sent.before) if name in fields]
    if shown in old:
        remember_late(state, {name: value})  # not applied: still behind
        return
    field = kind.field(name)
    if kind.source is not None or field.source is not None:
        return  # the ruling side decides in any case
    if field.style is not Style.REPLACE:
        return  # forward-only states, followers and histories decide by value
    # The record arrived without this value: the system may not have kept it, so nobody counts as its eraser.
    if sent.op == "create" and shown is None:
        _settle_unkept(state, other, sent, name)
        return
    if sent.op == "create":  # its origin id proves that it arrived: what differs changed since
        # The value of an earlier, abandoned attempt: the source has changed since.
        overtaken = shown in state.late.get(name, ())
        settle_field(state, name, shown if overtaken else value)
        settle_field(other, name, shown if overtaken else sent.source.get(name))
        return
    if field.owner is Owner.LATEST:
        return  # decided by stamps
    # A source that cannot be read just now may not have moved since: what was entered here would then be on
    # top of it.
    unread = other.is_unread
    moved = not unread and (other.now is None or other.now.get(name) != sent.source.get(name))
    safe = field.owner.value == target.other.value and moved
    if not safe and name not in pair.unsure:
        pair.unsure.append(name)


def _settle_unkept(state: SideState, other: SideState, sent: Sent, name: str) -> None:
    """Settles a field that our create had and its side does not show: nothing is emptied for it at the other
    side. The value is carried once more when the system shows the field again."""
    settle_field(state, name, None)
    settle_field(other, name, sent.source.get(name))
    state.unkept = tuple(dict.fromkeys((*state.unkept, name)))


def remember_late(state: SideState, fields: Fields) -> None:
    """Remembers values that were sent without proof, and may still show up
    (rule: late-write-is-no-change)."""
    for name, value in fields.items():
        known = state.late.setdefault(name, [])
        if value not in known:
            known.append(value)
            del known[:-4]


def settle_field(state: SideState, name: str, value: Any) -> None:
    """Notes that this side showed `value` when both were last level."""
    if state.settled is None:
        state.settled = {}
    state.settled[name] = value


def decision_arrived(pair: Pair, name: str, target: Side) -> None:
    """Notes that a person's decision has reached this side, and forgets it when no side lacks it."""
    wanted = pair.wanted.get(name)
    if wanted is not None and target in wanted.todo:
        wanted.todo.remove(target)
        if not wanted.todo:
            del pair.wanted[name]


def plan_sent(
    pair: Pair,
    target: Side,
    *,
    op: Literal["create", "put", "delete"],
    fields: Fields,
    doc: Doc | None,
    key: str,
    origin: str | None,
    until: float,
) -> Sent:
    """Records in the pair what is about to leave; it commits before that (rule: recorded-before-sent)."""
    state, other = pair.side(target), pair.side(target.other)
    source = {name: (other.now or {}).get(name) for name in fields}
    state.sent = Sent(
        op=op,
        fields=dict(fields),
        source=source,
        before={name: (state.now or {}).get(name) for name in fields} if op == "put" else {},
        doc=doc,
        expected=state.version,
        ref=state.ref,
        key=key,
        origin=origin,
        until=until,
    )
    return state.sent


def settle_answer(pair: Pair, kind: Kind, target: Side, answer: Observation, reading: Reading) -> None:
    """Settles exactly the fields that the answered create or change has carried (rule: settle-per-field).

    A record that was read back is no answer, for somebody may have changed it first
    (rule: unanswered-until-seen).
    """
    state, other = pair.side(target), pair.side(target.other)
    sent = state.sent
    assert sent is not None
    if sent.op == "create":
        if state.ref != answer.ref:  # versions of a former record say nothing about this one
            state.ref, state.version = answer.ref, -1
        state.incarnation += 1
    # it took the write and shows something we cannot read: an ordinary look sorts it out
    if reading.problems:
        state.sent = None
        apply_version(pair, kind, answer, reading)
        return
    if answer.version > state.version:
        state.version, state.presence = answer.version, Presence.HERE
        state.doc, state.now, state.stamp, state.problems = answer.doc, reading.fields, answer.stamp, ()
        state.origin = answer.origin or state.origin
    if answer.read_back:
        resolve_unanswered(pair, kind, target, flying=False, ended=True)
        return
    for name in sent.fields:
        settle_field(state, name, reading.fields.get(name))
        settle_field(other, name, sent.source.get(name))
        decision_arrived(pair, name, target)
        if name in pair.unsure:
            pair.unsure.remove(name)
        if kind.field(name).style is Style.GROW and history.lacks(
            reading.fields.get(name) or (), sent.fields[name]
        ):
            # it took the rows and does not show them: once is enough, a person looks
            pair.unsure.append(name)
    state.sent = None


def note_unkept(state: SideState, shown: Fields) -> None:
    """Remembers what our write did not mean to change and its answer does not show,
    as after a release of the system.

    `shown`: the fields of the answer. A value that the write was made for and that is not taken
    is not sent again.
    """
    sent = state.sent
    if sent is None or sent.op == "delete":
        return
    wrote = sent.fields if sent.op == "create" else {**(state.now or {}), **dict.fromkeys(sent.fields)}
    lost = [name for name, value in wrote.items() if value is not None and shown.get(name) is None]
    state.unkept = (*state.unkept, *(name for name in lost if name not in state.unkept))


def never_kept(pair: Pair, side: Side, name: str) -> bool:
    """Tells whether a side settled as empty beside a value: it did not keep what was written there."""
    settled, others = pair.side(side).settled or {}, pair.side(side.other).settled or {}
    return name in settled and settled[name] is None and others.get(name) is not None


def settle_delete(pair: Pair, target: Side, version: int) -> None:
    """Notes that our delete is done. Where the source has come back meanwhile, the record is made anew
    (rule: own-delete-is-nobodys)."""
    state = pair.side(target)
    state.presence, state.now, state.doc, state.sent, state.version = Presence.GONE, None, None, None, version
    if pair.side(target.other).presence == Presence.HERE:
        recreate_side(pair, target)


def recreate_side(pair: Pair, target: Side) -> None:
    """Forgets what is known of a side, so that the record is created there again."""
    state, other = pair.side(target), pair.side(target.other)
    pair.put(target, SideState(incarnation=state.incarnation + 1))
    other.settled = None


def forget_side(pair: Pair, side: Side) -> None:
    """Forgets a side as if its system had never shown the record, with what people were asked about it."""
    recreate_side(pair, side)
    pair.unsure, pair.wanted, pair.turns = [], {}, {}
    if (pair.refused or "").startswith(side.value):
        pair.refused = None


def replace_adopted(pair: Pair, target: Side, ref: str) -> SideState:
    """Puts the record that we made in its place.

    Returns the system's own one, which was taken for it, as first seen. What was settled or asked of a person
    was between that one and the other side.
    """
    was = pair.side(target)
    sent = was.sent if was.sent is not None and was.sent.op == "create" else None
    pair.put(target, SideState(ref=ref, sent=sent, incarnation=was.incarnation, late=was.late))
    pair.side(target.other).settled = None
    pair.unsure, pair.wanted, pair.refused = [], {}, None
    return SideState(
        ref=was.ref, version=was.version, presence=was.presence, packed_doc=was.packed_doc, now=was.now,
        stamp=was.stamp, author=was.author, origin=was.origin, problems=was.problems,
    )  # fmt: skip


def field_visible_again(pair: Pair, kind: Kind, side: Side) -> None:
    """Takes fields back that a side shows again after a while: as they settled, or changed like any other.

    What a write of ours has lost there is carried once more. Where it came back empty otherwise nobody knows
    who emptied it: as at first meeting, its owner decides, and a person where that would be the side that
    lost it (rule: change-per-field).
    """
    state = pair.side(side)
    if state.now is None:
        return
    for name in state.unshown:
        if name not in state.now or state.now[name] is not None:
            continue
        if name in state.unkept and side not in (kind.source, kind.field(name).source):
            settle_field(state, name, None)
            (pair.side(side.other).settled or {}).pop(name, None)
            continue
        for one in (pair.gosuslugi, pair.emias):
            (one.settled or {}).pop(name, None)
        if kind.field(name).owner.value != side.other.value and name not in pair.unsure:
            pair.unsure.append(name)
    state.unkept = tuple(name for name in state.unkept if name not in state.unshown)
    state.unshown = ()


def write_never_happened(pair: Pair, target: Side) -> None:
    """Forgets an unanswered write: its deadline has passed
    and a look has found nothing. The next try gets a new key.
    """
    state = pair.side(target)
    state.sent = None
    state.incarnation += 1


def created_then_deleted(pair: Pair, target: Side, answer: Observation) -> None:
    """Notes that a person has deleted the record that we had
    created, before its answer came. It counts as level until then.
    """
    state = pair.side(target)
    state.ref, state.version, state.presence = answer.ref, answer.version, Presence.GONE
    state.now = state.doc = None
    state.incarnation += 1
    settle_deleted_create(pair, target)


def settle_deleted_create(pair: Pair, target: Side) -> None:
    """Counts both sides as level with what an unanswered create has carried: the record was there, and its
    end is somebody's wish."""
    state, other = pair.side(target), pair.side(target.other)
    assert state.sent is not None
    state.settled = dict(state.sent.fields)
    other.settled = {**(other.settled or {}), **state.sent.source}
    state.sent = None
