"""Changes that a clinic's API does not announce reach Gosuslugi within the stated time."""

from __future__ import annotations

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.record import Side
from medmost.domain.traffic.rate_limits import SharedWindow
from medmost.features.audit import compare
from medmost.features.audit.schemas import AuditNow
from medmost.features.audit.service import audit_now
from medmost.operations.progress import no_progress
from medmost.sync.rereads.promises import promises_for
from medmost.sync.rereads.verification import Verification
from medmost.systems.adapter.definition.load import load_system, shipped
from medmost.systems.http.limits import CallLimits
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory.app import mappings, memory_env
from support.memory.unannounced_clinic import (
    DAY,
    FILE,
    HOUR,
    KINDS,
    NUMBER,
    sample,
    states,
    synchronized,
)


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


async def test_a_scheduled_audit_only_suspects_a_missing_record(tmp_path, monkeypatch):
    monkeypatch.setitem(compare.audit.__kwdefaults__, "pauses", (0.0, 0.0))
    async with synchronized(tmp_path) as world:
        row = world.clinic.tables["results"].pop("0")
        app = app_of(world.env, tmp_path)
        monkeypatch.setattr(type(app), "verification", world.verification, raising=False)
        await audit_now(app, AuditNow(kind="result", actor="schedule"), no_progress)
        await world.env.synchronize()
        assert await states(world) == {"behind": 1, "level": 1}
        world.clinic.tables["results"]["0"] = row
        assert len(await world.after(0)) == 2
        assert await states(world) == {"level": 2}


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
