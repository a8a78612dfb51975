"""Remembers the shapes that both systems show, and which fields are held because one has changed."""

from __future__ import annotations

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.mapping.drift.classify import sections_of
from medmost.mapping.drift.profile import Profile
from medmost.mapping.language import KindRule

Where = tuple[Side, str]
"""A kind at a system."""
ASKS_SECONDS = 30.0
"""The same question is not asked more often."""


class SchemaWatch:
    """Lives as long as its process; what has to be remembered for longer stands in the state."""

    def __init__(self) -> None:
        self.profiles: dict[Where, Profile] = {}
        self.kept_at: dict[Where, float] = {}
        self.held: dict[Where, frozenset[str]] = {}
        self.lacking: dict[tuple[Side, str, str], set[str]] = {}  # refs in a row that did not show a field
        # refs that keep a field that was never missed before
        self.doubts: dict[tuple[Side, str, str], set[str]] = {}
        self.unfit: dict[tuple[Side, str, str], set[str]] = {}  # refs in a row whose value did not fit
        self.back: dict[tuple[Side, str, str], set[str]] = {}  # refs in a row that show a held field again
        self.questions: dict[
            tuple[Side, str, str], frozenset[str]
        ] = {}  # refs to be read for a field (sync.records.patient_links)
        self.asked_at: dict[tuple[Side, str, str], float] = {}
        self.to_read: set[Side] = set()  # where single records are still to be read
        self._sections: dict[Where, tuple[str, ...]] = {}
        self._kinds: dict[tuple[str, frozenset[str], frozenset[str]], Kind] = {}

    def calm(self, where: Where) -> bool:
        """Tells whether no field of this kind at this system is held, missed or asked for.

        Values that do not fit are no reason to look at every record: a sample shows whether they are many.
        """
        runs = (self.lacking, self.doubts, self.back, self.questions)
        return not self.held.get(where) and not any(name[:2] == where for run in runs for name in run)

    def hold(self, where: Where, field: str) -> None:
        self.held[where] = self.held.get(where, frozenset()) | {field}

    def kept(self, where: Where, ref: str | None) -> frozenset[str]:
        """Fields that this one record keeps, because nobody can tell yet why it does not show them."""
        if not self.doubts or ref is None:
            return frozenset()
        return frozenset(name[2] for name, refs in self.doubts.items() if name[:2] == where and ref in refs)

    def ask(self, where: Where, field: str, refs: frozenset[str], now: float) -> None:
        """Has records read that tell what became of a field: these, or any that had it."""
        name: tuple[Side, str, str] = (*where, field)
        if now - self.asked_at.get(name, 0.0) >= ASKS_SECONDS:
            self.asked_at[name] = now
            self.questions[name] = refs
            self.to_read.add(where[0])

    def let_go(self, where: Where, field: str) -> None:
        left = self.held.get(where, frozenset()) - {field}
        self.held.pop(where, None)
        if left:
            self.held[where] = left

    def sections(self, where: Where, rule: KindRule) -> tuple[str, ...]:
        """Where its records go deeper, by the mapping."""
        if where not in self._sections:
            self._sections[where] = sections_of(rule, where[0])
        return self._sections[where]

    def carried(self, kind: Kind) -> Kind:
        """The kind as it is at work: a held field is nobody's to carry, as one that a single side has."""
        held = {side: self.held.get((side, kind.name), frozenset()) for side in Side}
        if not any(held.values()):
            return kind
        name = (kind.name, held[Side.GOSUSLUGI], held[Side.EMIAS])
        if name not in self._kinds:
            fields = tuple(
                next(
                    (msgspec.structs.replace(field, only=side) for side in Side if field.name in held[side]),
                    field,
                )
                for field in kind.fields
            )
            self._kinds[name] = msgspec.structs.replace(kind, fields=fields)
        return self._kinds[name]
