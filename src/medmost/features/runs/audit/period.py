"""What the audits of a time came to, so that it can be held against the time before."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, get_args

from medmost.features.runs.audit.schemas import What
from medmost.features.runs.schemas import Period
from medmost.features.runs.store import Run


def compared_periods(former: Sequence[Run], present: Sequence[Run]) -> tuple[Period, Period]:
    """Both times in the same terms: a kind or trouble that only one of them knows is 0 in the other."""
    before, now = summed(former), summed(present)
    for name in ("by_what", "by_kind"):
        names = sorted({*getattr(before, name), *getattr(now, name)})
        for one in (before, now):
            setattr(one, name, {key: getattr(one, name).get(key, 0) for key in names})
    return before, now


def summed(runs: Sequence[Run]) -> Period:
    summaries = [run.summary for run in runs if "objects" in run.summary]
    made, shares = Period(audits=len(summaries)), []
    for one in summaries:
        made.healthy += bool(one["healthy"])
        made.objects = one["objects"]
        made.found += one["findings"]
        made.repaired += one.get("repaired", 0)
        shares.append(level_share(one))
        for kind, numbers in one["kinds"].items():
            made.by_kind[kind] = made.by_kind.get(kind, 0) + numbers["findings"]
            for what in get_args(What):
                if numbers.get(what):
                    made.by_what[what] = made.by_what.get(what, 0) + numbers[what]
    known = [share for share in shares if share is not None]
    made.level_share = round(sum(known) / len(known), 3) if known else None
    return made


def level_share(summary: dict[str, Any]) -> float | None:
    """Per cent of the objects of one audit that were level."""
    return 100 * summary["level"] / summary["objects"] if summary.get("objects") else None
