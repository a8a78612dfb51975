"""Store the time before which FHIR records were read without the labels of their Encounters and Patients."""

from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


def store_time(tx: Transaction, context: Context, _after: int) -> None:
    settings.set_setting(tx, settings.EPISODES_READ_SINCE, str(context.clock.now()))
