"""Tests for the connection check, which reports every failure as a coded finding instead of a traceback."""

import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from contract.system_harness import SystemHarness, running
from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.features.setup.checks import connectivity
from medmost.features.setup.checks.cli import print_findings
from medmost.features.setup.checks.connectivity import ERROR_FINDINGS, check
from medmost.features.setup.checks.findings import ADVICE, CheckReport
from medmost.features.setup.checks.schemas import CheckedSystems, CheckFinding
from medmost.mapping import load_mappings
from medmost.systems.contract import Health
from medmost.systems.error_mapping import rate_limit_error
from support.memory.systems import MemorySystem, both_systems

pytestmark = pytest.mark.slow

MAPPINGS = load_mappings()
CHECK_SOURCE = "".join(file.read_text() for file in Path(connectivity.__file__).parent.glob("*.py"))
POLICY: dict[str, Any] = {
    "policyNumber": "7756410834123459",
    "policyType": "3",
    "lastName": "Мостова",
    "firstName": "Анна",
    "birthDate": "1980-02-29",
    "sex": "F",
    "status": "ACTIVE",
}


@pytest.fixture
def systems() -> dict[Side, MemorySystem]:
    return both_systems()


async def run_check(systems: dict[Side, MemorySystem], **options: Any) -> CheckReport:
    return await check(MAPPINGS, systems, **options)


def get_finding(report: CheckReport, code: str, system: Side = Side.EMIAS) -> CheckFinding:
    return next(
        finding
        for finding in report.findings
        if finding.code == f"MM-CHECK-{code}" and finding.system == system
    )


def set_health(system: MemorySystem, **health: Any) -> None:
    system.state = msgspec.structs.replace(system.state, **health)


async def test_working_systems_are_healthy(systems: dict[Side, MemorySystem]):
    sample = MAPPINGS["policy"].rule.sample
    assert sample is not None
    systems[Side.EMIAS].put("policy", sample.emias)
    report = await run_check(systems)
    assert report.healthy
    assert {finding.severity for finding in report.findings} == {"ok"}
    assert "3600" in get_finding(report, "TOKEN").ru


async def test_field_that_no_record_has_is_reported(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].put("policy", POLICY | {"middleName": "Игоревна"})
    finding = get_finding(await run_check(systems), "COVERAGE")
    assert finding.severity == "warning"
    assert "patronymic (secondName; did you mean middleName?)" in finding.en
    assert not finding.minor


@pytest.mark.parametrize(("member", "is_normal"), [("reaction", True), ("series", False)])
async def test_normally_empty_fields_are_printed_on_request(systems, capsys, member: str, is_normal: bool):
    sample = MAPPINGS["vaccination"].rule.sample
    assert sample is not None
    unused = ("confidentialityCode", member)
    systems[Side.EMIAS].put(
        "vaccination", {key: value for key, value in sample.emias.items() if key not in unused}
    )
    report = await run_check(systems)
    for show_all in (False, True):
        print_findings(CheckedSystems(report.healthy, report.findings), show_all=show_all)
        printed = capsys.readouterr().out
        assert "MM-CHECK-LABELS" in printed
        assert ("MM-CHECK-COVERAGE" in printed) is (show_all or not is_normal)


async def test_every_problem_includes_advice(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].reject_credentials()
    set_health(
        systems[Side.GOSUSLUGI],
        skew_seconds=-90.0,
        certificate_days=3,
        signer="ecdsa",
        warning="x",
        warning_en="x",
    )
    report = await run_check(systems)
    problems = [finding for finding in report.findings if finding.severity != "ok"]
    assert {finding.code for finding in problems} >= {
        "MM-CHECK-TOKEN",
        "MM-CHECK-CLOCK",
        "MM-CHECK-CERTIFICATE",
        "MM-CHECK-SIGNER",
    }
    assert all(finding.todo_ru and finding.todo_en for finding in problems)
    assert not [finding for finding in report.findings if finding.severity == "ok" and finding.todo_ru]
    assert set(ADVICE) == set(re.findall(r'findings\.(?:add|add_error)\(\s*"([A-Z]+)"', CHECK_SOURCE)) - {
        "REACHABLE"
    } | {entry[0] for entry in ERROR_FINDINGS.values()} | {"ANSWER"}


