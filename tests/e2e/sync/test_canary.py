"""Tests that no personal data appears in logs, metrics, pages, URLs, notifications or database files."""

from __future__ import annotations

import asyncio
import os
import pty
import sqlite3
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from support.e2e import prefork
from support.e2e.canary import Canary, as_bytes, forms, traces, traces_in_folder
from support.e2e.http_proxy import HttpProxy, http_proxy
from support.e2e.processes import (
    SYSTEMS,
    MedmostService,
    Systems,
    command,
    medmost,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.smtp_server import MailHandler, mail_server, mailbox
from support.e2e.user_actions import (
    analysis,
    find_record,
    free_slots,
    plain,
    policies_at_both,
    vaccination,
    wait_for_initial_sync,
)

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
CANARY = Canary()
PAGES = ("/", "/?lang=en", "/fragments/status", "/link", "/nowhere", "/api/v1/nothing", "/api/openapi.json")
BASE_URL = "MEDMOST_SYSTEMS__{}__BASE_URL"
QUIET_SECONDS = 2


@dataclass
class CanaryEnv:
    """Two systems behind recording proxies, a mailbox, and all output collected from medmost."""

    systems: Systems
    running: MedmostService
    proxies: dict[str, HttpProxy]
    letters: MailHandler
    outputs: dict[str, bytes] = field(default_factory=dict)

    async def wait_for_record(self, system: str, collection: str, **equal: Any) -> dict[str, Any]:
        return await until(
            lambda: find_record(self.systems, system, collection, **equal), f"{equal} at {system}", 20
        )

    async def run(self, *arguments: str) -> None:
        """Run a command and store its output for the leak search."""
        result = await command(self.systems, *arguments)
        assert result.code in (0, 1), str(result)
        self.outputs[f"medmost {' '.join(arguments[:2])}"] = (result.out + result.err).encode()


@asynccontextmanager
async def cage(directory: Path, **environ: str) -> AsyncIterator[CanaryEnv]:
    """Start the test environment, with additional `MEDMOST_…` settings from `environ`."""
    async with AsyncExitStack() as stack:
        letters, state_arguments = MailHandler(), ("--state", str(directory / "kept.db"))
        port = stack.enter_context(mail_server(letters))
        systems = await stack.enter_async_context(
            simulator_process(directory, people=10, seed=31, arguments=state_arguments)
        )
        proxies = {
            system: await stack.enter_async_context(http_proxy(systems.urls[system])) for system in SYSTEMS
        }
        settings = systems.folder / "medmost.toml"
        person = f'\n[[contacts.people]]\nname = "Дежурный"\nurls = ["{mailbox(port)}"]\n'
        settings.write_text(settings.read_text() + person + f"[notices]\nquiet = {QUIET_SECONDS}\n")
        systems.environ = environ | {
            BASE_URL.format(system.upper()): proxies[system].url for system in SYSTEMS
        }
        service = await stack.enter_async_context(medmost(systems, poll=(2, 2)))
        await wait_for_initial_sync(service)
        yield CanaryEnv(systems, service, proxies, letters)


# Scenario for the canary patient.
async def register_canary(env: CanaryEnv) -> str:
    """Create and link the canary's policy in EMIAS, and return its Gosuslugi ID."""
    _, _, sample_ref = (await policies_at_both(env.systems, 1))[0]
    emias_policy = await env.systems.record("emias", "policies", sample_ref)
    assert emias_policy is not None
    body = plain(emias_policy) | {
        "policyNumber": CANARY.policy_number,
        "lastName": CANARY.last_name,
        "firstName": CANARY.first_name,
        "secondName": CANARY.patronymic,
        "birthDate": CANARY.birth_date,
        "sex": "F",
        "snils": CANARY.snils,
        "phone": CANARY.phone,
        "email": CANARY.email,
    }
    await env.systems.as_user("emias", "POST", "policies", body)
    portal = await env.wait_for_record("gosuslugi", "policies", **{"Номер полиса": CANARY.policy_number})
    consent = env.systems.folder.parent / "consent.txt"
    consent.write_text("согласие на бумаге")
    linked = ("link", "add", "--oid", CANARY.oid, "--policy", CANARY.policy_number, "--consent", str(consent))
    await env.run(*linked)
    return str(portal["id"])


async def create_personal_records(env: CanaryEnv) -> None:
    """Create every kind of personal record in the system where it originates."""
    systems, hours = env.systems, await free_slots(env.systems, 4)
    number, oid = CANARY.policy_number, hours[0].schedule["lpuOid"]
    document = analysis(number, oid) | {"conclusion": CANARY.conclusion}
    document["observations"][0] |= {
        "name": CANARY.observation,
        "unit": CANARY.unit,
        "value": float(CANARY.value),
    }
    await systems.as_user("emias", "POST", "results", document)
    vaccination_doc = vaccination(number, oid, CANARY.vaccine) | {"series": CANARY.series}
    await systems.as_user("emias", "POST", "vaccinations", vaccination_doc)
    await systems.as_user("emias", "POST", "visits", hours[0].at_emias(number, comment=CANARY.visit_comment))
    await systems.as_user(
        "gosuslugi", "POST", "visits", hours[1].at_gosuslugi(number, Комментарий=CANARY.portal_comment)
    )
    order = {"serviceCode": "10000000109", "serviceName": "Прикрепление", "policyNumber": number}
    await systems.as_user("gosuslugi", "POST", "requests", order | {"comment": CANARY.request_comment})
    await env.wait_for_record("gosuslugi", "results", Заключение=CANARY.conclusion)
    await env.wait_for_record("gosuslugi", "vaccinations", Серия=CANARY.series)
    await env.wait_for_record("gosuslugi", "visits", Комментарий=CANARY.visit_comment)
    await env.wait_for_record("emias", "visits", comment=CANARY.portal_comment)
    await env.wait_for_record("emias", "requests", comment=CANARY.request_comment)
    message = f"Время занял не {CANARY.last_name}, полис {number}"
    env.proxies["emias"].respond_with(
        "POST", "/api/v1/visits", 409, error_response("SIM_SLOT_TAKEN", message)
    )
    await systems.as_user(
        "gosuslugi", "POST", "visits", hours[2].at_gosuslugi(number, Комментарий=CANARY.taken_comment)
    )
    await env.wait_for_record(
        "gosuslugi", "visits", **{"Комментарий": CANARY.taken_comment, "Статус записи": "Отклонена"}
    )
    env.proxies["emias"].reset()
    env.proxies["emias"].respond_with(
        "POST", "/api/v1/visits", 422, error_response("SIM_INVALID_FIELD", message)
    )
    completed = hours[3].at_gosuslugi(number, Комментарий=CANARY.refused_comment)
    await systems.as_user("gosuslugi", "POST", "visits", completed | {"Статус записи": "Завершён"})
    await wait_for_count(env, "visit", "refused")
    env.proxies["emias"].reset()


def error_response(code: str, message: str) -> dict[str, Any]:
    """Return an error response whose text repeats personal data, which is the worst case."""
    return {
        "error": {
            "code": code,
            "description": message,
            "type": "BUSINESS",
            "origin": "EMIAS",
            "field": "lastName",
        }
    }


async def wait_for_count(env: CanaryEnv, kind: str, state: str) -> None:
    async def has_any() -> bool:
        return bool((await env.running.status())["kinds"][kind][state])

    await until(has_any, f"a {kind} that is {state}")


async def cause_failures(env: CanaryEnv, portal: str) -> None:
    """Cause lost responses, an invalid record, a name conflict, malformed responses and an outage."""
    systems, emias = env.systems, env.proxies["emias"]
    lost = {"effect": "answer-lost", "count": 2, "method": "PUT"}
    await systems.faults("emias", lost)
    await systems.change("gosuslugi", "policies", portal, Телефон="+7(999)2876543")
    await env.wait_for_record("emias", "policies", phone=CANARY.new_phone)
    await systems.faults("emias", {"effect": "webhook-lost"})
    oid = next(iter((await systems.export("emias", "organizations")).values()))["oid"]
    created = await systems.as_user(
        "emias", "POST", "vaccinations", vaccination(CANARY.policy_number, oid) | {"doseNumber": 3}
    )
    emias.edits[str(created["id"])] = lambda record: record | {"doseNumber": [CANARY.wrong_dose]}
    before = (await env.running.status())["kinds"]["vaccination"]["invalid"]

    async def one_more() -> bool:
        return bool((await env.running.status())["kinds"]["vaccination"]["invalid"] > before)

    await until(one_more, "an unreadable vaccination")
    await systems.faults("emias")
    await create_conflict(env, portal)
    for effect in ("html-200", "truncated"):
        await systems.faults("emias", {"effect": effect, "method": "GET"})
        await asyncio.sleep(3)  # one or two polling cycles
    await systems.faults("emias", {"effect": "status", "code": 503})
    await until(lambda: subject(env, "нет связи"), "the notice of an outage", 40)
    await systems.faults("emias")
    await until(lambda: subject(env, "связь восстановлена"), "its all-clear", 40)
    await until(lambda: subject(env, "отказ"), "the notification of a rejection")


async def create_conflict(env: CanaryEnv, portal: str) -> None:
    """Change the last name in both systems and leave the conflict unresolved."""
    await env.run("pause", "policy")
    policy = await env.wait_for_record("emias", "policies", policyNumber=CANARY.policy_number)
    known = (await env.running.status())["kinds"]["policy"]["conflict"]
    await env.systems.change("emias", "policies", str(policy["id"]), lastName=CANARY.new_last_name)
    await env.systems.change("gosuslugi", "policies", portal, Фамилия=CANARY.other_last_name)

    async def disputed() -> bool:
        return bool((await env.running.status())["kinds"]["policy"]["conflict"] > known)

    await until(disputed, "a dispute about a name")
    await env.run("resume", "policy")


async def subject(env: CanaryEnv, text: str) -> bool:
    return any(text in str(email["Subject"]) for email in env.letters.messages)


# Output collected from medmost.
async def collect_outputs(env: CanaryEnv) -> None:
    """Collect the output of pages, metrics, commands and the control socket, and all emails and URLs."""
    for page in (*PAGES, "/metrics", "/api/v1/status", "/health/ready"):
        env.outputs[page] = (await env.running.get(page)).encode()
    for operation, operation_arguments in (
        ("status", {}),
        ("conflicts.list", {}),
        ("link.list", {}),
        ("dead.list", {}),
        ("audit", {}),
    ):
        env.outputs[f"socket {operation}"] = as_bytes(
            await try_operation(env.systems, operation, **operation_arguments)
        )
    env.outputs["socket pairs.show"] = as_bytes(await pair_cards(env))
    for name in (
        ("status",),
        ("status", "--json"),
        ("audit",),
        ("conflicts", "list"),
        ("link", "list"),
        ("check",),
    ):
        await env.run(*name)
    await env.run("config", "show")
    await env.run("journal", "verify")
    await env.run("backup", str(env.systems.folder / "copy.db"))
    env.outputs["letters"] = b"\n".join(email.as_bytes() for email in env.letters.messages)
    env.outputs["letters, decoded"] = "\n".join(
        f"{email['Subject']}\n{part.get_content()}"
        for email in env.letters.messages
        for part in email.walk()
        if part.get_content_maintype() == "text"
    ).encode()
    for system, proxy in env.proxies.items():
        env.outputs[f"URLs at {system}"] = "\n".join(proxy.urls).encode()
        with closing(sqlite3.connect(env.systems.folder.parent / f"kept.{system}.db")) as db:
            webhooks = [str(row[0]) for row in db.execute("SELECT url FROM subscription")]
        env.outputs[f"webhook URLs of {system}"] = "\n".join(webhooks).encode()
        assert webhooks != []


async def pair_cards(env: CanaryEnv) -> Any:
    return await try_operation(env.systems, "pairs.show", kind="policy", key=CANARY.policy_number)


async def human_log(systems: Systems) -> bytes:
    """Return the terminal output of `medmost run` while EMIAS responds with HTML."""
    await systems.faults("emias", {"effect": "html-200", "method": "GET"})
    read_fd, write_fd = pty.openpty()
    environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), "MEDMOST_LANG": "en", **systems.environ}
    process = await prefork.start("medmost.cli.main", ["run"], environ, write_fd, write_fd)
    os.close(write_fd)
    os.set_blocking(read_fd, False)
    output, deadline = b"", time.monotonic() + 40
    while len(output) < 600 and time.monotonic() < deadline:  # it starts, polls and logs errors
        output += _chunk(read_fd)
        await asyncio.sleep(0.1)
    process.terminate()
    await process.wait()
    while chunk := _chunk(read_fd):
        output += chunk
    os.close(read_fd)
    return output


