"""The observed schema of each kind, schema drift findings, and codes that are missing from the dictionaries.

No field values are stored, except for unknown codes in fields that are mapped through a dictionary.
"""

from collections.abc import Iterable

import msgspec

from medmost.domain.reads.pair_part import FieldKey
from medmost.operations.results import UnknownCode
from medmost.store.rows import put, select_rows
from medmost.store.transaction import Transaction

RETURNED = "returned"
"""In place of a user's name, this means that a guard has ended because its cause has."""
MAX_CODE_LENGTH = 64
DETECTION_DELAY_SECONDS = 3600.0
"""The number of seconds for which a field may have been missing before the drift was detected.

Records created during this time arrived without the field.
"""


class DriftRow(msgspec.Struct, frozen=True, kw_only=True):
    """An active or ended drift finding.

    `place` records how the mapping defined the field in that system when the drift was detected.
    """

    id: int
    system: str
    kind: str
    field: str
    at: str
    what: str
    risk: str
    moved_to: str
    formats: str
    place: str
    found_at: float
    ended_at: float | None = None
    ended_by: str | None = None
    hides_labels: int = 0  # 1 if new records wait (rule: unreadable-labels)


def load_profile(tx: Transaction, system: str, kind: str) -> bytes | None:
    row = tx.execute("SELECT body FROM shape WHERE system = ? AND kind = ?", (system, kind)).fetchone()
    return None if row is None else bytes(row[0])


def save_profile(tx: Transaction, system: str, kind: str, body: bytes) -> None:
    put(tx, "shape", "system, kind", system=system, kind=kind, body=body)


def active(tx: Transaction) -> list[DriftRow]:
    return select_rows(tx, DriftRow, "drift", "WHERE ended_at IS NULL ORDER BY id")


def find(tx: Transaction, finding: DriftRow) -> bool:
    """Store a finding. Return False if the same finding is already active with the same risk."""
    identity = (finding.system, finding.kind, finding.field, finding.at, finding.what, finding.risk)
    inserted = tx.execute(
        "INSERT INTO drift (system, kind, field, at, what, risk, moved_to, formats, place, found_at) "
        "SELECT ?,?,?,?,?,?,?,?,?,? WHERE NOT EXISTS (SELECT 1 FROM drift WHERE ended_at IS "
        "NULL AND system = ? "
        "AND kind = ? AND field = ? AND at = ? AND what = ? AND risk = ?)",
        (*identity, finding.moved_to, finding.formats, finding.place, finding.found_at, *identity),
    )
    return inserted.rowcount == 1


def hold_of(tx: Transaction, key: FieldKey) -> DriftRow | None:
    """Return the active finding that holds a field."""
    holds = (row for row in active(tx) if row.risk == "breaking")
    return next((row for row in holds if (row.system, row.kind, row.field) == key), None)


def is_field_held(tx: Transaction, system: str, kind: str, field: str) -> bool:
    """Return whether an active finding has put this field on hold."""
    query = (
        "SELECT 1 FROM drift WHERE ended_at IS NULL AND risk = 'breaking' AND system = ? AND kind "
        "= ? AND field = ?"
    )
    return tx.execute(query, (system, kind, field)).fetchone() is not None


def set_hides_labels(tx: Transaction, key: FieldKey, *, hides: bool) -> bool:
    """Record whether the hold of a field makes new records wait. Return whether that has changed."""
    query = (
        "UPDATE drift SET hides_labels = ? WHERE ended_at IS NULL AND risk = 'breaking' "
        "AND system = ? AND kind = ? AND field = ? AND hides_labels != ?"
    )
    return tx.execute(query, (int(hides), key.side.value, key.kind, key.field, int(hides))).rowcount > 0


