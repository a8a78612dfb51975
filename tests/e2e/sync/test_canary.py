"""Tests that no personal data appears in logs, metrics, pages, URLs, notifications or database files."""

from __future__ import annotations

import asyncio
import os
import pty
import sqlite3
import sys
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from support.e2e.acting import analysis, at_other, free_hours, plain, policies_at_both, settled, vaccination
from support.e2e.between import Between, between
from support.e2e.canary import Canary, as_bytes, forms, traces, traces_in_folder
from support.e2e.processes import SYSTEMS, Running, Systems, answered, command, medmost, stand, until
from support.e2e.smtp_server import Letters, mail_server, mailbox

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
CANARY = Canary()
PAGES = ("/", "/?lang=en", "/fragments/status", "/link", "/nowhere", "/api/v1/nothing", "/api/openapi.json")
BASE_URL = "MEDMOST_SYSTEMS__{}__BASE_URL"
QUIET_SECONDS = 2


@dataclass
class Cage:
    """Two systems behind recording proxies, a mailbox, and all output collected from medmost."""

    systems: Systems
    running: Running
    ways: dict[str, Between]
    letters: Letters
    told: dict[str, bytes] = field(default_factory=dict)

    async def seen(self, system: str, collection: str, **equal: Any) -> dict[str, Any]:
        return await until(
            lambda: at_other(self.systems, system, collection, **equal), f"{equal} at {system}", 20
        )

    async def run(self, *arguments: str) -> None:
        """Run a command and store its output for the leak search."""
        result = await command(self.systems, *arguments)
        assert result.code in (0, 1), str(result)
        self.told[f"medmost {' '.join(arguments[:2])}"] = (result.out + result.err).encode()


@asynccontextmanager
async def cage(folder: Path, **environ: str) -> AsyncIterator[Cage]:
    """Start the test environment, with additional `MEDMOST_…` settings from `environ`."""
    async with AsyncExitStack() as stack:
        letters, state_arguments = Letters(), ("--state", str(folder / "kept.db"))
        port = stack.enter_context(mail_server(letters))
        systems = await stack.enter_async_context(
            stand(folder, people=20, seed=31, arguments=state_arguments)
        )
        ways = {system: await stack.enter_async_context(between(systems.urls[system])) for system in SYSTEMS}
        settings = systems.folder / "medmost.toml"
        person = f'\n[[contacts.people]]\nname = "Дежурный"\nurls = ["{mailbox(port)}"]\n'
        settings.write_text(settings.read_text() + person + f"[notices]\nquiet = {QUIET_SECONDS}\n")
        systems.environ = environ | {BASE_URL.format(system.upper()): ways[system].url for system in SYSTEMS}
        running = await stack.enter_async_context(medmost(systems, poll=(2, 2)))
        await settled(running)
        yield Cage(systems, running, ways, letters)


# Scenario for the canary patient.
async def move_in(here: Cage) -> str:
    """Create and link the canary's policy in EMIAS, and return its Gosuslugi ID."""
    _, _, like = (await policies_at_both(here.systems, 1))[0]
    emias_policy = await here.systems.record("emias", "policies", like)
    assert emias_policy is not None
    body = plain(emias_policy) | {
        "policyNumber": CANARY.policy_number, "lastName": CANARY.last_name, "firstName": CANARY.first_name,
        "secondName": CANARY.patronymic, "birthDate": CANARY.birth_date, "sex": "F", "snils": CANARY.snils,
        "phone": CANARY.phone, "email": CANARY.email,
    }  # fmt: skip
    await here.systems.act("emias", "POST", "policies", body)
    portal = await here.seen("gosuslugi", "policies", **{"Номер полиса": CANARY.policy_number})
    consent = here.systems.folder.parent / "consent.txt"
    consent.write_text("согласие на бумаге")
    linked = ("link", "add", "--oid", CANARY.oid, "--policy", CANARY.policy_number, "--consent", str(consent))
    await here.run(*linked)
    return str(portal["id"])


