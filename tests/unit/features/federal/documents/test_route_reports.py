"""Dialogs, audits and reports say what the federal route really does with a document."""

from types import SimpleNamespace

import pytest

from medmost.dispatch import run
from medmost.domain.routes import RouteName
from medmost.features.daily_work.bulk.schemas import ApproveBulk
from medmost.features.daily_work.bulk.service import approval_effect
from medmost.features.daily_work.safety_stops.schemas import ListSafetyStops, ReleaseSafetyStops
from medmost.features.daily_work.safety_stops.service import release_effect
from medmost.features.daily_work.status.month_totals import read_totals
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS
from medmost.features.federal.documents.schemas import ListDisclosed
from medmost.features.reconciliation.audit.cli import print_repair_advice
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import plan
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.operations.effects import Damage
from medmost.store.controls import safety_stops
from medmost.store.history import events, monthly_counts
from support.console.server import app_of
from support.documents import clinic as remd
from support.fakes.remd import Register

pytestmark = pytest.mark.slow


@pytest.fixture
async def site(tmp_path):
    """A clinic with one registered document."""
    register = Register()
    async with remd.clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        await env.database.write(lambda tx: monthly_counts.start_counting(tx, now=env.context.clock.now()))
        ref = env.emias.put("result", remd.record("result"))
        await remd.deliver(env)
        (document,) = await remd.waiting(env)
        await remd.sign_all(env, tmp_path)
        await register.work()
        await remd.deliver(env)
        yield SimpleNamespace(env=env, app=app_of(env, tmp_path), ref=ref, pair=document.pair)


async def test_held_deletion_needs_an_approval_that_promises_only_a_retraction(site):
    env, app = site.env, site.app
    now = env.context.clock.now()
    await env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="result", at=now))
    env.emias.remove("result", site.ref)
    await remd.deliver(env)
    (stop,) = await run(app, ListSafetyStops())
    retraction = (Damage("retract", "gosuslugi", "result"),)
    at_once = ReleaseSafetyStops(ids=[stop.id], from_cli=True)
    assert (await env.database.read(lambda tx: release_effect(tx, app, at_once))).damage == retraction

    proposed = await run(app, ReleaseSafetyStops(ids=[stop.id], reason="Верно", actor="anna", from_cli=False))
    await remd.deliver(env)
    assert await remd.waiting(env) == []
    approval = ApproveBulk(proposed.proposal, actor="boris")
    assert (await env.database.read(lambda tx: approval_effect(tx, app, approval))).damage == retraction
    await run(app, approval)
    await remd.deliver(env)
    assert len(await remd.waiting(env)) == 1


async def test_audit_suggests_no_repair_for_a_document_that_needs_a_letter(site, capsys, monkeypatch):
    monkeypatch.setenv("MEDMOST_LANG", "en")
    env = site.env
    env.emias.edit("result", site.ref, confidentialityCode="NOPAT")
    await remd.deliver(env)
    systems = {side: poller.system for side, poller in env.engine.pollers.items()}
    report = await audit(env.context, env.database, systems, ["result"], lambda *_: None, pauses=(0,))
    await plan(env.context, env.database, systems, report.findings)
    capsys.readouterr()
    print_repair_advice(SimpleNamespace(findings=report.findings, repaired=None, unsent=[], kinds={}))
    assert capsys.readouterr().out.strip() == "Documents that only REMD's operator can withdraw: 1"


@pytest.mark.parametrize("is_released", [False, True])
async def test_withdrawn_document_is_not_listed_as_disclosed(site, monkeypatch, is_released):
    monkeypatch.setattr("medmost.features.federal.documents.disclosed_service._reason", lambda *_: "test")
    if is_released:  # release 0.12.0 has recorded a withdrawal only in the pair
        monkeypatch.setattr("medmost.sync.pairs.replan.follow_portal", lambda *_: None)
    site.env.emias.edit("result", site.ref, confidentialityCode="NOPAT")
    await remd.deliver(site.env)
    assert len((await run(site.app, ListDisclosed())).rows) == 1
    await run(site.app, ReleasePair(pair=site.pair, withdrawn=True))
    assert (await run(site.app, ListDisclosed())).rows == []


async def test_month_counts_hidden_documents_and_the_outages_of_remd(site):
    env = site.env
    start = env.context.clock.now()

    async def totals(seconds):
        month = monthly_counts.month_of(start)
        found = await env.database.read(lambda tx: read_totals(tx, site.app, month, start + seconds))
        return found.registered_documents, found.hidden_documents, found.remd_outage_seconds

    async def report(seconds, event):
        await env.database.write(lambda tx: events.add_event(tx, start + seconds, event, system="gosuslugi"))

    assert await totals(0) == (1, 0, 0)
    columns = ["ID", "NAME", "SHOW_PATIENT", "START_DATE", "END_DATE"]
    hidden = Dictionary(
        KINDS_OF_DOCUMENTS, "12.96", "Документы", columns, [["186", "Протокол", "Нет", "", ""]]
    )
    await env.database.write(lambda tx: import_dictionary(tx, env.context, hidden, "anna"))
    await report(100, RouteName.REMD.value)
    assert await totals(160) == (1, 1, 60)
    await report(400, f"{RouteName.REMD}-ok")
    assert await totals(1000) == (1, 1, 300)
