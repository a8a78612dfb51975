"""A page's statements and decryptions depend on what it displays, not on the number of held records.

With `MEDMOST_FULL=1`, the larger state has 50,000 held results and 1,000 suspended links.
"""

import os
from collections import Counter
from collections.abc import Callable
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from medmost.crypto.cipher import Cipher
from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import safety_stops
from medmost.sync.inbound.ingest import ingest_mapped
from support import query_plans
from support.console.server import Client, ConsoleEnv, console_env
from support.memory.clinic import VERA
from support.memory.patients import document, result

pytestmark = pytest.mark.slow

PATIENTS = 1000 if os.environ.get("MEDMOST_FULL") else 6
RESULTS_PER_PATIENT = 50
MAX_STATEMENTS = 78
MAX_DECRYPTIONS = 250
"""The limits for a page of 50 records, each of which has several encrypted columns."""


def policy_of(number: int, **changes: Any) -> dict[str, Any]:
    born = date(1950, 1, 1) + timedelta(days=number % 9973)  # namesakes would be compared with each other
    person = VERA | {"snils": None, "birth_date": str(born), "policy_number": str(number)}
    return document("policy", Side.EMIAS, **person | changes)


async def receive(env: ConsoleEnv, kind: str, docs: list[dict[str, Any]], refs: list[str]) -> None:
    emias = env.backend.emias
    context = env.backend.context
    for start in range(0, len(docs), 500):
        records = [
            context.map_observation(await emias.read(kind, emias.put(kind, docs[index], refs[index])))
            for index in range(start, min(len(docs), start + 500))
        ]
        await env.backend.database.write(
            lambda tx, records=records: ingest_mapped(tx, context, records, purpose=WEBHOOK)
        )


async def add_patients(env: ConsoleEnv, indexes: range) -> None:
    """For each index, add a patient with invalid results and a patient with a suspended link."""
    held, suspended = ([start + index for index in indexes] for start in (100_000_000, 200_000_000))
    numbers = held + suspended
    await receive(env, "policy", list(map(policy_of, numbers)), [f"p{number}" for number in numbers])
    rows = [
        {"oid": str(number), "policy_number": str(number), "consent": {"text": "да"}} for number in numbers
    ]
    assert (await env.operate("link.import", rows=rows, deliver=False))[0] == 0
    renamed = list(map(partial(policy_of, first_name="Евстигнея"), suspended))
    await receive(env, "policy", renamed, [f"p{number}" for number in suspended])
    sample = result(str(held[0]), "sample") | {"status": "ODD"}
    docs = [
        sample | {"policyNumber": str(number), "documentId": f"{number}-{index}"}
        for index, number in enumerate(held * RESULTS_PER_PATIENT + suspended)
    ]
    await receive(env, "result", docs, [doc["documentId"] for doc in docs])


@pytest.mark.parametrize("backend", ["sqlite", "postgresql"])
async def test_page_costs_do_not_grow_with_the_held_records(
    tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, backend: str
) -> None:
    calls = Counter[str]()
    database = None
    if backend == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()

    def counted(function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any) -> Any:
            calls[function.__name__] += 1
            return function(*args)

        return call

    async def cost(client: Client, path: str) -> tuple[int, int]:
        for _ in range(2):  # the first request fills the caches
            calls.clear()
            assert (await client.request("GET", path))[0] == 200
        return calls["execute"], calls["decrypt"]

    monkeypatch.setattr(Cipher, "decrypt", counted(Cipher.decrypt))
    monkeypatch.setattr(query_plans._Recording, "execute", counted(query_plans._Recording.execute))
    async with console_env(tmp_path, database=database) as env, env.browser("operator") as client:
        query_plans.record(env.backend.database)
        await add_patients(env, range(2))
        await receive(env, "policy", [policy_of(100_000_001, policy_number="300000000")], ["p100000001"])
        (patient,) = (await env.operate("patients.find", text="100000000"))[1]
        (task,) = (await env.operate("tasks.list", cause="invalid"))[1]
        paths = (f"/patients/{patient}", "/tasks", f"/tasks/{task['id']}", "/tasks?cause=held")
        small = {path: await cost(client, path) for path in paths}
        await add_patients(env, range(2, PATIENTS))
        large = {path: await cost(client, path) for path in paths}
        sizes = {task["cause"]: task["count"] for task in (await env.operate("tasks.list"))[1]}
    request.node.user_properties.append((f"statements and decryptions, {backend}", str(large)))
    assert (sizes["invalid"], sizes["link"]) == (PATIENTS * RESULTS_PER_PATIENT, PATIENTS)
    assert large == small
    for statements, decryptions in large.values():
        assert 0 < statements <= MAX_STATEMENTS
        assert decryptions <= MAX_DECRYPTIONS
    assert large["/tasks"][1] == 0 < large["/tasks?cause=held"][1]


async def test_stage_choices_share_their_reads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    statements = list[str]()
    execute = query_plans._Recording.execute

    def recorded(tx: Any, query: str, *values: Any) -> Any:
        statements.append(query)
        return execute(tx, query, *values)

    monkeypatch.setattr(query_plans._Recording, "execute", recorded)
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        await env.operate("stage.set", kind="policy", stage="double-entry")
        await env.backend.database.write(
            lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", system="emias", kind="result", at=0)
        )
        query_plans.record(env.backend.database)
        assert (await client.request("GET", "/stages"))[0] == 200
    assert len(statements) <= MAX_STATEMENTS
    assert sum("FROM delivery JOIN pair" in query for query in statements) == 1  # the held deletions
