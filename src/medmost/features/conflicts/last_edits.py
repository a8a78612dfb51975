"""Tells when each system's side of a conflict was last changed, and by whom."""

from __future__ import annotations

from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.states import Presence
from medmost.features.conflicts.schemas import LastEdit
from medmost.store.records.conflicts import Conflict
from medmost.store.records.pairs import PairRow


def last_edits(conflict: Conflict, row: PairRow, values: bool) -> dict[str, LastEdit]:
    """Returns the last change at each system of an open conflict; nothing for one that tells no time.

    `values`: with the names of people, where a system tells them.
    """
    if conflict.state != "open":
        return {}
    edits = {side.value: _last_edit(conflict, side, row.pair.side(side), values) for side in BOTH}
    return {side: edit for side, edit in edits.items() if edit is not None}


def _last_edit(conflict: Conflict, side: Side, state: SideState, values: bool) -> LastEdit | None:
    shown = conflict.gosuslugi if side is Side.GOSUSLUGI else conflict.emias
    edit = state.edits.get(conflict.field)
    if edit is not None and conflict.field != WHOLE_RECORD and (state.now or {}).get(conflict.field) == shown:
        return LastEdit("field", edit.at.timestamp(), edit.by if values else "")
    if state.stamp is None:
        return None
    return LastEdit(
        "gone" if state.presence == Presence.GONE else "record",
        state.stamp.timestamp(),
        state.author if values else "",
    )
