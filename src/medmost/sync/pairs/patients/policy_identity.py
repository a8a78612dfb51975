"""Reads from a stored policy who it describes."""

import re
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from medmost.domain.patients.identity import ATTRIBUTES, Person, person_of
from medmost.domain.record import BOTH, POLICY, Fields, Observation, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context

_DEATH_FIELDS: Final = ("deceased", "death_date")
"""Fields that a deployment can add to the policy mapping."""
_DEATH_MEMBERS: Final = ("deceasedBoolean", "deceasedDateTime", "deathDate", "Дата смерти")
"""Members of a system's own record that report a death, whether or not they are mapped."""
_MENTIONS_DEATH: Final = re.compile("|".join(_DEATH_MEMBERS).encode())
_NOT_REPORTED: Final = (None, False, "", "false", "0001-01-01", "1900-01-01", "9999-12-31")


@dataclass(slots=True)
class Card:
    """The identifying values of one version of a policy. Two versions with the same values are equal."""

    values: tuple[object, ...]
    ref: str | None = field(compare=False)
    version: int = field(compare=False)
    modified_ms: int | None = field(compare=False)

    @classmethod
    def of(cls, fields: Fields, source: SideState | Observation) -> Card:
        return cls(tuple(map(fields.get, ATTRIBUTES)), source.ref, source.version, source.modified_ms)

    @property
    def person(self) -> Person:
        return person_of(dict(zip(ATTRIBUTES, self.values, strict=True)))


class PolicySnapshot(NamedTuple):
    """Everything about a policy that links and the number history depend on."""

    number: bytes | None
    cards: dict[Side, Card]
    unstored_versions: dict[Side, int]
    hold: Hold | None
    deleted: bool
    deceased: bool

    def person(self) -> Person | None:
        card = self.cards.get(Side.EMIAS) or self.cards.get(Side.GOSUSLUGI)
        return None if card is None else card.person

    def is_copy_of(self, before: PolicySnapshot) -> bool:
        """Return whether the only change is that Gosuslugi has received an identical copy."""
        card = before.cards.get(Side.EMIAS)
        return card is not None and self == before._replace(cards={Side.GOSUSLUGI: card} | before.cards)


def snapshot(context: Context, row: PairRow) -> PolicySnapshot:
    cards = {}
    unstored_versions = {}
    for side in BOTH:
        state = row.pair.side(side)
        if fields := _fields(context, row, side) or (state.is_unread and state.baseline):
            cards[side] = Card.of(fields, state)
        if state.unstored_version >= 0:
            unstored_versions[side] = state.unstored_version
    return PolicySnapshot(
        row.patient_index, cards, unstored_versions, row.pair.hold, is_deleted(row), reports_death(row)
    )


def person_at(context: Context, row: PairRow, side: Side) -> Person | None:
    """Return the person that one system describes, or None if it has no such record."""
    fields = _fields(context, row, side)
    return None if fields is None else person_of(fields)


def person_on(context: Context, row: PairRow) -> Person | None:
    """Return the person on a policy, preferring EMIAS. For a deleted policy, use its last baseline."""
    baseline = row.pair.emias.baseline or row.pair.gosuslugi.baseline
    return (
        person_at(context, row, Side.EMIAS)
        or person_at(context, row, Side.GOSUSLUGI)
        or (person_of(baseline) if baseline else None)
    )


def is_deleted(row: PairRow) -> bool:
    return row.pair.closed or row.pair.emias.presence == Presence.GONE


def reports_death(row: PairRow) -> bool:
    return _reports_death(row.pair.emias) or _reports_death(row.pair.gosuslugi)


def _reports_death(state: SideState) -> bool:
    if state.current is not None and any(
        state.current.get(name) not in _NOT_REPORTED for name in _DEATH_FIELDS
    ):
        return True
    if _MENTIONS_DEATH.search(state.packed_doc) is None:  # avoids unpacking the document
        return False
    doc = state.doc or {}
    return any(doc.get(name) not in _NOT_REPORTED for name in _DEATH_MEMBERS)


def _fields(context: Context, row: PairRow, side: Side) -> Fields | None:
    """Return the fields of one side. An invalid record still identifies a person by its valid fields."""
    state = row.pair.side(side)
    if state.problems and (doc := state.doc) is not None:
        return context.mappings[POLICY].read(side, doc).fields
    return state.current
