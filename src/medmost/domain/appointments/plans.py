"""Turns the decision about an appointment into writes (rule: clinic-decides). The functions are pure.

`merge_appointment` handles a pair whose data may flow. The table decides its slot and status, and the
ordinary merge decides the other fields, such as the comment. `answer_blocked` handles a blocked pair.
"""

from enum import Enum, auto

from msgspec.structs import replace

from medmost.domain.appointments import answers
from medmost.domain.appointments.answers import is_own_ending
from medmost.domain.appointments.table import ENDED, NONE, Action, Flow, Phase
from medmost.domain.appointments.values import (
    Situation,
    assess,
    is_upcoming_booking,
    last_agreed,
    shows_reason,
)
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import ANY_REJECTION, Kind
from medmost.domain.merge import (
    WHOLE_RECORD,
    AutoResolution,
    MergeResult,
    PlannedWrite,
    awaits_delete_review,
    changed,
    deleted_at,
    merge,
    merge_fields,
    replace_copy,
)
from medmost.domain.pair import Pair
from medmost.domain.reasons import HOLDS, Reason
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import filled_details, summary_of
from medmost.translation import Message

DOUBTS = HOLDS - {Reason.DUPLICATE} | {Reason.DISPUTED, Reason.DISOWNED}


# ---------------------------------------------------------------- pairs whose data may flow
def merge_appointment(pair: Pair, kind: Kind, now: float) -> MergeResult:
    """Return the writes for an appointment that nothing blocks, except possibly a rejection by EMIAS.

    Such a rejection stops only the writes to EMIAS, because the portal must still show the clinic's value.
    """
    is_held = pair.is_rejected_by(Side.EMIAS)
    mergeable = replace(pair, rejection=None) if is_held else pair
    flow = Flow.OPEN if _accepts_request(pair, kind) else Flow.READ_ONLY
    is_trivial = (
        pair.gosuslugi.current == pair.emias.current or pair.gosuslugi.is_unread or pair.emias.is_unread
    )
    if is_trivial or (situation := assess(pair, kind, flow)) is None:
        result = merge(mergeable, kind, now)
    elif pair.gosuslugi.presence == pair.emias.presence:
        result = _merge_records(pair, kind, situation)
    else:
        result = merge(mergeable, kind, now)
        plan_single = _plan_portal_record if pair.gosuslugi.presence == Presence.HERE else _plan_clinic_record
        plan_single(pair, kind, situation, now, result)
    if is_held:
        result.writes.pop(Side.EMIAS, None)
    return result


def _accepts_request(pair: Pair, kind: Kind) -> bool:
    """Return whether the mapping allows the portal's change of the appointment to reach EMIAS."""
    if kind.source is Side.EMIAS or pair.emias.presence == Presence.NEVER:
        return kind.source is not Side.EMIAS and Side.EMIAS in kind.creates
    return pair.gosuslugi.current is None or not any(
        kind.field(name).source is Side.EMIAS
        and name in (pair.gosuslugi.baseline or {})
        and changed(pair.gosuslugi, name)
        for name in kind.decisive_fields
    )


def _merge_records(pair: Pair, kind: Kind, situation: Situation) -> MergeResult:
    """Plan for an appointment that both systems have."""
    result = MergeResult()
    action = situation.action
    governed = _governed_fields(pair, kind, situation)
    decided = [name for name in governed if _has_pending_decision(pair, name)]
    is_attended = situation.clinic.phase is Phase.ATTENDED  # the portal cannot change any of its fields
    merge_fields(
        pair,
        replace(kind, source=Side.EMIAS) if is_attended else kind,
        result,
        skip=set(governed) - {*decided},
    )
    if kind.clinical and result.conflicts:
        result.writes.clear()
        result.decided.clear()
    result.superseded += [name for name in governed if name in pair.pending_decisions and name not in decided]
    if action is not Action.READ_BACK and not decided:
        differing = [
            name
            for name in governed
            if _differs(pair, kind, name) or _is_outdated_reason(pair, kind, situation, name)
        ]
        if action in (Action.CANCEL, Action.SEND):
            _grant(
                pair, kind, [name for name in differing if _is_requested(pair, kind, name, action)], result
            )
        elif differing:
            _show(pair, kind, differing, result)
            result.writes[Side.GOSUSLUGI].note = _note(pair, kind, situation)
    if pair.is_rejected_by(Side.EMIAS):
        result.writes.pop(Side.EMIAS, None)
    replace_copy(pair, result)
    return result