def accepted_at(tx: Transaction, key: FieldKey) -> float | None:
    """Return when staff ended the last hold of a lost field, or None if it has ended otherwise."""
    query = (
        "SELECT ended_at, ended_by, what FROM drift WHERE risk = 'breaking' AND system = ? AND kind = ? "
        "AND field = ? ORDER BY id DESC LIMIT 1"
    )
    ended_at, ended_by, what = tx.execute(query, (key.side.value, *key[1:])).fetchone() or (None, None, None)
    return ended_at if what == "lost" and ended_by not in (RETURNED, "mapping") else None


def end(tx: Transaction, ids: Iterable[int], by: str, at: float) -> None:
    tx.executemany("UPDATE drift SET ended_at = ?, ended_by = ? WHERE id = ?", [(at, by, id_) for id_ in ids])


def clock_set_back(tx: Transaction, now: float) -> None:
    """Move the start of each active hold back to `now`, so that its period includes the coming entries."""
    query = "UPDATE drift SET found_at = ? WHERE ended_at IS NULL AND risk = 'breaking' AND found_at > ?"
    tx.execute(query, (now, now))


def ended_by_mapping(tx: Transaction, kind: str, since: float) -> set[tuple[str, str]]:
    """Return the (system, field) of each hold that a new mapping version ended after `since`."""
    query = (
        "SELECT system, field FROM drift WHERE kind = ? AND risk = 'breaking' AND ended_by = 'mapping' "
        "AND ended_at > ?"
    )
    return {(row[0], row[1].partition("[]")[0]) for row in tx.execute(query, (kind, since))}


def missing_since(tx: Transaction, finding: DriftRow) -> float:
    """Return the Unix time from which records may have arrived without the field of a finding.

    This is `DETECTION_DELAY_SECONDS` seconds before the field was put on hold, or the time at which its new
    path was first observed if that is earlier.
    """
    query = "SELECT MIN(found_at) FROM drift WHERE system = ? AND kind = ? AND what = 'new' AND at = ?"
    first_observed = (
        tx.execute(query, (finding.system, finding.kind, finding.moved_to)).fetchone()[0]
        if finding.moved_to
        else None
    )
    since = _held_since(tx, finding) - DETECTION_DELAY_SECONDS
    return since if first_observed is None else min(since, float(first_observed))


def _held_since(tx: Transaction, finding: DriftRow) -> float:
    """Return the Unix time since which the field had been continuously on hold in either system."""
    query = (
        "SELECT MIN(found_at) FROM drift WHERE kind = ? AND field = ? AND risk = 'breaking' "
        "AND found_at < ? AND (ended_at IS NULL OR ended_at >= ?)"
    )
    since = finding.found_at
    while (
        earlier := tx.execute(query, (finding.kind, finding.field, since, since)).fetchone()[0]
    ) is not None:
        since = float(earlier)
    return since


# ---------------------------------------------------------------- unknown codes
def count_unknown_code(tx: Transaction, system: str, kind: str, *, field: str, code: str, at: float) -> None:
    """Count an occurrence of a code that is missing from the dictionary."""
    key = (system, kind, field, code[:MAX_CODE_LENGTH])
    tx.execute(
        "INSERT INTO unknown_code (system, kind, field, code, count, first_at, "
        "last_at) VALUES (?,?,?,?,1,?,?) "
        "ON CONFLICT (system, kind, field, code) "
        "DO UPDATE SET count = unknown_code.count + 1, last_at = excluded.last_at",
        (*key, at, at),
    )


def delete_unknown_code(tx: Transaction, system: str, kind: str, field: str, code: str) -> None:
    """Remove a code from the unknown codes after it has been added to a dictionary."""
    key = (system, kind, field, code[:MAX_CODE_LENGTH])
    tx.execute("DELETE FROM unknown_code WHERE system = ? AND kind = ? AND field = ? AND code = ?", key)


def unknown_codes(tx: Transaction) -> list[UnknownCode]:
    return select_rows(tx, UnknownCode, "unknown_code", "ORDER BY kind, field, system, code")
