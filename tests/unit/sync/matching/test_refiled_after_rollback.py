"""A record that got a new copy after medmost's backup finds that copy, whichever record is read first."""

import shutil
from functools import partial
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.store import rollback
from medmost.sync.inbound.ingest import ingest_list_page
from support.memory.app import memory_env
from support.memory.patients import ANNA, BORIS, document, records, register_patients, release_stops
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

CORRECTED_FIELDS = {"result": "conclusion", "vaccination": "series"}


def source_of(kind: str, patient: str, **fields: Any) -> dict[str, Any]:
    return document(kind, Side.EMIAS, policy_number=patient, **fields)


@pytest.mark.parametrize("order", [*map("-".join, permutations(("old", "new", "source")))])
@pytest.mark.parametrize("event", ["refiled", "filed back", "entered again"])
@pytest.mark.parametrize("kind", CORRECTED_FIELDS)
@pytest.mark.ci_variants(every=5)
async def test_a_refiled_result_finds_its_copy_after_a_rollback(
    tmp_path: Path, kind: str, event: str, order: str
) -> None:
    live = tmp_path / "live"
    backup = tmp_path / "backup"
    systems = both_systems()
    patient = BORIS if event == "refiled" else ANNA
    live.mkdir()
    async with memory_env(live, systems=systems) as env:
        await register_patients(env)
        source = env.emias.put(kind, source_of(kind, ANNA))
        await env.synchronize()
        (old,) = env.gosuslugi.refs(kind)
    shutil.copytree(live, backup)
    async with memory_env(live, systems=systems) as env:
        if event == "entered again":
            env.emias.remove(kind, source)
        else:
            env.emias.put(kind, source_of(kind, BORIS), ref=source)
        await env.synchronize()
        if event != "refiled":
            source = env.emias.put(kind, source_of(kind, ANNA), ref=source if event == "filed back" else None)
            await env.synchronize()
        (new,) = env.gosuslugi.refs(kind)
    async with memory_env(backup, systems=systems) as env:
        await env.database.write(lambda tx: rollback.renew_identifiers(tx, env.context.clock.now()))
        places = {"old": (env.gosuslugi, old), "new": (env.gosuslugi, new), "source": (env.emias, source)}
        for name in order.split("-"):
            system, ref = places[name]
            page = [await system.read(kind, ref)]
            await env.database.write(partial(ingest_list_page, context=env.context, page=page, action="poll"))
        await release_stops(env)
        await env.synchronize()
        assert [fields["policy_number"] for fields in records(env, Side.GOSUSLUGI, kind)] == [patient]
        assert await env.states(kind) == {"level": 1}
        field = CORRECTED_FIELDS[kind]
        env.emias.put(kind, source_of(kind, patient, **{field: "0042"}), ref=source)
        await release_stops(env)
        await env.synchronize()
        (shown,) = records(env, Side.GOSUSLUGI, kind)
        assert "0042" in shown[field]