def _governed_fields(pair: Pair, kind: Kind, situation: Situation) -> list[str]:
    """Return the fields that the table decides. There are none if the two records agree on the appointment.

    The details of a slot, such as the room, are among them only if the records have different slots. No
    field of an attended visit waits for a review.
    """
    portal = pair.gosuslugi.current or {}
    differing = [name for name in kind.decisive_fields if _differs(pair, kind, name)]
    reviewed = list(pair.review_fields) if situation.clinic.phase is Phase.ATTENDED else []
    if not differing and not answers.is_own_ending(kind, portal):
        return [name for name in reviewed if _differs(pair, kind, name)]
    names = [*reviewed, *(field.name for field in kind.fields if kind.describes_status(field.name))]
    names += kind.slot_fields if {*differing} - {kind.status_field} else kind.slot_key
    names += cleared_details(kind, portal)
    is_contested = (
        situation.has_request
        and situation.portal.stands
        and situation.clinic.phase is Phase.BOOKED
        and situation.clinic != situation.agreed
        and pair.current_decline is None
    )
    return [
        name
        for name in dict.fromkeys(names)
        if not _is_left_to_merge(pair, kind, name, is_contested=is_contested)
    ]


def _is_left_to_merge(pair: Pair, kind: Kind, name: str, *, is_contested: bool) -> bool:
    """Return whether a field is not propagated, has an omitted value or has its own rule in the mapping."""
    field = kind.field(name)
    clinic_gap = pair.emias.gap_in(name)
    is_omitted = pair.gosuslugi.gap_in(name) or (clinic_gap and clinic_gap.reason != "missing")
    return bool(
        field.only
        or field.source is Side.GOSUSLUGI
        or is_omitted
        or (is_contested and kind.has_own_owner(name))
    )


def _differs(pair: Pair, kind: Kind, name: str) -> bool:
    """Return whether the two values differ because at least one has changed (rule: change-per-field)."""
    values = ((pair.side(side).current or {}).get(name) for side in BOTH)
    return not kind.field(name).same(*values) and any(changed(pair.side(side), name) for side in BOTH)


def _is_outdated_reason(pair: Pair, kind: Kind, situation: Situation, name: str) -> bool:
    """Return whether the field has medmost's reason for ending an appointment that has returned.

    If it stayed, the citizen's next cancellation would be taken for that ending.
    """
    return name == kind.reason_field and situation.clinic.stands and shows_reason(kind, pair.gosuslugi)


def _is_requested(pair: Pair, kind: Kind, name: str, action: Action) -> bool:
    """Return whether a field is part of the request. A room that only the clinic has changed is not."""
    if action is Action.CANCEL:
        return kind.describes_status(name)
    is_own_value = kind.describes_status(name) or name in kind.detail_fields
    if is_own_value and answers.is_own_ending(kind, pair.gosuslugi.current or {}):
        return False
    return name in kind.decisive_fields or changed(pair.gosuslugi, name)


def _has_pending_decision(pair: Pair, name: str) -> bool:
    """Return whether an operator's choice of a value is still valid (rule: decision-for-seen-versions)."""
    return name in pair.pending_decisions and not any(changed(pair.side(side), name) for side in BOTH)


