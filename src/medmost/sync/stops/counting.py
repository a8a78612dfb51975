"""Add the findings of a transaction to the earlier ones with which they count (rule: count-by-time)."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache, partial
from typing import Final, NamedTuple

from medmost.domain.patients.reassignment import has_other_patients_copy
from medmost.domain.reads.rereads import Group
from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import ChangeType
from medmost.store.controls import safety_stops
from medmost.store.records.reads import cursors
from medmost.store.records.reads.cursors import CycleCounters
from medmost.store.records.reads.passes import load_passes
from medmost.sync.pairs.unit_of_work import UnitOfWork

OLDER: Final = "older"


class Tally(NamedTuple):
    """What is counted together. `what` is a field of `CycleCounters`, and only rereads have other groups."""

    side: Side
    kind: str
    what: str
    group: Group


class _Finding(NamedTuple):
    tally: Tally
    pair: int
    clinic: str


def _findings(work: UnitOfWork) -> Iterator[_Finding]:
    """Yield the external deletes and changes that cause a write, and the older versions."""
    for pair, side, change_type in work.counted_changes:
        pending = filter(None, (work.delivery(pair, target) for target in BOTH))
        # A move counts although no stop holds the removal of its copy.
        row = work.rows.get(pair) if (side, change_type) == (Side.EMIAS, ChangeType.DELETES) else None
        is_move = row is not None and has_other_patients_copy(row.pair, work.context.kind(row.pair.kind))
        if delivery := next(
            (item for item in pending if is_move or change_type.at(side) in item.triggers), None
        ):
            tally = Tally(side, delivery.kind, change_type.value, work.groups.get(pair, "all"))
            yield _Finding(tally, pair, delivery.clinic)
    for record in work.older_versions:
        pair = work.alias(record.kind, record.side, record.ref)[0] or 0
        yield _Finding(Tally(record.side, record.kind, OLDER, work.groups.get(pair, "all")), pair, "")


def _new_findings(work: UnitOfWork) -> dict[Tally, Counter[str]]:
    """Count the findings by clinic. Except in rereads, a record counts once in a counting period."""
    period_started_at = cache(partial(cursors.period_started_at, work.tx))
    found: defaultdict[Tally, Counter[str]] = defaultdict(Counter)
    for tally, pair, clinic in _findings(work):
        if work.context.kind(tally.kind).expires:
            continue  # its records are removed automatically
        row = work.rows.get(pair)
        if row is not None and not work.purpose.is_reread:
            period = period_started_at(tally.side.value, tally.kind)
            name = f"{tally.side}:{tally.what}"
            if row.pair.stops.counted_in.get(name) == period:
                continue
            row.pair.stops.counted_in[name] = period
            work.dirty.add(pair)
        found[tally][clinic] += 1
    return found


def add_findings(work: UnitOfWork) -> dict[Tally, int]:
    """Store the findings of a transaction, and return their totals with the earlier ones."""
    totals = {}
    for tally, by_clinic in sorted(_new_findings(work).items()):
        totals[tally] = 0
        if not work.purpose.is_reread:
            added = CycleCounters(0, 0, 0)._replace(**{tally.what: by_clinic.total()})
            totals[tally] = getattr(
                cursors.add_to_counters(work.tx, tally.side.value, tally.kind, added), tally.what
            )
        starts_period = totals[tally] == by_clinic.total()
        safety_stops.add_clinic_counts(work.tx, _counter(work, tally), by_clinic, restart=starts_period)
    if work.purpose.is_reread:
        return {tally: sum(totals_by_clinic(work, tally).values()) for tally in totals}
    return totals


def totals_by_clinic(work: UnitOfWork, tally: Tally) -> dict[str, int]:
    """Return the stored counts. Two findings of rereads add up within the shorter of their windows."""
    if not work.purpose.is_reread or work.purpose.lacks_witness:
        return safety_stops.clinic_counts(work.tx, _counter(work, tally))
    windows = {}
    for group, stated_seconds in work.context.stated_times.by_group().items():
        passes = load_passes(work.tx, tally.kind, group)
        windows[group] = max(
            stated_seconds, passes.seconds, passes.failed_seconds, passes.attempt_seconds(work.now)
        )
    totals: Counter[str] = Counter()
    for group, window in windows.items():
        seconds = min(window, windows[tally.group])
        span = (work.now - seconds, work.now + seconds)  # the clock may have been set back
        totals += safety_stops.reread_counts(work.tx, tally.kind, tally.what, group, span)
    return totals


def _counter(work: UnitOfWork, tally: Tally) -> tuple[str, str, str]:
    if work.purpose.lacks_witness:  # one loss of access can last for many passes
        return safety_stops.UNWITNESSED, tally.kind, tally.what
    name = safety_stops.reread_counter(tally.group, work.now) if work.purpose.is_reread else tally.side.value
    return name, tally.kind, tally.what
