"""The clinic must call a patient whose booking through FER it has moved."""

import re
from pathlib import Path

import pytest

from medmost.dispatch import run
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.citizens.links.create import LinkRequest, open_link
from medmost.features.daily_work.patients.schemas import FindPatients, ShowPatient
from medmost.features.daily_work.tasks.schemas import (
    AcceptRecords,
    ListTasks,
    ShowLetter,
    ShowTask,
    WriteLetter,
)
from medmost.sync.rereads.due_pairs import recheck_next_batch
from medmost.sync.rereads.patient_links import read_pending_records
from support.console.server import app_of
from support.fakes import fer_hub
from support.memory.app import ManualClock
from support.memory.citizen import citizen_pages, operator_app, session_of

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path):
    async with fer_hub.booking_env(tmp_path, ManualClock()) as (env, hub):
        await hub.identify(fer_hub.ANNA)
        await hub.book((await hub.free_times())[0])
        await env.synchronize()
        env.app = operator_app(env, tmp_path)
        yield env


async def edit(env, hour=None, **values):
    (ref,) = env.emias.refs("visit")
    visit = env.emias.doc("visit", ref)
    times = {name: re.sub(r"T\d\d:", f"T{hour}:", visit[name]) for name in ("startTime", "endTime") if hour}
    env.emias.edit("visit", ref, **times, **values)
    await env.synchronize()


async def tasks(env):
    return [cause for task in await run(env.app, ListTasks()) for cause in task.causes]


async def notices(env):
    pages, anna = citizen_pages(env), session_of(env, fer_hub.ANNA)
    (copies,) = await pages.misleading(anna, await pages.choices(anna))
    return len(copies.moved)


async def test_each_new_time_needs_a_call_until_somebody_confirms_it(env):
    await edit(env, comment="Кабинет на втором этаже")
    assert await tasks(env) == []
    await edit(env, 19)
    (task,) = await run(env.app, ListTasks())
    details = await run(env.app, ShowTask(task.id, values=True))
    assert re.fullmatch(r"Booked for .* (?!19)\d\d:\d\d, now at .* 19:\d\d", details.items[0].times["en"])
    assert (await run(env.app, ShowTask(task.id))).items[0].times is None
    await run(env.app, WriteLetter(task.id, details.recipients[0].id))
    (group,) = await run(env.app, ShowLetter(task.id, details.recipients[0].id, "en"))
    assert group.remark == details.items[0].times["en"]

    await run(env.app, AcceptRecords([details.items[0].pair], ""))
    await edit(env, comment="Возьмите полис")
    assert await tasks(env) == []
    await edit(env, 20)
    assert await tasks(env) == ["moved_booking"]

    await run(env.app, AcceptRecords([details.items[0].pair], ""))
    branch = f"{fer_hub.CLINIC}1"
    env.emias.put("organization", fer_hub.record("organization", oid=branch, parent_oid=None))
    await edit(env, lpuOid=branch)
    assert await tasks(env) == ["moved_booking"]


@pytest.mark.parametrize("event", ["canceled", "passed", "deleted"])
async def test_call_ends_with_the_visit(env, event):
    await edit(env, 19)
    assert (await tasks(env), await notices(env)) == (["moved_booking"], 1)
    if event == "canceled":
        await edit(env, status="CANCELLED")
    elif event == "deleted":
        env.emias.remove("visit", *env.emias.refs("visit"))
        await env.synchronize()
    else:
        env.context.clock.at += 3 * 86400
        await env.database.write(lambda tx: recheck_next_batch(tx, env.context))
    assert (await tasks(env), await notices(env)) == ([], 0)


async def test_restricted_visit_needs_a_call_but_gets_no_notice(env):
    await edit(env, 19, confidentialityCode="NOPAT")
    assert (await tasks(env), await notices(env)) == (["moved_booking"], 0)


@pytest.mark.parametrize("is_before", [False, True])
async def test_call_outlasts_an_erasure(env, is_before):
    await edit(env, 19 if is_before else None)
    await erase_person(env.app, ErasePerson(fer_hub.ANNA))
    await edit(env, None if is_before else 19)
    await env.synchronize()
    assert (await tasks(env), await notices(env)) == (["moved_booking"], 0)

    request = LinkRequest(
        account="1000000001", policy_number=fer_hub.ANNA, consent={"text": "бланк № 2"}, consent_hash=""
    )
    await env.database.write(lambda tx: open_link(tx, env.context, request))
    while await read_pending_records(env.context, env.database, env.engine.pollers, set()):
        await env.synchronize()
    history = await citizen_pages(env).policy_history(session_of(env, fer_hub.ANNA, "1000000001"), 0, "en")
    assert [record.state for record in history.flowed if record.kind == "visit"] == ["moved"]


async def test_patients_page_and_certificate_say_that_an_upcoming_visit_is_retained(env, tmp_path):
    erased = await erase_person(env.app, ErasePerson(fer_hub.ANNA))
    assert "Из них предстоящих приёмов: 1." in Path(erased.act).read_text()
    app = app_of(env, tmp_path)
    (pair,) = await run(app, FindPatients(fer_hub.ANNA))
    assert "was erased" in (await run(app, ShowPatient(pair))).obstacle.text["en"]
