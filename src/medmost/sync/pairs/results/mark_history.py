"""Keep what a citizen was shown of a result when its copy is removed or replaced."""

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.results.corrections import keeps_wording
from medmost.domain.results.marks import RESULT
from medmost.domain.retractions import was_synchronized
from medmost.domain.states import Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.planning import Plan
from medmost.sync.pairs.results.specimen_notes import replace_unserved_file
from medmost.sync.pairs.working_set import WorkingSet


def carry_marks(work: WorkingSet, row: PairRow) -> None:
    """Carry the correction mark over a copy that is deleted, matched anew or created for a new ID."""
    if row.pair.kind == RESULT:
        _carry_correction(work, row)
        replace_unserved_file(work, row)
    _end_kept_wording(work.context.kind_for(row.pair), row.pair)


def _end_kept_wording(kind: Kind, pair: Pair) -> None:
    """Give a signed document the current wording of every field, if a change replaces it anyway.

    A file with two wordings would not match its record, so no signature would be accepted for it.
    """
    source = pair.emias.current
    copy = pair.gosuslugi.current
    baseline = pair.emias.baseline
    if not (source and copy and baseline and kind.source is Side.EMIAS and keeps_wording(kind, pair)):
        return
    differing = [
        field.name
        for field in kind.fields
        if field.only is None
        and field.comparable(source.get(field.name)) != field.comparable(copy.get(field.name))
    ]
    kept = [name for name in differing if name in baseline and baseline[name] == source.get(name)]
    if len(kept) < len(differing) or pair.result.doctor_changed_at or pair.result.card_check:
        for state in (pair.emias, pair.gosuslugi):
            state.baseline = {
                name: value for name, value in (state.baseline or {}).items() if name not in kept
            }


def _carry_correction(work: WorkingSet, row: PairRow) -> None:
    pair = row.pair
    marks = work.context.marks(RESULT)
    has_history = was_synchronized(pair) or (pair.result.shown is not None and pair.result.shown.is_known)
    if pair.gosuslugi.presence == Presence.GONE:
        marks.remember_shown(pair)
    elif pair.gosuslugi.presence == Presence.HERE:
        marks.match_copy(pair)
    elif pair.emias.current is not None and not has_history:
        deleted = work.closed_with_key(RESULT, row.key_index)
        if (
            deleted
            and deleted.pair.result.shown
            and work.same_patient(deleted.patient_index, row.patient_index)
        ):
            marks.inherit(pair, deleted.pair, work.now)


def remember_before_retraction(work: WorkingSet, row: PairRow, plan: Plan) -> None:
    """Store the findings of a blocked result, whose copy or stored document may be removed next."""
    if row.pair.kind == RESULT and plan.is_blocked and was_synchronized(row.pair):
        work.context.marks(RESULT).remember_shown(row.pair)
