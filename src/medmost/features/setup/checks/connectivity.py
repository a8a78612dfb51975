"""Connectivity checks for `medmost check`.

The checks verify that each system responds, accepts medmost's signature and tokens, and returns records that
are valid for its mapping. The only write is the webhook subscription, which is idempotent. An unreachable
system is reported as a finding and never raises an exception.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Mapping
from contextlib import aclosing
from functools import cache
from typing import Any, cast

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Doc, Side
from medmost.features.rollout.mappings.coverage import absence_warning, coverage_of
from medmost.features.setup.checks.findings import CheckReport, FindingsBuilder
from medmost.features.setup.checks.schemas import Severity
from medmost.files.yaml_source import YamlSource
from medmost.mapping.compiler import KindMapping
from medmost.mapping.preview import REASONS
from medmost.mapping.time_zones import SUPPORTED_ZONES
from medmost.systems.adapter.definition.load import SHIPPED
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.channels import FederalRouter
from medmost.systems.contract import Health, MayHideDeletes, Page, System, complete_record
from medmost.systems.error_mapping import root_cause
from medmost.systems.fhir.graph import ENCOUNTER, EPISODE, ORDER
from medmost.systems.fhir.system import FhirSystem
from medmost.translation import Message, join
from medmost.translation import gettext as _

SKEW_WARNING_SECONDS = 5.0
SKEW_PROBLEM_SECONDS = 60.0
"""The thresholds for the difference between a system's clock and the local clock, in seconds."""
CERTIFICATE_WARNING_DAYS = 30
"""The number of days before a certificate expires at which a warning is reported.

An accredited certificate authority needs up to two weeks to issue a new one. The rest is for paperwork.
"""
NORMALLY_EMPTY = (
    "access_label",
    "cancel_reason",
    "comment",
    "reaction",
    "history[].final",
    "history[].origin",
)
"""The fields that a sample often lacks although their paths are correct."""
ESSENTIAL = ("snils",)
"""A FHIR server that never has a SNILS probably states it under another identifier system."""
MAX_INVALID_FRACTION = 0.5
"""If more than this fraction of a sample is invalid, the mapping is assumed to be wrong, not the records."""
ERROR_FINDINGS = {
    "MM-SYS-CREDENTIALS": (
        "TOKEN",
        _("no token was issued because the credentials were rejected"),
    ),
    "MM-SYS-TOKEN": ("TOKEN", _("the token is not accepted")),
    "MM-SYS-SIGNER": ("SIGNATURE", _("the signature could not be created")),
    "MM-SYS-CERTIFICATE": ("HTTPS", _("no secure connection")),
    "MM-SYS-HTTPS": ("HTTPS", _("no secure connection")),
    "MM-SYS-CLIENT-CERT": ("CLIENT-CERT", _("no secure connection")),
    "MM-SYS-PROXY": ("PROXY", _("no connection through the proxy")),
    "MM-SYS-DENIED": ("DENIED", _("access is denied")),
}

Subscribe = Callable[[System], Awaitable[None]]
"""A callback that subscribes to a system's webhooks, as the engine does."""


async def check(
    mappings: Mapping[str, KindMapping],
    systems: Mapping[Side, System],
    *,
    environment: str = "production",
    subscribe: Subscribe | None = None,
    limits: bool = False,
) -> CheckReport:
    """Check both systems concurrently.

    Args:
        environment: The configured environment name. A non-GOST signature is only a warning in `stand`.
        limits: Whether to also measure how the systems handle concurrent requests.
    """
    checks = [
        _check_system(systems[side], mappings, environment, subscribe, limits)
        for side in BOTH
        if side in systems
    ]
    report = CheckReport()
    for builder in await asyncio.gather(*checks):
        report.findings += builder.findings
    return report


