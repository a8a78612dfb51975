"""No copy is created while an unread policy may show another person under its number."""

import pytest

from medmost.domain.record import BOTH, Side
from support.memory.app import ManualClock, memory_env
from support.memory.patients import result
from support.memory.visits import ANNA, register_anna


@pytest.mark.parametrize("side", BOTH)
async def test_result_waits_until_the_policies_have_been_read(tmp_path, side):
    async with memory_env(tmp_path, clock=ManualClock()) as env:
        await register_anna(env)
        query = "UPDATE cursor SET finished_at = NULL WHERE system = ? AND kind = 'policy'"
        await env.database.write(lambda tx: tx.execute(query, (side.value,)))
        env.emias.put("result", result(ANNA, "d-1"))
        for kind, copies in (("result", 0), ("policy", 1)):
            await env.engine.poll_once([kind])
            await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
            assert len(env.gosuslugi.refs("result")) == copies