def _grant(pair: Pair, kind: Kind, names: list[str], result: MergeResult) -> None:
    """Send the portal's values together, unless the mapping requires a review of one of them.

    The clinic's edits that they replace, such as a new room for the previous slot, are recorded.
    """
    portal = pair.gosuslugi.current or {}
    clinic = pair.emias.current or {}
    reviewed = [
        name for name in names if Side.GOSUSLUGI in kind.review and name in kind.review[Side.GOSUSLUGI].fields
    ]
    for name in reviewed:
        result.conflicts[name] = (portal.get(name), clinic.get(name))
    for name in () if reviewed else names:
        result.add_write(Side.EMIAS, name, portal.get(name))
        if changed(pair.emias, name):
            result.decided.append(AutoResolution(name, Side.GOSUSLUGI, clinic.get(name)))


def _show(pair: Pair, kind: Kind, names: list[str], result: MergeResult) -> None:
    """Write the clinic's values to the portal, and record the citizen's values that they replace."""
    portal = pair.gosuslugi.current or {}
    clinic = pair.emias.current or {}
    for name in names:
        result.add_write(Side.GOSUSLUGI, name, clinic.get(name))
        if changed(pair.gosuslugi, name) and not answers.is_own_ending(kind, portal):
            result.decided.append(AutoResolution(name, Side.EMIAS, portal.get(name)))


def _note(pair: Pair, kind: Kind, situation: Situation) -> str | None:
    """Return the explanation for a move or a cancellation that the clinic's value replaces."""
    clinic = situation.clinic
    portal = situation.portal
    if (declined := pair.current_decline) is not None:
        reason = answers.for_rejection(declined.meaning, is_booking=False)
    elif situation.flow is Flow.READ_ONLY:
        reason = answers.READ_ONLY
    else:
        reason = answers.ALREADY_ATTENDED if clinic.phase is Phase.ATTENDED else answers.CHANGED_BY_CLINIC
    if not (situation.has_request or _is_doubtful_cancellation(pair, kind, situation)):
        return None
    if portal == ENDED:
        return answers.cancellation_note(reason) if clinic.stands else None
    if portal.slot in (clinic.slot, last_agreed(kind, pair.gosuslugi).slot):
        return None
    return answers.move_note((pair.gosuslugi.current or {}).get(kind.start_field or ""), reason)


def _is_doubtful_cancellation(pair: Pair, kind: Kind, situation: Situation) -> bool:
    """Return whether the citizen canceled a booking before it had ever agreed with the clinic's visit.

    The cancellation may be older than the visit, or concern a later booking of a time that the visit has
    left. It is therefore not sent, but the citizen must learn that the clinic still expects them.
    """
    copy = pair.gosuslugi.current or {}
    is_canceled = kind.key_released(copy) and not (
        kind.is_rejected(copy) or answers.is_own_ending(kind, copy)
    )
    is_first_comparison = last_agreed(kind, pair.emias) == last_agreed(kind, pair.gosuslugi) == NONE
    return (
        is_canceled
        and is_first_comparison
        and situation.clinic.phase is Phase.BOOKED
        and not pair.booking.is_settled
    )


def _plan_portal_record(
    pair: Pair, kind: Kind, situation: Situation, now: float, result: MergeResult
) -> None:
    """Plan for an appointment that only the portal has. `result` starts as the ordinary create or delete."""
    if situation.clinic != NONE:
        _follow_deletion(pair, kind, situation, now, result)
        return
    declined = pair.current_decline
    reason = answers.for_rejection(declined.meaning, is_booking=True) if declined else answers.READ_ONLY
    if _is_false_booking(situation) and (rejection := _rejection(pair, kind, reason, now)):
        rejection[Side.GOSUSLUGI].note = answers.booking_note(declined.meaning if declined else None)
        result.writes = rejection
        result.foreign = False


def _is_false_booking(situation: Situation) -> bool:
    """Return whether the portal shows a booking for which the clinic does not expect the patient."""
    return situation.action is Action.END and situation.portal.phase is Phase.BOOKED


