"""View models for the overview page.

All text and numbers are formatted here, so that the templates contain no logic.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Any, Final

import msgspec

from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.status.attention import Concern, concerns
from medmost.features.status.choices import (
    BREAKER_LABELS,
    DELIVERY_COUNT_LABELS,
    HEALTH_LABELS,
    PROBLEM_LABELS,
)
from medmost.i18n.choices import stage_name
from medmost.i18n.formatting import format_number, short_duration
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, Titles, duration, kind_name, parse, system_name
from medmost.logging import mask
from medmost.operations.base import Attention
from medmost.operations.results import Coverage

REVIEW_STATES: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")
"""The pair states that need an operator's decision."""


EXCLUDED_STATES: Final = ("no_consent", "foreign", "withheld")


DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


TOKEN_WARNING_SECONDS, CERTIFICATE_WARNING_DAYS = (
    60,
    30,
)  # warn if fewer seconds (token) or days (certificate) remain


SLOW_DELIVERY_SECONDS: Final = 900
"""The age at which the oldest pending delivery is highlighted."""


class Figure(msgspec.Struct, frozen=True):
    """A headline figure. `tone` is `bad`, `busy` or empty."""

    name: str
    label: str
    value: str
    note: str
    tone: str = ""


class SystemView(msgspec.Struct, frozen=True, kw_only=True):
    """The displayed state of one system."""

    side: str
    name: str
    reachable: bool
    paused: bool
    warning: str | None
    facts: list[tuple[str, str, bool]]  # label, value, whether the value indicates a problem


class KindView(msgspec.Struct, frozen=True, kw_only=True):
    """The displayed state of one kind."""

    name: str
    title: str
    stage: str
    pairs: str
    share: float  # 0…100
    percent: str
    behind: int
    held: list[tuple[str, str, int]]  # state, label, count
    held_sum: int
    aside: int
    freshness: str
    next_poll: str
    stale: bool  # the last successful poll is older than the configured limit
    paused: bool


