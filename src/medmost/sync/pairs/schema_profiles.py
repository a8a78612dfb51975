"""In-memory state for schema drift detection: the learned schemas and the held fields."""

import math
from collections import defaultdict
from collections.abc import Mapping
from enum import Enum, auto

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Fields, Reading, Side
from medmost.mapping.drift.classify import sections_of
from medmost.mapping.drift.lost_values import lost_member
from medmost.mapping.drift.profile import SchemaLearner
from medmost.mapping.language import KindRule
from medmost.store.controls.hold_scopes import HoldScope
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic

SideKind = tuple[Side, str]
"""A system and the name of a kind."""


class Evidence(Enum):
    """What consecutive records can show about a field."""

    INVALID = auto()
    OMITTED = auto()  # although it is required
    RETURNED = auto()  # while it is held


class FieldEvidence:
    """The current runs of distinct records that show the same about one field."""

    def __init__(self) -> None:
        self.runs: dict[Evidence, dict[str, str]] = {}  # the clinic of each record, by its ID
        # When each clinic's records were first read without a valid value (`sync.drift.hold_scopes`).
        self.lacking: defaultdict[str, dict[str, float]] = defaultdict(dict)
        self.is_in_sample = False  # see `sync.rereads.field_probes`
        self.probed_at = -math.inf  # see `sync.rereads.hold_probes`

    def extend(self, evidence: Evidence, records: Mapping[str, str]) -> dict[str, str]:
        """Add records to a run, and return all of its records."""
        run = self.runs.setdefault(evidence, {})
        run.update(records)
        return run

    def interrupt(self, evidence: Evidence) -> None:
        self.runs.pop(evidence, None)


class SchemaWatch:
    """The schema drift state of one process. State that must survive a restart is in the database."""

    def __init__(self) -> None:
        self.profiles: dict[SideKind, SchemaLearner] = {}
        self.saved_at: dict[SideKind, float] = {}
        self.held: dict[SideKind, frozenset[str]] = {}
        self.scopes: dict[FieldKey, HoldScope] = {}
        self.evidence: defaultdict[FieldKey, FieldEvidence] = defaultdict(FieldEvidence)
        self.to_read: set[Side] = set()  # systems with pending reads of individual records
        self._sections: dict[SideKind, tuple[str, ...]] = {}
        self._kinds: dict[tuple[str, frozenset[str], frozenset[str]], Kind] = {}

    def is_stable(self, side_kind: SideKind) -> bool:
        """Return whether a sample of the unchanged records is enough, because no field is held."""
        return not self.held.get(side_kind)

    def scope(self, key: FieldKey) -> HoldScope:
        """Return the clinics of a hold. Until they are known, it covers all."""
        return self.scopes.get(key, HoldScope())

    def held_at(self, side_kind: SideKind, clinic: str) -> frozenset[str]:
        """Return the held fields whose holds cover a clinic."""
        names = self.held.get(side_kind, ())
        return frozenset(name for name in names if self.scope(FieldKey(*side_kind, name)).covers(clinic))

    def hold(self, side_kind: SideKind, field: str) -> None:
        """Mark a field as held."""
        self.held[side_kind] = self.held.get(side_kind, frozenset()) | {field}

    def release(self, side_kind: SideKind, field: str) -> None:
        """Release the hold on a field."""
        self.evidence.pop(FieldKey(*side_kind, field), None)
        self.scopes.pop(FieldKey(*side_kind, field), None)
        remaining = self.held.get(side_kind, frozenset()) - {field}
        self.held.pop(side_kind, None)
        if remaining:
            self.held[side_kind] = remaining

    def sections(self, side_kind: SideKind, rule: KindRule) -> tuple[str, ...]:
        """Return the nested sections of the kind's documents, according to the mapping."""
        if side_kind not in self._sections:
            self._sections[side_kind] = sections_of(rule, side_kind[0])
        return self._sections[side_kind]

    def without_held_fields(self, kind: Kind, clinic: str = "") -> Kind:
        """Return the kind with a clinic's held fields marked as one-sided, which stops their propagation."""
        held = {side: self.held_at((side, kind.name), clinic) for side in Side}
        if not any(held.values()):
            return kind
        cache_key = (kind.name, held[Side.GOSUSLUGI], held[Side.EMIAS])
        if cache_key not in self._kinds:
            fields = tuple(
                next(
                    (msgspec.structs.replace(field, only=side) for side in Side if field.name in held[side]),
                    field,
                )
                for field in kind.fields
            )
            self._kinds[cache_key] = msgspec.structs.replace(kind, fields=fields)
        return self._kinds[cache_key]

    def with_held_values(
        self, side_kind: SideKind, reading: Reading, row: PairRow, stated: Fields | None = None
    ) -> Reading:
        """Return a reading in which missing or invalid held fields have their last known values.

        `stated` contains the fields without those that have only medmost's own text.
        """
        held = self.held.get(side_kind, frozenset())
        state = row.pair.side(side_kind[0])
        # For fields in `omitted_fields`, accept the new reading even if it has no value.
        retained = row.pair.drift.retained_fields(side_kind[0]) - set(state.omitted_fields)
        if state.sent is not None:
            retained -= state.sent.fields.keys()  # medmost's own write may have cleared these fields
            held -= state.sent.fields.keys() - self.held_at(side_kind, owning_clinic(row.pair))
        if not held and not retained:
            return reading
        last_known = state.current or state.baseline or {}
        invalid = {problem.field.split("[")[0] for problem in reading.problems}

        def is_missing(name: str) -> bool:
            return lost_member(last_known.get(name), (stated or reading.fields).get(name)) is not None

        lost = {
            name
            for name in held
            if name in last_known
            and (reading.fields.get(name) is None or name in invalid or is_missing(name))
        }
        lost |= {name for name in retained - invalid if is_missing(name)}
        if not lost:
            return reading
        problems = tuple(problem for problem in reading.problems if problem.field.split("[")[0] not in lost)
        fields = reading.fields | {name: last_known[name] for name in lost}
        return Reading(fields, problems, reading.gaps, reading.restricted, doubts=reading.doubts)
