"""The dates and the identity of a paper consent, as far as its free text reveals them."""

import re
from datetime import date, datetime, time
from typing import Any, Final, NamedTuple

from medmost.domain.consents.consent import LAST_DAY, SIGNING_DAY, UNTIL_AGE, WITHDRAWAL_DAY
from medmost.domain.consents.consent_dates import DATE
from medmost.domain.values import parse
from medmost.domain.values.moscow_time import MOSCOW

TEXT_KEYS: Final = ("text", "paper")
EXPLICIT: Final = "entered_explicitly"
"""The key that marks a consent which an operator entered although an import would have skipped it."""
PREVIOUS: Final = "previous"
"""The key under which a renewed consent stores the one that it replaced."""

_ADDED_KEYS: Final = frozenset({SIGNING_DAY, LAST_DAY, UNTIL_AGE, WITHDRAWAL_DAY, EXPLICIT, PREVIOUS})
_TOKEN: Final = re.compile(r"\d+|[^\W\d_]+")
_FILLER: Final = re.compile(
    r"да|есть|имеется|дано|истина|соглас\w*|подписан\w*|получено|бланк|форма|номер|от|г|года"
    r"|yes|y|ok|true|agreed?|given|signed|consent|form|number|no|n|of|dated"
)


def wording(consent: dict[str, Any]) -> str:
    """Return the text of a consent as an operator entered it, on one line."""
    return " ".join(" ".join(str(consent.get(key) or "") for key in TEXT_KEYS).split())


class _Days(NamedTuple):
    signed: date | None
    first_day: date | None
    other_day: date | None


def _read_days(text: str) -> _Days:
    # Compiling its patterns would slow down the start of every command.
    from medmost.domain.consents.consent_periods import read_period

    period = read_period(text)
    return _Days(period.signed, period.first_day, period.other_day)


def stated_signing_day(consent: dict[str, Any]) -> date | None:
    """Return the day on which a paper was signed, if its column or its text states it."""
    return parse.full_date(str(consent.get(SIGNING_DAY, ""))) or _read_days(wording(consent)).signed


def signing_day(consent: dict[str, Any]) -> date | None:
    """Return the day on which a paper was signed or, failing that, took effect. Return None if unknown."""
    return stated_signing_day(consent) or _read_days(wording(consent)).first_day


def paper_day(consent: dict[str, Any]) -> date | None:
    """Return the day of signing or, failing that, the only unexplained date in the text."""
    return signing_day(consent) or _read_days(wording(consent)).other_day


def without_added_keys(consent: dict[str, Any]) -> dict[str, Any]:
    """Return a consent as its row states it, without the date columns."""
    return {key: value for key, value in consent.items() if key not in _ADDED_KEYS}


def same_paper(first: dict[str, Any], second: dict[str, Any]) -> bool:
    """Return whether two consents have the same text and date of signing."""
    return without_added_keys(first) == without_added_keys(second) and paper_day(first) == paper_day(second)


def papers_of(consent: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a consent, followed by the consents that it has renewed."""
    papers = [consent]
    while isinstance(previous := papers[-1].get(PREVIOUS), dict):
        papers.append(previous)
    return papers


def paper_consented_at(consent: dict[str, Any], birth_date: str | None, entered_at: float) -> float:
    """Return the time at which the patient's age counts: the day of signing, or else `entered_at`.

    The birth date or an earlier date is not a day of signing. A later signature does not make a
    representative's link the patient's own.
    """
    signed = paper_day(consent)
    if signed is None or birth_date is None or signed.isoformat() <= birth_date:
        return entered_at
    return min(datetime.combine(signed, time(12), MOSCOW).timestamp(), entered_at)


def paper_key(consent: dict[str, Any], *, with_dates: bool = True) -> str:
    """Return a key that is equal for all spellings of one document, such as «Бланк № 017» and «№17».

    The key is empty if the consent names no document, as with a plain "yes".
    """
    details = (consent[key] for key in sorted(consent.keys() - _ADDED_KEYS))
    text = wording(consent) or str(consent.get("sha256") or " ".join(map(str, details)))

    def normalize_date(match: re.Match[str]) -> str:
        day = parse.document_date(match[0])
        return match[0] if day is None else f" {day:%Y%m%d} " if with_dates else " "

    text = DATE.sub(normalize_date, parse.plain_number(text).casefold().replace("ё", "е"))
    key = " ".join(token.lstrip("0") or "0" for token in _TOKEN.findall(text) if not _FILLER.fullmatch(token))
    return key or (str(consent.get(SIGNING_DAY, "")).replace("-", "") if with_dates else "")
