"""Attach the owners and notes of tasks to records, and index outdated copies"""

from __future__ import annotations

from collections import Counter
from hashlib import sha256
from typing import Any

from alembic import op
from sqlalchemy import text

from medmost.store.migrations import execute_all

revision = "0057"
down_revision = "0056"

STATEMENTS = """
CREATE TABLE task_owner (pair INTEGER NOT NULL, cause VARCHAR NOT NULL, kind VARCHAR NOT NULL,
  detail VARCHAR NOT NULL, started FLOAT NOT NULL, owner VARCHAR NOT NULL,
  PRIMARY KEY (pair, cause, kind, detail));
CREATE TABLE task_note_item (pair INTEGER NOT NULL, cause VARCHAR NOT NULL, kind VARCHAR NOT NULL,
  detail VARCHAR NOT NULL, note INTEGER NOT NULL, started FLOAT NOT NULL,
  PRIMARY KEY (pair, cause, kind, detail, note));
CREATE INDEX task_note_item_note ON task_note_item (note);
ALTER TABLE delivery ADD COLUMN replaces_copy INTEGER DEFAULT '0' NOT NULL;
UPDATE delivery SET replaces_copy = 1 WHERE side = 'gosuslugi' AND kind != 'policy' AND EXISTS
  (SELECT 1 FROM pair WHERE id = delivery.pair AND g_presence = 'here' AND patient_index IS NOT NULL);
CREATE INDEX delivery_replaces_copy ON delivery (kind, pair) WHERE replaces_copy = 1;
ALTER TABLE pair_cause ADD COLUMN outdated INTEGER DEFAULT '0' NOT NULL;
UPDATE pair_cause SET outdated = 1 WHERE exposed = 1;
UPDATE pair_cause SET variant = 'unclassified' WHERE exposed = 0 AND state != 'foreign' AND kind != 'policy'
  AND EXISTS (SELECT 1 FROM pair WHERE id = pair_cause.pair AND g_presence = 'here'
  AND patient_index IS NOT NULL);
CREATE INDEX pair_cause_outdated ON pair_cause (kind, pair) WHERE outdated = 1
"""
# The rest of this file describes the tasks of release 0.5.0, which stored owners and notes by task ID.
ITEMS = """
SELECT pair, cause, kind, detail, since FROM pair_cause
UNION ALL SELECT pair, 'conflict', kind, field, opened_at FROM conflict WHERE state = 'open'
UNION ALL SELECT pair, 'dead', kind, side, first_at FROM delivery WHERE state = 'dead'
UNION ALL SELECT policy_pair, 'link', 'policy', suspension, suspended_at FROM link
  WHERE suspension > '' AND state = 'active'
UNION ALL SELECT pair, 'report', kind, '', created_at FROM citizen_report WHERE state = 'open'
UNION ALL SELECT pair, 'confirmed_error', kind, '', created_at FROM citizen_report WHERE state = 'confirmed'
UNION ALL SELECT pair, 'insurance', 'policy', '', told_at FROM policy_check WHERE told_at > 0
UNION ALL SELECT pair, 'unsigned', kind, '', made_at FROM document WHERE state = 'unsigned'
UNION ALL SELECT 0, 'entry', kind, '', opened_at FROM comparison WHERE verdict IN ('undecided', 'asked')
UNION ALL SELECT 0, 'brake', kind, code, opened_at FROM brake WHERE released_at IS NULL
UNION ALL SELECT 0, 'drift', kind, field, found_at FROM drift WHERE ended_at IS NULL
"""
MANY_CLINICS = 10
OVERDUE_AFTER_SECONDS = 86_400
CLINIC_CAUSES = ("correction_held", "disowned", "confirmed_error", "insurance", "unsigned")
IDENTITY_STEPS = (
    ("quarantined", "policy", ""),
    ("identity", "policy", ""),
    ("link", "policy", "policy_held"),
    ("link", "policy", "identity_changed"),
    ("link", "policy", "other_person"),
)
ACROSS_KINDS = {"report": "report", "disputed": "report", "dead": "dead", "foreign": "foreign"}
KEY_COLUMNS = ("pair", "cause", "kind", "detail")

