"""Support concurrent creates, compressed bodies and a key rotation in batches."""

from __future__ import annotations

from alembic import op

from medmost.store.migrations import execute_all

revision = "0041"
down_revision = "0040"

DICTIONARIES = "CREATE TABLE body_dictionary (name VARCHAR NOT NULL, body BLOB NOT NULL, PRIMARY KEY (name))"
BLIND_INDEXES = """
CREATE INDEX conflict_patient ON conflict (patient_index);
CREATE INDEX document_patient ON document (patient_index);
CREATE INDEX document_any_doctor ON document (doctor_index);
CREATE INDEX citizen_report_patient ON citizen_report (patient_index)
"""
CONCURRENT_CREATES = "CREATE SEQUENCE pair_id; CREATE UNLOGGED TABLE key_lock (key BLOB PRIMARY KEY)"


def upgrade() -> None:
    execute_all(DICTIONARIES)
    execute_all(BLIND_INDEXES)
    if op.get_bind().dialect.name == "postgresql":
        execute_all(CONCURRENT_CREATES)
