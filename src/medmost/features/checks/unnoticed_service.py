"""The changes that polling cannot see in each data type, and how long they can go unnoticed."""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.record import Side
from medmost.features.checks.findings import FindingsBuilder
from medmost.features.checks.schemas import ShowUnverified, Unverified, UnverifiedGroup
from medmost.i18n.names import duration, kind_label
from medmost.mapping.language import KindRule
from medmost.store.records.pair_queries import count_at_side
from medmost.sync.rereads.promises import Age
from medmost.systems.adapter.definition.capabilities import announces_everything, reports_deletes
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.id_lookups import CACHE_SECONDS
from medmost.translation import Message, join
from medmost.translation import gettext as _

_WITHIN: Final = {
    "upcoming": _("{time} for upcoming appointments"),
    "recent": _("{time} for records changed in the last {days} days"),
    "all": _("{time} for any record"),
}


async def show_unverified(app: App, _request: ShowUnverified) -> Unverified:
    """Return the age of the oldest unverified record in each group of each data type."""
    ages = await app.verification.ages()
    return Unverified(
        [UnverifiedGroup(age.kind, age.group, age.seconds, age.limit_seconds, age.overdue) for age in ages]
    )


async def check_unnoticed(findings: FindingsBuilder, app: App) -> None:
    """Add a finding for each data type. It is a warning if its time is unlimited or cannot be met."""
    ages = await app.verification.ages()
    for kind, definition in app.verification.definitions.items():
        if not (groups := [age for age in ages if age.kind == kind]):
            continue
        message = _("{kind_name}: polling does not see {changes}").format(
            kind_name=kind_label(kind),
            changes=join(", ", _unseen(app.context.mappings[kind].rule, definition)),
        )
        problems = [*_problems(groups, await _list_seconds(app, kind))]
        if not reports_deletes(definition) and not definition.python:
            problems.append(
                _("deletions are never noticed: set `read.gone` if a missing record is a deleted one")
            )
        text = join("; ", [message, _promise(app, groups, definition), *problems])
        limits = {
            str(age.group): math.ceil(age.limit_seconds) for age in groups if age.limit_seconds is not None
        }
        findings.add("UNNOTICED", "warning" if problems else "ok", text, kind=kind, fields=limits)


def _unseen(rule: KindRule, system: SystemFile) -> Iterator[Message]:
    if not (announces_everything(system) or system.fhir):
        rows = [field.emias.at for field in rule.fields if field.rows and field.emias is not None]
        is_polled = system.lists_per_patient or not system.lists_changes or system.python
        if rows and not is_polled and any(dependency.parent for dependency in system.depends):
            yield _("deleted rows of {names}").format(names=", ".join(rows))
        elif rows and not is_polled:
            yield _("changes to the rows of {names}").format(names=", ".join(rows))
        if system.infers_deletes and not system.lists_per_patient:
            yield _("deletions")
    polled = {dependency.on for dependency in system.depends if dependency.at}
    names = [
        name
        for name, config in system.ids.items()
        if name != "patient" and polled.isdisjoint((name, config.of))
    ]
    if names := names or list(system.references):
        yield _("changes to referenced records ({names})").format(names=", ".join(names))
    if system.fhir:
        yield _("labels added without a new version")
    if system.lists_per_patient:
        yield _("changes between two cycles")
    else:
        yield _("changes that the list of changes omits")


def _promise(app: App, groups: list[Age], system: SystemFile) -> Message:
    if groups[0].method == "polling":
        seconds = CACHE_SECONDS if system.ids.keys() - {"patient"} else 0.0
        return _("they are noticed within {times} plus the duration of a cycle").format(
            times=_duration(seconds + app.config.poll.max)
        )
    if groups[0].limit_seconds is None:
        return _("only a manual audit finds them")
    days = app.config.audit.recent_days
    times = [_WITHIN[age.group].format(time=_duration(age.limit_seconds or 0.0), days=days) for age in groups]
    return _("they are noticed within {times}").format(times=join(", ", times))


def _problems(groups: list[Age], list_seconds: float) -> Iterator[Message]:
    for age in groups:
        needed = max(
            age.pass_seconds, list_seconds if (age.method, age.group) == ("verification", "all") else 0.0
        )
        if age.overdue:
            yield _("the oldest record was last verified {time} ago").format(time=_duration(age.seconds))
        elif age.limit_seconds is not None and 2 * needed > age.limit_seconds:
            yield _("a pass takes {time}, which is more than half of that time").format(
                time=_duration(needed)
            )


async def _list_seconds(app: App, kind: str) -> float:
    """Return the minimum duration of a pass over a kind's list."""
    count = await app.database.read(partial(count_at_side, side=Side.EMIAS, kind=kind))
    settings = app.config.systems.emias
    share = app.config.audit.verify_share
    return 60 * count / settings.page_size / (settings.per_minute * share) if share else 0.0


def _duration(seconds: float) -> Message:
    return Message(duration(seconds, "ru"), duration(seconds, "en"))
