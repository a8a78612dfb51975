"""Tell a clinic's correction of a result from new wording by medmost (rule: marks-are-not-changes)."""

from __future__ import annotations

from datetime import UTC, datetime

from msgspec.structs import replace

from medmost.domain import marks
from medmost.domain.kinds import Kind
from medmost.domain.record import Pair, Reading, Side
from medmost.sync.pairs.context import MappedObservation


def marked_reading(kind: Kind, pair: Pair, record: MappedObservation, now: float) -> Reading | None:
    """Return the reading to store for a new version, with the date of its latest correction."""
    observation = record.observation
    reading = record.reading
    if reading is None or reading.problems or not _is_source_result(kind, record):
        return reading
    stamp = observation.stamp
    previous = pair.emias.stamp
    if stamp is None or (previous is not None and stamp <= previous):  # for example, only a row has changed
        stamp = datetime.fromtimestamp(now, UTC)
    return replace(reading, fields=marks.with_marks(kind, pair, observation.doc or {}, reading.fields, stamp))


def is_rewording(kind: Kind, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a record may differ from the stored one only because medmost words it differently."""
    state = pair.emias
    reading = record.reading
    if reading is None or reading.problems or not _is_source_result(kind, record):
        return False
    is_edited = record.observation.version != state.version and marks.is_worded(state.doc)
    return not is_edited and marks.is_reworded(state, record.observation.doc, reading.fields)


def needs_no_repair(kind: Kind, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a stored version differs from a new read only in marks, or in wording that is signed."""
    state = pair.emias
    reading = record.reading
    if reading is None or reading.problems or state.current is None or not _is_source_result(kind, record):
        return False
    if record.observation.version != state.version or reading.restricted != state.restricted:
        return False
    if marks.keeps_wording(kind, pair) and is_rewording(kind, pair, record):
        return True
    return marks.without_marks(kind, state.current) == marks.without_marks(kind, reading.fields)


def _is_source_result(kind: Kind, record: MappedObservation) -> bool:
    return kind.name == marks.RESULT and record.observation.side is kind.source is Side.EMIAS