async def live(here: Cage) -> None:
    """Create every kind of personal record in the system where it originates."""
    systems, hours = here.systems, await free_hours(here.systems, 4)
    number, oid = CANARY.policy_number, hours[0].schedule["lpuOid"]
    document = analysis(number, oid) | {"conclusion": CANARY.conclusion}
    document["observations"][0] |= {
        "name": CANARY.observation,
        "unit": CANARY.unit,
        "value": float(CANARY.value),
    }
    await systems.act("emias", "POST", "results", document)
    shot = vaccination(number, oid, CANARY.vaccine) | {"series": CANARY.series}
    await systems.act("emias", "POST", "vaccinations", shot)
    await systems.act("emias", "POST", "visits", hours[0].at_emias(number, comment=CANARY.visit_comment))
    await systems.act(
        "gosuslugi", "POST", "visits", hours[1].at_gosuslugi(number, Комментарий=CANARY.portal_comment)
    )
    order = {"serviceCode": "10000000109", "serviceName": "Прикрепление", "policyNumber": number}
    await systems.act("gosuslugi", "POST", "requests", order | {"comment": CANARY.request_comment})
    await here.seen("gosuslugi", "results", Заключение=CANARY.conclusion)
    await here.seen("gosuslugi", "vaccinations", Серия=CANARY.series)
    await here.seen("gosuslugi", "visits", Комментарий=CANARY.visit_comment)
    await here.seen("emias", "visits", comment=CANARY.portal_comment)
    await here.seen("emias", "requests", comment=CANARY.request_comment)
    words = f"Время занял не {CANARY.last_name}, полис {number}"
    here.ways["emias"].answer("POST", "/api/v1/visits", 409, refusal("SIM_SLOT_TAKEN", words))
    await systems.act(
        "gosuslugi", "POST", "visits", hours[2].at_gosuslugi(number, Комментарий=CANARY.taken_comment)
    )
    await here.seen(
        "gosuslugi", "visits", **{"Комментарий": CANARY.taken_comment, "Статус записи": "Отклонена"}
    )
    here.ways["emias"].mend()
    here.ways["emias"].answer("POST", "/api/v1/visits", 422, refusal("SIM_INVALID_FIELD", words))
    await systems.act(
        "gosuslugi", "POST", "visits", hours[3].at_gosuslugi(number, Комментарий=CANARY.refused_comment)
    )
    await counted(here, "visit", "refused")
    here.ways["emias"].mend()


def refusal(code: str, words: str) -> dict[str, Any]:
    """Return an error response whose text repeats personal data, which is the worst case."""
    return {
        "error": {
            "code": code,
            "description": words,
            "type": "BUSINESS",
            "origin": "EMIAS",
            "field": "lastName",
        }
    }


async def counted(here: Cage, kind: str, state: str) -> None:
    async def some() -> bool:
        return bool((await here.running.status())["kinds"][kind][state])

    await until(some, f"a {kind} that is {state}")


async def fall_ill(here: Cage, portal: str) -> None:
    """Cause lost responses, an invalid record, a name conflict, malformed responses and an outage."""
    systems, emias = here.systems, here.ways["emias"]
    lost = {"effect": "answer-lost", "count": 2, "method": "PUT"}
    await systems.faults("emias", lost)
    await systems.change("gosuslugi", "policies", portal, Телефон="+7(999)2876543")
    await here.seen("emias", "policies", phone=CANARY.new_phone)
    await systems.faults("emias", {"effect": "webhook-lost"})
    oid = next(iter((await systems.export("emias", "organizations")).values()))["oid"]
    created = await systems.act(
        "emias", "POST", "vaccinations", vaccination(CANARY.policy_number, oid) | {"doseNumber": 3}
    )
    emias.edits[str(created["id"])] = lambda record: record | {"doseNumber": [CANARY.wrong_dose]}
    before = (await here.running.status())["kinds"]["vaccination"]["invalid"]

    async def one_more() -> bool:
        return bool((await here.running.status())["kinds"]["vaccination"]["invalid"] > before)

    await until(one_more, "an unreadable vaccination")
    await systems.faults("emias")
    await disagree(here, portal)
    for effect in ("html-200", "truncated"):
        await systems.faults("emias", {"effect": effect, "method": "GET"})
        await asyncio.sleep(3)  # one or two polling cycles
    await systems.faults("emias", {"effect": "status", "code": 503})
    await until(lambda: subject(here, "нет связи"), "the notice of an outage", 40)
    await systems.faults("emias")
    await until(lambda: subject(here, "связь восстановлена"), "its all-clear", 40)
    await until(lambda: subject(here, "отказ"), "the notice of a refusal")


async def disagree(here: Cage, portal: str) -> None:
    """Change the last name in both systems and leave the conflict unresolved."""
    await here.run("pause", "policy")
    policy = await here.seen("emias", "policies", policyNumber=CANARY.policy_number)
    known = (await here.running.status())["kinds"]["policy"]["conflict"]
    await here.systems.change("emias", "policies", str(policy["id"]), lastName=CANARY.new_last_name)
    await here.systems.change("gosuslugi", "policies", portal, Фамилия=CANARY.other_last_name)

    async def disputed() -> bool:
        return bool((await here.running.status())["kinds"]["policy"]["conflict"] > known)

    await until(disputed, "a dispute about a name")
    await here.run("resume", "policy")


async def subject(here: Cage, words: str) -> bool:
    return any(words in str(email["Subject"]) for email in here.letters.taken)


