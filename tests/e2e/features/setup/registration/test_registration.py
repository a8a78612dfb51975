"""Tests for `medmost access`, which guides the registration with both systems and lists the missing steps."""

import codecs
import os
import pty
import stat
import termios
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from tools.ports import free_port

from medmost.config import write_defaults
from medmost.domain.errors import MedmostError
from medmost.features.setup.registration.config_editor import Installation
from medmost.features.setup.registration.registration import register
from medmost.features.setup.registration.service import RegistrationStatus, apply_answers, registration_status
from stand.harness import RunningSimulator as InProcess
from stand.harness import running_simulator
from support.e2e import prefork
from support.e2e.empty_simulator import OPERATOR, ORGANIZATION, answers_file, empty_simulator
from support.e2e.processes import KINDS, Systems, command, medmost, until

pytestmark = pytest.mark.slow


@pytest.fixture
async def systems(tmp_path: Path) -> AsyncIterator[Systems]:
    async with empty_simulator(tmp_path) as instance:
        yield instance


async def run_access(systems: Systems, *arguments: str, code: int) -> dict[str, Any]:
    result = await command(systems, "access", "--json", *arguments)
    assert (result.code, "Warning" in result.err) == (code, False), str(result)
    return dict(result.json())


def missing_steps(report: dict[str, Any]) -> list[str]:
    return [step["code"] for step in report["steps"] if step["required"] and not step["done"]]


async def test_new_installation_passes_check_after_registration(systems: Systems) -> None:
    initial = await run_access(systems, code=1)
    assert set(missing_steps(initial)) > {
        "ORGANIZATION",
        "CERTIFICATE",
        "GOSUSLUGI-KEY",
        "EMIAS-POINT",
        "EMIAS-KEY",
    }
    early_check = await command(systems, "check")
    assert (early_check.code, "MM-CFG" in early_check.err) == (2, True)
    answers = str(await answers_file(systems))
    registered = await run_access(systems, "--answers", answers, "--register", code=0)
    assert (registered["ready"], missing_steps(registered)) == (True, [])
    report = systems.folder.parent / "check.html"
    checked = await command(systems, "check", "--json", "--report", str(report))
    assert (checked.code, "Warning" in checked.err) == (0, False), str(checked)
    page = report.read_text(encoding="utf-8")
    assert ("Всё в порядке" in page, systems.urls["emias"] in page, "MM-CHECK-WEBHOOKS" in page) == (
        True,
        True,
        True,
    )
    findings = checked.json()["findings"]
    assert {finding["severity"] for finding in findings} <= {"ok", "warning"}
    webhooks = [finding["system"] for finding in findings if finding["code"] == "MM-CHECK-WEBHOOKS"]
    assert sorted(webhooks) == ["emias", "gosuslugi"]
    stages = await command(systems, "stage", "show")
    assert stages.code == 0
    assert stages.out.count('"observe"') >= len(KINDS)
    secrets = list((systems.folder / "secrets").iterdir())
    assert {stat.S_IMODE(file.stat().st_mode) for file in secrets} == {0o600}
    all_output = registered | checked.json() | {"said": checked.out + checked.err + page}
    assert not [file.name for file in secrets if file.read_text().strip() in str(all_output)]


# ---------------------------------------------------------------- registration in the test process
@dataclass
class Registration:
    installation: Installation
    running: InProcess
    answers: dict[str, str]

    def secrets(self) -> dict[str, str]:
        return {file.name: file.read_text() for file in (self.installation.folder / "secrets").iterdir()}

    async def register(self, **changed: str) -> RegistrationStatus:
        answers = self.answers | changed
        apply_answers(self.installation, answers)
        await register(self.installation, answers)
        return registration_status(self.installation)


