"""Find and count groups of similar open conflicts.

Similarity depends on the conflicting values, which are stored encrypted. The values of a conflict never
change, so its grouping key is computed once and cached in memory.
"""

from collections.abc import Iterable
from typing import Final

import orjson

from medmost.app import App
from medmost.domain.merge import WHOLE_RECORD
from medmost.features.records.conflicts.schemas import ConflictLine
from medmost.features.records.conflicts.similarity import detect_typo
from medmost.store.records import conflicts
from medmost.store.records.conflicts import StoredConflict
from medmost.store.transaction import Transaction

MAX_COMPARED: Final = 5000
"""The maximum number of open conflicts on one field that are compared, oldest first."""
MAX_CACHE_SIZE: Final = 200_000
"""The cache of grouping keys is cleared if it grows beyond this size."""


def signature(conflict: StoredConflict) -> str:
    """Return a grouping key.

    Conflicts on one field have the same key if they have the same two values, or the same type of typo on the
    same side.
    """
    typo, correct_side = detect_typo(conflict.gosuslugi, conflict.emias)
    if correct_side is not None:
        return f"{typo} {correct_side}"
    return str(hash(orjson.dumps([conflict.gosuslugi, conflict.emias])))


def group_similar(tx: Transaction, app: App, kind: str, field: str) -> dict[str, list[int]]:
    """Return the IDs of the open conflicts on a field, grouped by `signature`."""
    if field == WHOLE_RECORD:
        return {}
    cache = app.conflict_signatures
    if len(cache) > MAX_CACHE_SIZE:
        cache.clear()
    conflict_filter = conflicts.ConflictFilter(state="open", kinds=[kind], field=field)
    ids = list(conflicts.matching_ids(tx, conflict_filter, MAX_COMPARED))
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


def annotate_similar(tx: Transaction, app: App, lines: Iterable[ConflictLine]) -> None:
    """Set the group size (`alike`) and the probably correct side (`likely`) on each open conflict.

    The group size includes the conflict itself.
    """
    groups_by_field: dict[tuple[str, str], dict[str, list[int]]] = {}
    for line in lines:
        if line.state != "open" or line.field == WHOLE_RECORD:
            continue
        if (line.kind, line.field) not in groups_by_field:
            groups_by_field[line.kind, line.field] = group_similar(tx, app, line.kind, line.field)
        groups = groups_by_field[line.kind, line.field]
        line.alike = len(groups.get(app.conflict_signatures.get(line.id, ""), ()))
        typo, correct_side = detect_typo(line.gosuslugi, line.emias)
        # Only the patient's passport says whether a name has «ё».
        line.likely = correct_side.value if correct_side and typo != "yo" else ""
