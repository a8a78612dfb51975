"""Summaries of records, which show that a copy is outdated without storing any clinical value.

The values of a record are not stored if it is invalid, or if its patient's link is suspended or has ended.
"""

from hashlib import sha256
from typing import Final

import msgspec

from medmost.domain.appointments.answers import is_own_ending
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import Field, Kind
from medmost.domain.record import Fields, Observation, Problem, Reading, Side, SideState, Summary
from medmost.domain.requests.progress import progress_in
from medmost.domain.results.canceled_results import is_canceled_result, remaining_values
from medmost.domain.results.marks import RESULT
from medmost.domain.states import Presence

STATUS = "status"
CANCELLED = "cancelled"
DIGEST_BYTES: Final = 6
UNKNOWN_START: Final = 4102444800.0
"""The Unix time that stands for an unreadable start, so that such a booking counts as upcoming."""


def summary_of(kind: Kind, state: SideState) -> Summary | None:
    """Return the summary of a side's current version, or None if nothing is known about its content."""
    if state.presence != Presence.HERE:
        return None
    if state.current is not None:
        return summarize(kind, state, state.version, Reading(state.current))
    return state.summary if state.summary is not None and state.summary.version == state.version else None


def summarize(kind: Kind, state: SideState, version: int, reading: Reading) -> Summary:
    """Summarize a version of a side's record. The valid fields of an invalid version count."""
    fields = reading.fields
    previous = state.summary
    # An unreadable value differs from the one that was delivered. An additional member changes no value.
    invalid = {
        problem.field.partition("[")[0]: problem.reason
        for problem in reading.problems
        if problem.reason != "unmapped" or fields.get(problem.field, "") is None
    }
    delivered = previous.delivered_digest if previous else None
    if state.baseline:
        delivered = digest_of(kind, state.baseline)
    is_booked = STATUS not in invalid and kind.has_initial_status(fields)
    start = UNKNOWN_START if kind.start_field in invalid else starts_at(kind, fields)
    is_ended_by_medmost = kind.is_appointment and is_own_ending(kind, fields)
    progress = progress_in(kind.name, fields)
    return Summary(
        version=version,
        digest=digest_of(kind, fields | invalid),
        is_cancelled=_is_cancelled(kind, fields),
        is_own_ending=is_ended_by_medmost,
        has_details=is_ended_by_medmost and bool(filled_details(kind, fields)),
        is_cleared=is_canceled_result(kind.name, fields) and not remaining_values(fields | invalid),
        booked_until=start if is_booked else None,
        is_unconfirmed=_puts_status_in_question(kind, reading.problems),
        delivered_digest=delivered,
        is_open=progress.is_open,
        decision=progress.decision,
    )


def filled_details(kind: Kind, fields: Fields) -> list[str]:
    return [name for name in kind.detail_fields if fields.get(name) not in (None, [])]


def is_cancelled(kind: Kind, state: SideState) -> bool:
    """Return whether a side's current version is known to be canceled or rejected."""
    if state.current is not None:
        return _is_cancelled(kind, state.current)
    summary = summary_of(kind, state)
    return summary is not None and summary.is_cancelled


def shows_cancellation(kind: Kind, copy: SideState) -> bool:
    """Return whether a copy is known to be canceled and, if it is a result, to have no values left."""
    if kind.name != RESULT or not kind.is_remote(Side.GOSUSLUGI):
        return is_cancelled(kind, copy)
    summary = summary_of(kind, copy)
    return summary is not None and summary.is_cleared


def is_unconfirmed(kind: Kind, state: SideState) -> bool:
    """Return whether a side has an appointment of which it is uncertain whether it still stands."""
    summary = None if state.current is not None else summary_of(kind, state)
    return summary is not None and (summary.is_unconfirmed or _puts_status_in_question(kind, state.problems))


def _puts_status_in_question(kind: Kind, problems: tuple[Problem, ...]) -> bool:
    """Return whether an appointment has an unknown status, or an unknown part that may change its meaning."""
    return kind.is_appointment and any(
        problem.field == kind.status_field or problem.reason == "unmapped" for problem in problems
    )


def _is_cancelled(kind: Kind, fields: Fields) -> bool:
    return fields.get(STATUS) == CANCELLED or kind.key_released(fields)


def digest_of(kind: Kind, fields: Fields) -> bytes:
    """Return the digest of the clinical content. For an appointment, it identifies the slot."""
    values = {
        field.name: field.comparable(fields.get(field.name))
        for field in kind.fields
        if is_content(kind, field)
    }
    present = {name: value for name, value in values.items() if value not in (None, [])}
    return sha256(msgspec.json.encode(present, order="sorted")).digest()[:DIGEST_BYTES]


def can_mislead(kind: Kind, name: str) -> bool:
    """Return whether an old value of a field would mislead: the status, the patient or clinical content."""
    status = kind.status_field if kind.is_appointment else STATUS
    return name in (status, kind.patient) or is_content(kind, kind.field(name))


def is_content(kind: Kind, field: Field) -> bool:
    """Return whether an old value would mislead: a finding, or an appointment's time, place or doctor."""
    if kind.source is None or kind.is_appointment:
        return field.name in kind.key and field.name != kind.patient
    return field.is_clinical and field.only is None and field.name not in kind.parents


def apply_summary(
    state: SideState, observation: Observation, reading: Reading | None, summary: Summary | None
) -> None:
    """Replace the stored version of a side with the summary of a new read."""
    state.version = observation.version
    state.origin = observation.origin or state.origin
    state.current = None
    state.presence = Presence.GONE if reading is None else Presence.HERE
    if reading is not None:
        state.summary = summary
        state.problems = reading.problems
        state.set_strictness(reading.strictness)
