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
from medmost.i18n.formatting import lasting
from medmost.i18n.names import Lang, Titles, duration, kind_name, parse, system_name
from medmost.i18n.texts import TEXTS, stage_name
from medmost.logging import mask
from medmost.operations.base import Attention

REVIEW_STATES: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")
"""The pair states that need an operator's decision."""


EXCLUDED_STATES: Final = ("no_consent", "foreign")


DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


TOKEN_WARNING_SECONDS, CERTIFICATE_WARNING_DAYS = (
    60,
    30,
)  # warn if fewer seconds (token) or days (certificate) remain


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
    paused: list[str]  # the scope, author, end time and reason of each pause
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
    titles: Titles = MappingProxyType({}),
) -> View:
    """Build the overview from a status, the items that need attention and the readiness failures."""
    labels = TEXTS[lang]
    systems = status.get("systems", {})
    order = [side for side in ("gosuslugi", "emias") if side in systems]
    deliveries = status.get("deliveries", {})
    running = bool(status.get("healthy")) and not reasons
    current_concerns = concerns(status, attention, lang, titles)
    return View(
        health=_overall_health(status, running, bool(current_concerns)),
        paused=[
            _describe_pause(concern, len(status.get("kinds", {})))
            for concern in current_concerns
            if concern.note
        ],
        updated=f"{now.astimezone(MOSCOW):%H:%M:%S}",
        systems=[_system_view(side, systems[side], now, lang) for side in order],
        kinds=[
            _kind_view(name, kind_status, lang, titles)
            for name, kind_status in status.get("kinds", {}).items()
        ],
        deliveries=[(name, labels[name], int(deliveries.get(name, 0))) for name in DELIVERIES],
        decided=number(status.get("decided_conflicts", 0), lang),
        concerns=current_concerns,
        # An outage is already listed in `concerns`.
        reasons=[mask(reason) for reason in reasons if not reason.startswith("MM-SYS-DOWN ")],
    )


def _describe_pause(concern: Concern, kind_count: int) -> str:
    """Return the details of a pause, preceded by its scope unless all kinds are paused."""
    names = [part.name for part in concern.parts]
    return concern.note if len(names) + concern.more == kind_count else f"{', '.join(names)} · {concern.note}"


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


def number(value: float, lang: Lang) -> str:
    """Format a number with thousands separators: 1 234 567 in Russian and 1,234,567 in English."""
    text = f"{value:,}"
    return text.replace(",", "\u00a0") if lang == "ru" else text


def _system_view(side: str, status: Mapping[str, Any], now: datetime, lang: Lang) -> SystemView:
    labels = TEXTS[lang]
    breaker, token, days = (
        status.get("breaker", "closed"),
        status.get("token_seconds"),
        status.get("certificate_days"),
    )
    last_ok = parse(status.get("last_ok"))
    ago = f"{duration((now - last_ok).total_seconds(), lang)} {labels['ago']}" if last_ok else labels["never"]
    facts = [
        (labels["last_ok"], ago, not status.get("reachable")),
        (labels["breaker"], labels.get(f"breaker_{breaker}", breaker), breaker != "closed"),
        (
            labels["token"],
            labels["no_token"] if token is None else duration(token, lang),
            token is None or token < TOKEN_WARNING_SECONDS,
        ),
        (labels["calls"], number(status.get("calls_per_minute") or 0, lang), False),
    ]
    facts += _maintenance_and_retry_facts(status, lang)
    if days is not None:
        remaining = duration(days * 86400, lang)
        facts.append((labels["certificate"], remaining, days < CERTIFICATE_WARNING_DAYS))
    warning = status.get("warning_en" if lang == "en" else "warning")
    if not warning and status.get("signer") == "ecdsa":
        warning = labels["ecdsa"]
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
    labels = TEXTS[lang]
    facts = [(labels["maintenance"], labels["maintenance_on"], False)] if status.get("maintenance") else []
    for key, label in (("retries_per_minute", "retries"), ("retries_held_back", "retries_held")):
        if count := status.get(key):
            facts.append((labels[label], number(count, lang), key == "retries_held_back"))
    return facts


def _kind_view(name: str, status: Mapping[str, Any], lang: Lang, titles: Titles) -> KindView:
    labels = TEXTS[lang]
    pairs, in_sync = int(status.get("pairs", 0)), int(status.get("level", 0))
    excluded = sum(int(status.get(state, 0)) for state in EXCLUDED_STATES)
    exchanged = pairs - excluded  # foreign records and records without consent are not synchronized
    tenths = in_sync * 1000 // exchanged if exchanged > 0 else 1000  # round down, so 100% means all
    percent = f"{tenths // 10},{tenths % 10}" if lang == "ru" else f"{tenths // 10}.{tenths % 10}"
    held = [
        (state, labels[f"what_{state}"], int(status.get(state, 0)))
        for state in REVIEW_STATES
        if status.get(state)
    ]
    return KindView(
        name=name,
        title=kind_name(name, lang, titles),
        stage=stage_name(str(status.get("stage", "observe")), lang),
        pairs=number(pairs, lang),
        share=tenths / 10,
        percent=("100" if tenths == 1000 else percent) + "\u00a0%" if exchanged > 0 else "–",
        behind=int(status.get("behind", 0)),
        held=held,
        held_sum=sum(count for _, _, count in held),
        aside=excluded,
        freshness=lasting(status.get("freshness_seconds"), lang),
        next_poll=lasting(status.get("next_poll_seconds"), lang),
        stale=bool(status.get("stale")),
        paused=bool(status.get("paused")),
    )
