"""A record waits until the consent covers its recipient and its data type (rule: consent-covers-record)."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

from medmost.config.system_files import with_channels
from medmost.domain.consents.consent_scope import Scope, decode_scope
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.features.citizens.citizen import history, presenters
from medmost.features.citizens.links.consent_template import builtin_template
from medmost.features.citizens.links.consent_terms import Terms, consent_text, uncovered_kinds
from medmost.features.daily_work.status.collect import status
from medmost.features.daily_work.tasks import grouping
from medmost.features.daily_work.tasks.causes import advice_for
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.setup.checks.consents import check_consents
from medmost.store.controls import stages
from medmost.store.records.consents import links
from medmost.sync.outbound.consent_waits import release_paper_consents
from medmost.sync.remapping.channel_changes import reset_channel
from support.documents.clinic import (
    CHANNELS,
    clinic,
    deliver,
    record,
    send_documents,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.citizen import citizen_pages, default_terms, session_of
from support.memory.patients import ANNA, PATIENTS, records, register_patients, result

WITHOUT_RESULTS = Scope((), {"visit": "exchange"})


async def set_scope(env: MemoryEnv, scope: Scope) -> None:
    """Turn Anna's link into one whose online consent has this scope."""
    await env.database.write(lambda tx: links.set_scope(tx, 1, scope))


async def reasons(env: MemoryEnv) -> list[str]:
    rows = await env.database.read(lambda tx: tx.execute("SELECT reason FROM delivery").fetchall())
    return [reason for (reason,) in rows]


def titles(env: MemoryEnv) -> list[str]:
    return sorted(copy["title"] for copy in records(env, Side.GOSUSLUGI, "result"))


@asynccontextmanager
async def restarted(env: MemoryEnv, folder: Path, *paper_recipients: str) -> AsyncIterator[MemoryEnv]:
    """Open the same database with the channel REMD."""
    async with memory_env(
        folder,
        systems=env.systems,
        channels=CHANNELS,
        clock=ManualClock(),
        patient_keys=True,
        paper_recipients=paper_recipients,
    ) as new:
        send_documents(new, folder)
        await new.database.write(partial(release_paper_consents, context=new.context))
        yield new


@pytest.mark.parametrize(
    ("stored", "reason"),
    [
        ("", "consent"),
        ("remd", "signature"),  # an earlier release stored no data types
        (";result:exchange", "consent"),
        ("remd;vaccination:remd", "consent"),
        ("remd;result:exchange vaccination:remd", "consent"),
        ("remd;result:remd", "signature"),
    ],
)
async def test_document_needs_its_recipient_and_its_data_type(
    tmp_path: Path, stored: str, reason: str
) -> None:
    async with clinic(tmp_path) as env:
        scope = decode_scope(stored)
        assert scope is not None
        await set_scope(env, scope)
        env.emias.put("result", record("result"))
        await deliver(env)
        assert (await reasons(env), len(await waiting(env))) == ([reason], reason == "signature")