def _chunk(read_fd: int) -> bytes:
    try:
        return os.read(read_fd, 65536)
    except OSError:  # the other end of the terminal is closed
        return b""


async def test_personal_data_does_not_leak(tmp_path: Path) -> None:
    async with cage(tmp_path) as env:
        portal = await register_canary(env)
        await create_personal_records(env)
        await cause_failures(env, portal)
        await collect_outputs(env)
        directory = env.systems.folder
        wal = directory / "state.db-wal"
        assert wal.stat().st_size > 0
        env.outputs["the write-ahead log while it is in use"] = wal.read_bytes()
        env.outputs["the state while it is in use"] = (directory / "state.db").read_bytes()
        traffic = as_bytes(
            [await env.systems.export(s, c) for s in SYSTEMS for c in ("policies", "visits", "results")]
        )
        assert await env.running.process.stop() == 0
        env.outputs["log for machines"] = env.running.logged().encode()
        env.outputs["log for people"] = await human_log(env.systems)
        with closing(sqlite3.connect(directory / "state.db")) as db:
            entries = [str(row[0]).encode() for row in db.execute("SELECT entry FROM journal")]
        env.outputs["journal"] = b"\n".join(entries)
        for name in ("log for machines", "log for people", "journal", "letters", "URLs at emias", "/metrics"):
            assert len(env.outputs[name]) > 100, name
        leaks = {
            name: output_leaks
            for name, output in env.outputs.items()
            if (output_leaks := traces(CANARY, output))
        }
        # The account ID is listed because an operator needs it to revoke a link.
        for name in ("socket link.list", "medmost link list"):
            assert {trace.partition(" as ")[0] for trace in leaks.pop(name)} == {"oid"}
        assert leaks == {}
        assert traces_in_folder(CANARY, directory) == []
    detected = {trace.partition(" as ")[0] for trace in traces(CANARY, traffic)}
    assert len(detected) > 15  # the data did pass through medmost, and the search can detect it


def test_leak_search_finds_every_value_in_every_encoding(tmp_path: Path) -> None:
    for name, spellings in CANARY.spellings().items():
        for spelling in spellings:
            for form, written in forms(spelling):
                hidden = os.urandom(100) + written + os.urandom(100)
                assert f"{name} as {form}" in traces(CANARY, hidden), (name, form)
    assert traces(CANARY, os.urandom(100_000)) == []


def test_leak_search_reads_raw_database_files(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "planted.db")) as db:
        db.execute("CREATE TABLE t (a TEXT, b BLOB)")
        db.execute("INSERT INTO t VALUES (?, ?)", (f"…{CANARY.last_name}…", CANARY.snils.encode("utf-16-le")))
        db.commit()
    leaks = traces_in_folder(CANARY, tmp_path)
    assert "planted.db: last_name as UTF-8" in leaks
    assert "planted.db: snils as UTF-16LE" in leaks
