"""Store citizens' reports, the recipients that each consent names, and withdrawal receipts"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0038"
down_revision = "0037"

SCHEMA = """
CREATE TABLE citizen_report (
  id SERIAL NOT NULL, pair INTEGER NOT NULL, link INTEGER NOT NULL, kind VARCHAR NOT NULL,
  topic VARCHAR NOT NULL, state VARCHAR NOT NULL, created_at FLOAT NOT NULL, decided_at FLOAT,
  decided_by VARCHAR, patient_index BLOB NOT NULL, account_index BLOB NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY (id)
);
CREATE INDEX citizen_report_pair ON citizen_report (pair);
CREATE INDEX citizen_report_state ON citizen_report (state, id);
CREATE INDEX citizen_report_account ON citizen_report (account_index);
ALTER TABLE link ADD COLUMN recipients VARCHAR;
ALTER TABLE link ADD COLUMN receipt VARCHAR;
CREATE INDEX link_recipients ON link (recipients) WHERE state = 'active'
"""
MARK_ONLINE_CONSENTS = """
UPDATE link SET recipients = ''
WHERE consent_hash IN (SELECT substr(name, 9) FROM setting WHERE substr(name, 1, 8) = 'consent.')
"""
"""Earlier releases stored the text of each online consent, which named only the two systems."""


def upgrade() -> None:
    execute_all(SCHEMA)
    execute_all(MARK_ONLINE_CONSENTS)
