"""Read the totals of a calendar month for the shift report, and sample the figures that have no events."""

from collections import Counter
from collections.abc import Mapping
from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.record import BOTH
from medmost.domain.routes import RouteName
from medmost.features.daily_work.status.live_counts_service import quantile
from medmost.features.daily_work.status.schemas import DeliveredRecords, MonthTotals, SystemTotals
from medmost.features.daily_work.tasks import snapshot
from medmost.features.federal.documents.visibility import portal_catalog
from medmost.store.database import Reader, reading_on
from medmost.store.history import incidents, monthly_counts
from medmost.store.history.monthly_counts import RETENTION_MONTHS, Figure, Key, month_of, start_of
from medmost.store.records.consents import link_counts
from medmost.store.transaction import Transaction

SAMPLE_SECONDS: Final = 60.0


def read_totals(tx: Transaction, app: App, month: str, now: float) -> MonthTotals:
    """Return the totals of a month that has started. They are unknown if nothing was counted in it."""
    counted_since = monthly_counts.counted_since(tx)
    end = monthly_counts.end_of(month)
    if counted_since is None or counted_since >= end or month < month_of(now, -RETENTION_MONTHS):
        return MonthTotals(month=month, systems={side.value: SystemTotals() for side in BOTH})
    since = max(counted_since, start_of(month))
    until = min(end, now)
    stored = monthly_counts.totals(tx, month)
    samples = {figure: stored[Key(figure)] for figure in Figure if Key(figure) in stored}
    if now < end:
        samples |= _current_samples(tx, app, stored)
    counts = Counter(stored)
    for system in (*BOTH, RouteName.REMD):
        if (start := incidents.outage_start(tx, system.value)) is not None and start < until:
            counts.update(monthly_counts.outage_counts(system.value, until - max(start, since)))
    registered = _by_edition(counts, Figure.REGISTERED_DOCUMENTS)
    catalog = portal_catalog(tx, app.context)
    return MonthTotals(
        month=month,
        counted_since=since,
        linked_citizens=samples.get(Figure.LINKED_CITIZENS),
        new_links=counts[Key(Figure.NEW_LINKS)],
        withdrawals=counts[Key(Figure.WITHDRAWALS)],
        registered_documents=sum(registered.values()),
        hidden_documents=sum(n for edition, n in registered.items() if catalog.is_shown(edition) is False),
        rejected_documents=sum(_by_edition(counts, Figure.REJECTED_DOCUMENTS).values()),
        remd_outage_seconds=counts[Key(Figure.OUTAGE_SECONDS, RouteName.REMD)],
        bookings=counts[Key(Figure.BOOKINGS)],
        cancellations=counts[Key(Figure.CANCELLATIONS)],
        open_tasks=samples.get(Figure.OPEN_TASKS),
        urgent_tasks=samples.get(Figure.URGENT_TASKS),
        peak_tasks=samples.get(Figure.PEAK_TASKS),
        systems={side.value: _system_totals(app, side.value, counts) for side in BOTH},
    )


def _by_edition(counts: Counter[Key], figure: Figure) -> dict[str, int]:
    return {key.kind: count for key, count in counts.items() if key.figure == figure}


def _system_totals(app: App, system: str, counts: Counter[Key]) -> SystemTotals:
    by_kind = Counter[str]()
    by_delay = Counter[float]()
    for key, count in counts.items():
        if (key.figure, key.system) == (Figure.DELIVERED, system):
            by_kind[key.kind] += count
            by_delay[key.within] += count
    histogram = sorted(by_delay.items())
    return SystemTotals(
        delivered=by_kind.total(),
        kinds=[
            DeliveredRecords(kind, by_kind[kind])
            for kind in dict.fromkeys([*app.context.mappings, *sorted(by_kind)])
            if by_kind[kind]
        ],
        median_delay_seconds=quantile(histogram, 0.5),
        p95_delay_seconds=quantile(histogram, 0.95),
        outages=counts[Key(Figure.OUTAGES, system)],
        outage_seconds=counts[Key(Figure.OUTAGE_SECONDS, system)],
    )


def _current_samples(tx: Transaction, app: App, stored: Mapping[Key, int]) -> dict[Figure, int]:
    """Return the present figures, from the same sources as the overview."""
    tasks = snapshot.recent(tx, app.engine).counts
    samples = {
        Figure.OPEN_TASKS: tasks.open,
        Figure.URGENT_TASKS: tasks.urgent,
        Figure.PEAK_TASKS: max(tasks.open, stored.get(Key(Figure.PEAK_TASKS), 0)),
    }
    if (linked := link_counts.linked_citizens(tx)) is not None:
        samples[Figure.LINKED_CITIZENS] = linked
    return samples


async def save_samples(app: App) -> None:
    """Store the present figures as those of the current month. Nothing is written if they are unchanged."""
    month = month_of(app.context.clock.now())

    def read_changes(tx: Transaction) -> dict[Figure, int]:
        stored = monthly_counts.totals(tx, month)
        samples = _current_samples(tx, app, stored)
        return {figure: value for figure, value in samples.items() if stored.get(Key(figure)) != value}

    with reading_on(Reader.OPERATIONS):
        changes = await app.database.read(read_changes)
    if changes:
        await app.database.write(partial(monthly_counts.save_samples, month=month, samples=changes))
