"""What is synchronised: kinds and their fields, as loaded from ``mapping/kinds/*.yaml``."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Any, Final

import msgspec

from medmost.domain.record import Fields, Side
from medmost.domain.values.normalize import amount, with_amounts

SHIPPED = ("organization", "policy", "schedule", "slot", "visit", "result", "vaccination", "request")
"""The kinds that medmost brings along, in the order they are listed;
a deployment may add its own by a file.
"""


ENTERED_TWICE = ("policy", "visit", "request")
"""Kinds that people enter at both sides: they are tried in double entry, the others in shadow."""


class Owner(StrEnum):
    """Who decides when both sides changed a field, or differ at first meeting."""

    GOSUSLUGI = "gosuslugi"
    EMIAS = "emias"
    LATEST = "latest"
    PERSON = "person"


class Style(StrEnum):
    REPLACE = "replace"
    FORWARD = "forward"  # a state that only moves along `order`
    FOLLOWS = "follows"  # goes with the side whose `leader` field won (cancel_reason follows status)
    GROW = "grow"  # a list that only gains rows


class Field(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    owner: Owner = Owner.EMIAS
    style: Style = Style.REPLACE
    order: dict[str, tuple[str, ...]] = {}  # FORWARD: state -> states that may follow it, at any distance
    leader: str | None = None  # FOLLOWS: the field it follows
    row_key: tuple[str, ...] = ()  # GROW: fields that make two rows the same, besides id and origin_id
    only: Side | None = None  # the field exists at one side only and is never carried
    # one-way field of a two-way kind: its value there rules, the other side is put right
    source: Side | None = None
    # values that may be numbers or words: the field's own name, or names in its rows
    amounts: tuple[str, ...] = ()

    def same(self, one: Any, other: Any) -> bool:
        """Do two values say the same to a person? A number does so with or without zeros at its end."""
        return bool(one == other) or (bool(self.amounts) and self.comparable(one) == self.comparable(other))

    def comparable(self, value: Any) -> Any:
        """The value with its numbers in one form (values.amount)."""
        if not self.amounts:
            return value
        return with_amounts(value, self.amounts) if isinstance(value, list) else amount(value)


_ROW: Final = re.compile(r"\[\d+\]")


class Kind(msgspec.Struct, frozen=True, kw_only=True):
    """One kind of objects (policy, visit, …). `source` names the only side that is read for one-way kinds."""

    name: str
    collection: str  # plural, as in URLs
    title_ru: str
    title_en: str
    fields: tuple[Field, ...]
    key: tuple[str, ...]
    source: Side | None = None  # one-way kinds: the side whose records rule
    creates: tuple[Side, ...] = (Side.GOSUSLUGI, Side.EMIAS)  # sides where we may create a record
    asks: tuple[Side, ...] = ()  # sides that ask for records by themselves: nothing is created there unasked
    ours: tuple[Side, ...] = ()  # sides where nobody but medmost writes
    channel: str = "exchange"  # by which records reach Gosuslugi (`systems.channels`)
    personal: bool = False  # crosses only for linked policies
    patient: str | None = None  # the field that names the patient's policy
    clinical: bool = False  # an open conflict holds the whole record, not only its field
    parents: dict[str, str] = {}  # field -> kind that must have landed before
    # field -> values with which a record gives up its natural key
    releases_key: dict[str, tuple[str, ...]] = {}
    # field -> values that end a record: where both sides changed, they win
    final: dict[str, tuple[str, ...]] = {}
    moved_from: str | None = None  # wire member by which a moved record names the one it takes the place of
    moved_to: str | None = None  # wire member by which the former record names its successor
    expires: str | None = None  # the field whose passing lets us forget the record (slots)
    refusal: dict[str, dict[str, str | None]] = {}
    """A refusal's meaning, or a system's own code -> fields written back to the source
    (None: its own words).
    """
    refusal_at: dict[str, Side] = {}
    """The system whose refusal that is; where none is named, either's."""

    titles: dict[str, tuple[str, str]] = {}
    """A field, or a row's field as `list.field`, in Russian and English."""

    def title_of(self, place: str, lang: str) -> str:
        """How people call a field; `history[0].at` is a field of a row. What has no title keeps its name."""
        name, place_in_english = _ROW.sub("", place), lang == "en"
        names = [name] if "." not in name else [name.partition(".")[0], name]
        return (
            ": ".join(self.titles[one][place_in_english] for one in names)
            if names[-1] in self.titles
            else place
        )

    def answer_to(self, side: Side, said: str, means: str | None) -> dict[str, str | None] | None:
        """Returns the fields that a refusal by `side` writes back to the source; None where it writes none.

        A system's own code is more exact than its meaning, so it is looked for first.
        """
        for name in (said, means):
            if name is not None and name in self.refusal and self.refusal_at.get(name, side) is side:
                return self.refusal[name]
        return None

    def field(self, name: str) -> Field:
        return next(field for field in self.fields if field.name == name)

    def key_of(self, fields: Fields) -> str | None:
        """The natural key as one string, or None where a part of it is missing."""
        if len(self.key) == 1:
            value = fields.get(self.key[0])
            return None if value is None or value == "" else str(value)
        parts = [fields.get(name) for name in self.key]
        return None if None in parts or "" in parts else "\x1f".join(map(str, parts))

    def hour_of(self, fields: Fields) -> str | None:
        """The natural key without its patient, of kinds that give it up:
        a doctor's hour, which one visit may have.
        """
        parts = [fields.get(name) for name in self.key if name != self.patient]
        if not self.releases_key or None in parts or "" in parts:
            return None
        return "\x1f".join(map(str, parts))

    def masked_key(self, fields: Fields) -> str:
        """The natural key as people may see it: ``77******0013`` where it names a person, else whole."""
        parts = [str(fields.get(name) or "") for name in self.key]
        if not self.personal and self.name != "policy":
            return " ".join(part for part in parts if part)
        return f"{parts[0][:2]}******{parts[0][-4:]}" if len(parts[0]) > 8 else "*" * len(parts[0])

    def key_released(self, fields: Fields | None) -> bool:
        """Tells whether a record has given up its natural key, as a cancelled visit leaves its hour.

        What is not known counts as keeping it.
        """
        if fields is None or not self.releases_key:
            return False
        return any(fields.get(name) in values for name, values in self.releases_key.items())

    @property
    def judges_by_time(self) -> bool:
        """Does the later change win in one of its fields?"""
        return any(field.owner is Owner.LATEST for field in self.fields)

    def is_fresh(self, fields: Fields) -> bool:
        """Is the record's forward-only state one that nothing leads to (a visit just booked)?"""
        for field in self.fields:
            if field.style is Style.FORWARD:
                reached = {state for states in field.order.values() for state in states}
                return fields.get(field.name) not in reached
        return True