class RateLimitedSystem(MemorySystem):
    """A system that accepts 20 probes and rate limits the rest."""

    probe_count = 0

    async def probe(self) -> Health:
        self.probe_count += 1
        return (
            await super().probe()
            if self.probe_count <= 20
            else self.state.with_trouble(rate_limit_error(self.side, 30.0))
        )


async def test_limits_are_measured_and_reported(systems: dict[Side, MemorySystem]):
    systems[Side.GOSUSLUGI] = RateLimitedSystem(Side.GOSUSLUGI)
    systems[Side.EMIAS].put("policy", POLICY)
    report = await run_check(systems, limits=True)
    assert "pages of up to 1 records" in get_finding(report, "LIMITS").en
    throttled = get_finding(report, "LIMITS", Side.GOSUSLUGI)
    assert (
        throttled.severity,
        "11 were rate limited" in throttled.en,
        "per_minute" in throttled.todo_en,
    ) == (
        "warning",
        True,
        True,
    )
    assert not [
        finding for finding in (await run_check(systems)).findings if finding.code == "MM-CHECK-LIMITS"
    ]


async def test_unreachable_system_is_a_finding(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].start_outage()
    report = await run_check(systems)
    assert not report.healthy
    assert "нет соединения" in get_finding(report, "UNREACHABLE").ru
    assert get_finding(report, "REACHABLE", Side.GOSUSLUGI).severity == "ok"


async def test_rejected_credentials_are_reported(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].reject_credentials()
    finding = get_finding(await run_check(systems), "TOKEN")
    assert finding.severity == "problem"
    assert "MM-SYS-CREDENTIALS" in finding.ru


@pytest.mark.parametrize(
    ("health", "code", "severity"),
    [
        ({"skew_seconds": 4.0}, "CLOCK", "ok"),
        ({"skew_seconds": -6.0}, "CLOCK", "warning"),
        ({"skew_seconds": 61.0}, "CLOCK", "problem"),
        ({"certificate_days": 200}, "CERTIFICATE", "ok"),
        ({"certificate_days": 10}, "CERTIFICATE", "warning"),
        ({"certificate_days": -1}, "CERTIFICATE", "problem"),
        ({"token_seconds": None}, "TOKEN", "warning"),
        ({"signer": "openssl-gost"}, "SIGNER", "ok"),
    ],
)
async def test_severity_follows_health_thresholds(
    systems: dict[Side, MemorySystem], health: dict[str, Any], code: str, severity: str
):
    set_health(systems[Side.EMIAS], **health)
    assert get_finding(await run_check(systems), code).severity == severity


@pytest.mark.parametrize(("environment", "severity"), [("stand", "warning"), ("production", "problem")])
async def test_non_gost_signature_is_highlighted(
    systems: dict[Side, MemorySystem], environment: str, severity: str
):
    set_health(systems[Side.GOSUSLUGI], signer="ecdsa", warning="ECDSA", warning_en="ECDSA")
    finding = get_finding(await run_check(systems, environment=environment), "SIGNER", Side.GOSUSLUGI)
    assert (finding.severity, finding.red) == (severity, True)
    assert "Подпись не по ГОСТ: ECDSA" in finding.ru


async def test_invalid_records_are_counted_without_values(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].put("policy", POLICY)
    systems[Side.EMIAS].put("policy", POLICY | {"policyNumber": "7756410834120001"})
    systems[Side.EMIAS].put("policy", POLICY | {"birthDate": "1980-02-31", "lastName": "Секретова"})
    report = await run_check(systems)
    finding = next(item for item in report.findings if item.kind == "policy" and item.system == Side.EMIAS)
    assert (finding.code, finding.severity, report.healthy) == ("MM-CHECK-SAMPLE", "warning", True)
    assert list(finding.fields) == ["birth_date: range"]
    assert "Секретова" not in str(report)
    assert "1980" not in str(report)


async def test_mostly_invalid_sample_is_a_problem(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].put("policy", {"номер": "не то"})
    assert not (await run_check(systems)).healthy


