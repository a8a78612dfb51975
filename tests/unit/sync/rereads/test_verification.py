"""Changes that a clinic's API does not announce reach Gosuslugi within the stated time."""

from __future__ import annotations

import re
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from functools import partial
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlsplit

import orjson
import pytest

from contract.system_harness import connected
from medmost.config.settings import AuditSettings
from medmost.config.system_files import kind_folders
from medmost.domain.record import Side
from medmost.domain.rereads import MAX_WAIT_SECONDS
from medmost.domain.traffic.rate_limits import SharedWindow
from medmost.features.audit import compare
from medmost.features.audit.schemas import AuditNow
from medmost.features.audit.service import audit_now
from medmost.operations.progress import no_progress
from medmost.store import settings
from medmost.store.controls.safety_stops import active as active_stops
from medmost.store.records import suspicions
from medmost.sync.rereads import current_versions
from medmost.sync.rereads import verification as verification_module
from medmost.sync.rereads.promises import promises_for, stated_times
from medmost.sync.rereads.verification import Verification
from medmost.sync.stops.safety_stops import release
from medmost.systems.adapter.definition.load import load_system, shipped
from medmost.systems.http.limits import CallLimits
from medmost.systems.http.transport import HttpResponse
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory.app import mappings, memory_env
from support.memory.systems import MemorySystem

FILE = """
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: none}
records: /{collection}
collections: {organization: clinics, policy: patients, result: results}
record: {id: id, version: {at: saved, order: time}, changed: {at: saved}}
list: {ask: {since: "{since}"}, items: rows, order: any, pages: {by: whole}}
read: {gone: [404]}
read_only: true
"""
KINDS = {"organization": "clinics", "policy": "patients", "result": "results"}
HOUR = 3600
DAY = 86400


def sample(kind):
    return dict(mappings()[kind].rule.sample.emias)


NUMBER = sample("policy")["policyNumber"]


class Clinic:
    """An API whose rows are edited directly, so their timestamps stay. A missing row is a 404."""

    def __init__(self, results):
        self.tables = {"clinics": {}, "patients": {}, "results": {}, "values": {}}
        self.add("clinics", "1", sample("organization") | {"parentOid": None})
        self.add("patients", "1", sample("policy"))
        for n in range(results):
            self.add("results", str(n), sample("result") | {"documentId": f"doc-{n}"}, days=2 + 40 * (n % 2))
        self.calls = []
        self.reads_work = True
        self.on_call = lambda: None

    def add(self, table, id_, row, days=2.0):
        saved = datetime.now(UTC) - timedelta(days=days)
        self.tables[table][id_] = row | {"id": id_, "saved": saved.isoformat()}

    def set_value(self, id_, value):
        row = self.tables["results"][id_]
        row["observations"] = [row["observations"][0] | {"value": value}]

    async def close(self): ...

    async def __call__(self, request):
        url = urlsplit(request.url)
        headers = {"Date": format_datetime(datetime.now(UTC), usegmt=True)}
        self.calls.append(url.path)
        self.on_call()
        table, _, id_ = url.path.strip("/").partition("/")
        rows = self.tables[table]
        if id_:
            found = id_ in rows and self.reads_work
            return HttpResponse(200 if found else 404, headers, orjson.dumps(rows[id_]) if found else b"{}")
        since = datetime.fromisoformat(dict(parse_qsl(url.query)).get("since", "1970-01-01T00:00:00Z"))
        listed = [row for row in rows.values() if datetime.fromisoformat(row["saved"]) >= since]
        return HttpResponse(200, headers, orjson.dumps({"rows": listed}))


@asynccontextmanager
async def synchronized(folder, results=2, file=FILE):
    clinic = Clinic(results)
    portal = MemorySystem(Side.GOSUSLUGI)
    system = connected(folder, file, clinic, per_minute=6_000_000)
    systems = {Side.GOSUSLUGI: portal, Side.EMIAS: system}
    definition = load_system(folder / "system.yaml")
    overlay = kind_folders(folder, {Side.EMIAS: definition})
    times = stated_times(KINDS, definition, AuditSettings())
    async with memory_env(folder, overlay=overlay, systems=systems, stated_times=times) as env:
        await env.link(NUMBER)
        await env.synchronize()
        poller = env.engine.pollers[Side.EMIAS]
        verification = Verification(poller, definition, system._settings, AuditSettings())

        async def after(seconds):
            """Let time pass, run the due passes and return the values that the portal shows."""
            env.context.clock.skipped_seconds += seconds
            for group in ("all", "recent"):
                await verification.run_due(group)
            if await env.database.read(partial(suspicions.due, now=None)):
                env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
                await verification.confirm_due()
            await env.synchronize()
            docs = [portal.doc("result", ref) for ref in portal.refs("result")]
            return {doc["Номер документа"]: doc["Показатели"][0]["Значение"] for doc in docs}

        assert len(await after(0)) == results
        yield SimpleNamespace(env=env, clinic=clinic, verification=verification, after=after)


