"""The handler for the backup operation."""

from pathlib import Path

from medmost.app import App
from medmost.features.administration.database.schemas import Backup


async def backup(app: App, request: Backup) -> dict[str, str]:
    """Write a backup of the state database to a file."""
    await app.database.backup(Path(request.file))
    return {"file": request.file}
