"""Operations that list, count, retry and drop failed deliveries."""

from typing import Final

from msgspec import UNSET

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.common.service import (
    build_record_filter,
    deliver,
    kind_title,
    masked_key,
    resolve_kinds,
)
from medmost.features.records.failed_deliveries.schemas import (
    CountFailedDeliveries,
    DropFailedDeliveries,
    FailedDelivery,
    ListFailedDeliveries,
    RetryFailedDeliveries,
)
from medmost.features.records.pairs.error_texts import failure_text
from medmost.operations.effects import Damage, Effect, Loss, as_channels_do
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.identity import releases
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

UNSENT: Final = Loss(
    "unsent", _("The discarded values are not sent until the record changes or is checked again.")
)


async def list_failed_deliveries(app: App, request: ListFailedDeliveries) -> list[FailedDelivery]:
    """Return failed deliveries, each with the reason that its last attempt failed.

    `request.after` is a pair ID. The result can exceed `request.limit` by one, because the failed deliveries
    of a pair are never split across pages.
    """

    kinds = resolve_kinds(app, request.kind) if request.kind else []

    def read(tx: Transaction) -> list[FailedDelivery]:
        record_filter = build_record_filter(app, request.clinic, request.assigned_to, request.older)
        # Fetch one extra row, because a pair can have a failed delivery for each side.
        fetch_limit = request.limit + 1 if request.limit else None
        rows = deliveries.list_failed(tx, request.after or 0, fetch_limit, kinds, record_filter)
        if request.limit and len(rows) > request.limit:
            rows = [row for row in rows if row.pair <= rows[request.limit - 1].pair]
        pair_rows = pairs.by_ids(tx, app.context.cipher, {row.pair for row in rows})
        return [
            FailedDelivery(
                id=f"{row.pair}.{row.side}",
                pair=row.pair,
                side=row.side,
                kind=row.kind,
                attempts=row.attempts,
                since=row.first_at,
                reason=row.reason,
                key=masked_key(app, pair_rows[row.pair]),
                kind_title=kind_title(app, row.kind),
                response=failure_text(pair_rows[row.pair].pair, row.side, values=True)
                if request.values
                else UNSET,
            )
            for row in rows
        ]

    return await (app.database.read(read) if request.limit else app.database.read_long(read))


async def count_failed_deliveries(app: App, request: CountFailedDeliveries) -> int:
    """Return the number of failed deliveries that match the filters."""
    kinds = resolve_kinds(app, request.kind or None)

    def read(tx: Transaction) -> int:
        record_filter = build_record_filter(app, request.clinic, request.assigned_to, request.older)
        return deliveries.count_failed(tx, kinds, record_filter)

    return await app.database.read(read)


async def retry_failed_deliveries(app: App, request: RetryFailedDeliveries) -> dict[str, list[str]]:
    """Make the specified failed deliveries due again and start delivery."""
    await app.database.write(lambda tx: retry(tx, app, request))
    await deliver(app)
    return {"retried": request.ids}


async def drop_failed_deliveries(app: App, request: DropFailedDeliveries) -> dict[str, list[str]]:
    """Drop the specified failed deliveries. A copy that they would have corrected is withdrawn."""
    await app.database.write(lambda tx: drop(tx, app, request))
    return {"dropped": request.ids}


def retry(tx: Transaction, app: App, request: RetryFailedDeliveries) -> None:
    """Retry failed deliveries in the caller's transaction. All IDs are validated before any write."""
    work = UnitOfWork(tx, app.context, "dead.retry")
    rows = _load_failed_deliveries(work, request.ids)
    request.confirm(Effect(_targets(rows)))
    for row in rows:
        row.reason = ""
        work.restart_delivery(row)
    finish(work, ids=request.ids, actor=request.actor)


def retry_effect(tx: Transaction, app: App, request: RetryFailedDeliveries) -> Effect:
    """Return the effect of a retry. A record that changes is sent again anyway, so it is no longer listed."""
    return Effect(_targets(_load_failed_deliveries(WorkingSet(tx, app.context), request.ids)))


def _targets(rows: list[deliveries.Delivery]) -> tuple[str, ...]:
    return tuple(f"delivery {row.pair}.{row.side} since {row.first_at}" for row in rows)


def drop(tx: Transaction, app: App, request: DropFailedDeliveries, *, may_retract: bool = True) -> None:
    """Drop failed deliveries in the caller's transaction. All IDs are validated before any write."""
    work = UnitOfWork(tx, app.context, "dead.drop")
    rows = _load_failed_deliveries(work, request.ids)
    effect = _effect_of_dropping(work, rows)
    request.confirm(effect)
    if effect.damage and not may_retract:
        raise Fatal("MM-ACTION-STALE", _("the record has changed in the meantime"))
    for row in rows:
        releases.abandon_delivery(work, row)
    finish(work, ids=request.ids, actor=request.actor)


def drop_effect(tx: Transaction, app: App, request: DropFailedDeliveries) -> Effect:
    work = WorkingSet(tx, app.context)
    return _effect_of_dropping(work, _load_failed_deliveries(work, request.ids))


def damage_by_delivery(tx: Transaction, app: App, ids: list[str]) -> dict[str, tuple[Damage, ...]]:
    """Return what dropping each of these deliveries would withdraw, omitting those that no longer fail."""
    work = WorkingSet(tx, app.context)
    work.load(int(id_.partition(".")[0]) for id_ in ids)
    failed = {f"{row.pair}.{row.side}": row for row in work.deliveries.values() if row.is_failed}
    return {id_: _retractions(work, failed[id_]) for id_ in ids if id_ in failed}


def _effect_of_dropping(work: WorkingSet, rows: list[deliveries.Delivery]) -> Effect:
    return Effect(
        targets=_targets(rows),
        damage=as_channels_do(
            work.context.mappings, (part for row in rows for part in _retractions(work, row))
        ),
        losses=(UNSENT,),
    )


def _retractions(work: WorkingSet, row: deliveries.Delivery) -> tuple[Damage, ...]:
    """Return the writes that keep a wrong copy from staying on display after its delivery is dropped."""
    return tuple(
        Damage("delete" if write.op == "delete" else "overwrite", side.value, row.kind)
        for side, write in releases.writes_after_abandoning(work, row).items()
    )


def _load_failed_deliveries(work: WorkingSet, ids: list[str]) -> list[deliveries.Delivery]:
    failed_deliveries = []
    work.load([int(pair) for id_ in ids if (pair := str(id_).partition(".")[0]).isdigit()])
    for id_ in ids:
        pair, __, side = str(id_).partition(".")
        row = work.deliveries.get((int(pair), side)) if pair.isdigit() else None
        if row is None or not row.is_failed:
            raise Fatal("MM-CLI-DEAD", _(t"no such failed delivery: {id_}"))
        failed_deliveries.append(row)
    return failed_deliveries