class _Deletion(Enum):
    """Whether medmost can follow the clinic's deletion of an appointment on its own."""

    ANSWERED = auto()  # the portal's record already says why it has ended
    CERTAIN = auto()
    REVIEWED_UPCOMING = auto()  # an operator decides, but the citizen must not come meanwhile
    REVIEWED_PAST = auto()


def _deletion_of(pair: Pair, kind: Kind, now: float) -> _Deletion:
    # Without a baseline, the deletion may concern another record that had the same ID.
    # A withdrawal of consent also erases the baseline, but that deletion has been answered.
    baseline = (pair.gosuslugi.baseline or {}).keys() - kind.detail_fields  # clearing them proves nothing
    is_answered = shows_reason(kind, pair.gosuslugi)
    is_same_record = kind.start_field in baseline if baseline else is_answered
    if is_same_record and not (
        Hold.REASSIGNED in pair.holds or awaits_delete_review(pair, kind, Side.EMIAS, now)
    ):
        return _Deletion.ANSWERED if is_answered else _Deletion.CERTAIN
    is_past = (starts_at(kind, pair.gosuslugi.current or {}) or 0) <= now
    return _Deletion.REVIEWED_PAST if is_past else _Deletion.REVIEWED_UPCOMING


def _follow_deletion(pair: Pair, kind: Kind, situation: Situation, now: float, result: MergeResult) -> None:
    """Cancel a booking that the citizen relies on, with a reason, and delete any other copy."""
    deletion = _deletion_of(pair, kind, now)
    # A booking that is deleted for another patient's sake must leave no trace.
    is_expected = is_upcoming_booking(kind, pair.gosuslugi, now) and Hold.REASSIGNED not in pair.holds
    needs_reason = _is_false_booking(situation) and (result.conflicts or situation.has_request or is_expected)
    match deletion:
        case _Deletion.ANSWERED:
            result.writes.clear()
            result.conflicts.clear()
        case _Deletion.CERTAIN | _Deletion.REVIEWED_UPCOMING if needs_reason:
            result.writes = {Side.GOSUSLUGI: _cancellation(kind, answers.CANCELLED_BY_CLINIC)}
            replace_copy(pair, result)
        case _Deletion.CERTAIN if situation.action is Action.END:
            result.writes = {Side.GOSUSLUGI: PlannedWrite("delete", {})}
            edits = (pair.gosuslugi.current or {}).items()
            result.decided = [
                AutoResolution(name, Side.EMIAS, value)
                for name, value in edits
                if changed(pair.gosuslugi, name)
            ]
    if deletion is _Deletion.CERTAIN:
        result.conflicts.pop(WHOLE_RECORD, None)
    write = result.writes.get(Side.GOSUSLUGI)
    stays_ended = write.op == "put" if write else situation.portal == ENDED
    # During a review, the copy is the only record from which an operator can restore the visit.
    if stays_ended and deletion in (_Deletion.ANSWERED, _Deletion.CERTAIN):
        clear_details(pair, kind, result)


def _plan_clinic_record(
    pair: Pair, kind: Kind, situation: Situation, now: float, result: MergeResult
) -> None:
    """Plan for an appointment that only the clinic has. `result` starts as the ordinary create or delete.

    The ordinary rules apply to the deletion of a past visit, and if it is unknown what the portal had.
    """
    if Side.GOSUSLUGI in result.writes:
        result.writes[Side.GOSUSLUGI].note = pair.booking.note
    if situation.portal == NONE or Hold.REASSIGNED in pair.holds or kind.source is Side.EMIAS:
        return
    agreed = last_agreed(kind, pair.emias)
    declined = pair.current_decline
    is_review = awaits_delete_review(pair, kind, Side.GOSUSLUGI, now)
    if situation.clinic == ENDED:
        if not (is_review and last_agreed(kind, pair.gosuslugi) == ENDED):
            result.conflicts.clear()
    elif situation.action is Action.CANCEL:
        if not is_review and (result.conflicts or declined):  # a record with unseen changes is not deleted
            result.writes = {Side.EMIAS: _cancellation(kind)}
            result.conflicts = {}
    elif agreed != NONE and (agreed.phase is not Phase.ATTENDED or declined):
        result.writes = {}
        result.conflicts = {}
        result.restores_copy = situation.action is not Action.READ_BACK
        result.note = _note(pair, kind, situation)


