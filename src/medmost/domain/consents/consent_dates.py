"""Finds the calendar dates in the cells of a consent list. `consent_periods` decides what they mean."""

import re
from collections.abc import Iterator
from datetime import date
from typing import Final

from medmost.domain.values import parse

DATE: Final = re.compile(
    r"(?<![\d./])(?:\d{4}[-./]\d\d?[-./]\d\d?"
    r"|\d\d?(?P<separator>[-./])\d\d?(?P=separator)(?:\d{4}|\d\d)"
    r"|[«\"]?\d\d?[»\"]?[- ][а-яa-z]{3,9}[-., ]+(?:\d{4}|\d\d))(?!\d)"
)
"""A possible date. Stored marks depend on this pattern through `paper_key`, so it must not change."""
_GENERAL_WORD: Final = (
    r"(?:(?:срок|период|врем|момент|достиж|выполнени|истеч|оконч|заверш|прекращени|утрат)\w*|дня|даты|конца"
    r"|(?:обработк|автоматизир|хранени|необходим|персональн|информаци|сведени|оператор|субъект)\w*|цели|целей"
    r"|данных(?: пациента)?|пдн?|(?<!обработки )(?:документ\w+|карты|истории болезни)|весь|все|выше|до|для|их"
    r"|его|или|либо|в случае|\w+(?:ого|его|ой|[ощ]ей|ый|ых|их|ми)(?! обработки| необходимости))\b"
)
"""A word about time or data processing, or an adjective, except as in «санитарной обработки»."""
OPEN_LIMIT: Final = (
    r"(?:до|на(?= (?:весь|все|срок|период|время))|(?<=действует )по(?= достиж)|в течени[еи]) "
    rf"(?>{_GENERAL_WORD},? ){{0,8}}?(?:отзыва|(?:цели|целей|обработки|хранения|необходимости)\b"
    rf"(?>(?: {_GENERAL_WORD})*)(?: отзыва|(?! (?!согласно|если|пока|бессрочно)[а-я]{{3}})))"
)
"""A limit that every consent has. It consists of general words, because any other word may name an event."""
NO_END: Final = (
    r"бе[сз]{1,2}рочн\w*|бесср\b|б/с(?:рочн\w*)?\b|постоянн\w*|пожизненн\w*|навсегда|неограничен\w*|∞"
    r"|не (?:ограничен|указан|установлен|определен)\w*|без (?:срока|ограничени\w*)|неопредел[её]нн\w+"
    r"|до (?:\w+ ){0,4}(?:отзыва|отмены|заявления)|до востребования"
    r"|(?:до тех пор,? )?пока не (?:будет )?(?:отзов|отозв)\w+"
    rf"|{OPEN_LIMIT}|до достижения цел\w+"
    r"|(?:срок|период|врем)\w* (?:действия полиса|хранения|прикрепления|(?:\w+ )?обслуживания|оказания)"
    r"|unlimited|indefinite\w*|permanent\w*|no expiry|never|until (?:withdrawn|revoked)"
)
"""The wordings of a consent that has no last day."""
_BLANK: Final = re.compile(
    r"[\W_0]*|нет|no|none|null|false|ложь|н/[дп]|n/a|не (?:отозван|отзывал)\w*"
    # The empty dates of 1C and .NET, of SQL Server and of spreadsheets.
    r"|(?:0?1[./-]0?1[./-](?:0001|1753|1900)|(?:0001|1753|1900)-01-01|30[./]12[./]1899|1899-12-30|00[./]01[./]1900)"
    r"(?:[ t][0:.]+(?:z|[+-][\d:]+)?)?"
)
_MARKS: Final = frozenset("+✓✔☑✅#?")
_DATED: Final = re.compile(r"\bот (\d\d?[./]\d\d?[./]\d{4})(?!\d)")


def find_dates(text: str) -> Iterator[tuple[re.Match[str], date]]:
    """Yield the valid dates in a lowercase text, with their positions."""
    position = 0
    while match := DATE.search(text, position):
        day = parse.document_date(match[0])
        if day is not None:
            yield match, day
        position = match.end() if day else match.start() + 1  # «5 лет 24.12.2020» starts like a date


def without_dates(text: str) -> str:
    return DATE.sub(" ", text.casefold())


def has_impossible_signing_date(text: str) -> bool:
    """Return whether a consent's text is dated with a day that does not exist, as in «от 31.02.2026»."""
    return any(parse.document_date(day) is None for day in _DATED.findall(text.casefold()))


def latest_date(cell: str) -> date | None:
    """Return the latest date in a cell of a date column, or None if it has none."""
    if not cell:
        return None
    days = (day for __, day in find_dates(cell.casefold()))
    return parse.document_date(cell, serial=True) or max(days, default=None)


def is_blank(cell: str) -> bool:
    """Return whether a cell of a date column is empty or has a placeholder such as a dash."""
    plain = " ".join(cell.casefold().split()).rstrip(".")
    return _BLANK.fullmatch(plain) is not None and _MARKS.isdisjoint(plain)


def states_no_date(cell: str) -> bool:
    """Return whether a date cell is blank or says that there is no such date, as with «бессрочно»."""
    plain = " ".join(cell.casefold().split())
    return is_blank(cell) or re.fullmatch(rf"(?:{NO_END})[^\d?]*", plain) is not None