async def test_result_arrives_after_the_citizen_accepts_the_new_text(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        pages = citizen_pages(env)
        anna = session_of(env, ANNA, "1001")
        await pages.accept_consent(anna, 0, pages.document("ru").sha256, "ru")
        link = (await pages.consent_record(anna, 0))[1]
        assert link.scope == pages.terms.scope
        await env.database.write(lambda tx: links.set_scope(tx, link.id, WITHOUT_RESULTS))
        env.emias.put("result", result(ANNA, "d-1", title="Калий"))
        await env.synchronize()
        assert (titles(env), await reasons(env)) == ([], ["consent"])

        (view,) = presenters.choices_of(await pages.choices(anna), "en", pages.terms)
        assert "result" in view.uncovered.lower()
        (choice,) = await pages.choices(anna)
        current = await status(env.engine)
        page = await env.database.read(
            lambda tx: history.policy_history(tx, env.context, choice, current, "en")
        )
        assert [item.state for item in page.flowed] == ["uncovered"]
        found = await env.database.read(lambda tx: check_consents(tx, pages.terms))
        assert any(item.en.endswith("wait: result, vaccination") for item in found)
        report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
        assert not report.findings

        await pages.accept_consent(anna, 0, pages.document("ru").sha256, "ru")
        await deliver(env)
        assert titles(env) == ["Калий"]


@pytest.mark.parametrize(("channel", "is_covered"), [("remd", True), ("exchange", False)])
def test_federal_consent_covers_vaccinations_before_they_are_sent(channel: str, is_covered: bool) -> None:
    def terms(vaccination: str) -> Terms:
        channels = {"result": channel, "vaccination": vaccination}
        return default_terms(
            kinds=tuple(entry.kind for entry in with_channels(mappings(), channels).values())
        )

    before, after = terms("none"), terms("remd")
    text = consent_text(before, builtin_template(), "en")
    assert ("vaccinations: stored, but not sent yet" in text) == is_covered
    assert any("not sent yet" in line for line in presenters.describe_sent_kinds(before, "en")) == is_covered
    assert uncovered_kinds(before, before.scope) == []
    assert (uncovered_kinds(after, decode_scope(before.scope.encode())) == []) == is_covered
    assert "not sent yet" not in consent_text(after, builtin_template(), "en")
    earlier = Scope(before.scope.recipients, {kind.name: kind.channel for kind in before.sent_kinds})
    assert uncovered_kinds(before, earlier) == []
    assert [kind.name for kind in uncovered_kinds(after, earlier)] == ["vaccination"]


async def test_existing_copy_is_still_corrected_and_retracted(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        ref = env.emias.put("result", result(ANNA, "d-1", title="Калий"))
        await env.synchronize()
        await set_scope(env, WITHOUT_RESULTS)
        env.emias.put("result", result(ANNA, "d-2", title="Железо"))
        env.emias.put("result", result(ANNA, "d-1", title="Натрий"), ref)
        await env.synchronize()
        assert titles(env) == ["Натрий"]
        env.emias.remove("result", ref)
        await env.synchronize()
        assert titles(env) == []
        env.emias.put("result", result(ANNA, "d-1", title="Хлор"))  # a correction by a new entry
        await env.synchronize()
        assert titles(env) == ["Хлор"]


async def test_paper_consents_share_one_urgent_task_until_the_recipient_is_listed(tmp_path: Path) -> None:
    async def tasks(env: MemoryEnv) -> list[grouping.Task]:
        found = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
        return [grouping.summarize(task) for task in found]

    async with clinic(tmp_path) as first:
        first.emias.put("result", record("result"))
        first.emias.put("vaccination", record("vaccination"))
    async with restarted(first, tmp_path, "fer") as env:
        await deliver(env)
        (task,) = await tasks(env)
        assert (task.severity, task.count, await waiting(env)) == ("critical", 2, [])
        assert 'paper_recipients = ["remd"]' in advice_for(task, "ru")[0]
    async with restarted(first, tmp_path, "remd") as env:
        await deliver(env)
        assert (await tasks(env), len(await waiting(env))) == ([], 2)


async def test_document_that_was_prepared_earlier_is_not_registered(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        await set_scope(env, Scope(()))
        (document,) = await waiting(env)
        await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        assert await reasons(env) == ["consent"]


async def test_copy_in_the_exchange_does_not_count_for_remd(tmp_path: Path) -> None:
    async with memory_env(tmp_path, patient_keys=True) as first:
        await register_patients(first)
        first.emias.put("result", result(ANNA, "d-1"))
        await first.synchronize()
        await first.database.write(lambda tx: stages.set_stage(tx, "result", Stage.STOPPED))
        assert await reset_channel(first.context, first.database, "result", "anna") == 1
    async with restarted(first, tmp_path) as env:
        await deliver(env)
        assert await reasons(env) == ["paper"]


async def test_result_that_moves_to_an_uncovered_patient_leaves_the_first_one(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        await set_scope(env, WITHOUT_RESULTS)
        ref = env.emias.put("result", result(PATIENTS[1], "d-1", title="Калий"))
        await env.synchronize()
        assert titles(env) == ["Калий"]
        env.emias.put("result", result(ANNA, "d-1", title="Калий"), ref)
        await env.synchronize()
        assert (titles(env), await reasons(env)) == ([], ["consent"])
        env.emias.remove("result", ref)
        await env.synchronize()
        assert await reasons(env) == []


@pytest.mark.parametrize("is_entered_again", [False, True])
async def test_registered_document_is_still_corrected(tmp_path: Path, is_entered_again: bool) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        await set_scope(env, Scope(()))
        if is_entered_again:
            env.emias.remove("result", ref)
            await deliver(env)
        env.emias.put("result", record("result", conclusion="Исправлено"), None if is_entered_again else ref)
        await deliver(env)
        assert await reasons(env) == ["signature"]


async def test_lost_create_is_not_repeated_without_the_consent(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_patients(env)
        env.emias.put("result", result(ANNA, "d-1"))
        env.gosuslugi.drop_requests()
        await deliver(env)
        await set_scope(env, WITHOUT_RESULTS)
        for _ in range(4):
            clock.at += 600
            await deliver(env)
        assert (titles(env), await reasons(env)) == ([], ["consent"])
