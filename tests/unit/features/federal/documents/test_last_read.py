"""A record is read again between its document's signature and its registration."""

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.translation import verbatim
from support.documents import clinic as remd
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock

pytestmark = pytest.mark.slow


@pytest.fixture
async def site(tmp_path):
    register = Register()
    async with remd.clinic(tmp_path, clock=ManualClock(), remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", remd.record("result"))
        await remd.deliver(env)
        yield env, register


async def sign_without_a_poll(env, register, folder):
    for document in await remd.waiting(env):
        await remd.sign(env, document, await remd.signature(folder, document.contents.file))
    while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
        pass
    await register.work()


@pytest.mark.parametrize(
    ("kind", "change", "registered", "unsigned"),
    [
        ("result", {}, 1, 0),
        ("policy", {"phone": "+79160000001"}, 1, 0),
        ("result", {"conclusion": "Исправлено"}, 0, 1),
        ("result", {"confidentialityCode": "NOPAT"}, 0, 0),
        ("result", {"policyNumber": BORIS}, 0, 0),
        ("policy", {"birthDate": "1991-02-03"}, 0, 1),
    ],
)
async def test_only_an_unchanged_document_is_registered(site, tmp_path, kind, change, registered, unsigned):
    env, register = site
    env.emias.edit(kind, *env.emias.refs(kind), **change)
    await sign_without_a_poll(env, register, tmp_path)
    assert (len(register.received), len(await remd.waiting(env))) == (registered, unsigned)


async def test_document_waits_for_the_clinic_but_its_canceling_version_does_not(site, tmp_path, monkeypatch):
    env, register = site

    async def fail(*_):
        raise Transient("MM-SYS-DOWN", verbatim("down"))

    with monkeypatch.context() as patch:
        patch.setattr(env.emias, "read", fail)
        await sign_without_a_poll(env, register, tmp_path)
    assert register.received == []
    env.context.clock.at += 31
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 1

    env.emias.edit("result", *env.emias.refs("result"), status="CANCELLED")
    await remd.deliver(env)
    monkeypatch.setattr(env.emias, "read", fail)
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 2
