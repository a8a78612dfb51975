"""The request type for the backup operation."""

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right


@operation("backup", Right.SETTINGS)
class Backup(Request[dict[str, str]]):
    """Back up the database while the service is running"""

    file: str
