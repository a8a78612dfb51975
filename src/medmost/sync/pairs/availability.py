"""Says what of EMIAS' organizations, schedules and slots a patient can book now (`store.offers`)."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Final

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Fields, Side
from medmost.domain.states import Presence
from medmost.store import settings
from medmost.store.channels import availability
from medmost.store.channels.availability import Offer
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction

if TYPE_CHECKING:
    from medmost.sync.pairs.context import Context

NOTED: Final = "offers.noted"
"""The setting that says that the offers of all records have been noted."""
BATCH: Final = 1000
OFFERED: Final = ("organization", "schedule", "slot")
OPEN_END: Final = 1 << 40
"""UTC seconds: of a schedule that says nothing of its end."""


def note_offers(tx: Transaction, rows: Iterable[PairRow]) -> None:
    """Brings the offers in line with these pairs."""
    of_kinds = [row for row in rows if row.pair.kind in OFFERED]
    if of_kinds:
        found = {row.pair.id: offer_of(row) for row in of_kinds}
        availability.save(
            tx,
            [offer for offer in found.values() if offer is not None],
            [pair for pair, offer in found.items() if offer is None],
        )


def offer_of(row: PairRow) -> Offer | None:
    """Returns what a record offers to a patient: a free slot, an open schedule, an organization at work."""
    state, kind, id_ = row.pair.emias, row.pair.kind, row.pair.id
    if (
        state.presence != Presence.HERE
        or state.now is None
        or state.problems
        or row.pair.closed
        or row.pair.hold
    ):
        return None
    shown = state.now
    if kind == "slot" and shown["status"] == "free":
        return Offer(id_, kind, under=str(shown["schedule_id"]), at=moment(shown["starts_at"]))
    if kind == "schedule" and shown["self_booking"] is not False:
        name, clinic = str(shown["schedule_id"]), str(shown["organization_oid"])
        return Offer(id_, kind, name, clinic, _open_until(shown), str(shown["speciality_code"] or ""))
    if kind == "organization" and shown["active"]:
        return Offer(id_, kind, str(shown["oid"]))
    return None


def moment(text: str) -> int:
    """Returns a moment with its zone as UTC seconds."""
    return int(datetime.fromisoformat(text).timestamp())


def _open_until(schedule: Fields) -> int:
    """The end of a schedule's last day, in Moscow."""
    if not schedule["to_date"]:
        return OPEN_END
    last = datetime.fromisoformat(f"{schedule['to_date']}T00:00:00+03:00")
    return int((last + timedelta(days=1)).timestamp())


async def prepare_offers(context: Context, database: Database) -> None:
    """Notes what can be booked, of all records that were there before patients could; or forgets it all.

    What was cut off begins anew at the next start.
    """
    noted = await database.read(lambda tx: settings.setting(tx, NOTED))
    if not context.books:
        if noted:
            await database.write(_forget)
        return
    if noted:
        return
    for kind in OFFERED:
        after: int | None = 0
        while after is not None:
            after = await database.write(partial(_note_batch, cipher=context.cipher, kind=kind, after=after))
    await database.write(lambda tx: settings.set_setting(tx, NOTED, "1"))


def _forget(tx: Transaction) -> None:
    availability.forget_all(tx)
    settings.set_setting(tx, NOTED, "")


def _note_batch(tx: Transaction, cipher: Cipher, kind: str, after: int) -> int | None:
    ids = pairs.ids_at_side(tx, kind, Side.EMIAS.value, after, BATCH)
    note_offers(tx, pairs.by_ids(tx, cipher, ids).values())
    return ids[-1] if ids else None