async def test_recent_results_are_verified_before_old_ones(tmp_path):
    async with synchronized(tmp_path) as world:
        for id_ in ("0", "1"):
            world.clinic.set_value(id_, 24.8)
        assert await world.after(HOUR / 4) == {"doc-0": "134,5", "doc-1": "134,5"}
        assert await world.after(HOUR / 4) == {"doc-0": "24,8", "doc-1": "134,5"}
        assert await world.after(DAY / 2) == {"doc-0": "24,8", "doc-1": "24,8"}


async def test_a_quiet_pass_costs_one_list_and_writes_no_pair(tmp_path):
    async with synchronized(tmp_path, 10) as world:

        def versions(tx):
            return tx.execute("SELECT id, row_version FROM pair").fetchall()

        before = await world.env.database.read(versions)
        world.clinic.calls.clear()
        world.env.context.clock.skipped_seconds += DAY
        await world.verification.run_due("all")
        assert sorted(world.clinic.calls) == ["/clinics", "/patients", "/results"]
        assert await world.env.database.read(versions) == before


async def test_polling_sees_other_content_at_the_same_timestamp(tmp_path):
    async with synchronized(tmp_path, 1) as world:
        world.clinic.add("results", "0", world.clinic.tables["results"]["0"], days=0)
        await world.after(0)
        world.clinic.set_value("0", 24.8)
        assert await world.after(0) == {"doc-0": "24,8"}


async def test_a_changed_child_row_causes_one_read_of_its_record(tmp_path):
    file = FILE + "kinds: {result: {depends: [{on: values, parent: result}]}}"
    async with synchronized(tmp_path, file=file) as world:
        world.clinic.set_value("1", 24.8)
        world.clinic.add("values", "7", {"result": 1}, days=0)
        assert (await world.after(0))["doc-1"] == "24,8"
        await world.after(0)
        assert world.clinic.calls.count("/results/1") == 1


