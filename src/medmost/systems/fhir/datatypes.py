"""Typed access to the FHIR R4 data types. Malformed input raises `UnreadableError` with the member's path."""

import calendar
import re
from collections.abc import Iterator, Mapping
from datetime import datetime
from decimal import Decimal
from typing import Any

from medmost.domain.record import Doc
from medmost.domain.values.moscow_time import MOSCOW

_PARTIAL_DATE = re.compile(r"\d{4}(-(0[1-9]|1[0-2]))?", re.ASCII)
_LONG_FRACTION = re.compile(r"(\.\d{6})\d+", re.ASCII)
DATE_LENGTH = len("2026-01-31")


class UnreadableError(ValueError):
    """A member that cannot be interpreted without guessing. The record is held for review."""

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self.path = path


def elements(parent: Doc, name: str) -> list[Doc]:
    """Return the elements of a repeating member."""
    value = parent.get(name)
    if value is None:
        return []
    if not isinstance(value, list) or not all(isinstance(element, dict) for element in value):
        raise UnreadableError(name)
    return value


def element(parent: Doc, name: str) -> Doc:
    """Return a complex member, or an empty dictionary if it is absent."""
    value = parent.get(name)
    if value is not None and not isinstance(value, dict):
        raise UnreadableError(name)
    return {} if value is None else value


def string(parent: Doc, name: str) -> str:
    """Return a string member without surrounding whitespace, or "" if it is absent."""
    value = parent.get(name)
    if value is not None and not isinstance(value, str):
        raise UnreadableError(name)
    return (value or "").strip()


def strings(parent: Doc, name: str) -> list[str]:
    """Return the non-empty values of a repeating string member."""
    value = parent.get(name) or []
    values = [value] if isinstance(value, str) else value
    if not isinstance(values, list) or not all(isinstance(text, str | None) for text in values):
        raise UnreadableError(name)
    return [text.strip() for text in values if text and text.strip()]


