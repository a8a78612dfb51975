"""Determine when and by whom each side of a conflict was last changed."""

from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.states import Presence
from medmost.features.records.conflicts.schemas import LastEdit
from medmost.store.records.conflicts import StoredConflict
from medmost.store.records.pairs import PairRow


def last_edits(conflict: StoredConflict, row: PairRow, values: bool) -> dict[str, LastEdit]:
    """Return the last change in each system for an open conflict.

    A system is omitted if it reports no timestamp. If `values` is true, the author is included if the system
    reports one.
    """
    if conflict.state != "open":
        return {}
    edits = {side.value: _last_edit(conflict, side, row.pair.side(side), values) for side in BOTH}
    return {side: edit for side, edit in edits.items() if edit is not None}


def _last_edit(
    conflict: StoredConflict, side: Side, state: SideState, include_author: bool
) -> LastEdit | None:
    conflict_value = conflict.gosuslugi if side is Side.GOSUSLUGI else conflict.emias
    edit = state.edits.get(conflict.field)
    if (
        edit is not None
        and conflict.field != WHOLE_RECORD
        and (state.current or {}).get(conflict.field) == conflict_value
    ):
        return LastEdit("field", edit.at.timestamp(), edit.by if include_author else "")
    if state.stamp is None:
        return None
    return LastEdit(
        "gone" if state.presence == Presence.GONE else "record",
        state.stamp.timestamp(),
        state.author if include_author else "",
    )
