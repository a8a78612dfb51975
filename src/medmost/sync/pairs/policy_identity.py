"""Reads from a stored policy who it describes."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from medmost.domain.identity import ATTRIBUTES, Person, person_of
from medmost.domain.kinds import POLICY
from medmost.domain.record import Fields, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context

_DEATH_FIELDS: Final = ("deceased", "death_date")
"""Fields that a deployment can add to the policy mapping."""
_DEATH_MEMBERS: Final = ("deceasedBoolean", "deceasedDateTime", "deathDate", "Дата смерти")
"""Members of a system's own record that report a death, whether or not they are mapped."""
_MENTIONS_DEATH: Final = re.compile("|".join(_DEATH_MEMBERS).encode())
_NOT_REPORTED: Final = (None, False, "", "false", "0001-01-01", "1900-01-01", "9999-12-31")


class PolicySnapshot(NamedTuple):
    """Everything about a policy that a link depends on. The link is reviewed if the snapshot changes."""

    number: bytes | None
    emias: tuple[object, ...] | None
    gosuslugi: tuple[object, ...] | None
    hold: Hold | None
    deleted: bool
    deceased: bool

    def numbers(self) -> set[str]:
        """Return the numbers that the two systems show."""
        copies = (values for values in (self.emias, self.gosuslugi) if values is not None)
        return {str(number) for values in copies if (number := values[ATTRIBUTES.index("policy_number")])}

    def person(self) -> Person | None:
        values = self.emias or self.gosuslugi
        return None if values is None else person_of(dict(zip(ATTRIBUTES, values, strict=True)))


def snapshot(context: Context, row: PairRow) -> PolicySnapshot:
    emias, gosuslugi = (_fields(context, row, side) for side in (Side.EMIAS, Side.GOSUSLUGI))
    at_emias = None if emias is None else tuple(map(emias.get, ATTRIBUTES))
    # Creating an identical copy in Gosuslugi is not a change.
    at_gosuslugi = at_emias if gosuslugi is None else tuple(map(gosuslugi.get, ATTRIBUTES))
    return PolicySnapshot(
        row.patient_index, at_emias, at_gosuslugi, row.pair.hold, is_deleted(row), reports_death(row)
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