def descendants(value: Any, path: str = "") -> Iterator[tuple[str, Doc]]:
    """Yield every object in a JSON value with its path, parents first."""
    if isinstance(value, dict):
        yield path, value
        for name, member in list(value.items()):
            if isinstance(member, (dict, list)):  # a union would be built for every member
                yield from descendants(member, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for index, member in enumerate(value):
            yield from descendants(member, f"{path}[{index}]")


def copied(value: Any) -> Any:
    """Return a deep copy of a JSON value."""
    if isinstance(value, dict):
        return {name: copied(member) for name, member in value.items()}
    return [copied(member) for member in value] if isinstance(value, list) else value


# ---------------------------------------------------------------- concepts
def label(concept: Doc) -> str:
    """Return the human-readable text of a CodeableConcept, or "" if it only has codes."""
    codings = sorted(elements(concept, "coding"), key=lambda coding: not coding.get("userSelected"))
    return string(concept, "text") or next(filter(None, (string(c, "display") for c in codings)), "")


def required_label(concept: Doc, path: str) -> str:
    """Return the text of a concept that must not be lost. A bare code means nothing to a patient."""
    text = label(concept)
    if not text:
        raise UnreadableError(path)
    return text


def codes(concept: Doc) -> list[tuple[str, str]]:
    """Return the system and code of each coding."""
    return [(string(coding, "system"), str(coding.get("code", ""))) for coding in elements(concept, "coding")]


def fill_text(concept: Doc) -> None:
    """Set the `text` of a CodeableConcept from its codings if it has none."""
    if text := label(concept):
        concept["text"] = text


# ---------------------------------------------------------------- numbers
def number_text(value: Any, path: str) -> str:
    """Return a decimal without an exponent."""
    if isinstance(value, str) and value.strip():
        return value.strip()
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise UnreadableError(path)
    return format(Decimal(str(value)), "f")


def unit_of(quantity: Doc) -> str:
    """Return the unit of a Quantity. The UCUM code "1" means that there is none.

    Any other number is an unresolved dictionary code, and a value without its unit could be misread.
    """
    code = string(quantity, "code")
    is_russian = "1.2.643." in string(quantity, "system")
    unit = string(quantity, "unit") or code
    if unit == code == "1" and not is_russian:
        return string(quantity, "unit")
    if unit == code and code.isdigit():
        raise UnreadableError("valueQuantity.code")
    return unit


def amount_text(quantity: Doc, path: str) -> str:
    """Return the value of a Quantity with its comparator, such as "<20"."""
    comparator = string(quantity, "comparator")
    if comparator not in ("", "<", "<=", ">=", ">"):
        raise UnreadableError(f"{path}.comparator")
    return comparator + number_text(quantity.get("value"), f"{path}.value")


def quantity_text(quantity: Doc, path: str) -> str:
    return f"{amount_text(quantity, path)} {unit_of(quantity)}".strip()


def range_text(bounds: Doc, path: str) -> str:
    """Return a Range in words, with the unit of each bound, or "" if it has no bounds."""
    return " ".join(
        f"{prefix} {quantity_text(element(bounds, name), f'{path}.{name}')}"
        for prefix, name in (("от", "low"), ("до", "high"))
        if element(bounds, name)
    )


# ---------------------------------------------------------------- dates and periods
def instant(text: Any) -> datetime | None:
    """Parse a dateTime that has a time. Return None for anything else."""
    if not isinstance(text, str) or len(text) <= DATE_LENGTH:
        return None
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return moment if moment.tzinfo is not None else moment.replace(tzinfo=MOSCOW)


def is_partial(text: str) -> bool:
    """Return whether a date has only a year, or a year and a month."""
    return _PARTIAL_DATE.fullmatch(text) is not None


def trim_fractions(parent: Doc, *names: str) -> None:
    """Truncate these times to microseconds. R4 allows any number of digits."""
    for name in names:
        if text := string(parent, name):
            parent[name] = _LONG_FRACTION.sub(r"\1", text)


def day_of(text: str) -> str:
    """Return the Moscow date of a dateTime. A date of any precision is returned unchanged."""
    moment = instant(text)
    try:
        return text if moment is None else moment.astimezone(MOSCOW).date().isoformat()
    except OverflowError:  # 9999-12-31T23:59:59Z, which some servers use for "no end"
        return text[:DATE_LENGTH]


def local_day(text: str) -> str:
    """Return the date at the place of an event. UTC does not reveal the place, so it is read as Moscow."""
    moment = instant(text)
    return text[:DATE_LENGTH] if moment is not None and moment.utcoffset() else day_of(text)


def date_text(text: str) -> str:
    """Format a dateTime for a Russian reader, with the precision that it has."""
    moment = instant(text)
    if moment is not None:
        return moment.astimezone(MOSCOW).strftime("%d.%m.%Y %H:%M")
    return ".".join(reversed(text.split("-")))


def period_days(period: Doc) -> dict[str, str]:
    """Return the first and last day of a Period. A partial date includes its entire year or month."""
    start = day_of(string(period, "start"))
    end = day_of(string(period, "end"))
    if is_partial(start):
        start = f"{start}-01-01"[:DATE_LENGTH]
    if is_partial(end):
        year = int(end[:4])
        month = int(end[5:] or 12)
        end = f"{end[:4]}-{month:02}-{calendar.monthrange(year, month)[1]}"
    return {name: day for name, day in (("start", start), ("end", end)) if day}


def has_ended(entry: Doc, today: str) -> bool:
    """Return whether a name, identifier, address or contact point is no longer in use."""
    end = period_days(element(entry, "period")).get("end", today)
    return entry.get("use") in ("old", "maiden") or end < today


def by_preference(entries: list[Doc], uses: Mapping[str, int], today: str) -> list[Doc]:
    """Sort entries: current ones first, then by `rank`, by `use` and by the most recent start.

    `uses` gives the order of the `use` codes, with "" for an entry without one.
    """

    def start(entry: Doc) -> str:
        return period_days(element(entry, "period")).get("start", "")

    def preference(entry: Doc) -> tuple[bool, bool, float, int]:
        rank = entry.get("rank")
        return (
            has_ended(entry, today),
            start(entry) > today,
            rank if isinstance(rank, int) else float("inf"),
            uses.get(string(entry, "use"), len(uses)),
        )

    return sorted(sorted(entries, key=start, reverse=True), key=preference)