async def _check_system(
    system: System,
    mappings: Mapping[str, KindMapping],
    environment: str,
    subscribe: Subscribe | None,
    limits: bool,
) -> FindingsBuilder:
    findings = FindingsBuilder(system.side)
    health = await system.probe()
    reachable = not isinstance(system, FederalRouter) and _check_reachable(findings, health)
    _check_signer(findings, health, environment)
    _check_certificate(findings, health)
    if not reachable:
        return findings
    _check_token(findings, health)
    _check_clock(findings, health)
    if isinstance(system, DeclarativeSystem):
        _check_gateway_clock(findings, system.remote_clock.lag_seconds)
    samples = [(FindingsBuilder(system.side), mapping) for mapping in mappings.values()]
    # Fetch the samples concurrently, so that an unresponsive system costs only one timeout.
    sample_sizes = await asyncio.gather(
        *(_check_sample(sample_findings, system, mapping) for sample_findings, mapping in samples)
    )
    for sample_findings, __ in samples:
        findings.findings += sample_findings.findings
    if isinstance(system, MayHideDeletes):
        await asyncio.gather(*(_check_deletes(findings, system, mapping) for mapping in mappings.values()))
    if isinstance(system, FhirSystem) and "result" in mappings:
        await _check_scope(findings, system, ORDER)
        await _check_panels(findings, system)
        await _check_standalone(findings, system)
    if isinstance(system, FhirSystem) and mappings.keys() & {"result", "vaccination"}:
        await _check_scope(findings, system, ENCOUNTER)
        await _check_scope(findings, system, EPISODE)
    if subscribe is not None:
        await _check_webhooks(findings, system, subscribe)
    if limits:
        await _check_rate_limit(findings, system, max(sample_sizes, default=0))
    return findings


def _check_reachable(findings: FindingsBuilder, health: Health) -> bool:
    error = health.trouble and root_cause(health.trouble)
    if error is not None and error.code in ERROR_FINDINGS:
        code, message = ERROR_FINDINGS[error.code]
        findings.add_error(code, error, message)
        return False
    if not health.reachable and error is None:
        findings.add("UNREACHABLE", "problem", _("cannot be reached"))
        return False
    if error is not None:
        code = "ANSWER" if health.reachable else "UNREACHABLE"
        unexpected_response = _("returned an unexpected response")
        findings.add_error(
            code,
            error,
            (unexpected_response if health.reachable else _("cannot be reached")),
        )
        return False
    findings.add("REACHABLE", "ok", _("responds"))
    return True


async def _check_deletes(findings: FindingsBuilder, system: MayHideDeletes, mapping: KindMapping) -> None:
    kind = mapping.kind
    title = Message(kind.title_ru, kind.name)
    message = _("polling cannot detect deleted records")
    try:
        if not await system.detects_deletes(kind.name):
            findings.add("DELETES", "warning", message, kind=kind.name, title=title)
    except MedmostError as error:
        findings.add_error("DELETES", error, join(": ", [title, message]), kind=kind.name)


async def _check_scope(findings: FindingsBuilder, system: FhirSystem, type_: str) -> None:
    code = "ORDERS" if type_ == ORDER else "ENCOUNTERS"
    message = _(t"{type_} cannot be read, so the records that refer to one wait")
    advice = _(
        t"grant medmost the scope system/{type_}.rs; if the clinic never restricts this type, add “fhir: "
        t"{{unavailable: [{type_}]}}” to the system file instead, and its labels are ignored"
    )
    try:
        if await system.refuses(type_):
            findings.add(code, "warning", message, advice=advice)
    except MedmostError as error:
        findings.add_error(code, error, message)


async def _check_standalone(findings: FindingsBuilder, system: FhirSystem) -> None:
    message = _("laboratory Observations that have had no report for over a day and are not sent: {count}")
    try:
        if count := await system.count_unsent_observations():
            findings.add("STANDALONE", "warning", message.format(count=count), kind="result")
    except MedmostError as error:
        message = _(t"the Observations without a report cannot be counted ({error.code})")
        findings.add("STANDALONE", "warning", message, kind="result")


async def _check_panels(findings: FindingsBuilder, system: FhirSystem) -> None:
    try:
        if await system.ignores_panel_search():
            findings.add("PANELS", "warning", _("the server ignores the has-member parameter"), kind="result")
    except MedmostError as error:
        message = _("the search Observation?has-member fails, so results are not synchronized")
        findings.add_error("PANELS", error, message, kind="result")


def _check_signer(findings: FindingsBuilder, health: Health, environment: str) -> None:
    if health.signer is None:
        return
    if health.warning is None:
        findings.add("SIGNER", "ok", _(t"requests are signed with {health.signer}"))
        return
    severity: Severity = "warning" if environment == "stand" else "problem"
    en = health.warning_en or health.warning
    findings.add("SIGNER", severity, _(t"Not a GOST signature: {Message(health.warning, en)}"), red=True)


