"""A restore of Gosuslugi loses a copy while its correction is due."""

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.store.channels.citizen_reports import Topic
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import FIRST
from support.memory.patients import records, result

pytestmark = pytest.mark.slow


async def change_lost_copy(clinic, **changes):
    """Change a result whose copy a restore has lost, and wait until medmost has given up."""
    env = clinic.env
    restore = env.gosuslugi.back_up()
    ref = env.emias.put("result", result(FIRST, "d-1", conclusion="1"))
    await clinic.sync()
    restore()
    env.emias.put("result", result(FIRST, "d-1", conclusion="2", **changes), ref)
    await clinic.wait_minutes(40)
    assert await env.states("result") == {"level": 1, "refused": 1}


async def repair_all(clinic):
    env = clinic.env
    report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
    await repair(env.context, env.database, env.systems, report.findings)
    await clinic.sync()
    return [finding.what for finding in report.findings]


def conclusions(env):
    copies = records(env, Side.GOSUSLUGI, "result")
    return [copy["conclusion"] for copy in copies if copy["document_id"] == "d-1"]


async def test_repair_restores_a_lost_copy_that_could_be_neither_corrected_nor_withdrawn(clinic, card):
    await change_lost_copy(clinic)
    await repair_all(clinic)
    (conclusion,) = conclusions(clinic.env)
    assert conclusion.startswith("Результат исправлен")
    assert (conclusion.splitlines()[1:], await clinic.env.states("result")) == (["2"], {"level": 2})


async def test_repair_does_not_create_the_lost_copy_of_a_restricted_result(clinic, card):
    env = clinic.env
    await change_lost_copy(clinic, access_label="restricted")
    await repair_all(clinic)
    assert conclusions(env) == []
    assert await env.states("result") == {"level": 1, "withheld": 1}


async def test_repair_ends_the_finding_of_a_reported_result_without_a_new_copy(clinic, card):
    env = clinic.env
    await change_lost_copy(clinic)
    pages, session = citizen_pages(env), session_of(env, FIRST, "1")
    for record in (await pages.policy_history(session, 0, "ru")).flowed:
        await pages.report(session, 0, record.id, Topic.NOT_MINE, "")
    assert [await repair_all(clinic), await repair_all(clinic)] == [["missing_at_gosuslugi"], []]
    assert conclusions(env) == []
