"""The dates and the identity of a paper consent, as far as its free text reveals them."""

from __future__ import annotations

import re
from datetime import date
from typing import Any, Final, NamedTuple

from medmost.domain.consent import LAST_DAY, SIGNING_DAY
from medmost.domain.values import parse

TEXT_KEYS: Final = ("text", "paper")
EXPLICIT: Final = "entered_explicitly"
"""The key that marks a consent which an operator entered although an import would have skipped it."""

_DATE: Final = re.compile(
    r"(?<![\d./])(?:\d{4}[-./]\d\d?[-./]\d\d?"
    r"|\d\d?(?P<separator>[-./])\d\d?(?P=separator)(?:\d{4}|\d\d)"
    r"|[«\"]?\d\d?[»\"]?[- ][а-яa-z]{3,9}[-., ]+(?:\d{4}|\d\d))(?!\d)"
)
_LAW: Final = re.compile(r"закон\w* (?:\w+ )?от \S+|фз от \S+|от \S+ (?:г\S* )?(?:№|n)? ?\d+-фз")
"""A citation of a law, whose date is not the date of signing."""
_BEFORE_END: Final = re.compile(r"\b(?:до|по|истекает|until|till|through|to|expires(?: on)?):? ?$")
_BEFORE_START: Final = re.compile(r"\b(?:с|c|from):? ?$")
_BEFORE_SIGNING: Final = re.compile(
    r"(?:^|\b(?:от|да|дано|подписан\w*|получено|of|dated|signed(?: on)?))\W*$"
)
_RANGE_DASH: Final = re.compile(r" ?(?:г\w*\.?)? ?[-‐‑‒–—−]+ ?")
_TOKEN: Final = re.compile(r"\d+|[^\W\d_]+")
_FILLER: Final = re.compile(
    r"да|есть|имеется|дано|истина|соглас\w*|подписан\w*|получено|бланк|форма|номер|от|г|года"
    r"|yes|y|ok|true|agreed?|given|signed|consent|form|number|no|n|of|dated"
)


class PaperDates(NamedTuple):
    signed: date | None = None
    first_day: date | None = None
    last_day: date | None = None


def wording(consent: dict[str, Any]) -> str:
    """Return the text of a consent as an operator entered it, on one line."""
    return " ".join(" ".join(str(consent.get(key) or "") for key in TEXT_KEYS).split())


def dates_in(text: str) -> list[date]:
    """Return all dates in a text, in their order."""
    return [day for match in _DATE.finditer(text.casefold()) if (day := parse.document_date(match[0]))]


def without_dates(text: str) -> str:
    return _DATE.sub(" ", text.casefold())


def stated_dates(text: str) -> PaperDates:
    """Return the date of signing and the period that a text states. The earliest end applies."""
    text = _LAW.sub("law", text.casefold())
    signed = first_day = last_day = previous = None
    position = 0
    for match in _DATE.finditer(text):
        if (day := parse.document_date(match[0])) is None:
            continue
        before = text[position : match.start()]
        position = match.end()
        if previous is not None and _RANGE_DASH.fullmatch(before):
            first_day = previous
            last_day = min(day, last_day or day)
        elif _BEFORE_END.search(before):
            last_day = min(day, last_day or day)
        elif _BEFORE_START.search(before):
            first_day = day
        elif _BEFORE_SIGNING.search(before):
            signed = max(day, signed or day)
        previous = day
    return PaperDates(signed, first_day, last_day)


def signing_day(consent: dict[str, Any]) -> date | None:
    """Return the day on which a paper was signed or, failing that, took effect. Return None if unknown."""
    stated = stated_dates(wording(consent))
    return parse.full_date(str(consent.get(SIGNING_DAY, ""))) or stated.signed or stated.first_day


def paper_key(consent: dict[str, Any], *, with_dates: bool = True) -> str:
    """Return a key that is equal for all spellings of one document, such as «Бланк № 017» and «№17».

    The key is empty if the consent names no document, as with a plain "yes".
    """
    details = (consent[key] for key in sorted(consent.keys() - {SIGNING_DAY, LAST_DAY, EXPLICIT}))
    text = wording(consent) or str(consent.get("sha256") or " ".join(map(str, details)))

    def normalize_date(match: re.Match[str]) -> str:
        day = parse.document_date(match[0])
        return match[0] if day is None else f" {day:%Y%m%d} " if with_dates else " "

    text = _DATE.sub(normalize_date, parse.plain_number(text).casefold().replace("ё", "е"))
    key = " ".join(token.lstrip("0") or "0" for token in _TOKEN.findall(text) if not _FILLER.fullmatch(token))
    return key or (str(consent.get(SIGNING_DAY, "")).replace("-", "") if with_dates else "")
