"""Find the stored results that a release up to 0.10.0 would disclose (rules: hiv-by-name, own-notes-only)."""

from __future__ import annotations

from medmost.domain.marks import CONCLUSION, RESULT, shows_specimen_note
from medmost.domain.record import Pair, Side
from medmost.mapping.hiv_names import names_hiv
from medmost.mapping.restrictions import covers_hiv, names_of_tests
from medmost.store.channels import documents
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


def restrict_by_name(context: Context, pair: Pair) -> bool:
    """Restrict a stored result that names an HIV test. Return whether the pair needs a new plan."""
    source = pair.emias
    if pair.kind != RESULT or source.restricted or not source.has_doc:
        return False
    mapping = context.mappings[RESULT]
    if not covers_hiv(mapping.rule):
        return False
    # Most results have the word nowhere, so their documents need not be mapped again.
    if (fields := source.current) and not names_hiv([*names_of_tests(fields, {}), fields.get(CONCLUSION)]):
        return False
    source.restricted = mapping.read(Side.EMIAS, source.doc or {}).is_restricted_by_name
    return source.restricted


def has_unreviewed_note(context: Context, pair: Pair) -> bool:
    """Return whether release 0.10.0 has stored a result with a note on a specimen that may be shared."""
    if pair.kind not in context.normalized_kinds or not shows_specimen_note(pair.emias.current):
        return False
    statement = context.marks(pair.kind).statement(pair.emias.doc)
    return statement is not None and bool(statement.notes) and statement.hidden_notes is None


def awaits_note_review(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a result must be read again before it is sent. A sent document cannot be recalled."""
    return has_unreviewed_note(work.context, pair) and not documents.is_unconfirmed(work.tx, pair.id)