@pytest.fixture
async def registration(tmp_path: Path) -> AsyncIterator[Registration]:
    write_defaults(tmp_path / "medmost")
    async with running_simulator(empty=True) as instance:
        answers = {f"organization.{name}": value for name, value in ORGANIZATION.items()}
        answers |= {f"{name}.base_url": client.address for name, client in instance.clients.items()}
        answers |= {
            "gosuslugi.client": "OUR_MIS",
            "gosuslugi.signer": "ecdsa",
            "console.port": str(free_port()),
        }
        answers |= {"legal.operator": OPERATOR}
        answers |= {"gosuslugi.login": "anna", "gosuslugi.password": "Demo-1"}
        answers |= {"emias.login": "integrator", "emias.password": "Demo-1"}
        yield Registration(Installation(tmp_path / "medmost"), instance, answers)


async def test_registration_is_resumable_and_idempotent(registration: Registration) -> None:
    status = await registration.register()
    assert status.ready
    assert "ECDSA" in status.warnings[0][0]  # the warning appears even if the user chose ECDSA
    before = registration.secrets()
    await registration.register()
    assert registration.secrets() == before
    for lost in ("gosuslugi.cert.pem", "gosuslugi.api-key", "emias.client-secret", "emias.api-key"):
        # Simulate a registration that was interrupted before it saved these secrets.
        (registration.installation.folder / "secrets" / lost).unlink()
    steps = registration_status(registration.installation).steps
    pending = [step.code for step in steps if step.required and not step.done]
    assert pending == ["CERTIFICATE", "GOSUSLUGI-KEY", "EMIAS-POINT", "EMIAS-KEY"]
    assert (await registration.register()).ready
    assert registration.secrets()["gosuslugi.key.pem"] == before["gosuslugi.key.pem"]
    findings = (await command(registration.installation.folder, "check", "--json")).json()["findings"]
    severities = {
        finding["code"]: finding["severity"]
        for finding in findings
        if finding["code"] not in ("MM-CHECK-SAMPLE", "MM-CHECK-COVERAGE", "MM-CHECK-LABELS")
    }
    assert severities.pop("MM-CHECK-SIGNER") == "warning"  # the signature is accepted, but is not GOST
    assert severities.pop("MM-LINK-BASIS") == "warning"  # the legal basis is not part of the registration
    assert severities.pop("MM-LINK-REQUESTS") == "warning"
    assert severities.pop("MM-CHECK-IN-PERSON") == "warning"  # nor are the dictionaries
    assert severities.pop("MM-CHECK-REVIEWER") == "warning"  # or the users
    assert set(severities.values()) == {"ok"}, findings


@pytest.mark.parametrize(
    ("changed", "code", "message"),
    [
        ({"gosuslugi.password": "wrong"}, "MM-ACC-REFUSED", "неверный логин или пароль"),
        ({"gosuslugi.login": "boris"}, "MM-ACC-REFUSED", "не разрешена"),
        ({"emias.login": "registrar"}, "MM-ACC-REFUSED", "не разрешена"),
        ({"gosuslugi.client": "our"}, "MM-ACC-REFUSED", "Мнемоника"),
        ({"emias.base_url": "http://127.0.0.1:9"}, "MM-ACC-UNREACHABLE", "нет соединения"),
        ({"environment": "test"}, "MM-ACC-STAND", "только у стенда"),
    ],
)
async def test_rejected_registration_is_explained(
    registration: Registration, changed: dict[str, str], code: str, message: str
) -> None:
    with pytest.raises(MedmostError, match=code) as raised:
        await registration.register(**changed)
    assert message in raised.value.ru
    assert raised.value.en


async def test_certificate_for_another_key_is_rejected(registration: Registration, tmp_path: Path) -> None:
    await registration.register()
    other_certificate = registration.installation.secret("gosuslugi.cert.pem")
    write_defaults(tmp_path / "other")
    with pytest.raises(MedmostError, match="MM-ACC-CERTIFICATE") as raised:
        apply_answers(
            Installation(tmp_path / "other"),
            registration.answers | {"gosuslugi.certificate": other_certificate},
        )
    assert "не на ключ" in raised.value.ru


