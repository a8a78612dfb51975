"""Decide whether a record is read before a write, and how `send` checks that read.

A write is conditional on the record's version. These checks find the changes that a version does not show.
"""

from collections.abc import Callable
from functools import partial

from medmost.domain.kinds import Kind
from medmost.domain.record import Doc, Side
from medmost.store.records.pairs import PairRow
from medmost.sync.inbound.references import with_stored_references
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork


def must_read_first(context: Context, kind: Kind, side: Side, ref: str | None) -> bool:
    """Return whether the record must be read before a write, even if its schema was verified recently."""
    if (side, kind.name) in context.schema_watch.held:  # the schema is known to have changed
        return True
    # A sequential ID can be given to another patient's policy after a restore.
    return kind.personal or (kind.is_policy and (ref or "").isdigit())


def patient_check(work: UnitOfWork, row: PairRow, side: Side, op: str) -> Callable[[Doc], bool] | None:
    """Return a function that tests whether a document names another patient than the known record does.

    A retraction writes back what it has just read, so it needs the check even if no record is stored.
    """
    context = work.context
    mapping = context.mappings[row.pair.kind]
    if (name := mapping.kind.patient) is None:
        return None
    # A restored system can give this ID and version to another patient's record (rule: restored-system).
    if (expected := (row.pair.side(side).current or {}).get(name)) is not None:
        return lambda doc: mapping.read_field(name, side, doc).fields.get(name) not in (None, expected)
    if op != "put" or row.patient_index is None:
        return None
    # A faulty response can contain another patient's visit, which a retraction would write into the copy.
    summary = row.pair.side(side).summary
    numbers = {None, summary.number} if summary and summary.number else {None, *work.group(row.patient_index)}
    return lambda doc: (
        context.patient_index(mapping.kind, mapping.read_field(name, side, doc).fields) not in numbers
    )


def revision_check(work: UnitOfWork, row: PairRow, side: Side) -> Callable[[Doc], bool] | None:
    """Return a function that tests for a change without a new version, which a write would overwrite."""
    # Only some of the clinic's data types can change without a new version (rule: content-counts).
    if side is not Side.EMIAS or row.pair.kind not in work.context.stated_times.kinds:
        return None
    if (stored := row.pair.emias.doc) is None:
        return None
    read = partial(work.context.mappings[row.pair.kind].read, side)
    return lambda doc: read(with_stored_references(doc, stored)).fields != read(stored).fields
