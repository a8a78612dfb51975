"""What an answer means for what happens next:
every way a call can fail, as one of the four errors of recovery.

Sentences name the system and, where it helps, the status; never what was sent. A refusal carries the system's
own words in `said` and `reason`, because an operator needs them.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

import msgspec

from medmost.domain.errors import Fatal, Meaning, MedmostError, Refused, Stale, Transient
from medmost.domain.record import SYSTEM_NAMES, Side

LONGEST_WISH = 3600.0
"""Seconds."""


class Complaint(msgspec.Struct, frozen=True):
    """What a system says of a request it did not take."""

    code: str
    reason: str
    field: str | None = None
    means: Meaning | None = None


def title_ru(side: Side) -> str:
    """Returns what people call the system at that side."""
    return SYSTEM_NAMES[side][0]


def title_en(side: Side) -> str:
    return SYSTEM_NAMES[side][1]


def failure(side: Side, status: int, complaint: Complaint, retry_after: float | None) -> MedmostError:
    """The error for a status that was not expected."""
    ru, en = SYSTEM_NAMES[side]
    if status == 401:
        return Transient(
            "MM-SYS-TOKEN", f"{ru}: новый токен не принят", f"{en} rejects a fresh token", arrived=False
        )
    if status == 429:
        return limited(side, retry_after)
    # some systems say even "the record has changed" with status 500
    if status in (408, 425) or (status >= 500 and complaint.means is None):
        return Transient(
            "MM-SYS-DOWN",
            f"{ru}: ошибка на стороне системы (код {status})",
            f"{en} failed with status {status}",
            retry_after=retry_after,
        )
    if status < 400:
        return page_error(side, f"status {status} was not expected", f"неожиданный код ответа {status}")
    if complaint.means == "wait":
        return put_off(side, retry_after)
    # 423: somebody has the record open
    if complaint.means == "busy" or (status == 423 and complaint.means is None):
        return put_off(side, retry_after, refused(side, complaint))
    if complaint.means == "stale" or (status in (410, 412) and complaint.means is None):
        return moved_on(side)
    if status == 403 and complaint.means is None:
        return Fatal(
            "MM-SYS-DENIED",
            f"{ru}: доступ закрыт ({complaint.code}): {complaint.reason}",
            f"{en} denies access ({complaint.code}): {complaint.reason}",
        )
    return refused(side, complaint)


def moved_on(side: Side) -> Stale:
    """The record is at another version than the one that a write goes against."""
    return Stale(
        "MM-SYS-STALE",
        f"{title_ru(side)}: запись уже изменилась",
        f"{title_en(side)}: the record has moved on",
    )


def refuses_request(error: MedmostError) -> bool:
    """Says whether the system answered this very request with a no, under whatever status."""
    refusal = error.refusal if isinstance(error, Transient) else None
    return refusal is not None or isinstance(error, Refused | Stale) or error.code == "MM-SYS-DENIED"


def refused(side: Side, complaint: Complaint) -> Refused:
    return Refused(
        "MM-SYS-REFUSED",
        f"{title_ru(side)}: отказ ({complaint.code})",
        f"{title_en(side)} refused ({complaint.code})",
        said=complaint.code,
        reason=complaint.reason,
        field=complaint.field,
        means=complaint.means,
    )


def unreachable(side: Side, cause: str) -> Transient:
    """No connection was made: the request cannot have had an effect."""
    return Transient(
        "MM-SYS-UNREACHABLE",
        f"{title_ru(side)}: нет соединения",
        f"{title_en(side)} cannot be reached ({cause})",
        arrived=False,
    )


def lost(side: Side, cause: str) -> Transient:
    """The request left and no whole answer came: it may have had its effect."""
    return Transient(
        "MM-SYS-LOST",
        f"{title_ru(side)}: ответ не получен",
        f"{title_en(side)} gave no whole answer ({cause})",
    )


@contextmanager
def after_a_write(side: Side) -> Iterator[None]:
    """Lets whatever goes wrong until the block ends be a lost answer: the write before it has been done.

    A look that our own limits hold back, for one, says that nothing has left, and means itself alone.
    """
    try:
        yield
    except Transient as error:
        error.arrived = True
        raise
    except (Refused, Stale, Fatal) as error:
        raise lost(side, error.code) from None


def paused(side: Side, seconds: float) -> Transient:
    return Transient(
        "MM-SYS-BREAKER",
        f"{title_ru(side)}: вызовы приостановлены после сбоев",
        f"calls to {title_en(side)} are paused after failures",
        retry_after=seconds,
        arrived=False,
    )


def crowded(side: Side) -> Transient:
    """Our own limits left no room before the deadline; nothing was sent."""
    return Transient(
        "MM-SYS-BUSY",
        f"{title_ru(side)}: исчерпан лимит вызовов",
        f"the limit of calls to {title_en(side)} is used up",
        arrived=False,
    )


def limited(side: Side, retry_after: float | None) -> Transient:
    return Transient(
        "MM-SYS-LIMIT",
        f"{title_ru(side)}: слишком много вызовов",
        f"{title_en(side)} says too many calls",
        retry_after=retry_after,
        arrived=False,
    )


def put_off(side: Side, retry_after: float | None, refusal: Refused | None = None) -> Transient:
    """The system wants this one request later. Unlike `limited`, that says nothing of its other calls.

    With a `refusal` the first request of the same key may still be at work there, and may have its effect.
    """
    return Transient(
        "MM-SYS-WAIT",
        f"{title_ru(side)}: система просит повторить запрос позже",
        f"{title_en(side)} wants this request later",
        retry_after=retry_after,
        arrived=refusal is not None,
        refusal=refusal,
    )


def page_error(side: Side, en: str, ru: str = "неожиданный вид ответа") -> Transient:
    """An answer that is not what it should be. Says what kind of thing is wrong, never a value."""
    return Transient("MM-SYS-PAGE", f"{title_ru(side)}: {ru}", f"{title_en(side)}: {en}")


def elsewhere(side: Side, shown: str, expected: str) -> Fatal:
    return Fatal(
        "MM-SYS-ENVIRONMENT",
        f"{title_ru(side)}: система называет себя «{shown}», а в настройках «{expected}»: проверьте base_url",
        f"{title_en(side)} calls itself `{shown}`, the settings say `{expected}`: check base_url",
    )


def credentials_refused(side: Side, complaint: Complaint) -> Fatal:
    return Fatal(
        "MM-SYS-CREDENTIALS",
        f"{title_ru(side)}: учётные данные не приняты ({complaint.code})",
        f"{title_en(side)} does not accept our credentials ({complaint.code})",
    )


_SINCE_1970 = 1e9
"""A greater number of seconds is a moment: no limit lasts for 30 years."""


def retry_after(value: str | None, now: datetime, date: str | None = None) -> float | None:
    """Seconds of a Retry-After header: a number or an HTTP date (RFC 9110 §10.2.3); None where it is neither.

    A date is measured from the answer's own `date` where it has one: a wrong clock of ours prolongs nothing
    (rule: own-clock-prolongs-nothing). A wish beyond an hour is taken as an hour: one call an hour is no
    load, and a mistaken year is no year of silence.
    """
    if value is None:
        return None
    text = value.strip()
    if text.isascii() and text.isdigit():
        return min(float(text[:9]), LONGEST_WISH)
    moment = _http_date(text)
    if moment is None:
        return None
    from_then = (moment - (_http_date(date) or now)).total_seconds()
    return min(max(from_then, 0.0), LONGEST_WISH)


def until_reset(value: str | None, now: datetime, date: str | None = None) -> float | None:
    """Seconds until a limit of calls ends, which its header tells as seconds from now or since 1970."""
    text = (value or "").strip()
    if not text.isascii() or not text.isdigit():
        return None
    seconds = float(text[:12])
    if seconds > _SINCE_1970:
        seconds -= (_http_date(date) or now).timestamp()
    return min(max(seconds, 0.0), LONGEST_WISH)


def _http_date(text: str | None) -> datetime | None:
    try:
        moment = parsedate_to_datetime(text or "")
    except ValueError:
        return None
    return moment if moment.tzinfo is not None else moment.replace(tzinfo=UTC)