# ---------------------------------------------------------------- blocked pairs
def answer_blocked(
    pair: Pair, kind: Kind, reasons: frozenset[Reason], now: float
) -> dict[Side, PlannedWrite]:
    """Return the write that keeps a blocked appointment true without disclosing new data."""
    flow = Flow.SHUT if reasons & DOUBTS or kind.source is Side.EMIAS else Flow.CLOSED
    if (situation := assess(pair, kind, flow)) is None:
        return {}
    if situation.action is Action.CANCEL:
        return {} if _is_removal_reviewed(pair, kind, now) else {Side.EMIAS: _cancellation(kind)}
    if situation.action is Action.READ_BACK:
        return {}
    if pair.gosuslugi.must_recreate and _is_false_booking(situation) and kind.is_remote(Side.GOSUSLUGI):
        return {Side.GOSUSLUGI: PlannedWrite("delete", {})}  # the portal has rejected its ending
    return _answer_portal(pair, kind, situation, reasons, now)


def _answer_portal(
    pair: Pair, kind: Kind, situation: Situation, reasons: frozenset[Reason], now: float
) -> dict[Side, PlannedWrite]:
    cleared = values_to_clear(pair, kind)
    if situation.action is Action.NOTHING:
        return {Side.GOSUSLUGI: PlannedWrite("put", cleared)} if cleared else {}
    is_booking = situation.portal.phase is Phase.BOOKED
    if situation.clinic == ENDED and is_booking:
        cancellation = _cancellation(kind, answers.CANCELLED_BY_CLINIC)
        return {Side.GOSUSLUGI: PlannedWrite("put", cancellation.fields | cleared)}
    if not kind.is_remote(
        Side.GOSUSLUGI
    ):  # the hub was told the result of each request, and has no copy to delete
        return {}
    if situation.clinic == NONE:
        return _rejection(pair, kind, blocked_reason(pair, reasons), now) if is_booking else {}
    baseline = pair.gosuslugi.baseline or {}
    if situation.action is Action.RESTORE and last_agreed(kind, pair.gosuslugi).slot == situation.clinic.slot:
        # The baseline lacks a new room if the response to that write was quarantined.
        agreed = baseline | _shared_values(pair)
        slot = {name: agreed[name] for name in kind.slot_fields if name in baseline}
        if slot:
            note = answers.move_note(None, blocked_reason(pair, reasons))
            return {Side.GOSUSLUGI: PlannedWrite("put", slot, note)}
    # The appointment is not canceled, so its copy is withdrawn (`domain.appointments.notices`).
    return {Side.GOSUSLUGI: PlannedWrite("delete", {})}


def _shared_values(pair: Pair) -> Fields:
    clinic = (pair.emias.current or {}).items()
    return dict(item for item in (pair.gosuslugi.current or {}).items() if item in clinic)


def _is_removal_reviewed(pair: Pair, kind: Kind, now: float) -> bool:
    """Return whether the citizen has deleted a past booking, or one whose deletion needs an operator."""
    summary = summary_of(kind, pair.emias)
    is_past = summary is None or (summary.booked_until or 0) <= deleted_at(pair.gosuslugi, now)
    is_reviewed = Side.GOSUSLUGI in kind.review and kind.review[Side.GOSUSLUGI].deletes == "all"
    return pair.gosuslugi.presence == Presence.GONE and (is_past or is_reviewed)


