"""Data that open console pages poll for: counts of pending items, change fingerprints and throughput."""

from collections import Counter
from itertools import groupby
from typing import Final

from medmost.app import App
from medmost.auth.roles import Role
from medmost.domain.record import Side
from medmost.features.daily_work.status.schemas import (
    Carried,
    Outage,
    ShowCounts,
    ShowMark,
    ShowTraffic,
    SystemTraffic,
    Traffic,
)
from medmost.features.daily_work.status.unsent import count_unlisted
from medmost.features.daily_work.tasks import snapshot
from medmost.features.records.pairs.schemas import MANUAL_REVIEW_STATES
from medmost.features.rollout.double_entry import review
from medmost.features.rollout.double_entry.access import may_review
from medmost.store.channels import documents
from medmost.store.controls import bulk_proposals, comparisons, mapping_versions, safety_stops, trials
from medmost.store.history import activity, incidents, journal, throughput
from medmost.store.records import conflicts
from medmost.store.records import counts as state_counts
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_amendments import amendments

SPANS: Final = {
    "hour": (3600, 60),
    "day": (86_400, 600),
    "week": (604_800, 3600),
    "month": (2_592_000, 14_400),
}
"""The duration and the step size of each time span, in seconds."""
MAX_OUTAGES: Final = 500
LISTS: Final[dict[str, tuple[state_counts.CountedTable, tuple[str, ...]]]] = {
    "conflicts": ("conflict", ("open", "resolved", "decided", "void")),
    "waiting": ("pair", (*MANUAL_REVIEW_STATES, "foreign")),
}
"""The table and states that make up each list's fingerprint. Failed deliveries are counted separately."""


async def show_counts(app: App, request: ShowCounts) -> dict[str, int]:
    """Return the number of conflicts, held records, pending proposals and other open items, by list."""
    kinds = list(app.context.mappings)
    hidden = [kind for kind in kinds if not may_review(app.context, kind)]
    open_incidents = await app.notifier.open_incidents()

    def query(tx: Transaction) -> dict[str, int]:
        latest = snapshot.recent(tx, app.engine)
        open_items = Counter[str]()
        for group in (group for task in latest.tasks for group in task.groups):
            open_items[group.problem.cause] += group.size - group.waiting
        by_kind = state_counts.by_kind(tx, "pair")
        role = Role(request.role or Role.VIEWER)
        held = sum(by_kind.get(kind, {}).get(state, 0) for kind in kinds for state in MANUAL_REVIEW_STATES)
        unlisted = sum(
            count_unlisted(tx, app.context.declared_kind(kind), by_state).total()
            for kind, by_state in by_kind.items()
            if kind in kinds
        )
        return {
            # A clerk's only task, double entry, belongs to no clinic.
            "tasks": 0 if request.organization else latest.counts.open_by_role[role],
            "drift": open_items["drift"] + open_items["labels"],
            "links": open_items["link"],
            "notices": sum(not incident["acknowledged"] for incident in open_incidents),
            "conflicts": conflicts.count(tx, "open", kinds),
            "waiting": held - unlisted,
            "dead": deliveries.count_failed(tx),
            "entries": comparisons.count(tx, review.OPEN_VERDICTS, request.organization, except_kinds=hidden),
            "documents": documents.count_unsigned(tx),
            **(
                {"signing": documents.count_to_sign(tx, app.context.cipher, request.doctor)}
                if request.doctor
                else {}
            ),
            "brakes": len(safety_stops.active(tx)),
            "bulk": len(bulk_proposals.waiting(tx)),
            "stages": len(trials.proposals(tx)),
            "mappings": len(mapping_versions.in_state(tx, "waiting"))
            + len({amendment.kind for amendment in amendments(tx) if not amendment.holds}),
        }

    return await app.database.read(query)


async def show_mark(app: App, request: ShowMark) -> str:
    """Return a fingerprint of a list or a record, which a page uses to detect changes."""
    pair = str(request.pair or "")

    def query(tx: Transaction) -> str:
        if pair.isascii() and pair.isdigit():
            return journal.pair_version(tx, int(pair))
        if request.of == "dead":
            totals = [deliveries.count_failed(tx)]
        else:
            table, states = LISTS.get(request.of, LISTS["conflicts"])
            counts = state_counts.by_kind(tx, table).values()
            totals = [sum(by_state.get(state, 0) for by_state in counts) for state in states]
        return ".".join(map(str, totals))

    return await app.database.read(query)


async def show_traffic(app: App, request: ShowTraffic) -> Traffic:
    """Return the throughput, latency, errors and backlog by system and time step, and the outages."""
    span = request.span if request.span in SPANS else "hour"
    duration, step = SPANS[span]
    end = int(app.context.clock.now()) // step * step
    start = end - duration + step
    rows, samples, outages = await app.database.read(
        lambda tx: (
            throughput.since(tx, start, step),
            activity.since(tx, start, step),
            incidents.outages(tx, start, MAX_OUTAGES),
        )
    )
    histograms = {
        key: [(row[2], row[3]) for row in group] for key, group in groupby(rows, key=lambda row: row[:2])
    }
    starts = list(range(start, end + 1, step))

    def system_traffic(side: Side) -> SystemTraffic:
        steps = [histograms.get((at, side.value), []) for at in starts]
        delivered = [sum(count for _, count in histogram) for histogram in steps]
        combined = sorted(bucket for histogram in steps for bucket in histogram)
        errors, backlog = zip(*(samples.get((at, side.value), (0, 0)) for at in starts), strict=True)
        return SystemTraffic(
            carried=delivered,
            half=[quantile(histogram, 0.5) for histogram in steps],
            most=[quantile(histogram, 0.95) for histogram in steps],
            whole=Carried(
                sum(delivered), quantile(combined, 0.5), quantile(combined, 0.95), sum(errors), max(backlog)
            ),
            errors=list(errors),
            backlog=list(backlog),
        )

    return Traffic(
        span=span,
        step=step,
        at=starts,
        gosuslugi=system_traffic(Side.GOSUSLUGI),
        emias=system_traffic(Side.EMIAS),
        outages=[Outage(outage.system, outage.since, outage.until) for outage in outages],
    )


def quantile(histogram: list[tuple[float, int]], share: float) -> float | None:
    """Return an upper bound in seconds for the `share` quantile, or None if the histogram is empty.

    `histogram` contains (seconds rounded up, count) tuples in ascending order of seconds.
    """
    target = share * sum(count for _, count in histogram)
    cumulative = 0
    for upper_bound, count in histogram:
        cumulative += count
        if cumulative >= target:
            return upper_bound
    return None
