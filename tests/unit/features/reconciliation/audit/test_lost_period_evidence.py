"""A lost permission must not look like bookings that a restore has lost."""

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.lost_period import find_lost
from support.console.server import app_of
from support.memory.app import memory_env
from support.memory.patients import ANNA, register_patients, visit
from support.memory.systems import both_systems


async def test_no_visit_is_lost_while_no_record_can_be_read(tmp_path, monkeypatch):
    async def read_nothing(_kind, _ref):
        return None

    async with memory_env(tmp_path, systems=both_systems()) as env:
        await register_patients(env)
        restore = env.emias.back_up()
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9))
        await env.synchronize()
        restore()
        app = app_of(env, tmp_path)
        assert [item.finding.plan for item in await find_lost(app, ["visit"], 0)] == ["emias create"]
        monkeypatch.setattr(env.emias, "read", read_nothing)
        with pytest.raises(Transient):
            await find_lost(app, ["visit"], 0)
