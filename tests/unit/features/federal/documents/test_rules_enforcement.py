"""A file that violates the loaded rules is not offered for signing."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from medmost.dispatch import run
from medmost.features.daily_work.tasks.causes import Party, advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.federal.documents.dry_run import PlannedDocuments, planned_documents
from medmost.features.federal.documents.rules import validator
from medmost.store.channels import documents
from medmost.store.controls import stages
from medmost.store.records import pairs
from support.console.server import app_of
from support.documents.clinic import (
    DRAFTS,
    clinic,
    deliver,
    edit_template,
    record,
    restart,
    sign,
    signature,
    waiting,
)
from support.documents.packages import NO_ANEMIA, write_package
from support.documents.samples import EDITIONS
from support.fakes.remd import Register
from support.memory.app import MemoryEnv

pytestmark = pytest.mark.slow
REJECTION = "gosuslugi MM-DOC-RULES: У3-1. Недопустимый текст …"


@pytest.fixture
def register() -> Register:
    return Register()


@pytest.fixture
async def env(tmp_path: Path, register: Register) -> AsyncIterator[MemoryEnv]:
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        yield env
        await DRAFTS[env.engine].validator.aclose()


@pytest.fixture
def validated(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """Collect the files that a child process receives."""
    requests: list[bytes] = []
    exchange = validator._Runner._exchange

    def spy(runner, request: bytes):
        requests.extend([request] * bool(request))
        return exchange(runner, request)

    monkeypatch.setattr(validator._Runner, "_exchange", spy)
    return requests


def add_results(env: MemoryEnv, *conclusions: str) -> list[str]:
    return [
        env.emias.put("result", record("result", document_id=f"LAB-{number}", conclusion=conclusion))
        for number, conclusion in enumerate(conclusions)
    ]


async def outcome(env: MemoryEnv) -> tuple[int, list[str]]:
    """Run the deliveries, and return the number of files that wait for a signature, and the rejections."""
    await deliver(env)
    rows = await env.database.read(lambda tx: env.context.load_pairs(tx, pairs.latest_ids(tx, "result", 9)))
    return len(await waiting(env)), [str(row.pair.rejection) for row in rows.values() if row.pair.rejection]


async def restart_service(env: MemoryEnv, folder: Path) -> None:
    await DRAFTS[env.engine].validator.aclose()
    await restart(env, folder)


async def test_violating_file_is_rejected_until_its_record_changes(env, tmp_path, validated) -> None:
    write_package(tmp_path / "rules/186")
    ref, __ = add_results(env, "Анемия", "Норма")
    for __ in range(2):
        assert await outcome(env) == (1, [REJECTION])
        env.context.clock.at += 7200
    await env.engine.poll_once()
    assert (await env.states("result"), len(validated)) == ({"refused": 1, "behind": 1}, 2)

    env.emias.edit("result", ref, **record("result", document_id="LAB-0", conclusion="Без отклонений"))
    assert await outcome(env) == (2, [])
    await restart_service(env, tmp_path)
    assert (await outcome(env), len(validated)) == ((2, []), 3)


async def test_changed_package_applies_to_waiting_and_rejected_files(env, tmp_path) -> None:
    add_results(env, "Анемия", "Норма")
    assert await outcome(env) == (2, [])
    rules = write_package(tmp_path / "rules/186")
    assert await outcome(env) == (1, [REJECTION])
    rules.write_bytes(rules.read_bytes().replace("Анемия".encode("cp1251"), "Норма".encode("cp1251")))
    assert await outcome(env) == (1, [REJECTION])
    assert "Анемия" in (await waiting(env))[0].contents.file.decode()
    shutil.rmtree(tmp_path / "rules")
    assert await outcome(env) == (2, [])


async def test_changed_template_is_validated_and_retried(env, tmp_path) -> None:
    write_package(
        tmp_path / "rules/186",
        '<pattern><rule context="realmCode"><assert test="@code=\'RU\'"/></rule></pattern>',
    )
    add_results(env, "Норма")
    assert await outcome(env) == (1, [])
    edit_template(tmp_path, "header.xml", '<realmCode code="RU"/>', '<realmCode code="SU"/>')
    await restart_service(env, tmp_path)
    assert await outcome(env) == (0, ["gosuslugi MM-DOC-RULES: @code='RU'"])
    shutil.rmtree(tmp_path / "documents")
    await restart_service(env, tmp_path)
    assert await outcome(env) == (1, [])


async def test_violation_is_a_task_for_the_administrator(env, tmp_path) -> None:
    write_package(tmp_path / "rules/186")
    add_results(env, "Анемия")
    await deliver(env)
    app = app_of(env, tmp_path)
    (task,) = await run(app, ListTasks())
    assert (task.parties, (await run(app, ShowTask(task.id))).recipients) == ([Party.SHIFT_LEAD], [])
    assert ["documents check" in advice for advice in advice_for(task, "en")] == [True]


async def test_signed_file_is_still_sent(env, tmp_path, register, validated) -> None:
    add_results(env, "Анемия")
    await deliver(env)
    (document,) = await waiting(env)
    await sign(env, document, await signature(tmp_path, document.contents.file))
    write_package(tmp_path / "rules/186")
    assert (await outcome(env), register.received, validated) == ((0, []), [document.uid], [])


async def test_file_that_is_signed_during_its_validation_is_still_sent(
    env, tmp_path, register, monkeypatch
) -> None:
    add_results(env, "Анемия")
    await deliver(env)
    (document,) = await waiting(env)
    rules = DRAFTS[env.engine].validator
    validate = rules.validate

    async def sign_and_validate(*arguments):
        await sign(env, document, await signature(tmp_path, document.contents.file))
        return await validate(*arguments)

    monkeypatch.setattr(rules, "validate", sign_and_validate)
    write_package(tmp_path / "rules/186")
    assert (await outcome(env), register.received) == ((0, []), [document.uid])


@pytest.mark.parametrize(("test", "warnings"), [("!!", 1), ("+", 0)], ids=["invalid", "cannot be evaluated"])
async def test_faulty_package_holds_nothing(env, tmp_path, test, warnings) -> None:
    write_package(
        tmp_path / "rules/186", NO_ANEMIA.replace("$text != $forbidden", f"xs:integer($text) {test} 1")
    )
    add_results(env, "Анемия", "Норма")
    with capture_logs() as logs:
        assert await outcome(env) == (2, [])
    assert sum("cannot be used" in entry.get("why", "") for entry in logs) == warnings


async def test_trial_does_not_count_a_violating_file_as_ready(env, tmp_path, validated) -> None:
    await env.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
    add_results(env, "Анемия", "Норма")
    await deliver(env)
    job = PlannedDocuments(env.engine, DRAFTS[env.engine])
    await job.check()
    write_package(tmp_path / "rules/186")
    for __ in range(2):
        await job.check()
        counts = await env.database.read(lambda tx: planned_documents(tx, "result"))
        assert (counts.whole, counts.lacking, len(validated)) == (1, 1, 2)
        assert "У3-1" in repr(counts.lacks)
        env.context.clock.at += 7200
    assert await env.database.read(documents.count) == {}


async def test_canceled_caller_leaves_no_response_for_the_next_one(tmp_path, validated) -> None:
    write_package(tmp_path / "186")
    file = '<ClinicalDocument xmlns="urn:hl7-org:v3"><effectiveTime/>{}</ClinicalDocument>'
    async with aclosing(validator.Validator(tmp_path)) as rules:
        first = asyncio.create_task(
            rules.validate(EDITIONS["186"], file.format("<paragraph>Анемия</paragraph>").encode())
        )
        while not (validated or first.done()):
            await asyncio.sleep(0)
        first.cancel()
        verdict = await rules.validate(EDITIONS["186"], file.format("").encode())
    assert (bool(verdict.package), verdict.obstacles) == (True, [])
