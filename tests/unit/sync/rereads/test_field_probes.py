"""Other records are sampled until they show whether a missing value was cleared."""

import asyncio
from types import SimpleNamespace

import pytest

from medmost.domain.record import Side
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ListPairs, ReleasePair
from medmost.features.records.pairs.service import list_pairs
from support.memory import fhir_clinic as fhir
from support.memory.drift import held_fields
from support.memory.unannounced_clinic import synchronized

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("others", [3, 7])
async def test_a_deleted_row_disappears_although_the_first_sample_decides_nothing(tmp_path, others):
    async with synchronized(tmp_path, 1 + others) as world:
        rows = world.clinic.tables["results"]
        del rows["0"]["observations"]
        await read_by_id(world, "0")

        def empty_the_sampled_record():
            id_ = world.clinic.calls[-1].rpartition("/")[2]
            world.clinic.add("results", id_, rows[id_] | {"observations": None}, days=0)

        world.clinic.on_call = empty_the_sampled_record
        await sample_again(world)
        assert rows_shown(world, "doc-0")
        world.clinic.on_call = lambda: None
        await sample_again(world)
        assert not rows_shown(world, "doc-0")


@pytest.mark.parametrize("status", [404, 500])
async def test_unreadable_samples_clear_nothing(tmp_path, status):
    async with synchronized(tmp_path, 5) as world:
        for row in world.clinic.tables["results"].values():
            del row["observations"]
        world.clinic.failures = {f"/results/{id_}": status for id_ in "1234"}
        await read_by_id(world, "0")
        for _ in range(4):
            await sample_again(world)
        assert rows_shown(world, "doc-0")
        world.clinic.failures = {}
        await sample_again(world)
        assert rows_shown(world, "doc-0")
        assert await held_fields(world.env) == [("lost", "observations", "")]


async def test_a_failing_sample_is_not_read_again_once_another_has_decided(tmp_path):
    async with synchronized(tmp_path, 4) as world:
        del world.clinic.tables["results"]["0"]["observations"]
        world.clinic.failures = {"/results/1": 500}
        await read_by_id(world, "0")
        await sample_again(world)
        world.clinic.calls.clear()
        await sample_again(world)
        assert not rows_shown(world, "doc-0")
        assert "/results/1" not in world.clinic.calls


@pytest.mark.parametrize("seconds", [60, -3600], ids=["later", "clock set back"])
async def test_the_running_engine_repeats_a_sample_that_decided_nothing(tmp_path, monkeypatch, seconds):
    async with synchronized(tmp_path, 4) as world:
        engine = world.env.engine
        del world.clinic.tables["results"]["0"]["observations"]
        world.clinic.failures = {f"/results/{id_}": 404 for id_ in "123"}
        await read_by_id(world, "0")
        await engine.read_single_records()
        world.clinic.failures = {}
        world.clinic.calls.clear()
        world.env.context.clock.skipped_seconds += seconds
        stop = asyncio.Event()

        async def stop_waiting(_stop, _seconds):
            stop.set()

        monkeypatch.setattr("medmost.sync.engine.engine.sleep_unless_stopped", stop_waiting)
        assert not engine.pending_reads
        await engine._housekeeping_loop(stop, may_lead=True)
        assert "/results/1" in world.clinic.calls


async def test_a_result_that_still_lacks_a_row_member_prolongs_the_hold(tmp_path):
    async with synchronized(tmp_path, 5) as world:
        rows = world.clinic.tables["results"]
        original = rows["0"]["observations"]
        changed = [{name: value for name, value in row.items() if name != "unit"} for row in original]
        for id_ in "0123":
            rows[id_]["observations"] = changed
        world.clinic.failures = {"/results/4": 500}  # it would show that the member still exists
        await read_by_id(world, "0")
        await sample_again(world)
        world.clinic.failures = {}
        for id_ in "0123":
            rows[id_]["observations"] = original
        rows["4"]["observations"] = changed
        poller = world.env.engine.pollers[Side.EMIAS]
        await poller.read_records([("result", id_) for id_ in "0142"])
        assert await held_fields(world.env) == [("lost", "observations", "")]
        await poller.read_records([("result", id_) for id_ in "013"])
        assert await held_fields(world.env) == []


async def sample_again(world):
    world.env.context.clock.skipped_seconds += 60
    await world.env.engine.read_single_records()
    await world.env.engine.run_until_idle(0.0)


async def test_sampling_resumes_after_a_restart(tmp_path):
    async with synchronized(tmp_path, 4) as world:
        del world.clinic.tables["results"]["0"]["observations"]
        await read_by_id(world, "0")
        context = world.env.context
        context.schema_watch.__init__()
        await world.env.engine.read_single_records()
        await read_by_id(world, "0")
        await world.env.engine.read_single_records()
        await world.env.engine.run_until_idle(0.0)
        assert not rows_shown(world, "doc-0")


