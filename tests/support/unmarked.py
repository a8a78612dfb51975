"""Read a result without the marks that medmost derives from its other fields and never writes to EMIAS."""

from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.domain.results.marks import CONCLUSION, ROWS


def read_unmarked(mapping, side, doc):
    reading = mapping.read(side, doc)
    if side is not Side.EMIAS or not mapping.remarks.has_marks:
        return reading
    unmarked = mapping.remarks.statement(doc).unmarked
    return replace(reading, fields=reading.fields | {name: unmarked[name] for name in (CONCLUSION, ROWS)})
