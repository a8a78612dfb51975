"""The copy of a deleted booking keeps nothing that may describe another patient."""

import pytest

from medmost.domain.appointments import answers
from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.store.controls import drift
from medmost.sync.matching.link_checks import report_death
from medmost.sync.rereads.patient_links import close_link
from support.memory.clinic import FIRST
from support.memory.patients import records, visit

pytestmark = pytest.mark.slow

LINKS = {
    "active": lambda tx, context: None,
    "suspended": lambda tx, context: report_death(tx, context, 1),
    "revoked": lambda tx, context: close_link(tx, context, 1, "citizen"),
}
DETAILS = {"comment": "Бессонница", "visitForm": "На дому", "patientInstruction": "Натощак"}
BOOKED = ("booked", None, *DETAILS.values())
CLEARED = ("cancelled", answers.CANCELLED_BY_CLINIC.ru, None, None, None)


def shown(env):
    names = ("status", "cancel_reason", "comment", "visit_form", "patient_instructions")
    return [tuple(map(copy.get, names)) for copy in records(env, Side.GOSUSLUGI, "visit")]


async def book_and_delete(clinic, link, hours=(9,)):
    env = clinic.env
    refs = [env.emias.put("visit", visit(Side.EMIAS, FIRST, hour) | DETAILS) for hour in hours]
    await clinic.sync()
    assert shown(env) == [BOOKED] * len(hours)
    await env.database.write(lambda tx: LINKS[link](tx, env.context))
    for ref in refs:
        env.emias.remove("visit", ref)
    await clinic.wait_minutes(3)
    return refs


async def findings(env):
    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0,))
    return report.findings


@pytest.mark.parametrize("link", LINKS)
@pytest.mark.parametrize("loses_responses", [False, True])
async def test_details_go_and_return_with_the_visit(clinic, card, monkeypatch, link, loses_responses):
    env = clinic.env
    hours = range(9, 15)
    write = env.gosuslugi.write

    async def lose_response(*arguments):
        response = await write(*arguments)
        if loses_responses and response.doc.get("Причина отмены"):
            raise TimeoutError
        return response

    monkeypatch.setattr(env.gosuslugi, "write", lose_response)
    refs = await book_and_delete(clinic, link, hours)
    assert (shown(env), await findings(env)) == ([CLEARED] * 6, [])
    for ref, hour in zip(refs, hours, strict=True):
        env.emias.put("visit", visit(Side.EMIAS, FIRST, hour) | DETAILS, ref)
    if link != "active":
        await clinic.wait_minutes(1)
        await (clinic.confirm() if link == "suspended" else clinic.link(FIRST, consent={"text": "снова"}))
    await clinic.wait_minutes(2)
    assert (shown(env), env.emias.written("visit")) == ([BOOKED] * 6, [])
    assert (await env.states("visit"), await env.database.read(drift.active)) == ({"level": 6}, [])


@pytest.mark.parametrize("link", LINKS)
async def test_a_repair_clears_the_copy_that_an_earlier_release_left(clinic, card, monkeypatch, link):
    env = clinic.env
    with monkeypatch.context() as earlier:
        earlier.setattr(Kind, "detail_fields", ())
        await book_and_delete(clinic, link)
    found = await findings(env)
    assert [finding.what for finding in found] == ["outdated_copy"]
    assert (await repair(env.context, env.database, env.systems, found)).queued == 1
    await clinic.wait_minutes(1)
    assert (shown(env), env.emias.written("visit"), await findings(env)) == ([CLEARED], [], [])
