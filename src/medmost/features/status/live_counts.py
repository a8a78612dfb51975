"""What open pages of the console ask by themselves: what waits for a person, how fast records go."""

from __future__ import annotations

from itertools import groupby
from typing import Final

from medmost.app import App
from medmost.domain.record import Side
from medmost.features.assignments import store as assignments
from medmost.features.double_entry import review
from medmost.features.pairs.schemas import FOR_A_PERSON
from medmost.features.status.schemas import Carried, ShowCounts, ShowMark, ShowTraffic, SystemTraffic, Traffic
from medmost.store.channels import documents
from medmost.store.controls import brakes, bulk_proposals, comparisons, mapping_versions, trials
from medmost.store.history import journal, throughput
from medmost.store.records import conflicts, deliveries
from medmost.store.records import counts as state_counts
from medmost.store.transaction import Transaction
from medmost.sync.engine.mapping_amendments import amendments

SPANS: Final = {
    "hour": (3600, 60),
    "day": (86_400, 600),
    "week": (604_800, 3600),
    "month": (2_592_000, 14_400),
}
"""Seconds back, seconds of a step."""
LISTS: Final[dict[str, tuple[state_counts.CountedTable, tuple[str, ...]]]] = {
    "conflicts": ("conflict", ("open", "resolved", "decided", "void")),
    "waiting": ("pair", (*FOR_A_PERSON, "foreign")),
}
"""The tables and states of which the marks of lists are made. Dead deliveries are counted by themselves."""


async def show_counts(app: App, request: ShowCounts) -> dict[str, int]:
    """Returns how many questions, held records and proposals for a second person there are, by list."""
    kinds = list(app.context.mappings)

    def look(tx: Transaction) -> dict[str, int]:
        return {
            "conflicts": conflicts.count(tx, "open", kinds),
            "waiting": state_counts.count(tx, "pair", FOR_A_PERSON, kinds),
            "dead": deliveries.count_dead(tx),
            "entries": comparisons.count(tx, review.OPEN, request.organization),
            "documents": documents.count_unsigned(tx),
            "brakes": len(brakes.standing(tx)),
            "bulk": len(bulk_proposals.waiting(tx)),
            "stages": len(trials.proposals(tx)),
            "mappings": len(mapping_versions.known(tx, "waiting"))
            + len({one.kind for one in amendments(tx) if not one.holds}),
        }

    return await app.database.read(look)


async def show_mark(app: App, request: ShowMark) -> str:
    """Returns a fingerprint of a list or of a record."""
    pair = str(request.pair or "")

    def look(tx: Transaction) -> str:
        if pair.isascii() and pair.isdigit():
            return journal.last_of(tx, int(pair))
        if request.of == "dead":
            standing = [deliveries.count_dead(tx)]
        else:
            what, states = LISTS.get(request.of, LISTS["conflicts"])
            counts = state_counts.by_kind(tx, what).values()
            standing = [sum(one.get(state, 0) for one in counts) for state in states]
        return ".".join(map(str, [*standing, *assignments.mark(tx, app.context.clock.now())]))

    return await app.database.read(look)


async def show_traffic(app: App, request: ShowTraffic) -> Traffic:
    """Returns the records carried per step and what 50 and 95 of 100 took, for each system."""
    span = request.span if request.span in SPANS else "hour"
    back, step = SPANS[span]
    end = int(app.context.clock.now()) // step * step
    begin = end - back + step
    rows = await app.database.read(lambda tx: throughput.since(tx, begin, step))
    counted = {
        place: [(row[2], row[3]) for row in part] for place, part in groupby(rows, key=lambda row: row[:2])
    }
    starts = list(range(begin, end + 1, step))

    def traffic(side: Side) -> SystemTraffic:
        steps = [counted.get((at, side.value), []) for at in starts]
        carried = [sum(count for _, count in one) for one in steps]
        whole = sorted(part for one in steps for part in one)
        return SystemTraffic(
            carried,
            [quantile(one, 0.5) for one in steps],
            [quantile(one, 0.95) for one in steps],
            Carried(sum(carried), quantile(whole, 0.5), quantile(whole, 0.95)),
        )

    return Traffic(span, step, starts, traffic(Side.GOSUSLUGI), traffic(Side.EMIAS))


def quantile(counted: list[tuple[float, int]], share: float) -> float | None:
    """Below how many seconds this share lies; `counted`: (seconds rounded up, how many), shortest first."""
    wanted, passed = share * sum(count for _, count in counted), 0
    for within, count in counted:
        passed += count
        if passed >= wanted:
            return within
    return None
