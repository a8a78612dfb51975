"""A canceled result shows no values, conclusion or link (rule: canceled-shows-no-values)."""

from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from medmost.dispatch import run
from medmost.domain import retractions, summaries
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.results import canceled_results
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.records.pairs.schemas import ListPairs
from medmost.store import settings
from medmost.store.controls import drift, result_review, stages
from medmost.sync.pairs.organizations import first_copies
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.contract import Write
from medmost.translation import verbatim
from medmost.upgrades.result_scan import scan_page
from support.documents import clinic as remd
from support.fakes.fer_hub import ANNA
from support.fakes.remd import Register
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import FIRST
from support.memory.connections import PILOT, City, open_city
from support.memory.patients import records, stops
from support.memory.visits import register_anna

pytestmark = pytest.mark.slow

EMPTY = {"conclusion": None, "observations": [], "document_url": None}
VALUES = {
    "conclusion": "Резко повышен",
    "observations": [{"name": "СА-125", "value": "913.5", "flag": "high"}],
    "document_url": "https://lk.emias.example/document/1",
}


@pytest.fixture
async def city(tmp_path: Path) -> AsyncIterator[City]:
    async with open_city(tmp_path) as city:
        yield city


def copies(city: City) -> list[dict[str, Any]]:
    return records(city.env, Side.GOSUSLUGI, "result")


def enter(city: City, name: str, **fields: Any) -> None:
    city.enter(name, PILOT, **VALUES, **fields)


async def publish(city: City, name: str = "tube") -> dict[str, Any]:
    enter(city, name)
    await city.sync()
    (copy,) = copies(city)
    assert all(copy[name] for name in EMPTY)
    return copy


async def run_audit(city: City) -> Any:
    env = city.env
    return await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))


async def withdraw_consent(city: City) -> None:
    await city.env.database.write(lambda tx: close_link(tx, city.env.context, 1, "citizen"))
    await city.sync()


@contextmanager
def earlier_release() -> Iterator[None]:
    """Copy a canceled result with its values."""
    with (
        patch.object(canceled_results, "is_canceled_result", return_value=False),
        patch.object(summaries, "is_canceled_result", return_value=False),
        patch.object(retractions, "shows_cancellation", summaries.is_cancelled),
        patch.object(first_copies, "is_recalled", return_value=False),
    ):
        yield


async def test_result_that_is_canceled_before_its_first_copy_gets_none(city: City) -> None:
    enter(city, "tube", status="cancelled")
    await city.sync()
    assert city.published == []
    (row,) = await run(city.app, ListPairs(state="withheld"))
    assert row.withheld_for == "recalled"
    assert not (await run_audit(city)).findings
    await publish(city)


@pytest.mark.parametrize("obstacle", ["none", "invalid", "no consent", "trial"])
async def test_copy_loses_its_values_until_the_result_is_issued_again(city: City, obstacle: str) -> None:
    env = city.env
    final = await publish(city)
    if obstacle == "no consent":
        await withdraw_consent(city)
    elif obstacle == "trial":
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
    env.emias.edit(
        "result", "tube", status="CANCELLED", **({"issuedAt": "?"} if obstacle == "invalid" else {})
    )
    await city.sync()
    assert copies(city) == [final | EMPTY | {"status": "cancelled"}]
    assert await env.states("result") == {
        {"invalid": "invalid", "no consent": "no_consent"}.get(obstacle, "level"): 1
    }
    assert not (await run_audit(city)).findings

    enter(city, "tube")
    await env.database.write(lambda tx: stages.set_stage(tx, "result", "full"))
    if obstacle == "no consent":
        await city.link(FIRST)
    await city.sync()
    assert copies(city) == [final]


async def test_result_that_is_issued_again_during_the_write_gets_its_values_back(city: City) -> None:
    env = city.env
    final = await publish(city)
    write = env.gosuslugi.write

    async def issue_again(request: Write) -> Any:
        env.gosuslugi.write = write  # type: ignore[method-assign]  # only for the first request
        enter(city, "tube")
        await env.engine.poll_once()
        return await write(request)

    env.gosuslugi.write = issue_again  # type: ignore[method-assign, assignment]  # only this system
    enter(city, "tube", status="cancelled")
    await city.sync()
    assert copies(city) == [final]


