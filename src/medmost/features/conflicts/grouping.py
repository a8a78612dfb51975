"""Find and count groups of similar open conflicts.

Similarity depends on the conflicting values, which are stored encrypted. The values of a conflict never
change, so its grouping key is computed once and cached in memory.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import orjson

from medmost.app import App
from medmost.domain.merge import WHOLE_RECORD
from medmost.features.conflicts.schemas import ConflictLine
from medmost.features.conflicts.similarity import plain_slip
from medmost.store.records import conflicts
from medmost.store.records.conflicts import Conflict
from medmost.store.transaction import Transaction

MOST_COMPARED: Final = 5000
"""The maximum number of open conflicts on one field that are compared, oldest first."""
MOST_KEPT: Final = 200_000
"""The cache of grouping keys is cleared if it grows beyond this size."""


def signature(conflict: Conflict) -> str:
    """Return a grouping key.

    Conflicts on one field have the same key if they have the same two values, or the same type of typo on the
    same side.
    """
    typo, correct_side = plain_slip(conflict.gosuslugi, conflict.emias)
    if correct_side is not None:
        return f"{typo} {correct_side}"
    return str(hash(orjson.dumps([conflict.gosuslugi, conflict.emias])))


def alike(tx: Transaction, app: App, kind: str, field: str) -> dict[str, list[int]]:
    """Return the IDs of the open conflicts on a field, grouped by `signature`."""
    if field == WHOLE_RECORD:
        return {}
    cache = app.conflict_signatures
    if len(cache) > MOST_KEPT:
        cache.clear()
    conflict_filter = conflicts.ConflictFilter(state="open", kinds=[kind], field=field)
    ids = list(conflicts.matching_ids(tx, conflict_filter, MOST_COMPARED))
    uncached_ids = [id_ for id_ in ids if id_ not in cache]
    cache |= {
        conflict.id: signature(conflict)
        for conflict in conflicts.by_ids(tx, app.context.cipher, uncached_ids)
    }
    groups: dict[str, list[int]] = {}
    for id_ in ids:
        if id_ in cache:
            groups.setdefault(cache[id_], []).append(id_)
    return groups


def count_alike(tx: Transaction, app: App, lines: Iterable[ConflictLine]) -> None:
    """Set the group size (`alike`) and the probably correct side (`likely`) on each open conflict.

    The group size includes the conflict itself.
    """
    groups_by_field: dict[tuple[str, str], dict[str, list[int]]] = {}
    for line in lines:
        if line.state != "open" or line.field == WHOLE_RECORD:
            continue
        if (line.kind, line.field) not in groups_by_field:
            groups_by_field[line.kind, line.field] = alike(tx, app, line.kind, line.field)
        groups = groups_by_field[line.kind, line.field]
        line.alike = len(groups.get(app.conflict_signatures.get(line.id, ""), ()))
        correct_side = plain_slip(line.gosuslugi, line.emias)[1]
        line.likely = correct_side.value if correct_side else ""