async def test_failing_list_request_is_a_finding(systems: dict[Side, MemorySystem]):
    systems[Side.EMIAS].corrupt_pages()
    finding = get_finding(await run_check(systems), "LIST")
    assert (finding.severity, finding.kind) == ("problem", next(iter(MAPPINGS)))


@pytest.mark.parametrize(
    "error", [Transient("MM-SYS-LOST", "ответа нет", "no answer"), Fatal("MM-SYS-DENIED", "нельзя", "denied")]
)
async def test_rejected_webhook_subscription_is_a_finding(
    systems: dict[Side, MemorySystem], error: Exception
):
    async def subscribe(system: Any) -> None:
        if system.side is Side.EMIAS:
            raise error

    report = await run_check(systems, subscribe=subscribe)
    assert get_finding(report, "WEBHOOKS").severity == "problem"
    assert get_finding(report, "WEBHOOKS", Side.GOSUSLUGI).severity == "ok"


async def test_check_reads_one_page_per_kind(systems: dict[Side, MemorySystem]):
    for number in range(350):
        systems[Side.EMIAS].put("policy", POLICY | {"policyNumber": f"775641083412{number:04}"})
    await run_check(systems)
    assert systems[Side.EMIAS].calls["page"] == len(MAPPINGS)


# ---------------------------------------------------------------- against the simulator over HTTP
@pytest.fixture(params=list(Side))
async def remote(request: pytest.FixtureRequest) -> AsyncIterator[SystemHarness]:
    async with running(request.param) as connection:
        yield connection


async def findings_by_code(remote: SystemHarness, **changes: Any) -> dict[str, CheckFinding]:
    """Run the check and return its findings by code. If a code repeats, return the most severe finding."""
    report = await check(MAPPINGS, {remote.side: remote.adapter(**changes)}, environment="stand")
    severities = ("ok", "warning", "problem")
    findings = sorted(report.findings, key=lambda finding: severities.index(finding.severity))
    return {finding.code.removeprefix("MM-CHECK-"): finding for finding in findings}


async def test_open_circuit_breaker_does_not_hide_a_server_error(remote: SystemHarness):
    system = remote.adapter()
    await remote.faults({"effect": "status", "code": 503, "path": "*"})
    codes = {getattr((await system.probe()).trouble, "code", "") for _ in range(30)}
    assert "MM-SYS-BREAKER" in codes
    finding = get_finding(await check(MAPPINGS, {remote.side: system}), "UNREACHABLE", remote.side)
    text = msgspec.json.encode(finding).decode()
    assert ("status 503" in text, "VPN" in text) == (True, False)


async def test_simulator_passes_despite_planted_invalid_records(remote: SystemHarness):
    findings = await findings_by_code(remote)
    assert {finding.severity for finding in findings.values()} <= {"ok", "warning"}
    assert {"REACHABLE", "TOKEN", "CLOCK", "SAMPLE"} <= set(findings)
    assert findings["SAMPLE"].severity == "warning"
    assert ("SIGNER" in findings) == (remote.side is Side.GOSUSLUGI)


async def test_wrong_credentials_are_a_token_problem(remote: SystemHarness):
    invalid_credentials = {"api_key": "00000000-0000-4000-8000-000000000000"}
    findings = await findings_by_code(
        remote, **(invalid_credentials if remote.side is Side.GOSUSLUGI else {"client_secret": "wrong"})
    )
    assert findings["TOKEN"].severity == "problem"
    assert "SAMPLE" not in findings


async def test_refused_connection_is_a_finding(remote: SystemHarness):
    findings = await findings_by_code(remote, base_url="http://127.0.0.1:9", connect=0.5)
    assert findings["UNREACHABLE"].severity == "problem"


async def test_html_response_is_a_finding(remote: SystemHarness):
    await remote.faults({"method": "GET", "path": "/api/*", "collection": "visits", "effect": "html-200"})
    findings = await findings_by_code(remote)
    assert (findings["LIST"].severity, findings["LIST"].kind) == ("problem", "visit")


async def test_two_minute_clock_skew_is_a_problem(remote: SystemHarness):
    await remote.shift_clock(120)
    assert (await findings_by_code(remote))["CLOCK"].severity == "problem"
