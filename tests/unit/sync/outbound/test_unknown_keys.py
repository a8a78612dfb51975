"""A record with an unreadable key causes searches only while it exists (rule: look-before-repeat)."""

from importlib import import_module
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from medmost.domain.record import Side
from medmost.features.daily_work.status.collect import status
from medmost.store import settings
from medmost.store.transaction import Transaction
from support.memory.app import ManualClock, mappings, memory_env
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import document, result


def migrate_marked_list(tx: Transaction) -> None:
    tx.execute("DELETE FROM unknown_key")
    settings.set_setting(tx, "unknown_keys.gosuslugi.result", "1")
    for statement in import_module("medmost.store.migrations.versions.0051_unknown_keys").POPULATE.split(";"):
        tx.execute(statement)


@pytest.mark.parametrize(("count", "upgraded"), [(3, False), (30, False), (3, True)])
async def test_searches_end_with_the_last_unreadable_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int, upgraded: bool
) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        monkeypatch.setattr(env.gosuslugi, "find", find := AsyncMock(wraps=env.gosuslugi.find))

        async def count_searches(prefix: str) -> int:
            find.reset_mock()
            for number in range(count):
                env.emias.put("result", result(FIRST, f"{prefix}{number}"))
            await clinic.sync()
            return find.await_count

        no_key = dict.fromkeys(mappings()["result"].kind.key) | {"policy_number": FIRST}
        refs = [env.gosuslugi.put("result", document("result", Side.GOSUSLUGI, **no_key)) for _ in range(2)]
        await clinic.sync()
        if upgraded:
            await env.database.write(migrate_marked_list)
        assert (await status(env.engine)).kinds["result"].unreadable_keys == {"gosuslugi": sorted(refs)}
        env.gosuslugi.remove("result", refs[0])
        assert await count_searches("a") >= count
        env.gosuslugi.put("result", document("result", Side.GOSUSLUGI, policy_number=FIRST), refs[1])
        assert await count_searches("b") == 0
        assert (await status(env.engine)).kinds["result"].unreadable_keys == {}
