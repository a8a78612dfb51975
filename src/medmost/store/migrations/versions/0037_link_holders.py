"""Tie each link to a policy and a person, and allow it to be suspended"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0037"
down_revision = "0036"

COLUMNS = """
ALTER TABLE link ADD COLUMN policy_pair INTEGER;
ALTER TABLE link ADD COLUMN suspension VARCHAR DEFAULT '' NOT NULL;
ALTER TABLE link ADD COLUMN age_limited INTEGER DEFAULT '0' NOT NULL;
CREATE INDEX person_policy_reused ON person_policy (pair) WHERE state = 'reused';
CREATE INDEX link_policy_pair ON link (policy_pair);
CREATE INDEX link_suspension ON link (suspension) WHERE suspension != ''
"""
SUSPEND_UNTIL_CHECKED = """
UPDATE link SET suspension = 'unchecked' WHERE state = 'active' AND (
  policy_index IN (SELECT patient_index FROM former_patient)
  OR policy_index IN (
    SELECT patient_index FROM pair WHERE kind = 'policy'
    AND (state IN ('closed', 'quarantined', 'ambiguous') OR e_presence = 'gone')
  )
)
"""
"""A migration has no keys, so `sync.pairs.link_review` stores the holders when medmost starts.

Links whose policy was renumbered, deleted or held send nothing until then.
"""


def upgrade() -> None:
    execute_all(COLUMNS)
    execute_all(SUSPEND_UNTIL_CHECKED)
