"""Store which records have an unreadable key, instead of marking their list permanently"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0051"
down_revision = "0050"

CREATE = """
CREATE TABLE unknown_key (system VARCHAR NOT NULL, kind VARCHAR NOT NULL, ref VARCHAR NOT NULL,
  version INTEGER NOT NULL, PRIMARY KEY (system, kind, ref))
"""
# A skipped record has no pair, so a marked list of copies is also read again. Creates search until then.
POPULATE = """
INSERT INTO unknown_key (system, kind, ref, version)
  SELECT DISTINCT alias.side, alias.kind, alias.ref, 0 FROM cursor
  JOIN setting ON setting.name = 'unknown_keys.' || cursor.system || '.' || cursor.kind
  JOIN pair ON pair.kind = cursor.kind AND pair.state != 'closed'
    AND (pair.state = 'invalid' OR pair.key_index IS NULL)
  JOIN alias ON alias.pair = pair.id AND alias.side = cursor.system AND alias.ref IN (pair.g_ref, pair.e_ref);
UPDATE cursor SET again = 1
  WHERE system = 'gosuslugi' AND 'unknown_keys.gosuslugi.' || kind IN (SELECT name FROM setting)
"""


def upgrade() -> None:
    execute_all(CREATE)
    execute_all(POPULATE)
