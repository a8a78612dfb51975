"""Recognizes the headers of columns that state a term, such as «Срок, лет» or «Действителен до»."""

import re
from typing import Final, NamedTuple

from medmost.domain.values import parse

_TERM: Final = re.compile(
    r"сроки?|сроком|действ\w+|годен|окончани[ея]|истечени[ея]|истекает|конец|до|продолжительность|длительность"
    r"|term|duration|valid(?:ity)?|expir\w+|until|end"
)
_CONSENT: Final = re.compile(r"согласи[ея]|согл|идс|бланка?|consent")
_FILLER: Final = re.compile(
    r"дата|период|срока|по|в|на|с|какой|какого|числа|дано|выдано|документа?|кол|во|количество|дд|мм|гггг"
    r"|date|period|of|in|to|till|through"
)
_UNITS: Final = {
    "лет": re.compile(r"лет|год(?:а|ы|ах|ов)?|г|years?"),
    "мес": re.compile(r"мес|месяц\w*|months?"),
    "дней": re.compile(r"дн(?:и|ей|ях)?|days?"),
}
_START: Final = re.compile(r"действ\w+ с$")
_POLICY: Final = re.compile(r"полис|\bомс\b|паспорт|policy", re.IGNORECASE)


class TermColumn(NamedTuple):
    position: int
    header: str
    unit: str
    """The unit of a cell that has only a number, or an empty string."""
    is_ambiguous: bool
    """The header can also refer to the policy."""

    def text(self, cells: list[str]) -> str:
        text = cells[self.position].strip() if self.position < len(cells) else ""
        number = parse.plain_number(text)
        is_count = self.unit and re.fullmatch(r"(?!0$)\d{1,3}(?:[.,]5)?", number)
        return f"{number} {self.unit}" if is_count else text


def names_other_document(header: str) -> bool:
    return _POLICY.search(header) is not None and "соглас" not in header.casefold()


def term_column(position: int, header: str) -> TermColumn | None:
    """Return the column if its header consists of words about a term, and names no other subject."""
    words = re.findall(r"[^\W\d_]+", header.casefold())
    unit = next((unit for unit, pattern in _UNITS.items() if any(map(pattern.fullmatch, words))), "")
    known = (_TERM, _CONSENT, _FILLER, *_UNITS.values())
    is_term = any(map(_TERM.fullmatch, words)) and not _START.search(" ".join(words))
    if not is_term or not all(any(pattern.fullmatch(word) for pattern in known) for word in words):
        return None
    if all(word.startswith(("действ", "valid")) or _CONSENT.fullmatch(word) for word in words):
        return None  # «Согласие действует» has yes or no
    is_consents = bool(unit) or any(map(_CONSENT.fullmatch, words)) or words in (["срок"], ["term"])
    return TermColumn(position, header.strip(), unit, is_ambiguous=not is_consents)
