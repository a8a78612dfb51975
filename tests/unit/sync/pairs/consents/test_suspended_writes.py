"""Writes that are unconfirmed when a link is suspended wait for the link to resume."""

import pytest

from medmost.domain.reads.read_purposes import CITIZEN_REQUEST
from medmost.domain.record import BOTH, Side
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.matching.link_checks import report_death
from support.memory.clinic import ANNA, FIRST, KINDS, ZOYA
from support.memory.patients import records, visit

EDITS = {Side.GOSUSLUGI: {"comment": "changed by the citizen"}, Side.EMIAS: {"room": "404"}}


async def outbox(env):
    """Return the number of deliveries, and the sides for which the visit is reported as behind."""
    query = "SELECT (SELECT COUNT(*) FROM delivery), behind FROM pair WHERE kind = 'visit'"
    return await env.database.read(lambda tx: tx.execute(query).fetchone())


@pytest.mark.parametrize("targets", [[Side.GOSUSLUGI], [Side.EMIAS], list(BOTH)], ids="+".join)
@pytest.mark.usefixtures("card")
async def test_unconfirmed_writes_leave_the_outbox_until_the_link_resumes(clinic, targets):
    env = clinic.env
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    await clinic.sync()
    for target in targets:
        source = env.systems[target.other]
        (ref,) = source.refs("visit")
        source.put("visit", visit(target.other, FIRST, 9, **EDITS[target.other]), ref)
        env.systems[target].drop_requests()
    await env.engine.poll_once(KINDS)
    await env.engine.run_until_idle(0.0)
    assert (await outbox(env))[0] == len(targets)

    await env.database.write(lambda tx: report_death(tx, env.context, 1))
    writes = [len(system.written()) for system in env.systems.values()]
    await clinic.wait_minutes(3)
    assert await outbox(env) == (0, "")
    assert [len(system.written()) for system in env.systems.values()] == writes

    await clinic.confirm()
    await clinic.wait_minutes(3)
    for target in targets:
        (copy,) = records(env, target, "visit")
        assert copy.items() >= EDITS[target.other].items()
    assert await env.states("visit") == {"level": 1}


@pytest.mark.parametrize("unconfirmed", [False, True])
async def test_booking_without_a_link_is_sent_after_a_quarantine(clinic, unconfirmed):
    env = clinic.env
    card = await clinic.register(FIRST, ANNA)
    doc = visit(Side.GOSUSLUGI, FIRST, 9)
    observation = await env.gosuslugi.read("visit", env.gosuslugi.put("visit", doc))
    booking = env.context.map_observation(observation)
    booking.requested = True
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [booking], purpose=CITIZEN_REQUEST))
    if unconfirmed:
        env.emias.drop_requests()
        await env.engine.run_until_idle(0.0)
    await clinic.edit(card, **ZOYA)
    await clinic.wait_minutes(3)
    assert (await outbox(env), env.emias.refs("visit")) == ((0, ""), [])

    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined")
    await clinic.wait_minutes(3)
    assert await env.states("visit") == {"level": 1}
