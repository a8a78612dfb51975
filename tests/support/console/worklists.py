"""A console whose work list has conflicts in two clinics."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from support.console.server import ConsoleEnv, console_env, policy

CLINICS = ("1.2.643.5.1.13.13.12.2.77.8001", "1.2.643.5.1.13.13.12.2.77.8002")
NAMES = {CLINICS[0]: "ГП 8", CLINICS[1]: "ГП 9"}


@asynccontextmanager
async def worklist_env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    """Create four patients in two clinics, with conflicts on every last name and on one first name."""
    async with console_env(tmp_path) as server:
        backend = server.backend
        for oid, name in NAMES.items():
            backend.emias.put("organization", {"oid": oid, "nameFull": name, "lpuShortName": name})
        refs = []
        for number in range(4):
            doc = {**policy(number), "attachment": {"lpuOid": CLINICS[number % 2]}}
            refs.append(backend.emias.put("policy", doc))
        await backend.synchronize()
        for ref in refs:
            backend.emias.edit("policy", ref, lastName="Ежова")
        backend.emias.edit("policy", refs[0], firstName="Елена")
        for ref in backend.gosuslugi.refs("policy"):
            number = backend.gosuslugi.doc("policy", ref)["Номер полиса"]
            first_name = {"Имя": "Ирина"} if number.endswith("0") else {}
            backend.gosuslugi.edit("policy", ref, Фамилия="Чижова", **first_name)
        await backend.synchronize()
        yield server


async def conflict_ids(env: ConsoleEnv, **filters: object) -> list[int]:
    _, page = await env.operate("conflicts.page", **filters)
    assert page["count"] == len(page["rows"]) or page["more"]
    return [row["id"] for row in page["rows"]]


def advance_clock(env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    now = env.backend.context.clock.now() + seconds
    monkeypatch.setattr(env.backend.context.clock, "now", lambda: now)
