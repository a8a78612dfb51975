"""A record is read again between its document's signature and its registration."""

import asyncio

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.features.daily_work.tasks import grouping
from medmost.features.federal.documents.channel import RemdChannel
from medmost.store.controls import held_changes, safety_stops
from medmost.sync.inbound import last_reads
from medmost.translation import verbatim
from support.documents import clinic as remd
from support.documents.fhir_laboratory import laboratory, signed_report
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock
from support.memory.fhir_clinic import ref

pytestmark = pytest.mark.slow


@pytest.fixture
async def site(tmp_path):
    register = Register()
    async with remd.clinic(tmp_path, clock=ManualClock(), remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", remd.record("result"))
        await remd.deliver(env)
        yield env, register


async def sign_without_a_poll(env, register, folder):
    for document in await remd.waiting(env):
        await remd.sign(env, document, await remd.signature(folder, document.contents.file))
    while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
        pass
    await register.work()


@pytest.mark.parametrize(
    ("kind", "change", "registered", "unsigned"),
    [
        ("result", {}, 1, 0),
        ("policy", {"phone": "+79160000001"}, 1, 0),
        ("result", {"conclusion": "Исправлено"}, 0, 1),
        ("result", {"confidentialityCode": "NOPAT"}, 0, 0),
        ("result", {"policyNumber": BORIS}, 0, 0),
        ("policy", {"birthDate": "1991-02-03"}, 0, 1),
    ],
)
async def test_only_an_unchanged_document_is_registered(site, tmp_path, kind, change, registered, unsigned):
    env, register = site
    env.emias.edit(kind, *env.emias.refs(kind), **change)
    await sign_without_a_poll(env, register, tmp_path)
    assert (len(register.received), len(await remd.waiting(env))) == (registered, unsigned)


@pytest.mark.parametrize(
    ("kind", "change", "registered"),
    [
        ("policy", {"phone": "+79160000001"}, 1),
        ("result", {"conclusion": "Исправлено"}, 0),
        ("result", {"confidentialityCode": "NOPAT"}, 0),
        ("result", {"policyNumber": BORIS}, 0),
        ("result", None, 0),
        ("policy", {"birthDate": "1991-02-03"}, 0),
    ],
)
@pytest.mark.parametrize("step", ["write", "_countersign_and_submit"])
async def test_change_that_is_polled_during_the_delivery_counts(
    site, tmp_path, monkeypatch, step, kind, change, registered
):
    env, register = site
    proceed = getattr(RemdChannel, step)

    async def poll_and_proceed(*arguments):
        monkeypatch.setattr(RemdChannel, step, proceed)
        if change is None:
            env.emias.remove(kind, *env.emias.refs(kind))
        else:
            env.emias.edit(kind, *env.emias.refs(kind), **change)
        await env.engine.poll_once()
        return await proceed(*arguments)

    monkeypatch.setattr(RemdChannel, step, poll_and_proceed)
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.received) == registered


async def test_document_waits_while_the_clinic_returns_an_older_version(site, tmp_path, monkeypatch):
    env, register = site
    (ref_,) = env.emias.refs("result")
    older = await env.emias.read("result", ref_)
    env.emias.edit("result", ref_, conclusion="Исправлено")
    await remd.deliver(env)
    read = env.emias.read

    async def read_older(kind, ref):
        return older if ref == ref_ else await read(kind, ref)

    await remd.sign_all(env, tmp_path)
    await register.work()
    env.emias.edit("result", ref_, conclusion="Исправлено снова")
    await remd.deliver(env)
    env.context.clock.at += 3600
    with monkeypatch.context() as patch:
        patch.setattr(env.emias, "read", read_older)
        for _ in range(3):
            await sign_without_a_poll(env, register, tmp_path)
            env.context.clock.at += 31
    assert len(register.received) == 1
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 2


async def test_document_waits_for_the_clinic_but_its_canceling_version_does_not(site, tmp_path, monkeypatch):
    env, register = site

    async def fail(*_):
        raise Transient("MM-SYS-DOWN", verbatim("down"))

    with monkeypatch.context() as patch:
        patch.setattr(env.emias, "read", fail)
        await sign_without_a_poll(env, register, tmp_path)
    assert register.received == []
    env.context.clock.at += 31
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 1

    env.emias.edit("result", *env.emias.refs("result"), status="CANCELLED")
    await remd.deliver(env)
    monkeypatch.setattr(env.emias, "read", fail)
    await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 2


async def test_record_that_cannot_be_read_for_an_hour_opens_a_task(site, tmp_path, monkeypatch):
    env, register = site

    async def refuse(*_):
        raise Transient("MM-SYS-DENIED", verbatim("403"))

    async def causes_after(seconds):
        env.context.clock.at += seconds
        await sign_without_a_poll(env, register, tmp_path)
        tasks = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
        return [group.problem.cause for task in tasks for group in task.groups]

    with monkeypatch.context() as patch:
        patch.setattr(env.emias, "read", refuse)
        assert [await causes_after(seconds) for seconds in (0, 1800, 1900)] == [[], [], ["last_read"]]
    assert await causes_after(31) == []
    assert len(register.registered) == 1


