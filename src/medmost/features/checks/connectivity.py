"""``medmost check``: do both ends answer, take our signature and tokens,
and show records that fit their mapping?

Reads only; the one thing it writes is the subscription to webhooks, which is harmless where it stands
already. An end that cannot be reached is a finding like any other, never a traceback.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import aclosing
from typing import Any, cast

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Side
from medmost.features.checks.findings import CheckReport, FindingsBuilder
from medmost.features.checks.schemas import Severity
from medmost.mapping.compiler import KindMapping
from medmost.mapping.preview import REASONS
from medmost.systems.contract import Health, Page, System, whole

SKEW_WARNING, SKEW_PROBLEM = 5.0, 60.0
"""Seconds between a system's clock and ours."""
CERTIFICATE_WARNING = 30
"""Days: an accredited centre takes up to two weeks for a new certificate, people the rest."""
MOSTLY = 0.5
"""Where more than this share of a sample does not fit, it is the mapping that is wrong, not the records."""
TROUBLES = {
    "MM-SYS-CREDENTIALS": (
        "TOKEN",
        "токен не выдан, учётные данные не приняты",
        "no token, credentials refused",
    ),
    "MM-SYS-TOKEN": ("TOKEN", "токен не принят", "the token is not accepted"),
    "MM-SYS-SIGNER": ("SIGNATURE", "подпись не создана", "the signature could not be made"),
    "MM-SYS-CERTIFICATE": ("HTTPS", "соединение не защищено", "no secure connection"),
    "MM-SYS-HTTPS": ("HTTPS", "соединение не защищено", "no secure connection"),
    "MM-SYS-PROXY": ("PROXY", "нет соединения через прокси", "no connection through the proxy"),
    "MM-SYS-DENIED": ("DENIED", "доступ закрыт", "access is denied"),
}

Subscribe = Callable[[System], Awaitable[None]]
"""Asks a system for webhooks to our address, as the engine does."""


async def check(
    mappings: Mapping[str, KindMapping],
    systems: Mapping[Side, System],
    *,
    environment: str = "production",
    subscribe: Subscribe | None = None,
    limits: bool = False,
) -> CheckReport:
    """Looks at both ends at the same time.

    `environment` as configured: a stand may sign by other means than GOST. `limits`:
    also measures what they bear at once.
    """
    looks = [
        _look(systems[side], mappings, environment, subscribe, limits) for side in BOTH if side in systems
    ]
    report = CheckReport()
    for builder in await asyncio.gather(*looks):
        report.findings += builder.findings
    return report


async def _look(
    system: System,
    mappings: Mapping[str, KindMapping],
    environment: str,
    subscribe: Subscribe | None,
    limits: bool,
) -> FindingsBuilder:
    findings = FindingsBuilder(system.side)
    health = await system.probe()
    answered = _answer(findings, health)
    _signer(findings, health, environment)
    _certificate(findings, health)
    if not answered:
        return findings
    _token(findings, health)
    _clock(findings, health)
    samples = [(FindingsBuilder(system.side), mapping) for mapping in mappings.values()]
    # At the same time: an end that answers to nothing in time is waited for once.
    pages = await asyncio.gather(*(_sample(part, system, mapping) for part, mapping in samples))
    for part, _ in samples:
        findings.findings += part.findings
    if subscribe is not None:
        await _webhooks(findings, system, subscribe)
    if limits:
        await _limits(findings, system, max(pages, default=0))
    return findings


def _answer(findings: FindingsBuilder, health: Health) -> bool:
    trouble = health.trouble
    if trouble is not None and trouble.code in TROUBLES:
        code, ru, en = TROUBLES[trouble.code]
        findings.met(code, trouble, ru, en)
        return False
    if not health.reachable and trouble is None:
        findings.say("UNREACHABLE", "problem", "нет соединения", "cannot be reached")
        return False
    if trouble is not None:
        code = "ANSWER" if health.reachable else "UNREACHABLE"
        said = ("не отвечает как надо", "does not answer as it should")
        findings.met(code, trouble, *(said if health.reachable else ("нет соединения", "cannot be reached")))
        return False
    findings.say("REACHABLE", "ok", "отвечает", "answers")
    return True


def _signer(findings: FindingsBuilder, health: Health, environment: str) -> None:
    if health.signer is None:
        return
    if health.warning is None:
        findings.say("SIGNER", "ok", f"способ подписи {health.signer}", f"signs by {health.signer}")
        return
    severity: Severity = "warning" if environment == "stand" else "problem"
    en = health.warning_en or health.warning
    findings.say(
        "SIGNER", severity, f"Подпись не по ГОСТ: {health.warning}", f"Not a GOST signature: {en}", red=True
    )


def _certificate(findings: FindingsBuilder, health: Health) -> None:
    days = health.certificate_days
    if days is None:
        return
    if days < 0:
        findings.say(
            "CERTIFICATE", "problem", "сертификат подписи истёк", "the signing certificate has expired"
        )
        return
    severity: Severity = "warning" if days < CERTIFICATE_WARNING else "ok"
    findings.say(
        "CERTIFICATE", severity, f"сертификат подписи: осталось дней {days}", f"certificate: {days} days left"
    )


