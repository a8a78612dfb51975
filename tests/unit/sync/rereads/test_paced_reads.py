"""Under a rate limit, old records are read once, and leave calls for current changes."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from contract.system_harness import connected
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.features.daily_work.patients.schemas import ReadPatient
from medmost.features.daily_work.patients.service import read_patient
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import is_in_sync
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.systems.http.pacing import as_history
from support.memory import unannounced_clinic as rest
from support.memory.app import memory_env
from support.memory.bulk_links import link_all, register_many
from support.memory.clinic import Clinic
from support.memory.patients import document, result, results, visit, visits
from support.memory.rate_limited import EngineClock, LimitedApi, LoopClock, loop_time, simulated

pytestmark = pytest.mark.slow

PATIENTS = 5
RESULTS_EACH = 20


@asynccontextmanager
async def unlinked_patients(folder, api, *, is_running, has_copies=False, each=RESULTS_EACH):
    """Yield a clinic whose reads of results each call `api`, its policy numbers, and the IDs read."""
    clock = EngineClock()
    async with memory_env(folder, clock=clock) as env:
        clinic = Clinic(env, clock)
        numbers = await register_many(clinic, PATIENTS)
        for index, number in enumerate(numbers * each):
            env.emias.put("result", result(number, f"r{index}"))
            if has_copies:
                copy = document("result", Side.GOSUSLUGI, policy_number=number, document_id=f"r{index}")
                env.gosuslugi.put("result", copy)
        await clinic.sync()
        reads = []
        read = env.emias.read

        async def limited_read(kind, ref):
            if kind == "result":
                reads.append(ref)
                await api.call()
            return await read(kind, ref)

        env.emias.read = limited_read
        stop = asyncio.Event()
        loops = [asyncio.create_task(env.engine.run(stop))] if is_running else []
        await asyncio.sleep(1)
        try:
            yield clinic, numbers, reads
        finally:
            stop.set()
            await asyncio.gather(*loops)


@pytest.mark.parametrize("is_running", [True, False])
def test_import_reads_each_record_once_and_leaves_calls(tmp_path, is_running):
    api = LimitedApi(60)

    async def scenario():
        async with unlinked_patients(tmp_path, api, is_running=is_running) as (clinic, numbers, reads):
            importing = asyncio.create_task(link_all(clinic, numbers, deliver=True))
            for _ in range(16):
                await asyncio.sleep(10)
                await api.call(1, until=loop_time() + 1)
            assert await importing == []
            assert len(reads) == len(results(clinic.env, Side.GOSUSLUGI)) == PATIENTS * RESULTS_EACH

    simulated(scenario())


def test_single_link_overtakes_an_import(tmp_path):
    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, _):
            await link_all(clinic, numbers[:-1])
            await asyncio.sleep(5)
            start = loop_time()
            await link_all(clinic, numbers[-1:], first_account=PATIENTS)
            await asyncio.sleep(2)
            assert loop_time() - start < 5
            assert str(results(clinic.env, Side.GOSUSLUGI)).count(numbers[-1]) == RESULTS_EACH

    simulated(scenario())


def test_import_of_records_that_both_systems_have_leaves_calls(tmp_path):
    api = LimitedApi(60)

    async def scenario():
        patients = unlinked_patients(tmp_path, api, is_running=True, has_copies=True, each=120)
        async with patients as (clinic, numbers, reads):
            await link_all(clinic, numbers)
            for _ in range(9):
                await asyncio.sleep(10)
                await api.call(1, until=loop_time() + 1)
            assert len(reads) > 50

    simulated(scenario())


def test_unread_records_are_behind_unless_the_clinic_no_longer_has_them(tmp_path):
    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, _):
            engine = clinic.env.engine
            emias = clinic.env.emias
            read = emias.read
            missing = emias.refs("result")[0]
            emias.read = lambda kind, ref: read(kind, "unknown" if ref == missing else ref)
            await link_all(clinic, numbers[:2])
            await asyncio.sleep(3)
            counts = (await current_status(engine)).kinds["result"]
            assert (counts.behind, counts.no_consent) == (2 * RESULTS_EACH, 3 * RESULTS_EACH)
            assert await engine.wait_until_idle()
            assert len(results(clinic.env, Side.GOSUSLUGI)) == 2 * RESULTS_EACH - 1
            assert is_in_sync(await current_status(engine))

    simulated(scenario())


def test_import_reads_appointments_first(tmp_path):
    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, _):
            clinic.env.emias.put("visit", visit(Side.EMIAS, numbers[-1], 9))
            await clinic.env.engine.poll_once()
            await link_all(clinic, numbers)
            await asyncio.sleep(5)
            assert visits(clinic.env, Side.GOSUSLUGI) == [(numbers[-1], 9, "booked")]

    simulated(scenario())


def test_reading_one_patient_overtakes_an_import(tmp_path):
    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, _):
            await link_all(clinic, numbers)
            patient = links.patient_index(clinic.env.context.cipher, numbers[-1])
            (policy,) = await clinic.env.database.read(
                lambda tx: pairs.ids_of_patient(tx, patient, ["policy"])
            )
            await read_patient(clinic.app, ReadPatient(pair=policy))
            await asyncio.sleep(2)
            assert str(results(clinic.env, Side.GOSUSLUGI)).count(numbers[-1]) == RESULTS_EACH

    simulated(scenario())


def test_reading_an_unlinked_patient_requests_no_record(tmp_path):
    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, reads):
            await link_all(clinic, numbers[:-1])
            patient = links.patient_index(clinic.env.context.cipher, numbers[-1])
            (policy,) = await clinic.env.database.read(
                lambda tx: pairs.ids_of_patient(tx, patient, ["policy"])
            )
            await read_patient(clinic.app, ReadPatient(pair=policy))
            assert numbers[-1] not in str([clinic.env.emias.doc("result", ref) for ref in reads])

    simulated(scenario())


def test_retry_of_a_single_link_overtakes_an_import(tmp_path):
    async def fail(kind, ref):
        raise Transient("MM-SYS-DOWN", "недоступна", "unavailable")

    async def scenario():
        async with unlinked_patients(tmp_path, LimitedApi(60), is_running=True) as (clinic, numbers, _):
            await link_all(clinic, numbers[:-1])
            await asyncio.sleep(5)
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(clinic.env.emias, "read", fail)
                await link_all(clinic, numbers[-1:], first_account=PATIENTS)
            await asyncio.sleep(15)
            assert str(results(clinic.env, Side.GOSUSLUGI)).count(numbers[-1]) == RESULTS_EACH

    simulated(scenario())


@pytest.mark.parametrize("is_history", [True, False])
def test_short_rows_may_need_several_minutes(tmp_path, monkeypatch, is_history):
    monkeypatch.setattr("contract.system_harness.MachineClock", LoopClock)
    clinic = rest.UnannouncedClinic(150)
    file = rest.FILE.replace("order: any", "rows: short, order: any")

    async def respond(request):
        await asyncio.sleep(0.2)
        return await clinic(request)

    async def scenario():
        pages = connected(tmp_path, file, respond, per_minute=60).changes("result", None)
        return sum([len(page.observations) async for page in (as_history(pages) if is_history else pages)])

    assert simulated(scenario()) == 150
    assert sum(path.startswith("/results/") for path in clinic.calls) == 150


@pytest.mark.parametrize(
    ("patients", "list_fails", "max_calls"), [(40, False, 5), (1000, False, 40), (40, True, 21)]
)
async def test_history_lists_its_patients_if_that_is_cheaper(tmp_path, patients, list_fails, max_calls):
    clinic = rest.UnannouncedClinic(0)
    clinic.page_rows = 20
    clinic.tables["patients"].clear()
    clinic.failures = {"/patients": 500} if list_fails else {}
    for card in range(patients):
        clinic.add("patients", str(card), {"policyNumber": f"n{card}"})
    cards = range(patients - 20, patients)
    for card in cards:
        clinic.add("results", str(card), {"card": str(card)})
    system = connected(tmp_path, rest.SORTED + rest.BY_CARD, clinic)
    pages = as_history(system.changes("result", None))
    numbers = {row.ref: row.doc["medmost"]["patient"] async for page in pages for row in page.observations}
    assert numbers == {str(card): f"n{card}" for card in cards}
    assert sum(path.startswith("/patients") for path in clinic.calls) <= max_calls
