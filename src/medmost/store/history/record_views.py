"""Journal entries for views of patients' values, once per user, record and hour.

An entry lists the pair IDs of the records in `viewed`, and those of their policies in `patients`, because a
policy outlives pruned records. The entries are not part of a record's history of changes.
"""

from collections.abc import Mapping
from typing import Any, Final

import orjson

from medmost.domain.record import POLICY
from medmost.domain.states import View
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, query_in

INTERVAL_SECONDS: Final = 3600.0


def new_entries(
    tx: Transaction, actor: str, views: Mapping[View, set[int]], now: float
) -> list[dict[str, Any]]:
    """Return the entries that these views need. A row in a list adds nothing to any other view."""
    known = _recent(tx, actor, now)
    query = "SELECT id, patient_index FROM pair WHERE patient_index IS NOT NULL AND id IN (?…)"
    entries = []
    for view in View:
        covered = set[int]().union(*known.values()) if view is View.LIST else known[view]
        numbers = dict(query_in(tx, query, (), sorted(views.get(view, set()) - covered)))
        if numbers:
            known[view].update(numbers)
            policies = pairs.ids_of_patients(tx, numbers.values(), [POLICY])
            details = {"count": len(numbers), "viewed": sorted(numbers), "patients": policies}
            entries.append({"act": view.value, "actor": actor, **details})
    return entries


def append(tx: Transaction, writer: str, actor: str, views: Mapping[View, set[int]], now: float) -> None:
    for entry in new_entries(tx, actor, views, now):
        journal.append(tx, writer, now, entry, [])


def _recent(tx: Transaction, actor: str, now: float) -> dict[View, set[int]]:
    """Return the user's views of the last hour. Commands share an actor, so their user ID counts too."""
    actions = ", ".join(f"'{view.value}'" for view in View)
    query = f"SELECT entry FROM journal WHERE actor = ? AND at > ? AND at <= ? AND act || '' IN ({actions})"
    recent: dict[View, set[int]] = {view: set() for view in View}
    for (text,) in tx.execute(query, (actor, now - INTERVAL_SECONDS, now)):
        entry = orjson.loads(text)
        if entry.get("cli_uid") == journal.CLI_UID.get():
            recent[View(entry["act"])].update(entry["viewed"])
    return recent
