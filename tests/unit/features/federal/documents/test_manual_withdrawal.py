"""A registered document that only REMD's operator can withdraw."""

import pytest

from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.features.reconciliation.audit import open_findings
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.operations.progress import no_progress
from medmost.store.records import pairs
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import ManualClock
from support.memory.citizen import operator_app

pytestmark = pytest.mark.slow
CHANGES = {
    "canceled": {"status": "cancelled"},
    "restricted": {"access_label": "restricted"},
    "moved": {"policy_number": "7756410834120001"},
}


async def findings(app):
    report = await audit(app.context, app.database, app.systems, ["result"], no_progress, pauses=(0, 0, 0))
    await open_findings.track(app, report, report.findings)
    return [finding.what for finding in report.findings]


@pytest.mark.parametrize("change", ["deleted", "canceled", "restricted", "moved"])
async def test_confirmed_withdrawal_leaves_no_task_or_finding(tmp_path, change):
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), editions={"result": ["75"]}) as env:
        app = operator_app(env, tmp_path)
        app.systems = {side: poller.system for side, poller in env.engine.pollers.items()}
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
            env.emias.put("result", record("result", **CHANGES[change]), ref)
        await deliver(env)
        assert [task.cause for task in await list_tasks(app, ListTasks())] == ["not_withdrawn"]

        assert await findings(app) in (["outdated_copy"], ["misplaced_copy"])
        await release_pair(app, ReleasePair(pair=pair, withdrawn=True))
        await deliver(env)
        await open_findings.recheck_due(app)
        assert await list_tasks(app, ListTasks()) == []
        assert await findings(app) == []

        clock.at += 1000  # by now, a search would return the document
        register.registered.clear()
        assert await findings(app) == []
