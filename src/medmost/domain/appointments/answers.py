"""The sentences that tell a citizen why a request about an appointment was declined.

A booking that has ended shows the sentence as its cancellation reason. A booking that continues shows it as a
note after its comment. The note exists only in the portal's document: it is never read as part of the
comment, so it does not reach the clinic.

After a restore, a sentence is the only evidence that medmost ended a booking, and not the citizen. The
sentences are therefore not in the translation catalog. Copies on the portal contain them, so never reword or
remove one. End a booking only with a sentence that the previous release also has, because of a rollback.
"""

import re
from datetime import datetime
from functools import cache
from typing import Final

from medmost.domain.appointments.bookable import Obstacle
from medmost.domain.kinds import Kind
from medmost.domain.record import Fields
from medmost.translation import Message

SLOT_TAKEN: Final = Message("Это время уже занято", "This time is already taken")
UNKNOWN_DATA: Final = Message(
    "Поликлиника не нашла ваш полис, врача или расписание. Обратитесь в регистратуру.",
    "The clinic did not find your policy, the doctor or the schedule. Please contact it.",
)
BOOKED_TWICE: Final = Message("Вы уже записаны на это время.", "You have already booked this time.")
NOT_ACCEPTED: Final = Message("Поликлиника не приняла запись", "The clinic did not accept the booking")
CHANGE_NOT_ACCEPTED: Final = Message(
    "Поликлиника не приняла изменение. Обратитесь в регистратуру.",
    "The clinic did not accept the change. Please contact it.",
)
CHANGED_BY_CLINIC: Final = Message(
    "Поликлиника уже изменила эту запись.", "The clinic has already changed this appointment."
)
ALREADY_ATTENDED: Final = Message(
    "Поликлиника уже отметила явку или неявку на этот приём.",
    "The clinic has already recorded the attendance of this visit.",
)
CANCELLED_BY_CLINIC: Final = Message(
    "Поликлиника отменила эту запись. Подробности можно узнать в регистратуре.",
    "The clinic has canceled this appointment. Its front desk has the details.",
)
NOT_AT_CLINIC: Final = Message(
    "В поликлинике нет вашей записи на это время. Проверьте другие свои записи.",
    "The clinic has no appointment for you at this time. Please check your other bookings.",
)
READ_ONLY: Final = Message(
    "Эта поликлиника не принимает записи и изменения через Госуслуги. Обратитесь в регистратуру.",
    "This clinic does not accept bookings or changes through Gosuslugi. Please contact it.",
)
INVALID: Final = Message(
    "В записи есть неверные данные. Обратитесь в поликлинику.",
    "The booking contains invalid data. Please contact the clinic.",
)
NOT_LINKED: Final = Message(
    "Ваш полис не подключён. Подключите его или обратитесь в поликлинику.",
    "Your policy is not linked. Please link it, or contact the clinic.",
)
UNDER_REVIEW: Final = Message(
    "Запись требует проверки, или полис отключён. Запишитесь на приём в поликлинике.",
    "The booking needs a review, or the policy's link has ended. Please book at the clinic.",
)
TIME_PASSED: Final = Message("Это время уже прошло.", "This time has already passed.")
_OBSTACLES: Final[dict[str, Message]] = {
    Obstacle.CLINIC_CLOSED: Message("Это подразделение закрыто.", "This branch is closed."),
    Obstacle.NO_RECEPTION: Message("В этот день приём не ведётся.", "There is no reception on that day."),
    Obstacle.AFTER_HORIZON: Message("Запись на этот день не открыта.", "That day is not open for booking."),
}
LATE: Final = "late"
"""The meaning of a request that medmost declines itself, because its time has passed."""
_BY_MEANING: Final = {"slot_taken": SLOT_TAKEN, "unknown_parent": UNKNOWN_DATA, "duplicate": BOOKED_TWICE}
_REJECTIONS: Final = frozenset(
    reason.ru
    for reason in (
        *_BY_MEANING.values(),
        *(NOT_ACCEPTED, NOT_AT_CLINIC, READ_ONLY, INVALID, NOT_LINKED, UNDER_REVIEW),
    )
)
NO_NOTE: Final = ""
"""The note that only removes the previous one."""
_MOVE_TO_NOTE: Final = Message(
    "[Перенос на {time} отклонён: {reason}]", "[The move to {time} was rejected: {reason}]"
)
_BOOKING_NOTE: Final = Message("[Запись отклонена: {reason}]", "[The booking was rejected: {reason}]")
_MOVE_NOTE: Final = Message("[Перенос отклонён: {reason}]", "[The move was rejected: {reason}]")
_CANCELLATION_NOTE: Final = Message(
    "[Отмена отклонена: {reason}]", "[The cancellation was rejected: {reason}]"
)


def for_rejection(meaning: str | None, *, is_booking: bool) -> Message:
    """Return the sentence for a rejection by the clinic. The server's own text is for operators only."""
    if meaning == LATE:
        return NOT_AT_CLINIC if is_booking else TIME_PASSED
    if meaning in _OBSTACLES and not is_booking:  # a booking gets it in `booking_note`
        return _OBSTACLES[meaning]
    return _BY_MEANING.get(meaning or "", NOT_ACCEPTED if is_booking else CHANGE_NOT_ACCEPTED)


def is_own_ending(kind: Kind, fields: Fields) -> bool:
    """Return whether medmost has ended this portal booking, so that its status is not a request."""
    reason = fields.get(kind.reason_field or "")
    is_own_rejection = reason in _REJECTIONS and kind.is_rejected(fields)
    return kind.key_released(fields) and (reason == CANCELLED_BY_CLINIC.ru or is_own_rejection)


def move_note(requested: str | None, reason: Message) -> str:
    """Return the note about a declined move. `requested` is the requested time, if it is known."""
    if requested is None:
        return _MOVE_NOTE.format(reason=reason).ru
    return _MOVE_TO_NOTE.format(time=f"{datetime.fromisoformat(requested):%d.%m.%Y %H:%M}", reason=reason).ru


def booking_note(meaning: str | None) -> str | None:
    """Return the note with a reason that cannot end a booking, because the previous release lacks it."""
    return _BOOKING_NOTE.format(reason=_OBSTACLES[meaning]).ru if meaning in _OBSTACLES else None


def cancellation_note(reason: Message) -> str:
    return _CANCELLATION_NOTE.format(reason=reason).ru


def has_cancellation_note(text: str | None) -> bool:
    return _CANCELLATION_NOTE.ru.partition("{")[0] in (text or "")


def with_note(comment: str | None, note: str) -> str | None:
    """Return a comment that ends with this note and contains no earlier one."""
    return f"{without_notes(comment) or ''} {note}".strip() or None


def without_notes(comment: str | None) -> str | None:
    return _note_pattern().sub("", comment).strip() or None if comment and "[" in comment else comment


@cache
def _note_pattern() -> re.Pattern[str]:
    templates = (note.ru for note in (_BOOKING_NOTE, _MOVE_TO_NOTE, _MOVE_NOTE, _CANCELLATION_NOTE))
    patterns = (r"[^\]]*".join(map(re.escape, re.split(r"\{\w+\}", template))) for template in templates)
    return re.compile(rf"\s*(?:{'|'.join(patterns)})")
