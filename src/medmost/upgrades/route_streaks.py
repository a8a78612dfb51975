"""Give the routes' failures the form and the setting names of `store.history.streaks`."""

from typing import Final

import msgspec

from medmost.domain import routes
from medmost.store import settings
from medmost.store.history import streaks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

_SIGN_IN_COUNT: Final = "failed sign-ins"
"""The setting in which releases up to 0.8.0 counted the failed sign-ins."""
_TAKE_SPECIAL_NAMES: Final = (
    "DELETE FROM setting WHERE name LIKE 'route_jobs.%' OR name = 'overload' RETURNING value"
)
"""Releases up to 0.11.0 stored the streaks of background jobs and of overload under these names."""


def convert(tx: Transaction, context: Context, _after: int) -> None:
    count = int(settings.setting(tx, _SIGN_IN_COUNT) or 0)
    cause = settings.setting(tx, f"{_SIGN_IN_COUNT} cause")
    for _ in range(min(count, routes.MAX_COUNTED_FAILURES)):
        streaks.add_result(tx, routes.SIGN_IN, context.clock.now(), cause)
    settings.delete_with_prefix(tx, _SIGN_IN_COUNT)
    for (value,) in tx.execute(_TAKE_SPECIAL_NAMES).fetchall():
        streaks.save(tx, msgspec.json.decode(value, type=routes.Streak))