class View(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of the overview page."""

    # One of all_paused, unhealthy, partly_paused, questions (running, but an operator is needed) and healthy.
    health: str
    health_label: str
    figures: list[Figure]
    mission: list[Figure] = []
    updated: str
    systems: list[SystemView]
    kinds: list[KindView]
    deliveries: list[tuple[str, str, int]]
    decided: str
    concerns: list[Concern]
    reasons: list[str]


def build_overview(
    status: Mapping[str, Any],
    attention: Sequence[Attention],
    reasons: Sequence[str],
    now: datetime,
    lang: Lang,
    *,
    titles: Titles = MappingProxyType({}),
) -> View:
    """Build the overview from a status, the items that need attention and the readiness failures."""
    systems = status.get("systems", {})
    order = [side for side in ("gosuslugi", "emias") if side in systems]
    deliveries = status.get("deliveries", {})
    running = bool(status.get("healthy")) and not reasons
    current_concerns = concerns(status, attention, lang, titles)
    health = _overall_health(status, running, bool(current_concerns))
    return View(
        health=health,
        health_label=HEALTH_LABELS[lang][health],
        figures=_figures(status, lang),
        updated=f"{now.astimezone(MOSCOW):%H:%M:%S}",
        systems=[_system_view(side, systems[side], now, lang) for side in order],
        kinds=[
            _kind_view(name, kind_status, lang, titles)
            for name, kind_status in status.get("kinds", {}).items()
        ],
        deliveries=[
            (name, DELIVERY_COUNT_LABELS[lang][name], int(deliveries.get(name, 0))) for name in DELIVERIES
        ],
        decided=format_number(status.get("decided_conflicts", 0), lang),
        concerns=current_concerns,
        # An outage is already listed in `concerns`.
        reasons=[mask(reason) for reason in reasons if not reason.startswith("MM-SYS-DOWN ")],
    )


def _figures(status: Mapping[str, Any], lang: Lang) -> list[Figure]:
    """Return the headline figures: records in sync, the backlog, its age and the records that need review."""
    deliveries = status.get("deliveries", {})

    def total(*names: str) -> int:
        return sum(int(kind.get(name, 0)) for kind in status.get("kinds", {}).values() for name in names)

    def note(label: Label, **counts: int) -> str:
        return label.text(lang).format(**{name: format_number(count, lang) for name, count in counts.items()})

    in_sync, exchanged = total("level"), total("pairs") - total(*EXCLUDED_STATES)
    waiting, dead = sum(deliveries.values()), deliveries.get("dead", 0)
    oldest = status.get("oldest_delivery_seconds") if waiting else None
    tasks = status.get("tasks", {})
    return [
        Figure(
            "in_sync",
            Label("In sync", context="overview").text(lang),
            _percent(in_sync, exchanged, lang),
            note(Label("{count} of {total} records"), count=in_sync, total=exchanged),
        ),
        Figure(
            "waiting",
            Label("Waiting", context="overview").text(lang),
            format_number(waiting, lang),
            note(Label("of which failed: {count}"), count=dead),
            "bad" if dead else "",
        ),
        Figure(
            "oldest",
            Label("Oldest waiting").text(lang),
            "–" if oldest is None else duration(oldest, lang),
            (Label("since the change was detected") if waiting else Label("the queue is empty")).text(lang),
            "busy" if (oldest or 0) > SLOW_DELIVERY_SECONDS else "",
        ),
        Figure(
            "review",
            Label("Open tasks").text(lang),
            format_number(tasks.get("open", 0), lang),
            note(Label("of which urgent: {count}"), count=tasks.get("urgent", 0)),
            "bad" if tasks.get("urgent") else "busy" if tasks.get("open") else "",
        ),
    ]


def mission_figures(status: Mapping[str, Any], coverage: Coverage, lang: Lang) -> list[Figure]:
    """Return the share of records that citizens can see, and the number of outdated copies on display."""
    outdated = status.get("tasks", {}).get("outdated_copies", 0)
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
            note.text(lang).format(
                count=format_number(coverage.visible, lang), total=format_number(coverage.total, lang)
            ),
        ),
        Figure(
            "outdated",
            Label("Outdated copies on display").text(lang),
            format_number(outdated, lang),
            Label("wrong or superseded, and not yet withdrawn").text(lang),
            "bad" if outdated else "",
        ),
    ]


def _percent(part: int, total: int, lang: Lang) -> str:
    """Format a share to a tenth of a percent. It is rounded down, so that 100% means all records."""
    if total <= 0:
        return "–"
    tenths = part * 1000 // total
    text = "100" if tenths == 1000 else f"{tenths // 10}{',' if lang == 'ru' else '.'}{tenths % 10}"
    return f"{text}\u00a0%"


def _overall_health(status: Mapping[str, Any], running: bool, has_concerns: bool) -> str:
    """Return the most severe health state that currently applies."""
    kinds, systems = (
        [bool(details.get("paused")) for details in status.get(section, {}).values()]
        for section in ("kinds", "systems")
    )
    if (kinds and all(kinds)) or (systems and all(systems)):
        return "all_paused"
    if not running:
        return "unhealthy"
    return "partly_paused" if any(kinds + systems) else "questions" if has_concerns else "healthy"


def _system_view(side: str, status: Mapping[str, Any], now: datetime, lang: Lang) -> SystemView:
    breaker = status.get("breaker", "closed")
    token = status.get("token_seconds")
    days = status.get("certificate_days")
    last_ok = parse(status.get("last_ok"))
    ago = Label("none yet").text(lang)
    if last_ok:
        ago = f"{duration((now - last_ok).total_seconds(), lang)} {Label('ago').text(lang)}"
    facts = [
        (Label("Last response").text(lang), ago, not status.get("reachable")),
        (Label("Requests").text(lang), BREAKER_LABELS[lang].get(breaker, breaker), breaker != "closed"),
        (
            Label("Token").text(lang),
            Label("none", context="token").text(lang) if token is None else duration(token, lang),
            token is None or token < TOKEN_WARNING_SECONDS,
        ),
        (
            Label("Requests per minute").text(lang),
            format_number(status.get("calls_per_minute") or 0, lang),
            False,
        ),
    ]
    facts += _maintenance_and_retry_facts(status, lang)
    if days is not None:
        remaining = duration(days * 86400, lang)
        facts.append((Label("Certificate").text(lang), remaining, days < CERTIFICATE_WARNING_DAYS))
    warning = status.get("warning_en" if lang == "en" else "warning")
    if not warning and status.get("signer") == "ecdsa":
        warning = Label(
            "ECDSA signature instead of GOST: for the simulator only, the real Gosuslugi will not accept it."
        ).text(lang)
    name = system_name(side, lang)
    return SystemView(
        side=side,
        name=name,
        reachable=bool(status.get("reachable")),
        paused=bool(status.get("paused")),
        warning=warning,
        facts=facts,
    )


def _maintenance_and_retry_facts(status: Mapping[str, Any], lang: Lang) -> list[tuple[str, str, bool]]:
    """Return the rows for a maintenance window and for retries, if there are any."""
    facts = []
    if status.get("maintenance"):
        note = Label("in progress, sending is deferred").text(lang)
        facts.append((Label("Maintenance").text(lang), note, False))
    for key, label in (
        ("retries_per_minute", Label("Retries per minute")),
        ("retries_held_back", Label("Retries deferred")),
    ):
        if count := status.get(key):
            facts.append((label.text(lang), format_number(count, lang), key == "retries_held_back"))
    return facts


def _kind_view(name: str, status: Mapping[str, Any], lang: Lang, titles: Titles) -> KindView:
    pairs, in_sync = int(status.get("pairs", 0)), int(status.get("level", 0))
    excluded = sum(int(status.get(state, 0)) for state in EXCLUDED_STATES)
    exchanged = pairs - excluded  # foreign records and records without consent are not synchronized
    held = [
        (state, PROBLEM_LABELS[lang][state], int(status.get(state, 0)))
        for state in REVIEW_STATES
        if status.get(state)
    ]
    return KindView(
        name=name,
        title=kind_name(name, lang, titles),
        stage=stage_name(str(status.get("stage", "observe")), lang),
        pairs=format_number(pairs, lang),
        share=in_sync * 1000 // exchanged / 10 if exchanged > 0 else 100,
        percent=_percent(in_sync, exchanged, lang),
        behind=int(status.get("behind", 0)),
        held=held,
        held_sum=sum(count for _, _, count in held),
        aside=excluded,
        freshness=short_duration(status.get("freshness_seconds"), lang),
        next_poll=short_duration(status.get("next_poll_seconds"), lang),
        stale=bool(status.get("stale")),
        paused=bool(status.get("paused")),
    )
