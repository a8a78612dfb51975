"""Count the laboratory Observations that have had no report for a day. They have no pair, but need a task."""

from typing import Final

from medmost.app import App
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.systems.fhir.system import FhirSystem
from medmost.systems.http.limits import request_purpose

UNREPORTED_SECONDS: Final = 3600.0
"""How long a count of 0 is reused. Counting reads up to 1,000 Observations."""
_COUNTED_AT: Final = "results.unreported_at"


async def count_unreported(app: App) -> None:
    """Store the number that the task shows."""
    system = app.systems[Side.EMIAS]
    if not isinstance(system, FhirSystem) or RESULT not in app.context.mappings:
        return
    now = app.context.clock.now()
    stored = await app.database.read(lambda tx: settings.by_names(tx, [settings.UNREPORTED, _COUNTED_AT]))
    if stored.get(settings.UNREPORTED) == "0" and 0 <= now - float(stored[_COUNTED_AT]) < UNREPORTED_SECONDS:
        return
    with request_purpose("audit"):
        count = await system.count_unsent_observations()

    def store(tx: Transaction) -> None:
        settings.set_setting(tx, settings.UNREPORTED, str(count))
        settings.set_setting(tx, _COUNTED_AT, str(now))

    await app.database.write(store)