def _token(findings: FindingsBuilder, health: Health) -> None:
    seconds = health.token_seconds
    if seconds is None:
        findings.say("TOKEN", "warning", "токен не получен", "there is no token")
        return
    findings.say(
        "TOKEN", "ok", f"токен принят, осталось {seconds} с", f"the token is accepted, {seconds} s left"
    )


def _clock(findings: FindingsBuilder, health: Health) -> None:
    skew = health.skew_seconds
    if skew is None:
        return
    severity: Severity = "ok"
    if abs(skew) > SKEW_WARNING:
        severity = "problem" if abs(skew) > SKEW_PROBLEM else "warning"
    findings.say(
        "CLOCK", severity, f"часы расходятся с нашими на {skew:+.1f} с", f"its clock is off by {skew:+.1f} s"
    )


# ---------------------------------------------------------------- samples
async def _sample(findings: FindingsBuilder, system: System, mapping: KindMapping) -> int:
    """The first page of a kind: does each record fit? How many it has."""
    kind = mapping.kind
    try:
        page = await _first_page(system.everything(kind.name))
        listed = [await whole(system, one) for one in page.observations] if page is not None else []
    except MedmostError as error:
        findings.met(
            "LIST", error, f"{kind.title_ru}: список не читается", f"{kind.name}: no list", kind=kind.name
        )
        return 0
    records = [one.doc for one in listed if one is not None and one.doc is not None]
    fields: Counter[tuple[str, str]] = Counter()
    bad = 0
    for doc in records:
        problems = mapping.read(system.side, doc).problems
        bad += bool(problems)
        fields.update({(problem.field, problem.reason) for problem in problems})
    severity: Severity = "ok"
    ru = f"{kind.title_ru}: записей в образце {len(records)}, все подходят к сопоставлению"
    en = f"{kind.name}: {len(records)} records in the sample, all fit the mapping"
    if bad:
        severity = "problem" if bad > MOSTLY * len(records) else "warning"
        ru = f"{kind.title_ru}: из {len(records)} записей не подходят {bad} ({_in_words(kind, fields, 'ru')})"
        en = f"{kind.name}: {bad} of {len(records)} records do not fit ({_in_words(kind, fields, 'en')})"
    by_name = {f"{field}: {reason}": number for (field, reason), number in fields.items()}
    findings.say("SAMPLE", severity, ru, en, kind=kind.name, fields=by_name)
    return len(records)


def _in_words(kind: Kind, fields: Counter[tuple[str, str]], lang: str) -> str:
    """Names each field as people call it, why it does not fit, and in how many records."""
    return ", ".join(
        f"{kind.title_of(field, lang)}: {REASONS[reason][lang == 'en']} × {number}"
        for (field, reason), number in sorted(fields.items())
    )


async def _first_page(pages: AsyncIterator[Page]) -> Page | None:
    """The first page, and an orderly end of the reading: what the rest would cost is not asked for."""
    if not hasattr(pages, "aclose"):
        return await anext(pages, None)
    async with aclosing(cast(Any, pages)):
        return await anext(pages, None)


async def _webhooks(findings: FindingsBuilder, system: System, subscribe: Subscribe) -> None:
    try:
        await subscribe(system)
    except MedmostError as error:
        findings.met("WEBHOOKS", error, "подписка на изменения не оформлена", "not subscribed to changes")
    else:
        findings.say("WEBHOOKS", "ok", "подписка на изменения действует", "subscribed to changes")


async def _limits(findings: FindingsBuilder, system: System, page: int) -> None:
    """`page`: records of the longest page seen."""
    found = await measure(system)
    if found.held_back:
        ru = f"из {AT_ONCE} вызовов сразу отклонено как слишком частые {found.held_back}"
        en = f"of {AT_ONCE} calls at once {found.held_back} were refused as too many"
        findings.say("LIMITS", "warning", ru, en)
        return
    took, slowest = round(found.seconds * 1000), round(found.slowest * 1000)
    ru = (
        f"{AT_ONCE} вызовов сразу приняты за {took} мс, самый долгий {slowest} мс; "
        f"страница списка — до {page} записей"
    )
    en = f"{AT_ONCE} calls at once took {took} ms, the longest {slowest} ms; pages of up to {page} records"
    findings.say("LIMITS", "ok", ru, en)


# ---------------------------------------------------------------- how fast a system answers
AT_ONCE = 30
"""Light calls sent together: what one delivery to a busy clinic causes, and no load to anybody."""
TOO_OFTEN = "MM-SYS-LIMIT"


class Measured(msgspec.Struct, frozen=True):
    """`seconds` for all calls together, `slowest` for a single one; `held_back`: refused as too many."""

    seconds: float
    slowest: float
    held_back: int


async def measure(system: System) -> Measured:
    """Sends some calls at the same time. A refusal is a measurement, not an error."""

    async def one() -> tuple[float, bool]:
        began = time.perf_counter()
        trouble = (await system.probe()).trouble
        return time.perf_counter() - began, trouble is not None and trouble.code == TOO_OFTEN

    began = time.perf_counter()
    answers = await asyncio.gather(*(one() for _ in range(AT_ONCE)))
    took = time.perf_counter() - began
    return Measured(took, max(seconds for seconds, _ in answers), sum(refused for _, refused in answers))
