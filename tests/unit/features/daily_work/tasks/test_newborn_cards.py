"""The manual's procedure for a newborn's card that has the mother's policy number."""

from datetime import UTC, datetime

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.citizens.links.schemas import ConfirmLink, ImportLinks
from medmost.features.daily_work.tasks.causes import LETTER_REQUESTS, advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.systems.clock import MachineClock
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import results
from support.memory.tasks import clinic, letter

__all__ = ["clinic"]
MOTHER = fhir.POLICY
CHILD = fhir.OTHER_POLICY
NEWBORN = {"name": [{"family": "Пробина", "given": ["Мила"]}], "birthDate": "2026-10-30"}


async def test_tasks_and_letters_name_the_cause_and_delete_no_card(clinic: Clinic) -> None:
    await clinic.register(FIRST, ANNA | {"first_name": "Мила", "birth_date": "2026-11-10", "snils": None})
    texts = []
    for task in await run(clinic.app, ListTasks()):
        texts.append(" ".join(advice_for(task, "en")))
        texts += [
            LETTER_REQUESTS["en"][group.request] + group.remark for group in await letter(clinic, task.id)
        ]
    with pytest.raises(Fatal) as raised:
        await run(clinic.app, ReleasePair(kind="policy", key=FIRST))
    texts.append(raised.value.en)
    assert [("newborn" in text, "delet" in text.lower()) for text in texts] == [(True, False)] * 5


async def test_mother_and_child_get_their_own_records(tmp_path) -> None:
    clock = ManualClock()
    connector_clock = MachineClock()
    connector_clock.now = lambda: datetime.fromtimestamp(clock.at, UTC)
    server = fhir.FhirClinic(fhir.patient(), *fhir.directory(), clock=connector_clock)
    clock.at = server.server.now.timestamp()

    def report(name, patient):
        members = {"conclusion": "Норма", "performer": [fhir.ref("Organization/clinic")]}
        return fhir.report(id=name, subject=fhir.ref(f"Patient/{patient}"), **members)

    async with server.synchronized(tmp_path, clock=clock) as env:
        app = app_of(env, tmp_path)

        async def enter(*resources):
            server.put(*resources)
            for _ in range(3):
                clock.at += 600
                server.server.now = datetime.fromtimestamp(clock.at, UTC)
                await env.synchronize()

        async def release(cause, **options):
            details = [await run(app, ShowTask(task.id)) for task in await run(app, ListTasks())]
            held = [item.pair for task in details for item in task.items if item.cause == cause]
            for pair in held:
                await run(app, ReleasePair(pair=pair, **options))
            await enter()
            return len(held)

        await enter(report("before", "p"))
        await enter(fhir.patient("baby", **NEWBORN))
        await enter(report("mother", "p"), report("child", "baby"))
        await enter(fhir.patient("baby", identifier=[fhir.policy(CHILD)], **NEWBORN))
        assert await release("duplicate") == 1
        await run(app, ConfirmLink(1))
        row = {"oid": "77", "policy_number": CHILD, "consent": {"text": "да"}}
        assert (await run(app, ImportLinks([row]))).linked
        await enter()
        await release("identity", check_only=True)
        assert results(env, Side.GOSUSLUGI) == [("before", MOTHER)]
        assert await release("quarantined") == 1
        assert await release("identity") == 1
        await enter(report("mother-later", "p"), report("child-later", "baby"))
        assert sorted(results(env, Side.GOSUSLUGI)) == [
            ("before", MOTHER),
            ("child", CHILD),
            ("child-later", CHILD),
            ("mother", MOTHER),
            ("mother-later", MOTHER),
        ]
        assert await run(app, ListTasks()) == []
