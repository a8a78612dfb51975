"""In-memory state for schema drift detection: the learned schemas and the held fields."""

from __future__ import annotations

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.record import Fields, Reading, Side
from medmost.mapping.drift.classify import sections_of
from medmost.mapping.drift.lost_values import ROWS, lost_member
from medmost.mapping.drift.profile import SchemaLearner
from medmost.mapping.language import KindRule
from medmost.store.records.pairs import PairRow

SideKind = tuple[Side, str]
"""A system and the name of a kind."""
SAMPLE_INTERVAL_SECONDS = 30.0
"""Minimum interval in seconds between two samples of the same field."""


class SchemaWatch:
    """The schema drift state of one process. State that must survive a restart is in the database."""

    def __init__(self) -> None:
        self.profiles: dict[SideKind, SchemaLearner] = {}
        self.saved_at: dict[SideKind, float] = {}
        self.held: dict[SideKind, frozenset[str]] = {}
        self.missing_refs: dict[tuple[Side, str, str], set[str]] = {}  # consecutive refs without the field
        # Refs that retain the last value of a field that was never missing before.
        self.suspect_refs: dict[tuple[Side, str, str], set[str]] = {}
        # The suspect refs by field, as this process last saved or restored them.
        self.saved_suspects: dict[SideKind, dict[str, set[str]]] = {}
        # The path that those records lost without a new version. It can name a member of a row.
        self.unedited_paths: dict[tuple[Side, str, str], str] = {}
        # Consecutive refs with an invalid value.
        self.invalid_refs: dict[tuple[Side, str, str], set[str]] = {}
        # consecutive refs in which a held field is back
        self.returned_refs: dict[tuple[Side, str, str], set[str]] = {}
        # Refs to read in order to check a field, until it is decided (`sync.rereads.field_probes`).
        self.sample_requests: dict[tuple[Side, str, str], frozenset[str]] = {}
        self.sampled_at: dict[tuple[Side, str, str], float] = {}
        self.to_read: set[Side] = set()  # systems with pending reads of individual records
        self._sections: dict[SideKind, tuple[str, ...]] = {}
        self._kinds: dict[tuple[str, frozenset[str], frozenset[str]], Kind] = {}

    def is_stable(self, side_kind: SideKind) -> bool:
        """Return whether no field of this kind and system is held, missing or being sampled.

        Invalid values are ignored. They do not justify checking every record, because a sample reveals
        whether they are common.
        """
        trackers = (self.missing_refs, self.suspect_refs, self.returned_refs, self.sample_requests)
        return not self.held.get(side_kind) and not any(
            key[:2] == side_kind for tracker in trackers for key in tracker
        )

    def hold(self, side_kind: SideKind, field: str) -> None:
        """Mark a field as held."""
        self.held[side_kind] = self.held.get(side_kind, frozenset()) | {field}

    def retained_fields(self, side_kind: SideKind, ref: str | None) -> frozenset[str]:
        """Return the fields that retain their last value in this record until their absence is explained."""
        if not self.suspect_refs or ref is None:
            return frozenset()
        return frozenset(
            key[2] for key, refs in self.suspect_refs.items() if key[:2] == side_kind and ref in refs
        )

    def lost_row_member(self, key: tuple[Side, str, str]) -> str | None:
        """Return the path of the row member that is in question, or None if it is the entire field."""
        path = self.unedited_paths.get(key, "")
        return path if ROWS in path else None

    def request_sample(self, side_kind: SideKind, field: str, refs: frozenset[str], now: float) -> None:
        """Schedule reads to determine what happened to a field.

        The records in `refs` are read. If `refs` is empty, any records that had the field are sampled.
        """
        key: tuple[Side, str, str] = (*side_kind, field)
        self.sample_requests[key] = refs
        if self.is_sample_due(key, now):
            self.to_read.add(side_kind[0])

    def is_sample_due(self, key: tuple[Side, str, str], now: float) -> bool:
        """Return whether the field may be sampled again. A clock that was set back does not delay it."""
        return not 0 <= now - self.sampled_at.get(key, 0.0) < SAMPLE_INTERVAL_SECONDS

    def has_due_sample(self, side: Side, now: float) -> bool:
        return any(key[0] is side and self.is_sample_due(key, now) for key in self.sample_requests)

    def needs_sample(self, key: tuple[Side, str, str]) -> bool:
        """Return whether a request is still open.

        Named records are read to end a hold. Other records are sampled to decide whether to start one.
        """
        is_held = key[2] in self.held.get(key[:2], ())
        if self.sample_requests.get(key):
            return is_held
        return key in self.sample_requests and bool(self.suspect_refs.get(key)) and not is_held

    def release(self, side_kind: SideKind, field: str) -> None:
        """Release the hold on a field."""
        remaining = self.held.get(side_kind, frozenset()) - {field}
        self.held.pop(side_kind, None)
        if remaining:
            self.held[side_kind] = remaining

    def sections(self, side_kind: SideKind, rule: KindRule) -> tuple[str, ...]:
        """Return the nested sections of the kind's documents, according to the mapping."""
        if side_kind not in self._sections:
            self._sections[side_kind] = sections_of(rule, side_kind[0])
        return self._sections[side_kind]

    def without_held_fields(self, kind: Kind) -> Kind:
        """Return the kind with its held fields marked as one-sided, so that they are not propagated."""
        held = {side: self.held.get((side, kind.name), frozenset()) for side in Side}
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
        retained = self.retained_fields(side_kind, state.ref) - set(state.omitted_fields)
        if state.sent is not None:
            retained -= state.sent.fields.keys()  # medmost's own write may have cleared these fields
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
        return Reading(fields, problems, reading.gaps, reading.restricted)
