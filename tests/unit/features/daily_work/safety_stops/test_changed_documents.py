"""A release sends no document whose record has changed, even in a field that its copy lacks."""

from pathlib import Path

import pytest

from medmost.dispatch import operate
from medmost.store.controls import safety_stops
from support.console.server import app_of
from support.documents.clinic import clinic, deliver, record, sign_all, waiting
from support.fakes.remd import Register

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("change", [{"doctor_snils": "11223344595"}, {"device": "XN-2000"}, {}], ids=str)
async def test_next_version_is_released_only_if_its_record_is_unchanged(
    tmp_path: Path, change: dict[str, str]
) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        app = app_of(env, tmp_path)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        await env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CANARY", kind="result", at=1.0))
        env.emias.edit("result", ref, **record("result", conclusion="Анемия"))
        await deliver(env)
        _, listed = await operate(app, "brakes.show", {"id": 1}, lambda *_: None)
        env.emias.edit("result", ref, **record("result", conclusion="Анемия", **change))
        await deliver(env)
        release = {"ids": [1], "as_of": listed["as_of"]}
        _, released = await operate(app, "brakes.release", release, lambda *_: None)
        await deliver(env)
        assert len(register.registered) == 1
        assert (released.get("still_held", 0), len(await waiting(env))) == ((1, 0) if change else (0, 1))
