"""Changes that a clinic's API does not announce reach Gosuslugi within the stated time."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import partial
from unittest.mock import AsyncMock

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.errors import MedmostError, Transient
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Side
from medmost.domain.safety_stops import Limit
from medmost.domain.traffic.rate_limits import SharedWindow
from medmost.domain.values.maintenance_windows import Window
from medmost.features.reconciliation.audit import compare
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.features.reconciliation.audit.service import audit_now
from medmost.operations.progress import no_progress
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.records.reads.passes import load_passes
from medmost.sync.rereads import reloads
from medmost.sync.rereads import verification as verification_module
from medmost.sync.rereads.promises import promises_for
from medmost.sync.rereads.verification import Verification
from medmost.sync.stops.safety_stops import RELOAD_ACCEPTED_AT
from medmost.systems.adapter.definition.load import load_system, shipped
from medmost.systems.http.limits import PURPOSE, VERIFY_SHARE, CallLimits
from medmost.systems.http.repeats import MAX_FAILURES
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory.app import mappings, memory_env
from support.memory.patients import records, visit
from support.memory.unannounced_clinic import (
    DAY,
    FILE,
    HOUR,
    KINDS,
    NUMBER,
    SORTED,
    WITH_VISITS,
    sample,
    states,
    stops,
    suspect,
    synchronized,
)

pytestmark = pytest.mark.slow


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
    clinic = fhir.FhirClinic(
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


# ---------------------------------------------------------------- when a pass starts
async def calls_of(world, run, seconds=0):
    """Let time pass, and return the paths that `run` requests."""
    world.env.context.clock.skipped_seconds += seconds
    world.clinic.calls.clear()
    await run()
    return list(world.clinic.calls)


async def test_a_pass_is_due_after_half_of_its_time_unless_its_kind_is_stopped(tmp_path):
    async with synchronized(tmp_path, 1) as world:
        recent = partial(world.verification.run_due, "recent")
        assert await calls_of(world, recent, HOUR / 2 - 120) == []
        assert await calls_of(world, recent, 120) == ["/results"]
        assert await calls_of(world, recent) == []
        assert await calls_of(world, recent, -60) == ["/results"]  # the clock was set back
        await world.env.database.write(lambda tx: stages.set_stage(tx, "result", "stopped"))
        assert await calls_of(world, recent, HOUR) == []


async def test_an_accepted_reload_starts_one_pass_over_all_records(tmp_path):
    async with synchronized(tmp_path, 1) as world:
        accepted_at = str(world.env.context.clock.now() + 100)
        await world.env.database.write(lambda tx: settings.set_setting(tx, RELOAD_ACCEPTED_AT, accepted_at))
        recent = partial(world.verification.run_due, "recent")
        every = partial(world.verification.run_due, "all")
        assert await calls_of(world, every) == []  # a time in the future would start passes without end
        assert await calls_of(world, recent, 100) == []
        assert sorted(await calls_of(world, every)) == ["/clinics", "/patients", "/results"]
        assert await calls_of(world, every) == []


@pytest.mark.parametrize(("group", "wait_seconds"), [("recent", 300), ("upcoming", 900 / 8)])
async def test_a_failed_pass_is_repeated_after_a_wait(tmp_path, group, wait_seconds):
    async with synchronized(tmp_path, 1, file=WITH_VISITS) as world:
        await add_visits(world, 9)
        world.clinic.failures = {"/results": 400, "/visits": 400, "/visits/9": 400}
        run = partial(world.verification.run_due, group)
        assert await calls_of(world, run, HOUR)
        assert not await calls_of(world, run, wait_seconds - 60)
        assert await calls_of(world, run, 60)
        assert await calls_of(world, run, -400)  # the clock was set back


async def test_a_failed_confirmation_is_repeated_after_a_wait(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        del world.clinic.tables["results"]["0"]
        await suspect(world)
        world.clinic.failures["/results/0"] = 503
        assert await calls_of(world, world.verification.confirm_due, MAX_WAIT_SECONDS)
        assert not await calls_of(world, world.verification.confirm_due, 900 / 8 - 60)
        assert not await calls_of(world, partial(world.verification.confirm_for_command, ["policy"]))
        assert await calls_of(world, world.verification.confirm_due, 60)


async def test_a_pass_ends_when_a_maintenance_window_starts(tmp_path, monkeypatch):
    monkeypatch.setattr("medmost.systems.retries.MAX_DELAY_SECONDS", 0.0)
    async with synchronized(tmp_path, 1) as world:
        world.env.context.limits.windows = {Side.EMIAS: (Window(None, 0, 24 * 60),)}
        errors = await world.verification.run_for_command(["result"], in_service=False)
        assert errors["result"].code == "MM-SYS-WAIT"


async def test_only_background_passes_are_limited_to_their_share(tmp_path, monkeypatch):
    monkeypatch.setattr(verification_module, "COMMAND_WAIT_SECONDS", 0.0)
    async with synchronized(tmp_path, 3) as world:
        limits = set()
        world.clinic.on_call = lambda: limits.add((PURPOSE.get(), VERIFY_SHARE.get()))
        poller = world.env.engine.pollers[Side.EMIAS]
        definition = load_system(tmp_path / "system.yaml")
        verification = Verification(
            poller, definition, poller.system._settings, AuditSettings(verify_share=0.4)
        )
        del world.clinic.tables["results"]["0"]
        await calls_of(world, partial(verification.run_due, "all"), DAY)
        assert limits == {("verify", 0.4)}
        limits.clear()
        assert "/results/0" in await calls_of(world, verification.confirm_due, MAX_WAIT_SECONDS)
        del world.clinic.tables["results"]["1"]
        await verification.run_for_command(["result"], in_service=False)
        assert {purpose for purpose, _ in limits} == {"audit"}


async def test_a_command_runs_the_widest_due_pass_unless_the_service_does(tmp_path, monkeypatch):
    async with synchronized(tmp_path) as world:
        command = partial(world.verification.run_for_command, ["result"])
        monkeypatch.setattr(verification_module, "MAX_SMALL_KIND_PAIRS", 2)
        assert await calls_of(world, partial(command, in_service=True)) == ["/results"]
        monkeypatch.setattr(verification_module, "MAX_SMALL_KIND_PAIRS", 1)
        assert await calls_of(world, partial(command, in_service=False)) == []
        assert await calls_of(world, partial(command, in_service=True), DAY) == []
        assert await calls_of(world, partial(command, in_service=False)) == ["/results"]
        assert world.clinic.listed_since[-1].year == 1970


@pytest.mark.parametrize("path", ["/results", "/results/0"], ids=["pass", "confirmation"])
async def test_a_command_reports_the_kind_that_it_could_not_verify(tmp_path, monkeypatch, path):
    monkeypatch.setattr(verification_module, "COMMAND_WAIT_SECONDS", 0.0)
    async with synchronized(tmp_path, 3) as world:
        del world.clinic.tables["results"]["0"]
        await suspect(world)
        if path != "/results":
            monkeypatch.setattr(verification_module, "MAX_SMALL_KIND_PAIRS", 0)  # so no pass is due
        world.clinic.failures[path] = 400 if path == "/results" else 503
        world.clinic.calls.clear()
        errors = await world.verification.run_for_command(["result", "policy"], in_service=False)
        assert {kind: isinstance(error, MedmostError) for kind, error in errors.items()} == {"result": True}
        assert world.clinic.calls.count(path) == (1 if path == "/results" else MAX_FAILURES)


async def test_a_failed_check_for_new_ids_is_repeated_after_a_wait(tmp_path, monkeypatch):
    check = AsyncMock(side_effect=Transient("MM-SYS-WAIT", "недоступна", "unavailable"))
    monkeypatch.setattr(reloads, "check_for_reload", check)
    async with synchronized(tmp_path, 1) as world:
        for seconds, attempts in ((0, 1), (240, 1), (60, 2)):
            await calls_of(world, world.verification.confirm_due, seconds)
            assert check.await_count == attempts


async def test_an_alert_is_sent_at_once_for_each_overdue_kind_that_is_not_stopped(tmp_path):
    async with synchronized(tmp_path, 1) as world:
        await world.verification.check_ages()
        await world.env.database.write(lambda tx: stages.set_stage(tx, "result", "stopped"))
        wakeup = world.env.engine.pollers[Side.EMIAS].wakeup
        wakeup.reset("notify")
        await calls_of(world, world.verification.check_ages, DAY + 1)
        assert await wakeup.wait("notify", 1.0)
        query = "SELECT system, kind FROM trouble WHERE code = 'MM-UNVERIFIED' ORDER BY kind"
        alerts = await world.env.database.read(lambda tx: tx.execute(query).fetchall())
        assert alerts == [("emias", "organization"), ("emias", "policy")]


# ---------------------------------------------------------------- what a pass reads
async def test_an_interrupted_pass_resumes_and_vouches_for_its_first_start(tmp_path, monkeypatch):
    async with synchronized(tmp_path, 0, file=SORTED) as world:
        clinic = world.clinic
        for n, days in enumerate((300, 200, 100)):
            clinic.add("results", str(n), sample("result") | {"documentId": f"doc-{n}"}, days=days)
        await world.after(DAY)
        monkeypatch.setattr(verification_module, "RANGE_RECORDS", 1)
        for id_ in "012":
            clinic.set_value(id_, 24.8)
        clinic.calls.clear()
        clinic.on_call = lambda: (
            clinic.calls.count("/results") == 2 and clinic.failures.update({"/results": 400})
        )
        await calls_of(world, partial(world.verification.run_due, "all"), DAY)
        clinic.on_call = clinic.failures.clear
        assert await world.after(0) == {"doc-0": "24,8", "doc-1": "134,5", "doc-2": "134,5"}
        clinic.listed_since.clear()
        assert await calls_of(world, partial(world.verification.run_due, "all"), 400) == ["/results"] * 3
        assert [(datetime.now(UTC) - since).days for since in clinic.listed_since] == [300, 200, 100]
        assert await world.after(0) == {"doc-0": "24,8", "doc-1": "24,8", "doc-2": "24,8"}
        (age,) = [
            age for age in await world.verification.ages() if (age.kind, age.group) == ("result", "all")
        ]
        assert 400 <= age.pass_seconds <= age.seconds < HOUR


async def test_a_pass_reads_every_page(tmp_path):
    async with synchronized(tmp_path, 0, file=SORTED) as world:
        for n in range(2):
            world.clinic.add("results", str(n), sample("result") | {"documentId": f"doc-{n}"}, days=9 - n)
        await world.after(DAY)
        world.clinic.page_rows = 1
        world.clinic.set_value("1", 24.8)
        world.clinic.calls.clear()
        assert await world.after(DAY) == {"doc-0": "134,5", "doc-1": "24,8"}
        assert "/results/1" not in world.clinic.calls


@pytest.mark.parametrize(("seconds", "expected"), [(0.6 * HOUR, ["MM-BRAKE-CHANGES"]), (2 * DAY, [])])
async def test_failed_read_neither_divides_nor_prolongs_a_count(tmp_path, seconds, expected):
    async with synchronized(tmp_path, 9) as world:
        world.env.context.limits.changes = Limit(percent=0, least=3)
        del world.clinic.tables["results"]["8"]
        world.clinic.failures["/results/8"] = 400
        for ids in ("02", "46"):
            assert await stops(world) == []
            for id_ in ids:
                world.clinic.set_value(id_, 24.8)
            await world.after(seconds)
        assert await stops(world) == expected


async def test_recent_records_are_selected_by_the_clinics_clock(tmp_path):
    async with synchronized(tmp_path, 1) as world:
        world.env.context.skews[Side.EMIAS] = -2 * DAY
        await calls_of(world, partial(world.verification.run_due, "recent"), HOUR)
        assert round((datetime.now(UTC) - world.clinic.listed_since[-1]) / timedelta(days=1)) == 32


async def add_visits(world, *days):
    """Synchronize visits that start in these numbers of days, which are also their IDs, a second apart."""
    for age_seconds, day in zip(range(len(days), 0, -1), days, strict=True):
        date = (datetime.now(UTC) + timedelta(days=day)).date()
        times = {"starts_at": f"{date}T09:00:00+03:00", "ends_at": f"{date}T09:15:00+03:00"}
        world.clinic.add("visits", str(day), visit(Side.EMIAS, NUMBER, 9, **times), days=age_seconds / DAY)
    await world.after(0)
    assert len(world.env.gosuslugi.refs("visit")) == len(days)


def statuses(world):
    return [fields["status"] for fields in records(world.env, Side.GOSUSLUGI, "visit")]


@pytest.mark.parametrize(
    ("days", "calls"),
    [((-3, 2), []), ((9, -3, 2), ["/visits/9"]), ((9, 10, -3, 2), ["/visits"])],
    ids=["none", "by ID", "in a list"],
)
async def test_a_pass_over_upcoming_visits_takes_the_fewest_requests_and_skips_past_ones(
    tmp_path, days, calls
):
    async with synchronized(tmp_path, 0, file=WITH_VISITS) as world:
        await add_visits(world, *days)
        await world.after(4 * DAY)
        for row in world.clinic.tables["visits"].values():
            row["status"] = "CANCELLED"
        assert await calls_of(world, partial(world.verification.run_due, "upcoming"), 900) == calls
        await world.env.engine.run_until_idle(0.0)
        assert Counter(statuses(world)) == Counter("cancelled" if day > 4 else "booked" for day in days)


async def test_a_visit_that_an_earlier_release_stored_is_verified_as_upcoming(tmp_path, monkeypatch):
    monkeypatch.setattr(verification_module, "INDEX_BATCH_SIZE", 1)
    async with synchronized(tmp_path, 0, file=WITH_VISITS) as world:
        await add_visits(world, 9, 10)
        await world.env.database.write(lambda tx: tx.execute("DELETE FROM upcoming_appointment").close())
        for row in world.clinic.tables["visits"].values():
            row["status"] = "CANCELLED"
        await calls_of(world, partial(world.verification.run_due, "upcoming"), 900)
        await world.env.engine.run_until_idle(0.0)
        assert statuses(world) == ["cancelled", "cancelled"]
        assert (await world.env.database.read(lambda tx: load_passes(tx, "visit", "upcoming"))).is_indexed


async def test_an_upcoming_visit_is_read_by_its_id_if_the_list_always_has_every_visit(tmp_path):
    async with synchronized(tmp_path, 0, file=WITH_VISITS.replace('{since: "{since}"}', "{}")) as world:
        await add_visits(world, -3, -2, 9)
        await world.after(DAY)
        assert await calls_of(world, partial(world.verification.run_due, "upcoming"), 900) == ["/visits/9"]


async def test_an_upcoming_visit_that_was_taken_for_deleted_returns_within_its_time(tmp_path):
    async with synchronized(tmp_path, 0, file=WITH_VISITS) as world:
        await add_visits(world, 9, 10)
        upcoming = partial(world.verification.run_due, "upcoming")
        row = world.clinic.tables["visits"].pop("9")
        await calls_of(world, upcoming, 900)
        await world.after(0)
        assert sorted(statuses(world)) == ["booked", "cancelled"]
        world.clinic.tables["visits"]["9"] = row
        await calls_of(world, upcoming, 900)
        await world.env.engine.run_until_idle(0.0)
        assert statuses(world) == ["booked", "booked"]