async def test_copy_that_is_created_again_never_has_values(city: City) -> None:
    env = city.env
    final = await publish(city)
    env.gosuslugi.remove("result", *env.gosuslugi.refs("result"))
    sent: list[Write] = []

    async def time_out(request: Write) -> Any:
        sent.append(request)
        raise Transient("MM-SYS-TIMEOUT", verbatim("no response"))

    with patch.object(env.gosuslugi, "write", time_out):
        await city.sync()
    assert sent
    enter(city, "tube", status="cancelled")
    with patch.object(env.gosuslugi, "write", wraps=env.gosuslugi.write) as write:
        for _ in range(3):
            city.clock.at += env.context.lease
            await city.sync()
    assert ["СА-125" in str(call) for call in write.call_args_list] == [False]
    assert copies(city) == [final | EMPTY | {"status": "cancelled"}]


async def test_values_that_the_portal_retains_need_an_operator(city: City) -> None:
    env = city.env
    await publish(city)
    write = env.gosuslugi.write

    async def retain(request: Write) -> Any:
        return await write(replace(request, doc=request.doc | {"Заключение": request.base["Заключение"]}))

    enter(city, "tube", status="cancelled")
    with patch.object(env.gosuslugi, "write", wraps=retain) as writes:
        await city.sync()
    assert (await env.states("result"), writes.call_count) == ({"conflict": 1}, 1)


@pytest.mark.parametrize("has_consent", [True, False])
@pytest.mark.parametrize("step", ["upgrade", "repair"])
async def test_copies_of_an_earlier_release_are_cleared(city: City, has_consent: bool, step: str) -> None:
    env = city.env
    with earlier_release():
        for number in range(25):
            enter(city, f"tube {number}", status="cancelled")
        await city.sync()
        if not has_consent:
            await withdraw_consent(city)
    published = copies(city)
    assert len(published) == 25
    assert all(copy[name] for copy in published for name in EMPTY)
    if step == "upgrade":
        await env.database.write(lambda tx: settings.set_setting(tx, "results.review", "{}"))
        while await env.database.read(result_review.position):
            await env.database.write(partial(scan_page, context=env.context))
    else:
        report = await run_audit(city)
        assert len(report.findings) == 25
        await repair(env.context, env.database, env.systems, report.findings)
    await city.sync()
    assert copies(city) == [copy | EMPTY for copy in published]
    assert not await stops(env)
    assert not [finding for finding in await env.database.read(drift.active) if finding.risk == "breaking"]
    assert not (await run_audit(city)).findings


@pytest.mark.parametrize("had_copy", [True, False])
async def test_page_and_export_show_only_the_title_and_the_reason(tmp_path: Path, had_copy: bool) -> None:
    async with memory_env(tmp_path, clock=ManualClock()) as env:
        await register_anna(env)
        ref = env.emias.put("result", remd.record("result") | {"conclusion": "Резко повышен"})
        env.emias.edit(
            "result", ref, observations=[{"name": "СА-125", "value": 913.5, "interpretation": "HH"}]
        )
        if had_copy:
            await env.synchronize()
        env.emias.edit("result", ref, status="CANCELLED", cancelReason="Перепутана пробирка")
        await env.synchronize()
        pages = citizen_pages(env)
        anna = session_of(env, ANNA)
        (record,) = (await pages.policy_history(anna, 0, "ru")).flowed
        assert (record.state, record.is_critical) == ("both" if had_copy else "recalled", False)
        assert record.what
        for text in (str(record), str(await pages.export(anna))):
            assert "Перепутана пробирка" in text
            assert not any(value in text for value in ("СА-125", "повышен"))


async def test_earlier_cancellation_needs_no_new_document(tmp_path: Path) -> None:
    register = Register()
    async with remd.clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", remd.record("result"))
        with earlier_release():
            for status in ("FINAL", "CANCELLED"):
                env.emias.edit("result", ref, status=status)
                await remd.deliver(env)
                await remd.sign_all(env, tmp_path)
                await register.work()
        assert len(register.registered) == 2
        env.emias.edit("result", ref, status="CANCELLED")
        await remd.deliver(env)
        assert (await remd.waiting(env), await env.states("result")) == ([], {"level": 1})