async def test_a_deleted_record_is_withdrawn_and_returns_if_it_reappears(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        row = world.clinic.tables["results"].pop("0")
        assert (await world.after(HOUR)).keys() == {"doc-1", "doc-2"}
        world.clinic.tables["results"]["0"] = row
        assert (await world.after(HOUR)).keys() == {"doc-0", "doc-1", "doc-2"}


@pytest.mark.parametrize("cause", ["not declared", "no record can be read"])
async def test_absence_from_a_list_is_not_a_deletion(tmp_path, cause):
    file = FILE.replace("read: {gone: [404]}", "") if cause == "not declared" else FILE
    async with synchronized(tmp_path, file=file) as world:
        del world.clinic.tables["results"]["0"]
        world.clinic.reads_work = cause == "not declared"
        assert len(await world.after(DAY)) == 2


async def test_a_mass_deletion_triggers_the_safety_stop(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        for n in range(25):
            del world.clinic.tables["results"][str(n)]
        assert len(await world.after(DAY)) == 30
        codes = await world.env.database.read(
            lambda tx: tx.execute("SELECT DISTINCT code FROM brake").fetchall()
        )
        assert codes == [("MM-BRAKE-DELETES",)]


async def test_a_late_label_withdraws_the_copy(tmp_path):
    async with synchronized(tmp_path) as world:
        world.clinic.tables["results"]["0"]["confidentialityCode"] = "R"
        assert (await world.after(HOUR)).keys() == {"doc-1"}


async def test_a_record_that_silently_moves_to_another_patient_is_withdrawn(tmp_path):
    async with synchronized(tmp_path) as world:
        world.clinic.tables["results"]["0"]["policyNumber"] = "7799000000000011"
        assert (await world.after(HOUR)).keys() == {"doc-1"}


@pytest.mark.parametrize(("actor", "copies"), [("schedule", 0), ("officer", 1)])
async def test_only_a_scheduled_audit_ingests_the_owners_version(tmp_path, monkeypatch, actor, copies):
    """The version is a counter, and the system declares that it announces everything."""
    monkeypatch.setitem(compare.audit.__kwdefaults__, "pauses", (0.0, 0.0))
    async with memory_env(tmp_path) as env:
        for kind in KINDS:
            ref = env.emias.put(kind, sample(kind) | ({"parentOid": None} if kind == "organization" else {}))
        await env.link(NUMBER)
        await env.synchronize()
        env.emias._of("result")[ref].doc["confidentialityCode"] = "R"
        result = await audit_now(app_of(env, tmp_path), AuditNow(kind="result", actor=actor), no_progress)
        await env.synchronize()
        assert (result.healthy, len(env.gosuslugi.refs("result"))) == (False, copies)


async def test_an_alert_starts_after_the_stated_time_and_ends_with_a_pass(tmp_path):
    async with synchronized(tmp_path) as world:

        async def events():
            await world.verification.check_ages()
            query = "SELECT kind, until IS NULL FROM trouble WHERE code = 'MM-UNVERIFIED'"
            return await world.env.database.read(lambda tx: tx.execute(query).fetchall())

        assert await events() == []
        world.env.context.clock.skipped_seconds += HOUR + 1
        assert await events() == [("result", 1)]
        await world.after(0)
        assert await events() == [("result", 0)]


def test_only_a_file_that_announces_everything_itself_is_left_to_the_nightly_audit(tmp_path):
    (tmp_path / "real.yaml").write_text("extends: emias\nlist: {pages: {by: link, at: next}}")
    adapted = load_system(tmp_path / "real.yaml")
    kind = mappings()["visit"].kind

    def limits(system):
        return [promise[1:] for promise in promises_for(kind, system, AuditSettings())]

    assert limits(shipped("emias")) == [("all", "audit", 31 * DAY)]
    assert limits(adapted) == [("upcoming", "verification", 900), ("all", "verification", DAY)]
    assert not adapted.list.pages.stable


async def test_background_requests_are_spaced_within_their_share():
    class Clock:
        at = 0.0

        def monotonic(self):
            return self.at

        async def sleep(self, seconds):
            self.at += seconds

    limits = CallLimits(Side.EMIAS, clock := Clock(), per_minute=600, in_flight=4)
    for _ in range(61):
        await limits.wait_for_turn()
    assert clock.at == pytest.approx(60)


def test_background_requests_yield_to_synchronization():
    window = SharedWindow(100)
    for _ in range(80):
        assert window.has_spare_calls(0.0)
        window.take("sync", 0.0)
    assert (window.has_spare_calls(0.0), window.wait("sync", 0.0)) == (False, 0.0)


@pytest.mark.parametrize(("type_", "id_"), [("DiagnosticReport", "r"), ("Observation", "o")])
async def test_a_fhir_label_without_a_new_version_withdraws_the_copy(tmp_path, type_, id_):
    clinic = fhir.Clinic(
        fhir.patient(), fhir.observation(), fhir.report("Observation/o"), per_minute=6_000_000
    )
    async with clinic.synchronized(tmp_path) as env:
        verification = Verification(
            env.engine.pollers[Side.EMIAS], fhir.FILE, clinic.system._settings, AuditSettings()
        )

        async def copies_after(seconds):
            env.context.clock.skipped_seconds += seconds
            await verification.run_due("all")
            await env.synchronize()
            return len(env.gosuslugi.refs("result"))

        assert await copies_after(DAY) == 1
        clinic.server.records[type_][id_]["meta"]["security"] = [{"code": "R"}]  # as `$meta-add` does
        assert await copies_after(DAY) == 0


async def states(world):
    return await world.env.states("result")


async def stops(world):
    query = "SELECT code FROM brake WHERE released_at IS NULL"
    return [code for (code,) in await world.env.database.read(lambda tx: tx.execute(query).fetchall())]


async def suspect(world):
    """Run a pass over all records, without the reads that confirm it."""
    world.env.context.clock.skipped_seconds += DAY
    await world.verification.run_due("all")
    await world.env.synchronize()


def edit_with_earlier_timestamp(world, id_, **changes):
    row = world.clinic.tables["results"][id_]
    saved = datetime.fromisoformat(row["saved"]) - timedelta(minutes=1)
    row |= changes | {"saved": saved.isoformat()}


async def test_one_missing_response_changes_nothing_but_is_not_in_sync(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        row = world.clinic.tables["results"].pop("0")
        await suspect(world)
        await world.verification.confirm_due()
        assert await states(world) == {"level": 2, "behind": 1}
        world.clinic.tables["results"]["0"] = row
        assert len(await world.after(0)) == 3
        assert await states(world) == {"level": 3}


async def test_an_open_suspicion_keeps_the_age_growing(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        del world.clinic.tables["results"]["0"]
        await suspect(world)
        await suspect(world)
        assert all(age.seconds >= DAY for age in await world.verification.ages() if age.kind == "result")


async def test_a_pass_vouches_for_its_start(tmp_path):
    async with synchronized(tmp_path) as world:
        clock = world.env.context.clock
        clock.skipped_seconds += DAY
        world.clinic.on_call = lambda: setattr(clock, "skipped_seconds", clock.skipped_seconds + 100)
        await world.verification.run_due("all")
        assert min(age.seconds for age in await world.verification.ages()) >= 100


async def test_content_with_an_earlier_timestamp_arrives(tmp_path):
    async with synchronized(tmp_path) as world:
        edit_with_earlier_timestamp(world, "0")
        world.clinic.set_value("0", 24.8)
        assert (await world.after(HOUR))["doc-0"] == "24,8"
        assert (await states(world), await stops(world)) == ({"level": 2}, [])


async def test_older_content_for_another_patient_needs_two_confirmations(tmp_path):
    other = "7799000000000011"
    async with synchronized(tmp_path) as world:
        card = sample("policy") | {"policyNumber": other, "snils": None, "birthDate": "1950-01-02"}
        world.clinic.add("patients", "2", card, days=0)
        await world.env.link(other)
        await world.after(0)
        edit_with_earlier_timestamp(world, "0", policyNumber=other)
        assert (await world.after(HOUR)).keys() == {"doc-1"}
        assert (await world.after(0)).keys() == {"doc-0", "doc-1"}


async def test_a_replica_does_not_bring_back_replaced_content(tmp_path):
    async with synchronized(tmp_path) as world:
        world.clinic.set_value("0", 24.8)
        await world.after(HOUR)
        world.clinic.set_value("0", 134.5)
        await suspect(world)
        world.clinic.set_value("0", 24.8)
        assert await states(world) == {"level": 1, "behind": 1}
        assert (await world.after(0))["doc-0"] == "24,8"


async def test_a_restored_clinic_triggers_its_stop_before_any_copy_is_reverted(tmp_path):
    async with synchronized(tmp_path, 25) as world:
        for n in range(22):
            edit_with_earlier_timestamp(world, str(n))
            world.clinic.set_value(str(n), 1)
        assert set((await world.after(DAY)).values()) == {"134,5"}
        assert (await stops(world), await states(world)) == (
            ["MM-BRAKE-VERSIONS"],
            {"level": 3, "behind": 22},
        )


async def test_older_content_waits_for_a_repair_while_gosuslugi_is_paused(tmp_path):
    async with synchronized(tmp_path) as world:
        await world.env.database.write(lambda tx: settings.pause_system(tx, "gosuslugi", True))
        edit_with_earlier_timestamp(world, "0")
        world.clinic.set_value("0", 1)
        await world.after(HOUR)
        assert await world.env.database.read(partial(suspicions.due, now=None))
        await world.env.database.write(lambda tx: settings.pause_system(tx, "gosuslugi", False))
        assert (await world.after(0))["doc-0"] == "1"


async def test_polling_cycles_do_not_divide_the_count_of_a_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(current_versions, "MAX_BATCH", 4)
    async with synchronized(tmp_path, 30) as world:
        for n in range(25):
            del world.clinic.tables["results"][str(n)]
        flush = current_versions.CurrentVersions.flush

        async def flush_and_poll(self):
            await flush(self)
            await world.env.synchronize()

        monkeypatch.setattr(current_versions.CurrentVersions, "flush", flush_and_poll)
        assert len(await world.after(DAY)) == 10
        assert await stops(world) == ["MM-BRAKE-DELETES"]


async def test_a_command_confirms_a_deletion_in_one_call(tmp_path, monkeypatch):
    monkeypatch.setattr(verification_module, "COMMAND_WAIT_SECONDS", 0.0)
    async with synchronized(tmp_path, 3) as world:
        del world.clinic.tables["results"]["0"]
        assert await world.verification.run_for_command(["result"], in_service=False) == {}
        await world.env.synchronize()
        assert await states(world) == {"level": 2}


async def test_one_deleted_last_row_holds_no_field(tmp_path):
    async with synchronized(tmp_path, 20) as world:
        del world.clinic.tables["results"]["0"]["observations"]
        await suspect(world)
        world.clinic.set_value("1", 24.8)
        await suspect(world)
        portal = world.env.systems[Side.GOSUSLUGI]
        docs = {
            doc["Номер документа"]: doc
            for doc in (portal.doc("result", ref) for ref in portal.refs("result"))
        }
        assert not docs["doc-0"].get("Показатели")
        assert docs["doc-1"]["Показатели"][0]["Значение"] == "24,8"


@pytest.mark.parametrize(("losers", "shown"), [(1, 7), (8, 8)], ids=["one record", "every record"])
async def test_a_row_member_is_cleared_only_if_other_records_keep_it(tmp_path, losers, shown):
    async with synchronized(tmp_path, 8) as world:
        for record in list(world.clinic.tables["results"].values())[:losers]:
            first, *_ = record["observations"]
            record["observations"] = [{key: value for key, value in first.items() if key != "unit"}]
        await world.after(DAY)
        portal = world.env.systems[Side.GOSUSLUGI]
        rows = [portal.doc("result", ref)["Показатели"][0] for ref in portal.refs("result")]
        assert sum("г/л" in row.values() for row in rows) == shown


async def test_the_only_deleted_row_disappears_after_one_pass(tmp_path):
    async with synchronized(tmp_path, 8) as world:
        del world.clinic.tables["results"]["0"]["observations"]
        await suspect(world)
        portal = world.env.systems[Side.GOSUSLUGI]
        assert sum(bool(portal.doc("result", ref).get("Показатели")) for ref in portal.refs("result")) == 7


async def test_a_record_that_changes_while_its_values_are_held_is_listed(tmp_path):
    async with synchronized(tmp_path, 12) as world:
        rows = world.clinic.tables["results"]
        values = {id_: row.pop("observations") for id_, row in rows.items()}
        await suspect(world)
        assert await states(world) == {"level": 12}
        world.clinic.add("results", "0", rows["0"], days=0)
        await world.after(0)
        assert await states(world) == {"level": 11, "ambiguous": 1}
        for id_, row in rows.items():
            world.clinic.add("results", id_, row | {"observations": values[id_]}, days=0)
        await world.after(0)
        assert await states(world) == {"level": 12}


async def test_a_reloaded_fhir_server_triggers_a_stop_whose_release_replaces_the_copies(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(verification_module, "COMMAND_WAIT_SECONDS", 0.0)
    resources = [fhir.patient(), fhir.observation(), fhir.report("Observation/o")]
    clinic = fhir.Clinic(*resources, per_minute=6_000_000)
    async with clinic.synchronized(tmp_path) as env:
        object.__setattr__(env.context, "stated_times", stated_times(KINDS, fhir.FILE, AuditSettings()))
        verification = Verification(
            env.engine.pollers[Side.EMIAS], fhir.FILE, clinic.system._settings, AuditSettings()
        )
        world = SimpleNamespace(env=env)

        async def sync():
            await env.synchronize()
            assert await verification.run_for_command(["policy", "result"], in_service=False) == {}
            await env.synchronize()

        clinic.server.records.clear()
        clinic.server.versions.clear()
        text = re.sub(r'(?<=["/])([por])"', r'new-\1"', orjson.dumps(resources).decode())
        clinic.put(*orjson.loads(text))
        await sync()
        assert await stops(world) == ["MM-BRAKE-IDS"]
        await env.database.write(lambda tx: release(tx, env.context, active_stops(tx), "operator"))
        await sync()
        await sync()
        assert (len(env.gosuslugi.refs("policy")), len(env.gosuslugi.refs("result"))) == (1, 1)
        assert (await stops(world), (await states(world)).keys() - {"closed"}) == ([], {"level"})
