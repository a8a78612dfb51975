"""A status as the page shows it: words and numbers ready to print, nothing decided in templates."""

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

HELD: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")


"""States of a pair that wait for a person."""


ASIDE: Final = ("no_consent", "foreign")


DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


TOKEN_SHORT, CERTIFICATE_SHORT = 60, 30  # seconds, days: from here on the number is shown as a warning


class SystemView(msgspec.Struct, frozen=True, kw_only=True):
    side: str
    name: str
    reachable: bool
    paused: bool
    warning: str | None
    facts: list[tuple[str, str, bool]]  # label, value, whether it is bad


class KindView(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    title: str
    stage: str
    pairs: str
    share: float  # 0…100
    percent: str
    behind: int
    held: list[tuple[str, str, int]]  # state, its word, how many
    held_sum: int
    aside: int
    freshness: str
    next_poll: str
    stale: bool  # not read for longer than agreed
    paused: bool


class View(msgspec.Struct, frozen=True, kw_only=True):
    # all_paused, unhealthy, partly_paused, questions (a person is needed, the exchange goes on), healthy
    health: str
    paused: list[str]  # what is paused, who has done it, until when and why
    updated: str
    systems: list[SystemView]
    kinds: list[KindView]
    deliveries: list[tuple[str, str, int]]
    decided: str
    concerns: list[Concern]
    reasons: list[str]


def view_of(
    status: Mapping[str, Any],
    attention: Sequence[Attention],
    reasons: Sequence[str],
    now: datetime,
    lang: Lang,
    titles: Titles = MappingProxyType({}),
) -> View:
    words = TEXTS[lang]
    systems = status.get("systems", {})
    order = [side for side in ("gosuslugi", "emias") if side in systems]
    deliveries = status.get("deliveries", {})
    running = bool(status.get("healthy")) and not reasons
    found = concerns(status, attention, lang, titles)
    return View(
        health=_health(status, running, bool(found)),
        paused=[_pause(one, len(status.get("kinds", {}))) for one in found if one.note],
        updated=f"{now.astimezone(MOSCOW):%H:%M:%S}",
        systems=[_system(side, systems[side], now, lang) for side in order],
        kinds=[_kind(name, numbers, lang, titles) for name, numbers in status.get("kinds", {}).items()],
        deliveries=[(name, words[name], int(deliveries.get(name, 0))) for name in DELIVERIES],
        decided=number(status.get("decided_conflicts", 0), lang),
        concerns=found,
        # it says so itself
        reasons=[mask(reason) for reason in reasons if not reason.startswith("MM-SYS-DOWN ")],
    )


def _pause(concern: Concern, kinds: int) -> str:
    """Names what is paused, unless it is every kind, and who has paused it."""
    names = [part.name for part in concern.parts]
    return concern.note if len(names) + concern.more == kinds else f"{', '.join(names)} · {concern.note}"


def _health(status: Mapping[str, Any], running: bool, questions: bool) -> str:
    """The worst that is true now."""
    kinds, systems = (
        [bool(told.get("paused")) for told in status.get(part, {}).values()] for part in ("kinds", "systems")
    )
    if (kinds and all(kinds)) or (systems and all(systems)):
        return "all_paused"
    if not running:
        return "unhealthy"
    return "partly_paused" if any(kinds + systems) else "questions" if questions else "healthy"


def number(value: float, lang: Lang) -> str:
    """1 234 567 in Russian, 1,234,567 in English."""
    text = f"{value:,}"
    return text.replace(",", "\u00a0") if lang == "ru" else text


def _system(side: str, status: Mapping[str, Any], now: datetime, lang: Lang) -> SystemView:
    words = TEXTS[lang]
    breaker, token, days = (
        status.get("breaker", "closed"),
        status.get("token_seconds"),
        status.get("certificate_days"),
    )
    last = parse(status.get("last_ok"))
    ago = f"{duration((now - last).total_seconds(), lang)} {words['ago']}" if last else words["never"]
    facts = [
        (words["last_ok"], ago, not status.get("reachable")),
        (words["breaker"], words.get(f"breaker_{breaker}", breaker), breaker != "closed"),
        (
            words["token"],
            words["no_token"] if token is None else duration(token, lang),
            token is None or token < TOKEN_SHORT,
        ),
        (words["calls"], number(status.get("calls_per_minute") or 0, lang), False),
    ]
    facts += _strain(status, lang)
    if days is not None:
        left = duration(days * 86400, lang)
        facts.append((words["certificate"], left, days < CERTIFICATE_SHORT))
    warning = status.get("warning_en" if lang == "en" else "warning")
    if not warning and status.get("signer") == "ecdsa":
        warning = words["ecdsa"]
    name = system_name(side, lang)
    return SystemView(
        side=side, name=name, reachable=bool(status.get("reachable")), paused=bool(status.get("paused")),
        warning=warning,
        facts=facts,
    )  # fmt: skip


def _strain(status: Mapping[str, Any], lang: Lang) -> list[tuple[str, str, bool]]:
    """Planned work and repeats, where there are any."""
    words = TEXTS[lang]
    facts = [(words["maintenance"], words["maintenance_on"], False)] if status.get("maintenance") else []
    for key, label in (("retries_per_minute", "retries"), ("retries_held_back", "retries_held")):
        if count := status.get(key):
            facts.append((words[label], number(count, lang), key == "retries_held_back"))
    return facts


def _kind(name: str, status: Mapping[str, Any], lang: Lang, titles: Titles) -> KindView:
    words = TEXTS[lang]
    pairs, level = int(status.get("pairs", 0)), int(status.get("level", 0))
    aside = sum(int(status.get(state, 0)) for state in ASIDE)
    exchanged = pairs - aside  # what nobody has consented to is not behind
    tenths = level * 1000 // exchanged if exchanged > 0 else 1000  # rounded down: 100 % means all of them
    percent = f"{tenths // 10},{tenths % 10}" if lang == "ru" else f"{tenths // 10}.{tenths % 10}"
    held = [(state, words[f"what_{state}"], int(status.get(state, 0))) for state in HELD if status.get(state)]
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
        aside=aside,
        freshness=lasting(status.get("freshness_seconds"), lang),
        next_poll=lasting(status.get("next_poll_seconds"), lang),
        stale=bool(status.get("stale")),
        paused=bool(status.get("paused")),
    )
