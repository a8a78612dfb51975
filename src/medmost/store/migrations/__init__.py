"""Database migrations. A file in `versions` is never changed after it is released."""

import re

from alembic import op

_WORDS = {
    "sqlite": {"SERIAL": "INTEGER"},
    "postgresql": {"SERIAL": "BIGSERIAL", "INTEGER": "BIGINT", "BLOB": "BYTEA"},
}
"""The names of column types in each database, where they differ from those in the statements."""


def execute_all(statements: str) -> None:
    """Execute statements that are valid for both databases, after translating the column types."""
    words = _WORDS[op.get_bind().dialect.name]
    for statement in re.sub(r"\w+", lambda word: words.get(word[0], word[0]), statements).split(";"):
        if statement.strip():
            op.execute(statement)
