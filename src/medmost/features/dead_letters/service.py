"""Deliveries that 72 hours of waiting did not get through: seen, tried again, or left as they are."""

from __future__ import annotations

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.states import DeliveryState
from medmost.features.common.service import deliver, kind_title, known_kinds, masked_key, narrowing
from medmost.features.dead_letters.schemas import CountDead, Dead, DropDead, ListDead, RetryDead
from medmost.store.records import deliveries, pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


async def list_dead(app: App, request: ListDead) -> list[Dead]:
    """Returns each with what the last try met with.

    `after`: a pair's number; `limit`: so many, and what else is about the last pair.
    """

    kinds = known_kinds(app, request.kind) if request.kind else []
    chosen = narrowing(app, request.clinic, request.assigned_to, request.older)

    def look(tx: Transaction) -> list[Dead]:
        most = request.limit + 1 if request.limit else None  # one more: a pair has two sides
        rows = deliveries.list_dead(tx, request.after or 0, most, kinds, chosen)
        if request.limit and len(rows) > request.limit:
            rows = [row for row in rows if row.pair <= rows[request.limit - 1].pair]
        known = pairs.by_ids(tx, app.context.cipher, {row.pair for row in rows})
        return [
            Dead(
                f"{row.pair}.{row.side}", row.pair, row.side, row.kind, row.attempts, row.first_at,
                row.reason,
                key=masked_key(app, known[row.pair]), kind_title=kind_title(app, row.kind),
            )
            for row in rows
        ]  # fmt: skip

    return await app.database.read(look)


async def count_dead(app: App, request: CountDead) -> int:
    """Returns how many there are of a choice."""
    kinds = known_kinds(app, request.kind or None)
    chosen = narrowing(app, request.clinic, request.assigned_to, request.older)
    return await app.database.read(lambda tx: deliveries.count_dead(tx, kinds, chosen))


async def retry_dead(app: App, request: RetryDead) -> dict[str, list[str]]:
    """Makes them due again."""
    await app.database.write(lambda tx: end_waiting(tx, app, request.ids, request.actor, drop=False))
    await deliver(app)
    return {"retried": request.ids}


async def drop_dead(app: App, request: DropDead) -> dict[str, list[str]]:
    """Leaves their side as it is."""
    await app.database.write(lambda tx: end_waiting(tx, app, request.ids, request.actor, drop=True))
    return {"dropped": request.ids}


def end_waiting(tx: Transaction, app: App, ids: list[str], actor: str, *, drop: bool) -> None:
    """Exactly these deliveries are due again, or their side is left as it is. Refuses before it writes."""
    work = UnitOfWork(tx, app.context, "dead.drop" if drop else "dead.retry")
    for row in _named(work, ids):
        if not drop:
            row.state, row.first_at, row.attempts, row.reason = DeliveryState.DUE, work.now, 0, ""
            work.save_delivery(row)
            continue
        pair = work.rows[row.pair].pair
        for side in (pair.gosuslugi, pair.emias):
            side.sent = None
        pair.refused = f"{row.side} dropped: {row.reason}"
        replan(work, work.rows[row.pair])
    work.commit(ids=ids, actor=actor)


def _named(work: UnitOfWork, ids: list[str]) -> list[deliveries.Delivery]:
    found = []
    work.load([int(pair) for id_ in ids if (pair := str(id_).partition(".")[0]).isdigit()])
    for id_ in ids:
        pair, _, side = str(id_).partition(".")
        row = work.deliveries.get((int(pair), side)) if pair.isdigit() else None
        if row is None or row.state != DeliveryState.DEAD:
            raise Fatal(
                "MM-CLI-DEAD", f"Нет такой недоставленной записи: {id_}", f"no such dead delivery: {id_}"
            )
        found.append(row)
    return found
