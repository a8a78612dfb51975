"""Open conflicts that are the same question: found and counted.

What makes two conflicts alike lies in their encrypted values. It is worked out once for each and kept in
memory: the values of a conflict never change.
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
"""Open conflicts about one field that are compared, the oldest first."""
MOST_KEPT: Final = 200_000


def signature(conflict: Conflict) -> str:
    """Returns a word that conflicts about the same field share where they are the same question."""
    slip, right = plain_slip(conflict.gosuslugi, conflict.emias)
    if right is not None:
        return f"{slip} {right}"
    return str(hash(orjson.dumps([conflict.gosuslugi, conflict.emias])))


def alike(tx: Transaction, app: App, kind: str, field: str) -> dict[str, list[int]]:
    """Returns signature -> ids of the open conflicts about a field."""
    if field == WHOLE_RECORD:
        return {}
    known = app.conflict_signatures
    if len(known) > MOST_KEPT:
        known.clear()
    choice = conflicts.ConflictFilter(state="open", kinds=[kind], field=field)
    ids = list(conflicts.matching_ids(tx, choice, MOST_COMPARED))
    unknown = [id_ for id_ in ids if id_ not in known]
    known |= {one.id: signature(one) for one in conflicts.by_ids(tx, app.context.cipher, unknown)}
    found: dict[str, list[int]] = {}
    for id_ in ids:
        if id_ in known:
            found.setdefault(known[id_], []).append(id_)
    return found


def count_alike(tx: Transaction, app: App, lines: Iterable[ConflictLine]) -> None:
    """Notes at each open conflict how many are the same question, with itself, and who is plainly right."""
    fields: dict[tuple[str, str], dict[str, list[int]]] = {}
    for line in lines:
        if line.state != "open" or line.field == WHOLE_RECORD:
            continue
        if (line.kind, line.field) not in fields:
            fields[line.kind, line.field] = alike(tx, app, line.kind, line.field)
        groups = fields[line.kind, line.field]
        line.alike = len(groups.get(app.conflict_signatures.get(line.id, ""), ()))
        right = plain_slip(line.gosuslugi, line.emias)[1]
        line.likely = right.value if right else ""
