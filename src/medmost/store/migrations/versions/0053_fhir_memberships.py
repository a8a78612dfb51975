"""Store which reports have included each FHIR Observation, and which Observations wait for a report"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0053"
down_revision = "0052"

STATEMENTS = """
CREATE TABLE membership (member VARCHAR NOT NULL, owner VARCHAR NOT NULL, PRIMARY KEY (member, owner));
CREATE INDEX membership_owner ON membership (owner, member);
CREATE TABLE recheck (ref VARCHAR NOT NULL, due_at FLOAT NOT NULL, token VARCHAR NOT NULL, PRIMARY KEY (ref));
CREATE INDEX recheck_due ON recheck (due_at)
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
