"""The request type for the backup operation."""

from __future__ import annotations

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right


@operation("backup", Right.SETTINGS)
class Backup(Request[dict[str, str]]):
    """A copy of the state, without a stop"""

    file: str
