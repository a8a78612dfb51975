"""View models for the overview and the Systems page.

All text and numbers are formatted here, so that the templates contain no logic.
"""

from collections.abc import Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Final

import msgspec
from msgspec import structs

from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.connection_texts import describe_disconnected
from medmost.features.daily_work.status.choices import (
    BREAKER_LABELS,
    DELIVERY_COUNT_LABELS,
    HEALTH_LABELS,
    PROBLEM_LABELS,
)
from medmost.features.daily_work.status.connections import Connection, channel_connections, system_connection
from medmost.features.daily_work.status.schemas import KindStatus, Status, SystemStatus
from medmost.features.daily_work.status.warnings import Concern, concerns
from medmost.i18n.choices import stage_name
from medmost.i18n.formatting import format_number, short_duration
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, Titles, duration, kind_name, parse
from medmost.logging import mask
from medmost.operations.base import Attention
from medmost.operations.results import Coverage, DisconnectedClinics, InvisibleRecords

REVIEW_FILTERS: Final = {
    "conflict": "in_conflict",  # the filter `conflict` has a row for each field, whatever the pair's state
    **{state: state for state in ("invalid", "ambiguous", "quarantined", "refused")},
}
"""The pair states that need an operator's decision, and the filter of the task list for each."""

EXCLUDED_STATES: Final = ("no_consent", "foreign", "withheld", "unsent")

DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


# warn if fewer seconds (token) or days (certificate) remain
TOKEN_WARNING_SECONDS = 60
CERTIFICATE_WARNING_DAYS = 30

SLOW_DELIVERY_SECONDS: Final = 900
"""The age at which the oldest pending delivery is highlighted."""
_NOT_MEASURED: Final = Coverage()


class Figure(msgspec.Struct, frozen=True):
    """A headline figure. `tone` is `bad`, `busy` or empty."""

    name: str
    label: str
    value: str
    note: str
    tone: str = ""
    page: str = ""


class SystemView(msgspec.Struct, frozen=True, kw_only=True):
    """The displayed state of one system."""

    side: str
    name: str
    connection: Connection
    paused: bool
    warning: str | None
    facts: list[tuple[str, str, bool]]  # label, value, whether the value indicates a problem


class KindView(msgspec.Struct, frozen=True, kw_only=True):
    """The displayed state of one kind."""

    name: str
    title: str
    stage: str  # empty for the usual one, `full`
    pairs: str
    share: float  # 0…100
    percent: str
    behind: int
    connecting: bool
    is_under_review: bool
    has_disconnected: bool
    held: list[tuple[str, str, int]]  # page, label, count
    held_sum: int
    aside: int
    freshness: str
    next_poll: str
    stale: bool  # the last successful poll is older than the configured limit
    paused: bool


