"""Clear the copy of a booking that the clinic has deleted (rule: booking-has-a-reason).

The visit may have been entered on a namesake's card, and the clinic has no record left to correct.
"""

from medmost.domain.appointments.answers import is_own_ending
from medmost.domain.kinds import Kind
from medmost.domain.merge import AutoResolution, MergeResult, PlannedWrite, changed, replace_copy
from medmost.domain.record import Fields, Pair, Side
from medmost.domain.states import Presence
from medmost.domain.summaries import filled_details, summary_of


def values_to_clear(pair: Pair, kind: Kind) -> Fields:
    """Return an empty value for each detail that the copy of a deleted visit may still have."""
    copy = pair.gosuslugi
    summary = summary_of(kind, copy)
    if pair.emias.presence != Presence.GONE or summary is None or not kind.is_remote(Side.GOSUSLUGI):
        return {}
    if copy.current is not None:
        return dict.fromkeys(filled_details(kind, copy.current))
    return dict.fromkeys(kind.detail_fields) if summary.has_details or not summary.is_cancelled else {}


def clear_details(pair: Pair, kind: Kind, result: MergeResult) -> None:
    """Extend the plan for a copy that stays, and record the citizen's edits that it replaces."""
    copy = pair.gosuslugi
    names = values_to_clear(pair, kind).keys()
    for name in names:
        result.add_write(Side.GOSUSLUGI, name, None)
        if changed(copy, name):
            result.decided.append(AutoResolution(name, Side.EMIAS, (copy.current or {})[name]))
    is_ignored = is_own_ending(kind, copy.current or {}) and not names.isdisjoint(pair.review_fields)
    if is_ignored:  # the portal has accepted the cancellation, but has kept these values
        result.writes[Side.GOSUSLUGI] = PlannedWrite("delete", {})
    replace_copy(pair, result)


def cleared_details(kind: Kind, copy: Fields) -> list[str]:
    """Return the details that are empty because of medmost, and not because of the citizen.

    The baseline cannot tell: it is outdated after a suspension of the link or a restore.
    """
    if not is_own_ending(kind, copy):
        return []
    filled = filled_details(kind, copy)
    return [name for name in kind.detail_fields if name not in filled]
