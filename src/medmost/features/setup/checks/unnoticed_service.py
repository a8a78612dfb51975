"""The changes that polling cannot see in each data type, and how long they can go unnoticed."""

import math
import time
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final, get_args

from medmost.app import App
from medmost.domain.appointments.bookable import CLOSABLE_KINDS
from medmost.domain.reads.rereads import Group
from medmost.domain.record import Side
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.features.setup.checks.schemas import ShowUnverified, Unverified, UnverifiedGroup
from medmost.i18n.names import duration, kind_label
from medmost.mapping.language import KindRule
from medmost.store.transaction import Transaction
from medmost.sync.rereads.pass_costs import CostEstimate
from medmost.sync.rereads.promises import Age, Promise, time_for_reading
from medmost.systems.adapter.definition.capabilities import announces_everything, reports_deletes
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.id_lookups import CACHE_SECONDS
from medmost.systems.fhir.concurrency import concurrent_searches
from medmost.translation import Message, join, verbatim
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
    """Add a finding for each data type. It is a warning if its time cannot be met."""
    ages = await app.verification.ages()
    latency = await response_seconds(app) if any(age.method == "verification" for age in ages) else 0.0
    needed = await app.database.read(partial(_pass_seconds, app=app, ages=ages, latency=latency))
    without_deletes = []
    for kind, definition in app.verification.definitions.items():
        if not (groups := [age for age in ages if age.kind == kind]):
            continue
        message = _("{kind_name}: polling does not see {changes}").format(
            kind_name=kind_label(kind),
            changes=join(", ", _unseen(app.context.mappings[kind].rule, definition)),
        )
        problems = [*_problems(groups, needed)]
        for age in groups:
            fitting_days = partial(_fitting_days, app=app, ages=ages, latency=latency, age=age, needed=needed)
            if days := await app.database.read(fitting_days):
                problems.append(_(t"`audit.recent_days = {days}` would fit"))
        if not reports_deletes(definition) and not definition.python:
            without_deletes.append(kind_label(kind))
        text = join("; ", [message, _promise(app, groups, definition), *problems])
        limits = {
            str(age.group): math.ceil(age.limit_seconds) for age in groups if age.limit_seconds is not None
        }
        findings.add("UNNOTICED", "warning" if problems else "ok", text, kind=kind, fields=limits)
    if without_deletes:
        reason = _("deletions are never noticed: set `read.gone` if a missing record is a deleted one")
        text = verbatim("{kinds}: {reason}").format(kinds=join(", ", without_deletes), reason=reason)
        findings.add("UNNOTICED", "warning", text)


async def response_seconds(app: App) -> float:
    """Return the duration of one request to the clinic system, or 0 if it fails."""
    started_at = time.perf_counter()
    return 0.0 if (await app.systems[Side.EMIAS].probe()).trouble else time.perf_counter() - started_at


def _unseen(rule: KindRule, system: SystemFile) -> Iterator[Message]:
    if not (announces_everything(system) or system.fhir):
        rows = [field.emias.at for field in rule.fields if field.rows and field.emias is not None]
        is_polled = system.lists_per_patient or not system.lists_changes or system.python
        if rows and not is_polled and any(dependency.parent for dependency in system.depends):
            yield _(t"deleted rows of {', '.join(rows)}")
        elif rows and not is_polled:
            yield _(t"changes to the rows of {', '.join(rows)}")
        if system.infers_deletes and not system.lists_per_patient:
            yield _("deletions")
    polled = {dependency.on for dependency in system.depends if dependency.at}
    names = [
        name
        for name, config in system.ids.items()
        if name != "patient" and polled.isdisjoint((name, config.of))
    ]
    if names := names or list(system.references):
        yield _(t"changes to referenced records ({', '.join(names)})")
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
    within = _WITHIN
    if groups[0].kind in CLOSABLE_KINDS:
        within = _WITHIN | {"recent": _("{time} for a closure or a reopening")}
    times = [within[age.group].format(time=_duration(age.limit_seconds or 0.0), days=days) for age in groups]
    return _(t"they are noticed within {join(', ', times)}")


def _problems(groups: list[Age], needed: Mapping[tuple[str, str], float]) -> Iterator[Message]:
    for age in groups:
        seconds = max(age.pass_seconds, needed.get((age.kind, age.group), 0.0))
        if age.overdue:
            yield _(t"the oldest record was last verified {_duration(age.seconds)} ago")
        elif age.limit_seconds is not None and seconds > time_for_reading(age.limit_seconds):
            yield _(
                "a pass takes about {time}, but only {available} of that time is available for it"
            ).format(time=_duration(seconds), available=_duration(time_for_reading(age.limit_seconds)))


def _fitting_days(
    tx: Transaction,
    app: App,
    ages: list[Age],
    latency: float,
    *,
    age: Age,
    needed: Mapping[tuple[str, str], float],
) -> int:
    """Return the most days that a pass over recent records can cover, or 0 if it fits now or never does."""
    key = (age.kind, str(age.group))
    estimated = needed.get(key)
    available = time_for_reading(age.limit_seconds or 0.0)
    if age.group != "recent" or not estimated or max(age.pass_seconds, estimated) <= available:
        return 0
    correction = max(1.0, age.pass_seconds / estimated)  # the last pass may have been slower

    def is_too_long(days: int) -> bool:
        return correction * _pass_seconds(tx, app, ages, latency, days)[key] > available

    return bisect_left(range(1, math.ceil(app.config.audit.recent_days)), True, key=is_too_long)


def _pass_seconds(
    tx: Transaction, app: App, ages: list[Age], latency: float, recent_days: int | None = None
) -> dict[tuple[str, str], float]:
    """Return the expected duration of each pass, by kind and group.

    The passes of a group run in turn, and the groups share the requests, so the others prolong each pass.
    """
    settings = app.config.systems.emias
    estimate = CostEstimate(
        app.context, app.verification.definitions, settings.collections, settings.page_size
    )
    per_minute = settings.per_minute * app.config.audit.verify_share
    concurrency = concurrent_searches(settings, app.config.audit.verify_share)
    verified = [Promise(age.kind, age.group, age.method, age.limit_seconds) for age in ages]
    alone = {
        promise: estimate.of(tx, promise, recent_days).seconds(per_minute, latency, concurrency)
        for promise in verified
        if promise.method == "verification"
    }
    load = {promise: 2 * seconds / (promise.seconds or math.inf) for promise, seconds in alone.items()}
    result = {}
    for promise, seconds in alone.items():
        others = sum(share for other, share in load.items() if other != promise)
        result[promise.kind, str(promise.group)] = seconds / max(1 - others, 1 / len(get_args(Group)))
    return result


def _duration(seconds: float) -> Message:
    return Message(duration(seconds, "ru"), duration(seconds, "en"))
