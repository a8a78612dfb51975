"""The learned schema of a system's records: their paths and the types of their values.

The keys of every record are compared with the known signatures, which takes one traversal. Types are checked
in one record out of sixteen and in records that fail validation.
"""

from collections import Counter
from collections.abc import Hashable, Sequence

import msgspec

from medmost.domain.record import Doc
from medmost.mapping.drift.cleared_fields import ClearedCounts

NULL = "null"
MAX_SIGNATURES = 4096
"""The maximum number of cached signatures. The cache is cleared when it is full."""
SAMPLE = 16
_TYPES = {
    str: "text",
    int: "whole",
    float: "number",
    bool: "boolean",
    dict: "section",
    list: "list",
    type(None): NULL,
}


class Leaf(msgspec.Struct):
    """Statistics for one path: the number of records that had the key, and the sampled types."""

    seen: int = 0
    types: dict[str, int] = {}


class LearnedSchema(msgspec.Struct):
    """The learned schema of one kind in one system."""

    records: int = 0
    leaves: dict[str, Leaf] = {}
    emptyings: dict[str, ClearedCounts] = {}  # field -> how often updates have cleared it

    def share(self, paths: tuple[str, ...]) -> float:
        """Estimate the fraction of records that have a value at any of these paths."""
        if not self.records:
            return 0.0
        with_value = 0.0
        for at in paths:
            leaf = self.leaves.get(at)
            if leaf is not None:
                sampled = sum(leaf.types.values())
                with_value += leaf.seen * (1 - leaf.types.get(NULL, 0) / sampled if sampled else 1.0)
        return min(1.0, with_value / self.records)

    def always_had_value(self, paths: tuple[str, ...]) -> bool:
        """Return whether every record had a value at one of these paths."""
        leaves = [self.leaves[path] for path in paths if path in self.leaves]
        return any(leaf.seen >= self.records and NULL not in leaf.types for leaf in leaves)

    def add(self, paths: dict[str, str], times: int) -> None:
        """Count `times` records that have the same signature."""
        self.records += times
        for at in paths:
            leaf = self.leaves.get(at)
            if leaf is None:
                leaf = self.leaves[at] = Leaf(0, {})
            leaf.seen += times

    def sample(self, paths: dict[str, str]) -> None:
        """Count the value types of one record."""
        for at, type_ in paths.items():
            leaf = self.leaves.get(at)
            if leaf is not None:
                leaf.types[type_] = leaf.types.get(type_, 0) + 1


def signature(doc: Doc, sections: Sequence[str]) -> Hashable:
    """Return a key that identifies the ordered keys of a record, its `sections` and their first rows."""
    parts: list[Hashable] = [tuple(doc)]
    for key in sections:
        value = doc.get(key)
        if value.__class__ is list and value:
            value = value[0]
        parts.append(tuple(value) if value.__class__ is dict else None)
    return tuple(parts)


def typed_paths(doc: Doc, above: str = "") -> dict[str, str]:
    """Return every path in a record with its type. Row members have the form ``list[].key``."""
    types: dict[str, str] = {}
    for key, value in doc.items():
        at = f"{above}{key}"
        if isinstance(value, dict):
            types |= typed_paths(value, at + ".")
        else:
            types[at] = _TYPES.get(type(value), "other")
            if isinstance(value, list) and value and isinstance(value[0], dict):
                types |= typed_paths(value[0], at + "[].")
    return types


class SchemaLearner:
    """The schema learner for one kind in one system. `fresh` has the counts not yet added to `schema`."""

    def __init__(self, schema: LearnedSchema | None = None) -> None:
        self.schema = schema or LearnedSchema(0, {})
        self.fresh: Counter[Hashable] = Counter()
        self.known: dict[Hashable, dict[str, str]] = {}
        self._turn = 0
        self._sampled: list[dict[str, str]] = []

    def observe(
        self, docs: Sequence[Doc], sections: Sequence[str]
    ) -> tuple[list[Hashable], dict[Hashable, Doc]]:
        """Count records. Return their signatures and an example record for each new signature."""
        known = self.known
        signatures = [signature(doc, sections) for doc in docs]
        new: dict[Hashable, Doc] = {}
        for key, times in Counter(signatures).items():
            if key not in known:
                if len(known) >= MAX_SIGNATURES:
                    self.flush()
                    known.clear()
                new[key] = docs[signatures.index(key)]
                known[key] = typed_paths(new[key])
            self.fresh[key] += times
        return signatures, new

    def types(self, docs: Sequence[Doc]) -> list[tuple[Doc, dict[str, str]]]:
        """Sample the records and return each sampled record with its value types."""
        first = -self._turn % SAMPLE
        self._turn += len(docs)
        chosen = [(doc, typed_paths(doc)) for doc in docs[first::SAMPLE]]
        self._sampled += [types for _, types in chosen]
        return chosen

    def flush(self) -> None:
        """Add the pending counts to the schema."""
        for key, times in self.fresh.items():
            self.schema.add(self.known[key], times)
        for sampled in self._sampled:
            self.schema.sample(sampled)
        self.fresh.clear()
        self._sampled.clear()
