"""The exit code of `status` says whether someone must act."""

import pytest

from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.store.records import audit_findings
from medmost.store.records.audit_findings import StoredFinding
from support.memory.app import memory_env


@pytest.mark.parametrize(("opened_at", "code"), [(None, 0), (1.0, 1)])
async def test_open_finding_asks_for_action_even_without_a_pair(tmp_path, opened_at, code):
    finding = StoredFinding(
        "1", "result", "orphan", None, "gosuslugi", "7", "{}", "person", 0, "", 1.0, None, opened_at
    )
    async with memory_env(tmp_path) as env:
        await env.synchronize()
        await env.database.write(lambda tx: audit_findings.save(tx, [finding]))
        status = await current_status(env.engine)
    assert (status.open_findings, ShowStatus().exit_code(status)) == (code, code)


async def test_record_that_is_behind_without_a_delivery_asks_for_action(tmp_path):
    async with memory_env(tmp_path) as env:
        await env.synchronize()
        status = await current_status(env.engine)
    assert ShowStatus().exit_code(status) == 0
    status.kinds["result"].behind = 1
    assert ShowStatus().exit_code(status) == 1
