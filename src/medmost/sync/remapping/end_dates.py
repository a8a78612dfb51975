"""Apply the end dates that have arrived. A clinic closes on its date, although its record does not change."""

from functools import partial
from typing import Final

from medmost.domain.consents.consent import moscow_date
from medmost.domain.record import BOTH, Reading, Side
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE: Final = 500
FORMAT: Final = "not ended"


async def apply_end_dates(context: Context, database: Database) -> bool:
    """Once a day, map the records that have an end date again. Return whether any has changed."""
    today = moscow_date(context.clock.now()).isoformat()
    is_changed = False
    for kind, mapping in list(context.mappings.items()):
        places = (field.location(side) for field in mapping.rule.fields for side in BOTH)
        if not any(place is not None and place.form == FORMAT for place in places):
            continue
        name = f"end_dates.{kind}"
        if await database.read(partial(settings.setting, name=name)) == today:
            continue
        last_id: int | None = 0
        while last_id is not None:
            last_id, count = await database.write(
                partial(_remap_batch, context=context, kind=kind, after=last_id)
            )
            is_changed = is_changed or count > 0
        await database.write(partial(settings.set_setting, name=name, value=today))
    return is_changed


def _remap_batch(tx: Transaction, context: Context, kind: str, after: int) -> tuple[int | None, int]:
    """Return the last ID of the batch, or None at the end, and the number of changed pairs."""

    def apply_holds(row: PairRow, side: Side, reading: Reading) -> Reading:
        return context.schema_watch.with_held_values((side, kind), reading, row)

    work = UnitOfWork(tx, context, "mapping.reread")
    ids = pairs.ids_in_states(tx, [kind], pairs.OPEN, BATCH_SIZE, after=after)
    work.load(ids)
    rows = [work.rows[id_] for id_ in ids]
    changed = [row for row in rows if remap_pair(row.pair, context.mappings[kind], partial(apply_holds, row))]
    for row in changed:
        replan(work, row)
    if changed:
        finish(work, kind=kind, reread=len(changed))
    return ids[-1] if len(ids) == BATCH_SIZE else None, len(changed)
