"""A registered document that only REMD's operator can withdraw."""

import pytest

from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.records import pairs
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.citizen import operator_app

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("change", ["deleted", "canceled"])
async def test_confirmed_withdrawal_leaves_no_task(tmp_path, change):
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path), editions={"result": ["75"]}) as env:
        app = operator_app(env, tmp_path)
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        await deliver(env)
        (pair,) = await env.database.read(lambda tx: pairs.latest_ids(tx, "result", 1))
        if change == "deleted":
            env.emias.remove("result", ref)
        else:
            env.emias.edit("result", ref, status="CANCELLED")
        await deliver(env)
        assert [task.cause for task in await list_tasks(app, ListTasks())] == ["not_withdrawn"]

        await release_pair(app, ReleasePair(pair=pair, withdrawn=True))
        await deliver(env)
        assert await list_tasks(app, ListTasks()) == []