def _check_certificate(findings: FindingsBuilder, health: Health) -> None:
    days = health.certificate_days
    if days is None:
        return
    if days < 0:
        findings.add("CERTIFICATE", "problem", _("the signing certificate has expired"))
        return
    severity: Severity = "warning" if days < CERTIFICATE_WARNING_DAYS else "ok"
    findings.add("CERTIFICATE", severity, _(t"certificate: {days} days left"))


def _check_token(findings: FindingsBuilder, health: Health) -> None:
    seconds = health.token_seconds
    if seconds is None:
        findings.add("TOKEN", "warning", _("no token was obtained"))
        return
    findings.add("TOKEN", "ok", _(t"the token is accepted, {seconds} s left"))


def _check_gateway_clock(findings: FindingsBuilder, lag_seconds: float) -> None:
    if lag_seconds > SKEW_WARNING_SECONDS:
        message = _(
            "the server's clock is {seconds:.0f} s behind the Date header of its responses, so changes can "
            "arrive late; synchronize the clocks of the server and its gateway"
        )
        findings.add("CLOCK", "warning", message.format(seconds=lag_seconds))


def _check_clock(findings: FindingsBuilder, health: Health) -> None:
    skew = health.skew_seconds
    if skew is None:
        return
    severity: Severity = "ok"
    if abs(skew) > SKEW_WARNING_SECONDS:
        severity = "problem" if abs(skew) > SKEW_PROBLEM_SECONDS else "warning"
    findings.add("CLOCK", severity, _(t"the system's clock is off by {skew:+.1f} s"))


# ---------------------------------------------------------------- samples
async def _check_sample(findings: FindingsBuilder, system: System, mapping: KindMapping) -> int:
    """Validate the first page of records of a kind, and return the number of records on it."""
    kind = mapping.kind
    try:
        page = await _first_page(system.everything(kind.name))
        observations = (
            [await complete_record(system, observation) for observation in page.observations]
            if page is not None
            else []
        )
    except MedmostError as error:
        findings.add_error(
            "LIST", error, _(t"{Message(kind.title_ru, kind.name)}: listing failed"), kind=kind.name
        )
        return 0
    records = [
        observation.doc
        for observation in observations
        if observation is not None and observation.doc is not None
    ]
    errors: Counter[tuple[str, str]] = Counter()
    invalid = 0
    for doc in records:
        problems = mapping.read(system.side, doc).errors
        invalid += bool(problems)
        errors.update(
            {(item.field, "zone" if item.allowed == SUPPORTED_ZONES else item.reason) for item in problems}
        )
    severity: Severity = "ok"
    message = _(t"{Message(kind.title_ru, kind.name)}: {len(records)} records in the sample, all valid")
    if invalid:
        severity = _sample_severity(kind, invalid / len(records))
        message = _("{kind_name}: {invalid} of {count} records are invalid ({kind_kind})").format(
            kind_name=Message(kind.title_ru, kind.name),
            invalid=invalid,
            count=len(records),
            kind_kind=Message(_format_errors(kind, errors, "ru"), _format_errors(kind, errors, "en")),
        )
    by_name = {f"{field}: {reason}": count for (field, reason), count in errors.items()}
    findings.add("SAMPLE", severity, message, kind=kind.name, fields=by_name)
    standard_paths = _fhir_paths(kind.name) if isinstance(system, FhirSystem) else frozenset()
    _check_coverage(findings, mapping, records if kind.is_remote(system.side) else [], standard_paths)
    return len(records)


def _sample_severity(kind: Kind, invalid_fraction: float) -> Severity:
    """Return the severity of invalid records. Those that the channel never sends need no correction."""
    if invalid_fraction > MAX_INVALID_FRACTION and (kind.channel != "none" or kind.is_policy):
        return "problem"
    return "ok" if kind.has_unsent_records and not kind.is_policy else "warning"


@cache
def _fhir_paths(kind: str) -> frozenset[str]:
    """Return the paths of a data type's built-in FHIR mapping, in the form that `coverage_of` reports."""
    file = SHIPPED / "fhir-r4" / "kinds" / f"{kind}.yaml"
    paths = {"cancelReason"}  # inherited, although a DiagnosticReport has no such element
    for field in YamlSource(file).plain["fields"] if file.is_file() else ():
        path = (field.get("emias") or {}).get("at", "")
        paths |= {path, *(f"{path}[].{(row.get('emias') or {}).get('at')}" for row in field.get("rows", ()))}
    return frozenset(filter(None, paths))


