"""Count the laboratory Observations that have had no report for a day. They have no pair, but need a task."""

from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT
from medmost.store import settings
from medmost.systems.fhir.system import FhirSystem
from medmost.systems.http.limits import request_purpose

UNREPORTED_SECONDS: Final = 6 * 3600.0


async def count_unreported(app: App) -> None:
    """Store the number that the task shows."""
    system = app.systems[Side.EMIAS]
    if not isinstance(system, FhirSystem) or RESULT not in app.context.mappings:
        return
    with request_purpose("audit"):
        count = await system.count_unsent_observations()
    if count != int(await app.database.read(partial(settings.setting, name=settings.UNREPORTED)) or 0):
        await app.database.write(lambda tx: settings.set_setting(tx, settings.UNREPORTED, str(count)))
