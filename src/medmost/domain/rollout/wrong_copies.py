"""Plans the only writes of a trial (rule: trials-withdraw). The functions are pure.

A trial writes nothing new. But a data type can return to its trial after medmost has published records, and
those copies must not stay on display once they are wrong.

Patients outside a rollout percentage follow the rule of their kind's trial.
"""

from collections.abc import Callable

from medmost.domain.kinds import Kind
from medmost.domain.merge import PlannedWrite, changed
from medmost.domain.pair import Pair
from medmost.domain.reasons import WRONG_COPY, Reason
from medmost.domain.record import Side, SideState
from medmost.domain.results.corrections import FINAL
from medmost.domain.retractions import plan_for_display
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.domain.states import Presence
from medmost.domain.summaries import STATUS, is_cancelled, is_content, shows_cancellation, summary_of
from medmost.domain.visibility import Display, Visibility


def plan_withdrawal(
    pair: Pair,
    kind: Kind,
    visible: Visibility,
    planned: PlannedWrite,
    is_created_by_medmost: Callable[[SideState], bool],
) -> PlannedWrite | None:
    """Return the write that a trial sends to Gosuslugi in place of `planned`, or None if it sends nothing."""
    copy = pair.gosuslugi
    source = pair.emias
    is_paired = copy.presence == Presence.HERE and source.presence != Presence.NEVER
    if not is_paired or not any(state.sent_at or is_created_by_medmost(state) for state in (copy, source)):
        return None  # a booking, or an entry that medmost has only matched
    # The clinic has restricted the record, or has moved it to another patient.
    is_wrong_copy = bool(visible.reasons & WRONG_COPY) or source.is_on_unknown_card
    if is_wrong_copy and planned.op == "delete":
        return planned
    is_deleted = source.presence == Presence.GONE or source.reread == "other"
    # Staff enter each change in both systems, but they cannot remove a copy that medmost has made.
    if trial_of(kind.name) is Stage.DOUBLE_ENTRY or kind.is_appointment:
        is_leftover = is_deleted and is_created_by_medmost(copy) and not _is_moved(kind, copy)
        return planned if is_leftover else None
    # The clinic has deleted a result or a vaccination.
    if is_deleted:
        return planned
    # The clinic has canceled it.
    if Reason.CANCELLED in visible.reasons:
        return None if shows_cancellation(kind, copy) else _withdraw(pair, kind, Display.CANCELLED)
    # A registered document gets its next version when writes resume.
    if Side.GOSUSLUGI in kind.sole_writer_sides:
        return None
    # The clinic has corrected it, and a trial cannot send the new values.
    if _is_corrected(pair, kind, visible) and not is_cancelled(kind, copy):
        return _withdraw(pair, kind, Display.CORRECTING)
    return None


def _withdraw(pair: Pair, kind: Kind, display: Display) -> PlannedWrite | None:
    return plan_for_display(pair, kind, display).get(Side.GOSUSLUGI)


def _is_moved(kind: Kind, copy: SideState) -> bool:
    """Return whether the citizen has chosen another time, which makes the copy their own booking."""
    summary = summary_of(kind, copy) if kind.is_appointment else None
    return summary is not None and summary.delivered_digest not in (None, summary.digest)


def _is_corrected(pair: Pair, kind: Kind, visible: Visibility) -> bool:
    """Return whether the copy is missing the clinic's edit of clinical content.

    A value that differs because of a new mapping or release has no entry in `SideState.edits`. Confirming a
    preliminary result corrects nothing.
    """
    source = pair.emias
    shown = pair.gosuslugi.current
    if source.current is None or shown is None:
        return Reason.OUTDATED in visible.reasons  # without a consent, only digests can be compared
    names = source.edits.keys() - ({STATUS} if source.current.get(STATUS) == FINAL else set())
    edited = (field for field in kind.fields if field.name in names and changed(source, field.name))
    return any(
        is_content(kind, field) and not field.same(source.current.get(field.name), shown.get(field.name))
        for field in edited
    )