async def test_slow_read_holds_only_its_own_document(site, tmp_path, monkeypatch):
    env, register = site
    slow = env.emias.put("result", remd.record("result", document_id="2", title="Ферритин"))
    await remd.deliver(env)
    read = env.emias.read

    async def read_slowly(kind, ref):
        while ref == slow and not register.received:
            await asyncio.sleep(0.2)
        return await read(kind, ref)

    monkeypatch.setattr(last_reads, "SHARED_SECONDS", 0.1)
    monkeypatch.setattr(env.emias, "read", read_slowly)
    async with asyncio.timeout(20):
        await sign_without_a_poll(env, register, tmp_path)
    assert len(register.registered) == 2


def synchronized(clinic, register, folder):
    async def prepare(env):
        remd.send_documents(env, folder, remd=register.at(folder))
        register.connect(env)
        await remd.load_dictionaries(env)

    return clinic.synchronized(folder, prepare, channels=remd.CHANNELS)


async def sign_and_deliver(env, document, folder):
    contents = document.contents
    await remd.sign(env, document, await remd.signature(folder, contents.file, contents.doctor))
    for _ in range(3):
        await env.engine.deliverers[Side.GOSUSLUGI]._run_once()


NOPAT = {"security": [{"system": "http://terminology.hl7.org/CodeSystem/v3-ActCode", "code": "NOPAT"}]}


@pytest.mark.parametrize(
    ("type_", "change", "registered"),
    [
        ("Encounter", {"status": "finished"}, 1),
        ("Encounter", {"meta": NOPAT}, 0),
        ("Patient", {"meta": NOPAT}, 0),
        ("ServiceRequest", {"meta": NOPAT}, 0),
        ("ServiceRequest", None, 1),  # after the deletion, every read of the report has a new version
    ],
)
async def test_fhir_report_is_read_with_its_encounter_order_and_card(tmp_path, type_, change, registered):
    register = Register()
    clinic = laboratory()
    clinic.put({"resourceType": "Encounter", "id": "e", "status": "in-progress"})
    clinic.put({"resourceType": "ServiceRequest", "id": "s", "status": "completed"})
    clinic.put(
        signed_report("Observation/o", encounter=ref("Encounter/e"), basedOn=[ref("ServiceRequest/s")])
    )
    async with synchronized(clinic, register, tmp_path) as env:
        (document,) = await remd.waiting(env)
        (resource,) = clinic.server.records[type_].values()
        if change is None:
            clinic.server.remove(type_, resource["id"])
        else:
            clinic.put(resource | change)
        await sign_and_deliver(env, document, tmp_path)
        assert len(register.received) == registered


@pytest.mark.parametrize("has_left", [False, True])
async def test_doctor_who_has_left_is_not_asked_to_cancel_a_deleted_report(tmp_path, has_left):
    register = Register()
    clinic = laboratory()
    async with synchronized(clinic, register, tmp_path) as env:
        await remd.sign_all(env, tmp_path)
        await register.work()
        clinic.put(clinic.server.records["Practitioner"]["doctor"] | {"active": not has_left})
        clinic.put(report := signed_report("Observation/o"))
        await remd.deliver(env)
        clinic.server.remove("DiagnosticReport", report["id"])
        await remd.deliver(env)
        assert len(await remd.waiting(env)) == (0 if has_left else 1)


@pytest.mark.parametrize("is_changed", [False, True])
async def test_change_that_the_last_read_finds_stays_behind_a_safety_stop(site, tmp_path, is_changed):
    def hold(tx):
        safety_stops.hold(tx, "MM-BRAKE-CHANGES", system="emias", kind="result", at=1.0)
        safety_stops.set_scope(tx, safety_stops.active(tx)[0], ChangeType.CHANGES, [], "")

    def release(tx):
        ids = [f"{pair}.{side}" for pair, side in tx.execute("SELECT pair, side FROM delivery").fetchall()]
        assert held_changes.let_through(tx, safety_stops.active(tx)[0], ids, deletes=False) == 1

    env, register = site
    (result,) = env.emias.refs("result")
    await sign_without_a_poll(env, register, tmp_path)
    await env.database.write(hold)
    env.emias.edit("result", result, conclusion="Разрешено")
    await remd.deliver(env)
    assert await remd.waiting(env) == []
    await env.database.write(release)
    await remd.deliver(env)
    if is_changed:
        env.emias.edit("result", result, conclusion="Не просмотрено")
    await sign_without_a_poll(env, register, tmp_path)
    assert await remd.waiting(env) == []  # no doctor is asked to sign what the stop holds
    assert len(register.registered) == (1 if is_changed else 2)
