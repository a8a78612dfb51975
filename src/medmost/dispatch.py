"""The table of all operations. Importing it loads every feature, as a service must before it starts."""

from typing import Any, Final

from medmost import features
from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.handlers import handlers_in, run, run_command
from medmost.operations.progress import Progress, no_progress
from medmost.translation import gettext as _

__all__ = ["OPERATIONS", "REQUESTS", "operate", "run"]

OPERATIONS: Final = handlers_in(features)
REQUESTS = {request.operation: request for request in OPERATIONS}
"""The request types, keyed by their operation name on the control socket."""


async def operate(
    app: App, name: str, args: dict[str, Any], progress: Progress = no_progress
) -> tuple[int, Any]:
    """Run an operation that was received by name on the control socket.

    Returns:
        The exit code, and the response as JSON-compatible data.

    Raises:
        Fatal MM-CLI-OPERATION: The operation does not exist, or the arguments are invalid.
    """
    if name not in REQUESTS:
        raise Fatal("MM-CLI-OPERATION", _(t"no such operation: {name}"))
    return await run_command(app, REQUESTS[name], args, progress)
