"""Bodies are compressed with stored dictionaries from the mappings, and every row stays readable."""

from pathlib import Path

import msgspec
import pytest

from medmost.domain.errors import Fatal
from medmost.domain.pair import Pair
from medmost.mapping.compiler import KindMapping
from medmost.store.records import compression, pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.unit_of_work import dictionaries_of
from support.memory.app import MemoryEnv, memory_env
from support.memory.erasure import ANNA, NAMES, populate_patients, result

pytestmark = pytest.mark.slow


async def read_all(env: MemoryEnv) -> list[Pair]:
    """Read every pair as a new process would, without cached dictionaries."""

    def read(tx: Transaction) -> list[Pair]:
        compression._loaded.clear()
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair ORDER BY id")]
        return [row.pair for row in pairs.by_ids(tx, env.context.cipher, ids).values()]

    return await env.database.read(read)


async def column(env: MemoryEnv, query: str) -> list[bytes]:
    return await env.database.read(lambda tx: [row[0] for row in tx.execute(query)])


async def test_compressed_and_plain_rows_are_equal(tmp_path: Path) -> None:
    def save_uncompressed(tx: Transaction) -> None:
        rows = pairs.by_ids(tx, env.context.cipher, [pair.id for pair in compressed]).values()
        for row in rows:
            assert row.stored is not None
            row.stored = row.stored._replace(gosuslugi=b"?", emias=b"?")
        pairs.save(tx, env.context.cipher, rows)

    async with memory_env(tmp_path) as env:
        await populate_patients(env)
        compressed = await read_all(env)
        small = await column(env, "SELECT e_body FROM pair")
        await env.database.write(save_uncompressed)
        assert await read_all(env) == compressed
        assert sum(map(len, small)) < 0.4 * sum(map(len, await column(env, "SELECT e_body FROM pair")))


async def test_rows_stay_readable_after_a_sample_changes(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await populate_patients(env)
        before = await read_all(env)
        mapping = env.context.mappings["result"]
        changed = env.context.mappings["result"] = KindMapping(
            msgspec.structs.replace(mapping.rule, sample=None)
        )
        env.emias.put("result", result(ANNA) | {"documentId": "another"})
        await env.synchronize()
        *old, new = await read_all(env)
        assert old == before
        assert new.emias.current is not None
        rows = await env.database.read(
            lambda tx: tx.execute("SELECT name, body FROM body_dictionary").fetchall()
        )
        stored = [env.context.cipher.decrypt(compression.TABLE, name, None, body) for name, body in rows]
        expected = [
            *dictionaries_of(env.context.mappings["policy"]),
            *dictionaries_of(mapping),
            *dictionaries_of(changed),
        ]
        assert set(stored) == {dictionary.body for dictionary in expected}
        assert not any(f"Диагноз {NAMES[ANNA]}".encode() in body for body in stored)


@pytest.mark.parametrize(
    "damage", ["DELETE FROM body_dictionary", "UPDATE body_dictionary SET body = substr(body, 1, 40)"]
)
async def test_damaged_dictionary_is_reported(tmp_path: Path, damage: str) -> None:
    async with memory_env(tmp_path) as env:
        await populate_patients(env)
        await env.database.write(lambda tx: tx.execute(damage))
        with pytest.raises(Fatal) as raised:
            await read_all(env)
        assert raised.value.code == "MM-STATE-DAMAGED"
