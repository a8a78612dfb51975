"""Tests that no personal data appears in logs, metrics, pages, URLs, notifications or database files."""

import asyncio
import os
import pty
import sqlite3
import time
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from support.e2e import prefork
from support.e2e.canary import as_bytes, forms, traces, traces_in_folder
from support.e2e.canary_patient import (
    CANARY,
    CanaryEnv,
    cage,
    create_conflict,
    create_personal_records,
    register_canary,
)
from support.e2e.processes import (
    SYSTEMS,
    Systems,
    try_operation,
    until,
)
from support.e2e.user_actions import (
    vaccination,
)

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
PAGES = ("/", "/?lang=en", "/fragments/status", "/link", "/nowhere", "/api/v1/nothing", "/api/openapi.json")


async def cause_failures(env: CanaryEnv, portal: str) -> None:
    """Cause lost responses, an invalid record, a name conflict, malformed responses and an outage."""
    systems = env.systems
    emias = env.proxies["emias"]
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
    await until(lambda: subject(env, "связь восстановлена"), "its all-clear", 160)
    await until(lambda: subject(env, "отказ"), "the notification of a rejection")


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
    output = b""
    deadline = time.monotonic() + 40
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