Problem = tuple[str, str, str]


def upgrade() -> None:
    connection = op.get_bind()
    execute_all(STATEMENTS)
    owners = {row[0]: row[1] for row in connection.execute(text("SELECT id, owner FROM task"))}
    notes: dict[str, list[tuple[int, float]]] = {}
    for task, note, at in connection.execute(text("SELECT task, id, at FROM task_note")):
        notes.setdefault(task, []).append((note, at))
    if not owners and not notes:
        return
    owner_rows = []
    note_rows = []
    for key, task, problem_task, first, last in _items():
        item: dict[str, Any] = dict(zip(KEY_COLUMNS, key, strict=True))
        delay = OVERDUE_AFTER_SECONDS if item["cause"] == "unsigned" else 0
        if owner := owners.get(task, owners.get(problem_task)):
            owner_rows.append(item | {"started": last + delay, "owner": owner})
        note_rows += [
            item | {"note": note, "started": max(at, first + delay)}
            for id_ in {task, problem_task}
            for note, at in notes.get(id_, ())
            if first <= at
        ]
    for table, rows in (("task_owner", owner_rows), ("task_note_item", note_rows)):
        if rows:
            values = ", ".join(f":{name}" for name in rows[0])
            connection.execute(text(f"INSERT INTO {table} ({', '.join(rows[0])}) VALUES ({values})"), rows)


def _items() -> list[tuple[tuple[int, str, str, str], str, str, float, float]]:
    """Return each item with its task IDs in 0.5.0 and 0.4.0, and the first and last start of its cause."""
    connection = op.get_bind()
    query = (
        "SELECT COALESCE(item.pair, 0), cause, item.kind, detail, COALESCE(MAX(organization), ''), "
        f"COALESCE(MIN(since), 0), COALESCE(MAX(since), 0) FROM ({ITEMS}) AS item "
        "LEFT JOIN record_clinic ON record_clinic.pair = item.pair GROUP BY 1, 2, 3, 4"
    )
    rows = connection.execute(text(query)).fetchall()
    clinic_counts = Counter(group[:3] for group in {tuple(row[1:5]) for row in rows})
    drifts = connection.execute(text("SELECT kind, system, field FROM drift WHERE ended_at IS NULL"))
    changed_fields = {(kind, f"{system} {field}") for kind, system, field in drifts}
    items = []
    for pair, cause, kind, detail, clinic, first, last in rows:
        problem = (cause, kind, detail)
        has_changed = (kind, detail.rpartition(" ")[0]) in changed_fields
        key = _task_key(problem, clinic, has_changed or clinic_counts[problem] >= MANY_CLINICS)
        items.append(((pair, *problem), _task_id(key), _task_id(problem), first, last))
    return items


def _task_key(problem: Problem, clinic: str, is_widespread: bool) -> Problem:
    cause, _, detail = problem
    if detail.endswith(" group"):
        return problem
    if cause in ("invalid", "refused"):
        side = detail.partition(" ")[0]
        is_mapping_error = detail.rpartition(" ")[2] in ("unknown_code", "unmapped", "failed")
        if is_widespread or is_mapping_error or (cause, side) == ("refused", "emias"):
            return problem
        return ("portal", "", "") if (cause, side) == ("invalid", "gosuslugi") else ("clinic", "", clinic)
    if cause in CLINIC_CAUSES:
        return ("clinic", "", clinic)
    if cause == "not_withdrawn":
        return ("portal", "", "")
    if problem in IDENTITY_STEPS:
        return ("identity", "policy", "review")
    return (ACROSS_KINDS[cause], "", "") if cause in ACROSS_KINDS else problem


def _task_id(key: Problem) -> str:
    return "t" + sha256(" ".join(key).encode()).hexdigest()[:9]