async def read_by_id(world, ref):
    records = world.verification.collector("result")
    await records.read([ref])
    await records.finish()


def rows_shown(world, number):
    portal = world.env.gosuslugi
    docs = (portal.doc("result", ref) for ref in portal.refs("result"))
    (doc,) = (doc for doc in docs if doc["Номер документа"] == number)
    return doc.get("Показатели")


def organization(number, *identifiers, **members):
    oid = {"system": fhir.CLINICS, "value": f"{fhir.CLINIC}.{number}"}
    usual = {"resourceType": "Organization", "id": f"o{number}", "name": "ГП"}
    return usual | {"identifier": [oid, *identifiers]} | members


def count_at_portal(env, name):
    portal = env.systems[Side.GOSUSLUGI]
    return sum(bool(portal.doc("organization", ref).get(name)) for ref in portal.refs("organization"))


@pytest.mark.parametrize(("others", "telecom"), [(0, None), (1, None), (12, None), (12, "fax")])
async def test_a_value_at_a_path_with_a_selector_is_cleared_after_one_sample(tmp_path, others, telecom):
    phone = {"system": "phone", "value": "+74956120000"}
    organizations = [organization(number, telecom=[phone]) for number in range(1 + others)]
    clinic = fhir.FhirClinic(*organizations, per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        assert count_at_portal(env, "Телефон") == 1 + others
        clinic.put(
            organization(0, telecom=[{"system": telecom, "value": "+74956120001"}])
            if telecom
            else organization(0)
        )
        await env.synchronize()
        await env.synchronize()
        assert (count_at_portal(env, "Телефон"), await held_fields(env)) == (others, [])


KPP = {"system": "urn:medmost:kpp", "value": "773601001"}
RETYPED = KPP | {"system": "urn:clinic:number"}


@pytest.mark.parametrize(("ending", "kept"), [("released", 4), ("removed", 4), ("reverted", 5)])
async def test_one_identifier_with_another_system_is_kept_and_listed(tmp_path, ending, kept):
    clinic = fhir.FhirClinic(*(organization(number, KPP) for number in range(5)), per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        app = SimpleNamespace(**vars(env), wakeup=env.engine.wakeup)
        for name in ("ГП 1", "ГП 2"):
            clinic.put(organization(0, RETYPED, name=name), organization(1, KPP, name=name))
            await env.synchronize()
        (listed,) = await list_pairs(app, ListPairs())
        await release_pair(app, ReleasePair(pair=listed.pair, check_only=True))
        assert (count_at_portal(env, "КПП"), await held_fields(env), listed.hold) == (5, [], "moved_value")
        if ending == "released":
            await release_pair(app, ReleasePair(pair=listed.pair))
        else:
            clinic.put(organization(0, KPP) if ending == "reverted" else organization(0))
        await env.synchronize()
        assert (count_at_portal(env, "КПП"), await env.states("organization")) == (kept, {"level": 5})


async def test_third_identifier_with_another_system_holds_the_field(tmp_path):
    clinic = fhir.FhirClinic(*(organization(number, KPP) for number in range(5)), per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        for number in range(5):
            clinic.put(organization(number, RETYPED))
            await env.synchronize()
            assert await held_fields(env) == ([("lost", "kpp", "")] if number >= 2 else [])
        assert count_at_portal(env, "КПП") == 5


async def test_value_that_another_row_has_always_had_is_not_taken_for_moved(tmp_path):
    phone = {"system": "phone", "value": "+74956120000"}
    fax = phone | {"system": "fax"}
    clinic = fhir.FhirClinic(*(organization(n, telecom=[phone, fax]) for n in range(3)), per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(organization(0, telecom=[fax]))
        await env.synchronize()
        assert count_at_portal(env, "Телефон") == 2


@pytest.mark.parametrize(("orders", "shown"), [(1, 5), (2, 5), (3, 0), (5, 0)])
async def test_label_that_one_order_loses_restores_all_of_its_results(tmp_path, orders, shown):
    label = {"system": "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code": "R"}
    plain = [{"resourceType": "ServiceRequest", "id": f"s{n}", "status": "completed"} for n in range(orders)]
    clinic = fhir.FhirClinic(fhir.patient(), per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(*(order | {"meta": {"security": [label]}} for order in plain))
        for n in range(5):
            based_on = [fhir.ref(f"ServiceRequest/s{n % orders}")]
            clinic.put(fhir.report(id=f"r{n}", conclusion="Норма", basedOn=based_on))
        await env.synchronize()
        assert await env.states("result") == {"withheld": 5}
        for order in plain:
            await asyncio.sleep(0.003)  # each edit gets its own timestamp
            clinic.put(order)
        await env.engine.pollers[Side.EMIAS].read_records([("result", f"r{n}") for n in range(5)])
        await env.synchronize()
        assert (len(env.gosuslugi.refs("result")), bool(await held_fields(env))) == (shown, not shown)
