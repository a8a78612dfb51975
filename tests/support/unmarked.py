"""Read a result without the marks that medmost derives from its other fields and never writes to EMIAS."""

from __future__ import annotations

from msgspec.structs import replace

from medmost.domain.marks import without_marks


def read_unmarked(mapping, side, doc):
    reading = mapping.read(side, doc)
    return replace(reading, fields=without_marks(mapping.kind, reading.fields))