async def test_federal_route_without_a_gateway_sends_no_citizen_to_esia(tmp_path: Path) -> None:
    arguments = ["--route", "federal", "--folder", str(tmp_path / "stand")]
    async with empty_simulator(tmp_path, people=10, arguments=arguments, route="federal") as systems:
        answers = ["--answers", str(tmp_path / "stand/answers.toml"), "--set", "citizen_openid.issuer=none"]
        await run_access(systems, *answers, "--register", code=0)
        findings = (await command(systems, "check", "--json")).json()["findings"]
        assert [row["severity"] for row in findings if row["code"] == "MM-CHECK-SIGN-IN"] == ["ok"]
        async with medmost(systems) as service:
            assert "только на бумаге" in await service.get("/link/login")


# ---------------------------------------------------------------- interactive use
async def test_access_prompts_for_missing_values(tmp_path: Path) -> None:
    write_defaults(tmp_path)
    replies = {
        "Название организации": ORGANIZATION["name"],
        "ОГРН": "1027700132194",  # invalid check digit, so the prompt is repeated
        "ИНН": ORGANIZATION["inn"],
        "Адрес Госуслуг": "http://127.0.0.1:8801",
        "Мнемоника": "OUR_MIS",
        "Внешний адрес веб-консоли": "https://medmost.example.ru",
        "Токен доступа или client_secret": "tajemstvi-0001",
        "again": ORGANIZATION["ogrn"],
    }
    output, code = await run_in_terminal(tmp_path, replies)
    assert code == 1
    assert "с верной контрольной" in output
    assert "tajemstvi-0001" not in output
    assert (tmp_path / "secrets" / "emias.client-secret").read_text().strip() == "tajemstvi-0001"
    pending = [step.code for step in registration_status(Installation(tmp_path)).steps if not step.done]
    assert pending == [
        "CERTIFICATE",
        "GOSUSLUGI-KEY",
        "GOSUSLUGI-RATE",
        "EMIAS-ADDRESS",
        "EMIAS-POINT",
        "EMIAS-KEY",
        "EMIAS-RATE",
        "DATABASE",
        "OPERATOR",
        "POLICY-BASIS",
        "IN-PERSON",
        "SUPPORT",
    ]


async def run_in_terminal(directory: Path, replies: dict[str, str]) -> tuple[str, int]:
    """Run `medmost access` on a pseudo-terminal. Return its output and exit code.

    Each prompt gets the matching value from `replies`, or an empty line if there is none.
    """
    replies = dict(replies)
    output = ""
    leader, follower = pty.openpty()
    attributes = termios.tcgetattr(follower)
    attributes[3] &= ~termios.ECHO  # disable echo to capture only the program's output
    termios.tcsetattr(follower, termios.TCSANOW, attributes)
    environ = {**os.environ, "MEDMOST_CONFIG": str(directory)}
    process = await prefork.start("medmost.cli.main", ["access"], environ, follower, follower, follower)
    os.close(follower)
    os.set_blocking(leader, False)
    decoder = codecs.getincrementaldecoder("utf-8")()

    async def step() -> bool:
        nonlocal output
        with suppress(BlockingIOError, OSError):
            output += decoder.decode(os.read(leader, 65536))
            return False  # a prompt can arrive in chunks, so reply only after the output stops
        if output.rstrip(" ").endswith(":") and not output.endswith("\n"):
            prompt = output.splitlines()[-1]
            reply_key = next((key for key in replies if prompt.startswith(key)), None)
            if reply_key == "ОГРН" and "с верной контрольной" in output:
                reply_key = "again"
            os.write(leader, (replies.get(reply_key or "", "") + "\n").encode())
            output += "\n"
        return process.returncode is not None

    await until(step, "the walk at a terminal", 60)
    os.close(leader)
    return output, process.returncode or 0