class View(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of the overview and the Systems page."""

    # One of all_paused, unhealthy, partly_paused, questions (running, but an operator is needed) and healthy.
    health: str
    health_label: str
    figures: list[Figure]
    mission: list[Figure]
    linked_citizens: int | None
    invisible: tuple[InvisibleRecords, ...]
    waiting: str  # the tasks and citizens that wait for a reply
    disconnected: str  # the clinics that are not connected, and their waiting records
    is_in_sync: bool
    updated: str
    systems: list[SystemView]
    channels: list[Connection]
    kinds: list[KindView]
    deliveries: list[tuple[str, str, int]]
    failed_deliveries: int
    decided: str
    concerns: list[Concern]
    reasons: list[str]


def build_overview(
    status: Status,
    attention: Sequence[Attention],
    reasons: Sequence[str],
    now: datetime,
    lang: Lang,
    *,
    titles: Titles = MappingProxyType({}),
    coverage: Coverage = _NOT_MEASURED,
    disconnected: DisconnectedClinics | None = None,
    role: str = "",
) -> View:
    """Build the overview from a status, the items that need attention and the readiness failures.

    The state and the counts describe the installation. A `role` only adds the number in that role's menu.
    """
    running = status.healthy and not reasons
    tasks = status.tasks
    current_concerns = concerns(status, attention, lang, titles)
    is_failing = any(activity.failing_since for activity in status.channel_activity.values())
    has_concerns = bool(current_concerns or is_failing or tasks.open or tasks.outdated_copies)
    health = _overall_health(status, running, has_concerns)
    label = health
    if health == "questions" and not tasks.open:
        label = "warnings"
    elif health == "healthy" and disconnected:
        label = "partly_connected"
    is_all_visible = disconnected is None and coverage.visible == coverage.total
    is_all_read = all(concern.what != "unreadable_list" for concern in current_concerns)
    disconnected_kinds = disconnected.kinds if disconnected else []
    waiting = Label("Tasks waiting for a reply: {tasks}. Citizens affected: {citizens}.")
    return View(
        health=health,
        health_label=HEALTH_LABELS[lang][label],
        figures=_queue_figures(status, lang),
        mission=_mission_figures(status, coverage, role, lang),
        linked_citizens=status.linked_citizens,
        invisible=coverage.causes,
        waiting=_text(waiting, lang, tasks=tasks.waiting, citizens=tasks.waiting_citizens)
        if tasks.waiting
        else "",
        disconnected=describe_disconnected(disconnected, lang),
        is_in_sync=running and is_all_read and is_all_visible and _is_everything_in_sync(status),
        updated=f"{now.astimezone(MOSCOW):%H:%M:%S}",
        systems=[
            _system_view(system_connection(status, side, lang), status.systems[side], now, lang)
            for side in ("gosuslugi", "emias")
            if side in status.systems
        ],
        channels=channel_connections(status, lang),
        kinds=[
            _kind_view(name, kind, lang, titles, has_disconnected=name in disconnected_kinds)
            for name, kind in status.kinds.items()
        ],
        deliveries=[
            (name, DELIVERY_COUNT_LABELS[lang][name], getattr(status.deliveries, name)) for name in DELIVERIES
        ],
        failed_deliveries=status.deliveries.dead,
        decided=format_number(status.decided_conflicts, lang),
        concerns=current_concerns,
        # An outage is already listed in `concerns`.
        reasons=[mask(reason) for reason in reasons if not reason.startswith("MM-SYS-DOWN ")],
    )


def _is_everything_in_sync(status: Status) -> bool:
    """Return whether every kind has been polled recently, and nothing is held, queued or left to do."""
    has_work = status.tasks.open or status.tasks.waiting or any(structs.astuple(status.deliveries))
    is_scanning = any(kind.is_scanning for kind in status.kinds.values())
    return not (has_work or is_scanning) and all(
        kind.level == _exchanged(kind) and kind.freshness_seconds is not None and not kind.stale
        for kind in status.kinds.values()
    )


def _exchanged(kind: KindStatus) -> int:
    return kind.pairs - sum(int(getattr(kind, state)) for state in EXCLUDED_STATES)


def _text(label: Label, lang: Lang, **counts: int) -> str:
    return label.text(lang).format(**{name: format_number(count, lang) for name, count in counts.items()})


def _queue_figures(status: Status, lang: Lang) -> list[Figure]:
    """Return the share of records in sync, the backlog and its age."""
    in_sync = sum(kind.level for kind in status.kinds.values())
    exchanged = sum(map(_exchanged, status.kinds.values()))
    waiting = sum(structs.astuple(status.deliveries))
    dead = status.deliveries.dead
    oldest = status.oldest_delivery_seconds if waiting else None
    return [
        Figure(
            "in_sync",
            Label("In sync", context="overview").text(lang),
            _percent(in_sync, exchanged, lang),
            _text(Label("{count} of {total} records"), lang, count=in_sync, total=exchanged),
        ),
        Figure(
            "waiting",
            Label("Waiting", context="overview").text(lang),
            format_number(waiting, lang),
            _text(Label("of which failed: {count}"), lang, count=dead),
            "bad" if dead else "",
        ),
        Figure(
            "oldest",
            Label("Oldest waiting").text(lang),
            "–" if oldest is None else duration(oldest, lang),
            (Label("since the change was detected") if waiting else Label("the queue is empty")).text(lang),
            "busy" if (oldest or 0) > SLOW_DELIVERY_SECONDS else "",
        ),
    ]


def _mission_figures(status: Status, coverage: Coverage, role: str, lang: Lang) -> list[Figure]:
    """Return the share of records that citizens can see, the outdated copies and the open tasks."""
    tasks = status.tasks
    task_note = _text(Label("of which urgent: {count}"), lang, count=tasks.urgent)
    if (own_count := tasks.open_by_role.get(role, tasks.open)) != tasks.open:
        task_note += " · " + _text(Label("for your role: {count}"), lang, count=own_count)
    note = (
        Label("{count} of {total} records in a sample")
        if coverage.is_sample
        else Label("{count} of {total} records")
    )
    return [
        Figure(
            "visible",
            Label("Visible to linked citizens").text(lang),
            _percent(coverage.visible, coverage.total, lang),
            _text(note, lang, count=coverage.visible, total=coverage.total),
        ),
        Figure(
            "outdated",
            Label("Outdated copies on display").text(lang),
            format_number(tasks.outdated_copies, lang),
            Label("not yet corrected or withdrawn").text(lang),
            "bad" if tasks.outdated_copies else "",
            "/tasks?cause=outdated" if tasks.outdated_copies else "",
        ),
        Figure(
            "review",
            Label("Open tasks").text(lang),
            format_number(tasks.open, lang),
            task_note,
            "bad" if tasks.urgent else "busy" if tasks.open else "",
            "/tasks",
        ),
    ]


def _percent(part: int, total: int, lang: Lang) -> str:
    """Format a share to a tenth of a percent. It is rounded down, so that 100% means all records."""
    if total <= 0:
        return "–"
    tenths = part * 1000 // total
    text = "100" if tenths == 1000 else f"{tenths // 10}{',' if lang == 'ru' else '.'}{tenths % 10}"
    return f"{text}\u00a0%"


def _overall_health(status: Status, running: bool, has_concerns: bool) -> str:
    """Return the most severe health state that currently applies."""
    kinds = [kind.paused for kind in status.kinds.values()]
    systems = [system.paused for system in status.systems.values()]
    if (kinds and all(kinds)) or (systems and all(systems)):
        return "all_paused"
    if not running:
        return "unhealthy"
    return "partly_paused" if any(kinds + systems) else "questions" if has_concerns else "healthy"


def _system_view(connection: Connection, status: SystemStatus, now: datetime, lang: Lang) -> SystemView:
    breaker = status.breaker
    token = status.token_seconds
    days = status.certificate_days
    last_ok = parse(status.last_ok)
    ago = Label("none yet").text(lang)
    if last_ok:
        ago = f"{duration((now - last_ok).total_seconds(), lang)} {Label('ago').text(lang)}"
    facts = [
        (Label("Last response").text(lang), ago, not status.reachable),
        (Label("Requests").text(lang), BREAKER_LABELS[lang].get(breaker, breaker), breaker != "closed"),
        (
            Label("Token").text(lang),
            Label("none", context="token").text(lang) if token is None else duration(token, lang),
            token is None or token < TOKEN_WARNING_SECONDS,
        ),
        (
            Label("Requests per minute").text(lang),
            format_number(status.calls_per_minute, lang),
            False,
        ),
    ]
    if not status.in_use:
        facts.clear()
    if status.rate_limited:
        advice = Label("status 429, lower per_minute").text(lang)
        facts.append((Label("Rate limit exceeded").text(lang), advice, True))
    facts += _maintenance_and_retry_facts(status, lang)
    if days is not None:
        remaining = duration(days * 86400, lang)
        facts.append((Label("Certificate").text(lang), remaining, days < CERTIFICATE_WARNING_DAYS))
    warning = status.warning_en if lang == "en" else status.warning
    if not warning and status.signer == "ecdsa":
        warning = Label(
            "ECDSA signature instead of GOST: for the simulator only, the real Gosuslugi will not accept it."
        ).text(lang)
    return SystemView(
        side=connection.key,
        name=connection.name,
        connection=connection,
        paused=status.paused,
        warning=warning,
        facts=facts,
    )


def _maintenance_and_retry_facts(status: SystemStatus, lang: Lang) -> list[tuple[str, str, bool]]:
    """Return the rows for a maintenance window and for retries, if there are any."""
    facts = []
    if status.maintenance:
        note = Label("in progress, sending is deferred").text(lang)
        facts.append((Label("Maintenance").text(lang), note, False))
    for key, label in (
        ("retries_per_minute", Label("Retries per minute")),
        ("retries_held_back", Label("Retries deferred")),
    ):
        if count := getattr(status, key):
            facts.append((label.text(lang), format_number(count, lang), key == "retries_held_back"))
    return facts


def _kind_view(
    name: str, status: KindStatus, lang: Lang, titles: Titles, *, has_disconnected: bool
) -> KindView:
    pairs = status.pairs
    in_sync = status.level
    exchanged = _exchanged(status)
    held = [
        (f"/tasks?cause={cause}&kind={name}", PROBLEM_LABELS[lang][state], getattr(status, state))
        for state, cause in REVIEW_FILTERS.items()
        if getattr(status, state)
    ]
    if status.findings:
        held.append((f"/tasks?cause=finding&kind={name}", PROBLEM_LABELS[lang]["finding"], status.findings))
    return KindView(
        name=name,
        title=kind_name(name, lang, titles),
        stage="" if status.stage == "full" else stage_name(status.stage, lang),
        pairs=format_number(pairs, lang),
        share=in_sync * 1000 // exchanged / 10 if exchanged > 0 else 100,
        percent=_percent(in_sync, exchanged, lang),
        behind=status.behind,
        connecting=status.connecting,
        is_under_review=status.reviewed is not None,
        has_disconnected=has_disconnected,
        held=held,
        held_sum=sum(count for _, _, count in held),
        aside=pairs - exchanged,
        freshness=short_duration(status.freshness_seconds, lang),
        next_poll=short_duration(status.next_poll_seconds, lang),
        stale=bool(status.stale),
        paused=status.paused,
    )
