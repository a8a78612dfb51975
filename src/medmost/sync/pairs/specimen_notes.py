"""Give a result a task if a note on its specimen cannot be shown (rule: own-notes-only)."""

from __future__ import annotations

from medmost.domain.findings import has_new_hidden_note
from medmost.domain.kinds import Kind
from medmost.domain.record import Observation, Pair, Side
from medmost.domain.states import Presence
from medmost.domain.summaries import is_cancelled
from medmost.sync.pairs.context import Context


def track_hidden_notes(context: Context, pair: Pair, observation: Observation) -> None:
    """List a published result whose hidden note is new or changed. Call this before the read is stored."""
    is_current = observation.side is Side.EMIAS and observation.version >= pair.emias.version
    if not (is_current and pair.kind in context.normalized_kinds and _is_published(pair)):
        return
    marks = context.marks(pair.kind)
    if (statement := marks.statement(observation.doc)) is None or not statement.hidden_notes:
        return
    earlier = marks.statement(pair.emias.doc) or pair.shown
    pair.has_unseen_note |= has_new_hidden_note(earlier and earlier.shared_notes, statement.shared_notes)


def end_unseen_note(pair: Pair, kind: Kind) -> None:
    """Remove a result from its task if the citizen no longer has its findings."""
    if pair.has_unseen_note:
        is_ended = pair.emias.restricted or is_cancelled(kind, pair.emias)
        pair.has_unseen_note = _is_published(pair) and not is_ended


def _is_published(pair: Pair) -> bool:
    return pair.gosuslugi.presence == Presence.HERE or pair.gosuslugi.sent is not None
