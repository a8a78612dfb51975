"""Index of the clinic's active organizations, schedules and free slots.

The index is stored by `store.channels.availability`. `domain.appointments.bookable` decides which slots are
offered.
"""

from collections.abc import Iterable
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Final

from medmost.crypto.cipher import Cipher
from medmost.domain.appointments.specialties import specialty_key
from medmost.domain.record import Fields, Side
from medmost.domain.states import Presence
from medmost.store import settings
from medmost.store.channels import availability
from medmost.store.channels.availability import Offer
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.booking_terms import last_fields

if TYPE_CHECKING:
    from medmost.sync.pairs.context import Context

INDEXED_SETTING: Final = "offers.noted"
"""Name of the setting that marks the initial indexing of offers as complete."""
BATCH_SIZE: Final = 1000
BOOKABLE_KINDS: Final = ("organization", "schedule", "slot")
OPEN_END: Final = 1 << 40
"""Unix timestamp used as the end of a schedule that has no end date."""


def index_offers(tx: Transaction, rows: Iterable[PairRow]) -> None:
    """Update the availability index for these pairs."""
    bookable_rows = [row for row in rows if row.pair.kind in BOOKABLE_KINDS]
    if bookable_rows:
        offers = {row.pair.id: offer_of(row) or _unlisted_schedule(row) for row in bookable_rows}
        availability.save(
            tx,
            [offer for offer in offers.values() if offer is not None],
            [pair for pair, offer in offers.items() if offer is None],
        )


def offer_of(row: PairRow) -> Offer | None:
    """Return the offer for a free slot, an open schedule or an active organization, otherwise None."""
    state = row.pair.emias
    kind = row.pair.kind
    id_ = row.pair.id
    if (
        state.presence != Presence.HERE
        or state.current is None
        or state.problems
        or row.pair.closed
        or row.pair.hold
    ):
        return None
    fields = state.current
    if kind == "slot" and fields["status"] == "free":
        return Offer(id_, kind, under=str(fields["schedule_id"]), at=to_timestamp(fields["starts_at"]))
    if kind == "schedule" and fields["self_booking"] is not False:
        name = str(fields["schedule_id"])
        clinic = str(fields["organization_oid"])
        return Offer(id_, kind, name, clinic, open_until(fields), specialty_key(fields))
    if kind == "organization" and fields["active"]:
        return Offer(id_, kind, str(fields["oid"]))
    return None


def _unlisted_schedule(row: PairRow) -> Offer | None:
    """Return the entry of a schedule that is not open, so that its slots and its reopening can be found."""
    if row.pair.kind != "schedule" or row.pair.closed or row.pair.emias.presence != Presence.HERE:
        return None
    fields = last_fields(row.pair)
    name, clinic = (str(fields.get(field) or "") for field in ("schedule_id", "organization_oid"))
    return Offer(row.pair.id, availability.UNLISTED, name, clinic, open_until(fields))


def to_timestamp(text: str) -> int:
    """Convert an ISO 8601 time with a UTC offset to a Unix timestamp."""
    return int(datetime.fromisoformat(text).timestamp())


def open_until(schedule: Fields) -> int:
    """Return the end of the schedule's last day in Moscow time as a Unix timestamp."""
    if not schedule.get("to_date"):
        return OPEN_END
    last_day = datetime.fromisoformat(f"{schedule['to_date']}T00:00:00+03:00")
    return int(last_day.timestamp()) + availability.DAY


async def prepare_offers(context: Context, database: Database) -> None:
    """Build the availability index from existing records, before the booking hub first relies on it.

    An interrupted build restarts from the beginning at the next startup.
    """
    indexed = await database.read(lambda tx: settings.setting(tx, INDEXED_SETTING))
    if indexed or not context.booking_enabled:
        return
    for kind in BOOKABLE_KINDS:
        after: int | None = 0
        while after is not None:
            after = await database.write(partial(index_batch, cipher=context.cipher, kind=kind, after=after))
    await database.write(lambda tx: settings.set_setting(tx, INDEXED_SETTING, "1"))


def index_batch(tx: Transaction, cipher: Cipher, kind: str, after: int) -> int | None:
    """Index the next batch of pairs. Return the last pair ID, or None if no pairs remain."""
    ids, last = pairs.page_at_side(tx, kind, Side.EMIAS.value, after, BATCH_SIZE)
    index_offers(tx, pairs.by_ids(tx, cipher, ids).values())
    return last