def blocked_reason(pair: Pair, reasons: frozenset[Reason]) -> Message:
    if not pair.gosuslugi.problems:
        reasons -= {Reason.INVALID}  # only the clinic's record is invalid
    by_priority = (
        (Reason.ORPHANED, answers.NOT_AT_CLINIC),
        (Reason.NO_CONSENT, answers.NOT_LINKED),
        (Reason.INVALID, answers.INVALID),
        (Reason.DUPLICATE, answers.BOOKED_TWICE),
    )
    return next((answer for reason, answer in by_priority if reason in reasons), answers.UNDER_REVIEW)


# ---------------------------------------------------------------- writes that end an appointment
def _cancellation(kind: Kind, reason: Message | None = None) -> PlannedWrite:
    fields: Fields = {name: values[0] for name, values in kind.releases_key.items()}
    if reason is not None and kind.reason_field is not None:
        fields[kind.reason_field] = reason.ru
    return PlannedWrite("put", fields)


def rejection_values(kind: Kind, code: str, meaning: str | None) -> dict[str, str | None] | None:
    """Return the mapping's `on_refused` entry for a request that does not reach the clinic, or None."""
    return kind.write_back_fields(Side.EMIAS, code, meaning) or kind.write_back_fields(
        Side.EMIAS, ANY_REJECTION, None
    )


def _rejection(pair: Pair, kind: Kind, reason: Message, now: float) -> dict[Side, PlannedWrite]:
    """Reject a booking that the clinic has never had, unless it is part of the history or is a copy."""
    declined = pair.current_decline
    if declined is not None:
        values = rejection_values(kind, declined.code, declined.meaning)
    else:
        is_upcoming = is_upcoming_booking(kind, pair.gosuslugi, now)
        awaits_source = (
            pair.gosuslugi.origin and not pair.emias.incarnation and Hold.ORPHANED not in pair.holds
        )
        values = rejection_values(kind, "", "slot_taken") if is_upcoming and not awaits_source else None
    fields = {name: reason.ru if value is None else value for name, value in (values or {}).items()}
    return {Side.GOSUSLUGI: PlannedWrite("put", fields)} if fields else {}


def values_to_clear(pair: Pair, kind: Kind) -> Fields:
    """Return an empty value for each detail that the copy of a deleted visit may still have.

    The visit may have been entered on a namesake's card, and the clinic has no record left to correct
    (rule: booking-has-a-reason).
    """
    copy = pair.gosuslugi
    summary = summary_of(kind, copy)
    if pair.emias.presence != Presence.GONE or summary is None or not kind.is_remote(Side.GOSUSLUGI):
        return {}
    if copy.current is not None:
        return dict.fromkeys(filled_details(kind, copy.current))
    return dict.fromkeys(kind.detail_fields) if summary.has_details or not summary.is_cancelled else {}


def clear_details(pair: Pair, kind: Kind, result: MergeResult) -> None:
    """Extend the plan for a copy that stays, and record the citizen's edits that it replaces."""
    copy = pair.gosuslugi
    names = values_to_clear(pair, kind).keys()
    for name in names:
        result.add_write(Side.GOSUSLUGI, name, None)
        if changed(copy, name):
            result.decided.append(AutoResolution(name, Side.EMIAS, (copy.current or {})[name]))
    is_ignored = is_own_ending(kind, copy.current or {}) and not names.isdisjoint(pair.review_fields)
    if is_ignored:  # the portal has accepted the cancellation, but has kept these values
        result.writes[Side.GOSUSLUGI] = PlannedWrite("delete", {})
    replace_copy(pair, result)


def cleared_details(kind: Kind, copy: Fields) -> list[str]:
    """Return the details that are empty because of medmost, and not because of the citizen.

    The baseline cannot tell: it is outdated after a suspension of the link or a restore.
    """
    if not is_own_ending(kind, copy):
        return []
    filled = filled_details(kind, copy)
    return [name for name in kind.detail_fields if name not in filled]