# Output collected from medmost.
async def listen(here: Cage) -> None:
    """Collect the output of pages, metrics, commands and the control socket, and all emails and URLs."""
    for page in (*PAGES, "/metrics", "/api/v1/status", "/health/ready"):
        here.told[page] = (await here.running.get(page)).encode()
    for do, operation_arguments in (
        ("status", {}),
        ("conflicts.list", {}),
        ("link.list", {}),
        ("dead.list", {}),
        ("audit", {}),
    ):
        here.told[f"socket {do}"] = as_bytes(await answered(here.systems, do, **operation_arguments))
    here.told["socket pairs.show"] = as_bytes(await pair_cards(here))
    for name in (
        ("status",),
        ("status", "--json"),
        ("audit",),
        ("conflicts", "list"),
        ("link", "list"),
        ("check",),
    ):
        await here.run(*name)
    await here.run("config", "show")
    await here.run("journal", "verify")
    await here.run("backup", str(here.systems.folder / "copy.db"))
    here.told["letters"] = b"\n".join(email.as_bytes() for email in here.letters.taken)
    here.told["letters, decoded"] = "\n".join(
        f"{email['Subject']}\n{part.get_content()}"
        for email in here.letters.taken
        for part in email.walk()
        if part.get_content_maintype() == "text"
    ).encode()
    for system, way in here.ways.items():
        here.told[f"URLs at {system}"] = "\n".join(way.urls).encode()
        with closing(sqlite3.connect(here.systems.folder.parent / f"kept.{system}.db")) as db:
            webhooks = [str(row[0]) for row in db.execute("SELECT url FROM subscription")]
        here.told[f"webhook URLs of {system}"] = "\n".join(webhooks).encode()
        assert webhooks != []


async def pair_cards(here: Cage) -> Any:
    return await answered(here.systems, "pairs.show", kind="policy", key=CANARY.policy_number)


async def human_log(systems: Systems) -> bytes:
    """Return the terminal output of `medmost run` while EMIAS responds with HTML."""
    await systems.faults("emias", {"effect": "html-200", "method": "GET"})
    reading, writing = pty.openpty()
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "medmost.cli.main", "run",
        stdin=asyncio.subprocess.DEVNULL,
        stdout=writing,
        stderr=writing,
        env={**os.environ, "MEDMOST_CONFIG": str(systems.folder), "MEDMOST_LANG": "en", **systems.environ},
    )  # fmt: skip
    os.close(writing)
    os.set_blocking(reading, False)
    output, deadline = b"", time.monotonic() + 40
    while len(output) < 600 and time.monotonic() < deadline:  # it starts, polls and logs errors
        output += _chunk(reading)
        await asyncio.sleep(0.1)
    process.terminate()
    await process.wait()
    while chunk := _chunk(reading):
        output += chunk
    os.close(reading)
    return output


def _chunk(reading: int) -> bytes:
    try:
        return os.read(reading, 65536)
    except OSError:  # the other end of the terminal is closed
        return b""


async def test_personal_data_does_not_leak(tmp_path: Path) -> None:
    async with cage(tmp_path) as env:
        portal = await move_in(env)
        await live(env)
        await fall_ill(env, portal)
        await listen(env)
        folder = env.systems.folder
        wal = folder / "state.db-wal"
        assert wal.stat().st_size > 0
        env.told["the write-ahead log while it is in use"] = wal.read_bytes()
        env.told["the state while it is in use"] = (folder / "state.db").read_bytes()
        flown = as_bytes(
            [await env.systems.export(s, c) for s in SYSTEMS for c in ("policies", "visits", "results")]
        )
        assert await env.running.process.stop() == 0
        env.told["log for machines"] = env.running.logged().encode()
        env.told["log for people"] = await human_log(env.systems)
        with closing(sqlite3.connect(folder / "state.db")) as db:
            entries = [str(row[0]).encode() for row in db.execute("SELECT entry FROM journal")]
        env.told["journal"] = b"\n".join(entries)
        for name in ("log for machines", "log for people", "journal", "letters", "URLs at emias", "/metrics"):
            assert len(env.told[name]) > 100, name
        found = {name: left for name, output in env.told.items() if (left := traces(CANARY, output))}
        # The account ID is listed because an operator needs it to revoke a link.
        for name in ("socket link.list", "medmost link list"):
            assert {trace.partition(" as ")[0] for trace in found.pop(name)} == {"oid"}
        assert found == {}
        assert traces_in_folder(CANARY, folder) == []
    detected = {trace.partition(" as ")[0] for trace in traces(CANARY, flown)}
    assert len(detected) > 15  # the data did pass through medmost, and the search can detect it


def test_leak_search_finds_every_value_in_every_encoding(tmp_path: Path) -> None:
    for name, spellings in CANARY.spellings().items():
        for spelling in spellings:
            for form, written in forms(spelling):
                hidden = os.urandom(5000) + written + os.urandom(5000)
                assert f"{name} as {form}" in traces(CANARY, hidden), (name, form)
    assert traces(CANARY, os.urandom(100_000)) == []


def test_leak_search_reads_raw_database_files(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "planted.db")) as db:
        db.execute("CREATE TABLE t (a TEXT, b BLOB)")
        db.execute("INSERT INTO t VALUES (?, ?)", (f"…{CANARY.last_name}…", CANARY.snils.encode("utf-16-le")))
        db.commit()
    found = traces_in_folder(CANARY, tmp_path)
    assert "planted.db: last_name as UTF-8" in found
    assert "planted.db: snils as UTF-16LE" in found
