"""Tests that stored records are remapped in the background after a mapping change.

See rule: present-reading.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import is_in_sync
from medmost.mapping import load_mappings
from medmost.mapping.load import with_in_person_services
from medmost.store.controls import mapping_versions, stages
from medmost.store.transaction import Transaction
from medmost.sync.pairs.remap import INVALID_FIRST_SUFFIX
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping import remap
from medmost.sync.remapping.mapping_versions import approve, check_mapping_versions
from support.memory.app import MemoryEnv, memory_env

pytestmark = pytest.mark.slow

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields} | {"snils": None}
SWAPPED = """\
extends: policy
sample: {emias: {policyType: "1"}}
fields:
  - name: policy_type
    codes: {old: {emias: "3"}, single: {emias: "1"}}
    examples: []
"""
"""An overlay that swaps the meaning of two EMIAS codes."""
STRICTER = "extends: policy\nfields: [{name: first_name, required: true, empty: null}]\n"
"""An overlay that requires a first name, as release 0.1.0 did."""


@pytest.fixture(autouse=True)
def _small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remap, "BATCH_SIZE", 2)


def new_policy(number: int, **fields: object) -> dict[str, object]:
    return {**POLICY, "policy_number": f"775641083412345{number}", **fields}


def write(side: Side, fields: dict[str, object]) -> dict[str, object]:
    return load_mappings()["policy"].write(side, fields, None)


@asynccontextmanager
async def with_changed_mapping(
    directory: Path, before: str, after: str, count: int = 5
) -> AsyncIterator[tuple[MemoryEnv, list[str]]]:
    """Synchronize policies, then restart with a different, approved mapping.

    Yield the environment and the EMIAS refs. No record has been remapped yet.
    """
    kinds = directory / "kinds"
    kinds.mkdir()
    for text in (before, after):
        (kinds / "policy.yaml").unlink(missing_ok=True)
        if text:
            (kinds / "policy.yaml").write_text(text)
        if text is before:
            async with memory_env(directory, overlay=kinds) as env:
                await check_mapping_versions(env.context, env.database)
                refs = [
                    env.emias.put("policy", write(Side.EMIAS, new_policy(index))) for index in range(count)
                ]
                await env.synchronize()
                assert await env.states("policy") == {"level": count}
                systems = env.systems
    async with memory_env(directory, overlay=kinds, systems=systems) as env:
        await check_mapping_versions(env.context, env.database, reads=False)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        yield env, refs


def write_count(env: MemoryEnv) -> int:
    return len(env.gosuslugi.written()) + len(env.emias.written())


async def test_remapped_value_is_not_treated_as_edit(tmp_path: Path) -> None:
    """Old values are never compared with newly mapped ones, before or after a record is remapped."""
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, refs):
        before = write_count(env)
        env.emias.edit("policy", refs[4], phone="+79161112233")
        await env.synchronize()
        assert write_count(env) == before  # the kind is not sent until all records are remapped
        await remap.remap_all(env.context, env.database)
        await env.synchronize()
        # The records were in sync but now map to different values, so they become conflicts.
        assert await env.states("policy") == {"conflict": 5}
        portal_docs = [env.gosuslugi.doc("policy", ref) for ref in env.gosuslugi.refs("policy")]
        assert {doc["Вид полиса"] for doc in portal_docs} == {"Полис ОМС единого образца"}
        assert {env.emias.doc("policy", ref)["policyType"] for ref in refs} == {"3"}
        assert [doc["Телефон"] for doc in portal_docs].count("+7(916)1112233") == 1


async def test_pair_saved_before_its_batch_is_still_replanned(tmp_path: Path) -> None:
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):

        def save(tx: Transaction) -> None:
            work = UnitOfWork(tx, env.context, "test")
            work.load([row[0] for row in tx.execute("SELECT id FROM pair")])
            work.dirty |= work.rows.keys()
            work.save()

        await env.database.write(save)
        assert await env.states("policy") == {"level": 5}
        await remap.remap_all(env.context, env.database)
        assert await env.states("policy") == {"conflict": 5}


async def test_valid_pair_behind_the_pass_over_invalid_ones_is_remapped_on_demand(tmp_path: Path) -> None:
    """Saving it unchanged would mark it as remapped, and the recheck would skip it."""
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):

        def load(tx: Transaction) -> None:
            ids = [row[0] for row in tx.execute("SELECT id FROM pair")]
            version = env.context.active_remaps["policy"] + INVALID_FIRST_SUFFIX
            mapping_versions.set_remap_progress(tx, "policy", version, max(ids))
            work = UnitOfWork(tx, env.context, "test")
            work.load(ids)
            assert work.remapped_ids == set(ids)

        await env.database.write(load)


async def test_another_task_can_finish_remapping_before_a_batch_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):
        write_batch = env.database.write

        async def finish_first(work):
            monkeypatch.setattr(env.database, "write", write_batch)
            await remap.remap_all(env.context, env.database)
            return await write_batch(work)

        monkeypatch.setattr(env.database, "write", finish_first)
        await remap.remap_all(env.context, env.database)
        assert await env.states("policy") == {"conflict": 5}


async def test_other_kinds_are_sent_during_remapping(tmp_path: Path) -> None:
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):
        mapping = env.context.mappings["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields} | {"parent_oid": None}
        env.emias.put("organization", mapping.write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await env.states("organization") == {"level": 1}
        assert (await env.database.read(stages.stages)).read_again == {"policy"}


async def test_remapping_does_not_duplicate_previously_invalid_record(tmp_path: Path) -> None:
    """Until remapping finishes, a record that looks new may have a counterpart in the database."""
    async with with_changed_mapping(tmp_path, STRICTER, "", count=3) as (env, _):
        other = new_policy(8, first_name=None)
        env.gosuslugi.put("policy", write(Side.GOSUSLUGI, other))
        await env.synchronize()
        assert write_count(env) == 3
        await remap.remap_all(env.context, env.database)
        await env.synchronize()
        assert await env.states("policy") == {"level": 4}
        assert len(env.gosuslugi.refs("policy")) == len(env.emias.refs("policy")) == 4


async def test_remapping_resumes_after_restart(tmp_path: Path) -> None:
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):
        assert await remap.remap_next_batch(env.context, env.database)
        assert await env.states("policy") == {"conflict": 2, "level": 3}
        systems = env.systems
    async with memory_env(tmp_path, overlay=tmp_path / "kinds", systems=systems) as env:
        await check_mapping_versions(env.context, env.database, reads=False)
        assert await remap.remap_next_batch(env.context, env.database)
        assert await env.states("policy") == {"conflict": 4, "level": 1}
        await remap.remap_all(env.context, env.database)
        assert await env.states("policy") == {"conflict": 5}
        assert not (await env.database.read(stages.stages)).read_again


async def test_mapping_change_during_remapping_remaps_all_records(tmp_path: Path) -> None:
    """The third version only relaxes the second, but some records are still mapped with the first."""
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):
        await remap.remap_next_batch(env.context, env.database)
        systems = env.systems
    wider = SWAPPED + "  - {name: birth_date, required: false}\n"
    (tmp_path / "kinds" / "policy.yaml").write_text(wider)
    async with memory_env(tmp_path, overlay=tmp_path / "kinds", systems=systems, threads=True) as env:
        assert await check_mapping_versions(env.context, env.database) == []
        assert await env.states("policy") == {"conflict": 5}


async def test_running_engine_remaps_in_background(tmp_path: Path) -> None:
    async with with_changed_mapping(tmp_path, "", SWAPPED) as (env, _):
        stop = asyncio.Event()
        engine_task = asyncio.create_task(env.engine.run(stop))
        async with asyncio.timeout(20):
            while env.context.active_remaps:
                await asyncio.sleep(0.01)
        stop.set()
        await engine_task
        assert await env.states("policy") == {"conflict": 5}


async def test_withholding_more_does_not_stop_the_writes(tmp_path: Path) -> None:
    """An upgrade that adds a withheld code would otherwise stop results and bookings for the whole pass."""
    mapping = load_mappings()["result"]
    example = {rule.name: rule.example for rule in mapping.rule.fields}

    def put(number: str, code: str) -> None:
        fields = example | {"document_id": number, "code": code, "policy_number": POLICY["policy_number"]}
        env.emias.put("result", mapping.write(Side.EMIAS, fields, None))

    async def withhold(*codes: str) -> None:
        env.context.mappings.update(with_in_person_services({"result": mapping}, codes))
        assert await check_mapping_versions(env.context, env.database, reads=False) == []

    def copies() -> set[str]:
        return {env.gosuslugi.doc("result", ref)["Номер документа"] for ref in env.gosuslugi.refs("result")}

    async with memory_env(tmp_path) as env:
        await withhold()
        env.emias.put("policy", write(Side.EMIAS, POLICY))
        await env.link(POLICY["policy_number"])
        put("shown", "A09.05.001")
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_paused(tx, "result", True))
        put("queued", "A09.05.001")
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_paused(tx, "result", False))

        await withhold("A09.05.001")
        await remap.remap_next_batch(env.context, env.database)  # the invalid records
        assert not (await env.database.read(stages.stages)).read_again
        put("new", "A09.05.002")
        await env.synchronize()
        assert copies() == {"shown", "new"}
        status = await current_status(env.engine)
        assert (status.kinds["result"].rechecking, is_in_sync(status)) == (True, False)

        # This change alone would affect only invalid records, but it must not cancel the unfinished pass.
        (value,) = (field for field in mapping.rule.fields if field.name == "status")
        fields = (
            replace(field, required=False) if field is value else field for field in mapping.rule.fields
        )
        mapping = mapping.with_rule(replace(mapping.rule, fields=tuple(fields)))
        await withhold("A09.05.001")
        await remap.remap_all(env.context, env.database)
        await env.synchronize()
        assert copies() == {"new"}
        assert not (await current_status(env.engine)).kinds["result"].rechecking
