"""Aggregation of the audits in a period, for comparison with the preceding period."""

from collections.abc import Sequence
from typing import Any, get_args

from medmost.features.reconciliation.audit.schemas import Period, What
from medmost.features.reconciliation.runs.store import RunRow


def compared_periods(
    previous_runs: Sequence[RunRow], current_runs: Sequence[RunRow]
) -> tuple[Period, Period]:
    """Summarize both periods with the same keys. A kind or problem type that is missing from one is 0."""
    previous = summarize_period(previous_runs)
    current = summarize_period(current_runs)
    for name in ("by_what", "by_kind"):
        names = sorted({*getattr(previous, name), *getattr(current, name)})
        for period in (previous, current):
            setattr(period, name, {key: getattr(period, name).get(key, 0) for key in names})
    return previous, current


def summarize_period(runs: Sequence[RunRow]) -> Period:
    """Aggregate the summaries of these audits."""
    summaries = [run.summary for run in runs if "objects" in run.summary]
    period = Period(audits=len(summaries))
    shares = []
    for summary in summaries:
        period.healthy += bool(summary["healthy"])
        period.objects = summary["objects"]
        period.found += summary["findings"]
        period.repaired += summary.get("repaired", 0)
        shares.append(in_sync_share(summary))
        for kind, counts in summary["kinds"].items():
            period.by_kind[kind] = period.by_kind.get(kind, 0) + counts["findings"]
            for what in get_args(What):
                if counts.get(what):
                    period.by_what[what] = period.by_what.get(what, 0) + counts[what]
    known = [share for share in shares if share is not None]
    period.level_share = round(sum(known) / len(known), 3) if known else None
    return period


def in_sync_share(summary: dict[str, Any]) -> float | None:
    """Return the percentage of an audit's objects that were in sync, or None if it compared no objects."""
    return 100 * summary["level"] / summary["objects"] if summary.get("objects") else None