def _check_coverage(
    findings: FindingsBuilder, mapping: KindMapping, records: list[Doc], standard_paths: Container[str]
) -> None:
    """Report the mapped fields that no record has. A wrong path looks the same as an unused field.

    There is nothing to correct if a path is among `standard_paths`, or if the records are never sent.
    """
    kind = mapping.kind
    title = Message(kind.title_ru, kind.name)
    coverage = coverage_of(mapping, findings.side, records)
    absent = {field.field: field for field in coverage.fields if field.absent}
    is_used = kind.channel != "none" or kind.is_policy
    doubtful = {
        name: field
        for name, field in absent.items()
        if is_used and (name in ESSENTIAL or field.at not in standard_paths)
    }
    if warning := absence_warning(coverage):
        is_minor = bool(doubtful) and all(
            name in NORMALLY_EMPTY and not field.suggestion for name, field in doubtful.items()
        )
        counts = dict.fromkeys(absent, 0)
        severity: Severity = "warning" if doubtful else "ok"
        findings.add(
            "COVERAGE", severity, warning, kind=kind.name, title=title, fields=counts, minor=is_minor
        )
    if findings.side is Side.EMIAS and (label := absent.get("access_label")):
        message = _(
            t"no record in a sample of {len(records)} has access_label ({label.at}), so nothing is withheld "
            t"by label"
        )
        severity = "warning" if label.field in doubtful else "ok"
        findings.add("LABELS", severity, message, kind=kind.name, title=title)


def _format_errors(kind: Kind, error_counts: Counter[tuple[str, str]], lang: str) -> str:
    """Format each invalid field with its title, the reason and the number of affected records."""
    return ", ".join(
        f"{kind.title_of(field, lang)}: {REASONS[reason].text(lang)} × {count}"
        for (field, reason), count in sorted(error_counts.items())
    )


async def _first_page(pages: AsyncIterator[Page]) -> Page | None:
    """Return the first page and close the iterator, so that no further pages are fetched."""
    if not hasattr(pages, "aclose"):
        return await anext(pages, None)
    async with aclosing(cast(Any, pages)):
        return await anext(pages, None)


async def _check_webhooks(findings: FindingsBuilder, system: System, subscribe: Subscribe) -> None:
    try:
        await subscribe(system)
    except MedmostError as error:
        findings.add_error("WEBHOOKS", error, _("not subscribed to changes"))
    else:
        findings.add("WEBHOOKS", "ok", _("subscribed to changes"))


async def _check_rate_limit(findings: FindingsBuilder, system: System, max_page_size: int) -> None:
    """Report how the system handles concurrent requests, and the size of the largest sampled page."""
    measurement = await measure(system)
    if measurement.held_back:
        findings.add(
            "LIMITS",
            "warning",
            _(t"out of {CONCURRENT_PROBES} concurrent calls, {measurement.held_back} were rate limited"),
        )
        return
    total_ms = round(measurement.seconds * 1000)
    slowest_ms = round(measurement.slowest * 1000)
    findings.add(
        "LIMITS",
        "ok",
        _(
            t"{CONCURRENT_PROBES} concurrent calls took {total_ms} ms, the slowest {slowest_ms} ms; pages of "
            t"up to {max_page_size} records"
        ),
    )


# ---------------------------------------------------------------- response times
CONCURRENT_PROBES = 30
"""The number of lightweight requests that are sent concurrently.

This is comparable to one delivery to a busy clinic, and puts no significant load on a system.
"""
RATE_LIMIT_CODE = "MM-SYS-LIMIT"


class ProbeTimings(msgspec.Struct, frozen=True):
    """The result of concurrent requests.

    `seconds` is the total duration, `slowest` is the duration of the slowest request, and `held_back` is the
    number of requests that were rate limited.
    """

    seconds: float
    slowest: float
    held_back: int


async def measure(system: System) -> ProbeTimings:
    """Send concurrent requests and time them. A rate-limited request is counted, not raised as an error."""

    async def timed_probe() -> tuple[float, bool]:
        started_at = time.perf_counter()
        error = (await system.probe()).trouble
        return time.perf_counter() - started_at, error is not None and error.code == RATE_LIMIT_CODE

    started_at = time.perf_counter()
    results = await asyncio.gather(*(timed_probe() for __ in range(CONCURRENT_PROBES)))
    elapsed = time.perf_counter() - started_at
    return ProbeTimings(
        elapsed, max(seconds for seconds, __ in results), sum(rate_limited for __, rate_limited in results)
    )
