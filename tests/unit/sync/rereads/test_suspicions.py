"""Verification neither removes a correct copy nor vouches for a wrong one."""

import re
from functools import partial
from types import SimpleNamespace

import orjson
import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Observation, Side
from medmost.domain.safety_stops import Limit
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store import settings
from medmost.store.controls.safety_stops import active as active_stops
from medmost.store.records.indexes import suspicions
from medmost.store.records.reads.passes import Passes, save_passes
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.commit import finish
from medmost.sync.engine.recovery import recover
from medmost.sync.inbound.references import keep_references
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads import current_versions
from medmost.sync.rereads import verification as verification_module
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from medmost.sync.stops.safety_stops import release
from medmost.systems.adapter.record import ADDED, UNREADABLE
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory.app import memory_env
from support.memory.unannounced_clinic import (
    DAY,
    FILE,
    HOUR,
    KINDS,
    NUMBER,
    edit_with_earlier_timestamp,
    sample,
    states,
    stops,
    suspect,
    synchronized,
)

pytestmark = pytest.mark.slow

OTHER = "7799000000000011"


async def test_one_missing_response_changes_nothing_but_is_not_in_sync(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        row = world.clinic.tables["results"].pop("0")
        await suspect(world)
        await world.verification.confirm_due()
        assert await states(world) == {"level": 2, "behind": 1}
        world.clinic.tables["results"]["0"] = row
        assert len(await world.after(0)) == 3
        assert await states(world) == {"level": 3}


async def test_a_record_that_a_running_pass_has_seen_is_not_removed_by_a_second_outage(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        results = world.clinic.tables["results"]
        row = results.pop("0")
        await suspect(world)
        world.env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
        results["0"] = row
        poller = world.env.engine.pollers[Side.EMIAS]
        await current_versions.CurrentVersions(poller, "result", infers_deletes=True).read(["0"])
        del results["0"]
        await world.verification.confirm_due()
        await world.env.synchronize()
        assert len(world.env.gosuslugi.refs("result")) == 3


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
    async with synchronized(tmp_path) as world:
        card = sample("policy") | {"policyNumber": OTHER, "snils": None, "birthDate": "1950-01-02"}
        world.clinic.add("patients", "2", card, days=0)
        await world.env.link(OTHER)
        await world.after(0)
        edit_with_earlier_timestamp(world, "0", policyNumber=OTHER)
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
    clinic = fhir.FhirClinic(*resources, per_minute=6_000_000)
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
        query = "SELECT pair FROM pair_cause WHERE cause = 'duplicate'"
        for (pair,) in await env.database.read(lambda tx: tx.execute(query).fetchall()):
            await release_pair(app_of(env, tmp_path), ReleasePair(pair=pair, check_only=True))
        await sync()
        assert (len(env.gosuslugi.refs("policy")), len(env.gosuslugi.refs("result"))) == (1, 1)
        assert (await stops(world), (await states(world)).keys() - {"closed"}) == ([], {"level"})


def add_other_patient(world):
    card = sample("policy") | {"policyNumber": OTHER, "snils": None, "birthDate": "1950-01-02"}
    world.clinic.add("patients", "2", card, days=0)
    world.clinic.add(
        "results", "9", sample("result") | {"documentId": "doc-9", "policyNumber": OTHER}, days=0
    )


async def test_an_edit_with_an_earlier_timestamp_arrives_after_a_later_link(tmp_path):
    async with synchronized(tmp_path) as world:
        add_other_patient(world)
        await world.after(0)
        edit_with_earlier_timestamp(world, "9")
        world.clinic.set_value("9", 24.8)
        await world.after(DAY)
        await world.env.link(OTHER)
        assert (await world.after(0))["doc-9"] == "24,8"


@pytest.mark.parametrize("by_card", [False, True], ids=["by number", "by card"])
async def test_a_result_arrives_when_it_is_filed_to_a_linked_patient(tmp_path, by_card):
    async with synchronized(tmp_path, by_card=by_card) as world:
        add_other_patient(world)
        row = world.clinic.tables["results"]["9"]
        row |= {"card": "2"} if by_card else {}
        assert "doc-9" not in await world.after(0)
        row |= {"card": "1"} if by_card else {"policyNumber": NUMBER}
        assert "doc-9" in await world.after(DAY)


async def test_a_number_that_is_typed_into_another_card_does_not_disclose_its_results(tmp_path):
    async with synchronized(tmp_path, by_card=True) as world:
        add_other_patient(world)
        world.clinic.tables["results"]["9"]["card"] = "2"
        await world.after(0)
        world.clinic.tables["patients"]["2"]["policyNumber"] = NUMBER
        for _ in range(2):
            assert "doc-9" not in await world.after(DAY)


async def test_an_unreadable_suspect_does_not_delay_other_deletions(tmp_path):
    async with synchronized(tmp_path, 6) as world:
        edit_with_earlier_timestamp(world, "4")
        world.clinic.set_value("4", 1)
        world.clinic.failures["/results/4"] = 403
        await world.after(DAY)
        await world.after(DAY)
        del world.clinic.tables["results"]["2"]
        await world.after(DAY)
        assert "doc-2" not in await world.after(DAY)


async def test_one_failing_witness_does_not_prevent_a_deletion(tmp_path):
    async with synchronized(tmp_path, 6) as world:
        query = "SELECT e_ref FROM pair WHERE kind = 'result' ORDER BY id"
        first, *_, last = await world.env.database.read(lambda tx: [ref for (ref,) in tx.execute(query)])
        world.clinic.failures[f"/results/{first}"] = 500
        del world.clinic.tables["results"][last]
        assert f"doc-{last}" not in await world.after(DAY)


async def test_an_unknown_id_keeps_its_copy_and_is_listed_until_it_returns(tmp_path):
    async with synchronized(tmp_path, 3, file=FILE.replace("read: {gone: [404]}", "")) as world:
        row = world.clinic.tables["results"].pop("0")
        await suspect(world)
        assert await states(world) == {"level": 2, "behind": 1}
        assert len(await world.after(0)) == 3
        assert await states(world) == {"level": 2, "ambiguous": 1}
        world.clinic.tables["results"]["0"] = row
        await world.after(DAY)
        assert await states(world) == {"level": 3}


async def test_changes_arrive_after_the_clock_is_set_back(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        world.clinic.set_value("0", 1)
        await world.after(10 * DAY)
        await world.after(-10 * DAY)
        world.clinic.set_value("0", 24.8)
        assert (await world.after(DAY))["doc-0"] == "24,8"


async def test_many_deleted_rows_hold_no_field_if_other_records_keep_theirs(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        for n in range(12):
            del world.clinic.tables["results"][str(n)]["observations"]
        await suspect(world)
        portal = world.env.gosuslugi
        assert sum(bool(portal.doc("result", ref).get("Показатели")) for ref in portal.refs("result")) == 18


async def test_one_loss_of_access_has_one_count_across_passes(tmp_path):
    async with synchronized(tmp_path, 6) as world:
        world.clinic.tables["results"] = {}
        await world.after(HOUR)
        assert len(await world.after(DAY)) == 3
        assert await stops(world) == ["MM-BRAKE-DELETES"]


async def test_a_silent_change_under_a_new_name_is_listed(tmp_path):
    (tmp_path / "kinds").mkdir()
    overlay = "extends: result\nclinical_parts: {emias: {.: {ignore: [orderStatus]}}}\n"
    (tmp_path / "kinds" / "result.yaml").write_text(overlay)
    async with synchronized(tmp_path, 12) as world:
        rows = world.clinic.tables["results"]
        for row in rows.values():
            row["orderStatus"] = row.pop("status")
        await world.after(DAY)
        await world.after(DAY)
        assert await states(world) == {"level": 12}
        rows["0"]["orderStatus"] = "CANCELLED"
        await world.after(DAY)
        assert await states(world) == {"level": 11, "ambiguous": 1}


async def test_a_change_of_a_held_field_is_listed_although_it_has_a_value(tmp_path):
    async with synchronized(tmp_path, 12) as world:
        rows = world.clinic.tables["results"]
        values = [row.pop("observations") for row in rows.values()]
        await suspect(world)
        rows["0"]["observations"] = [values[0][0] | {"value": 24.8}]
        await suspect(world)
        assert await states(world) == {"level": 11, "ambiguous": 1}


@pytest.mark.parametrize("name", ["observations", "conclusion", "status"])
async def test_a_rename_removes_no_copy_of_a_small_clinic(tmp_path, name):
    async with synchronized(tmp_path, 12) as world:
        for row in world.clinic.tables["results"].values():
            row["renamed"] = row.pop(name)
        assert list((await world.after(DAY)).values()) == ["134,5"] * 12


async def test_overlapping_passes_share_one_count(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        clock = world.env.context.clock
        for first in (0, 12):
            refs = [str(n) for n in range(first, first + 12)]
            for ref in refs:
                del world.clinic.tables["results"][ref]
            clock.skipped_seconds += 10
            records = world.verification.collector("result")
            await records.read(refs)
            await records.finish()
        clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
        assert await stops(world) == ["MM-BRAKE-DELETES"]


RECENT = range(0, 60, 2)
OLD = range(1, 60, 2)


async def delete_twelve_twice(world, first, second, seconds):
    """Return whether two confirmed findings of twelve deletions, `seconds` apart, trigger a stop."""
    clock = world.env.context.clock
    for numbers, pause in ((first[:12], 0), (second[-12:], seconds - MAX_WAIT_SECONDS)):
        assert await stops(world) == []
        clock.skipped_seconds += pause
        await find_deleted(world, world.verification.collector("result"), numbers)
        clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
    return await stops(world) == ["MM-BRAKE-DELETES"]


@pytest.mark.parametrize("is_within", [True, False])
@pytest.mark.parametrize(
    ("first", "second", "window"),
    [(RECENT, RECENT, HOUR), (RECENT, OLD, HOUR), (OLD, RECENT, HOUR), (OLD, OLD, DAY)],
)
@pytest.mark.ci_variants(every=3)
async def test_findings_add_up_within_the_shorter_stated_time(tmp_path, first, second, window, is_within):
    async with synchronized(tmp_path, 60) as world:
        assert (
            await delete_twelve_twice(world, first, second, window * (0.9 if is_within else 1.1)) is is_within
        )


@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.parametrize("group", ["recent", "all"])
async def test_a_long_pass_widens_only_the_window_of_its_own_group(tmp_path, group, is_running):
    async with synchronized(tmp_path, 60) as world:
        (promise,) = (item for item in world.verification.promises["result"] if item.group == group)
        start = partial(world.verification._start, promise=promise)
        complete = partial(save_passes, kind="result", group=group, passes=Passes(seconds=4 * HOUR))
        await world.env.database.write(start if is_running else complete)
        assert await delete_twelve_twice(world, RECENT, RECENT, 3 * HOUR) is (group == "recent")


async def test_a_long_failed_attempt_widens_the_window(tmp_path):
    async with synchronized(tmp_path, 60) as world:
        passes = Passes(failed_seconds=4 * HOUR)
        await world.env.database.write(partial(save_passes, kind="result", group="recent", passes=passes))
        assert await delete_twelve_twice(world, RECENT, RECENT, 3 * HOUR)


async def test_findings_add_up_after_the_clock_was_set_back(tmp_path):
    async with synchronized(tmp_path, 60) as world:
        world.env.context.clock.skipped_seconds += HOUR
        assert await delete_twelve_twice(world, RECENT, RECENT, -HOUR / 4)


async def test_deletions_of_a_later_pass_count_for_a_long_one(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        clock = world.env.context.clock
        long_pass = world.verification.collector("result")
        clock.skipped_seconds += 10
        for first, records in ((0, world.verification.collector("result")), (12, long_pass)):
            refs = [str(n) for n in range(first, first + 12)]
            for ref in refs:
                del world.clinic.tables["results"][ref]
            await records.read(refs)
            await records.finish()
            clock.skipped_seconds += MAX_WAIT_SECONDS
            await world.verification.confirm_due()
        assert await stops(world) == ["MM-BRAKE-DELETES"]


@pytest.mark.parametrize("is_first_to_find", [True, False])
@pytest.mark.parametrize("code", ["MM-BRAKE-DELETES", "MM-BRAKE-CHANGES"])
async def test_passes_that_start_far_apart_but_overlap_are_added_up(tmp_path, code, is_first_to_find):
    async with synchronized(tmp_path, 30) as world:
        world.env.context.limits.changes = Limit(percent=0, least=20)
        clock = world.env.context.clock
        long_pass = world.verification.collector("result")
        clock.skipped_seconds += HOUR
        later_pass = world.verification.collector("result")
        clock.skipped_seconds += 10
        passes = (long_pass, later_pass) if is_first_to_find else (later_pass, long_pass)
        for first, records in zip((0, 12), passes, strict=True):
            assert await stops(world) == []
            refs = [str(n) for n in range(first, first + 12)]
            for ref in refs:
                if code == "MM-BRAKE-DELETES":
                    del world.clinic.tables["results"][ref]
                else:
                    world.clinic.set_value(ref, 24.8)
            await records.read(refs)
            await records.finish()
            clock.skipped_seconds += MAX_WAIT_SECONDS
            await world.verification.confirm_due()
        assert await stops(world) == [code]


async def find_deleted(world, records, numbers):
    for number in numbers:
        del world.clinic.tables["results"][str(number)]
    await records.read([str(number) for number in numbers])
    await records.finish()


async def test_a_late_confirmation_does_not_add_up_the_deletions_of_a_week(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        await find_deleted(world, world.verification.collector("result"), [29])
        world.clinic.failures["/results/29"] = 403
        for first in range(0, 21, 3):
            world.env.context.clock.skipped_seconds += DAY
            await find_deleted(world, world.verification.collector("result"), range(first, first + 3))
            world.env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
            await world.verification.confirm_due()
        world.clinic.failures.clear()
        assert len(await world.after(HOUR)) == 8
        assert await stops(world) == []


async def test_overlapping_passes_share_one_count_if_the_clock_is_set_back(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        clock = world.env.context.clock
        clock.skipped_seconds += DAY
        await find_deleted(world, world.verification.collector("result"), range(12))
        clock.skipped_seconds -= HOUR
        await find_deleted(world, world.verification.collector("result"), range(12, 24))
        clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
        assert await stops(world) == ["MM-BRAKE-DELETES"]


async def test_a_suspicion_from_a_clock_that_ran_ahead_does_not_add_up_a_week(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        clock = world.env.context.clock
        clock.skipped_seconds += 30 * DAY
        await find_deleted(world, world.verification.collector("result"), [29])
        world.clinic.failures["/results/29"] = 403
        clock.skipped_seconds -= 30 * DAY
        for first in range(0, 24, 3):
            clock.skipped_seconds += DAY
            await find_deleted(world, world.verification.collector("result"), range(first, first + 3))
            clock.skipped_seconds += MAX_WAIT_SECONDS
            await world.verification.confirm_due()
        assert await stops(world) == []


async def test_a_pass_does_not_move_to_the_count_of_another(tmp_path):
    async with synchronized(tmp_path, 30) as world:
        clock = world.env.context.clock
        long_pass = world.verification.collector("result")
        clock.skipped_seconds += 10
        await find_deleted(world, long_pass, range(12))
        clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
        await find_deleted(world, world.verification.collector("result"), [12])
        await find_deleted(world, long_pass, range(13, 25))
        clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
        assert await stops(world) == ["MM-BRAKE-DELETES"]


async def test_access_that_returns_during_a_confirmation_confirms_nothing(tmp_path):
    async with synchronized(tmp_path, 3) as world:
        clinic = world.clinic
        row = clinic.tables["results"].pop("0")
        await suspect(world)
        clinic.tables["results"]["0"] = row
        clinic.reads_work = False
        clinic.calls.clear()
        clinic.on_call = lambda: setattr(
            clinic, "reads_work", "/results/0" in clinic.calls[:-1] and clinic.calls[-1] != "/results/0"
        )
        world.env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
        await world.verification.confirm_due()
        await world.env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert len(world.env.gosuslugi.refs("result")) == 3


async def test_a_command_does_not_confirm_the_deletion_of_a_record_just_written(tmp_path, monkeypatch):
    monkeypatch.setattr(verification_module, "COMMAND_WAIT_SECONDS", 0.0)
    async with synchronized(tmp_path, 3) as world:
        context = world.env.context

        def mark_as_written(tx):
            work = UnitOfWork(tx, context, "test")
            pair_id, _ = work.alias("result", Side.EMIAS, "0")
            work.rows[pair_id].pair.emias.sent_at = int(work.now)
            work.dirty.add(pair_id)
            finish(work)

        await world.env.database.write(mark_as_written)
        del world.clinic.tables["results"]["0"]
        await world.verification.run_for_command(["result"], in_service=False)
        await world.env.synchronize()
        assert await states(world) == {"level": 2, "behind": 1}


async def test_the_number_of_an_unreadable_card_is_not_assumed(tmp_path):
    async with synchronized(tmp_path, by_card=True) as world:
        context = world.env.context
        doc = world.clinic.tables["results"]["0"] | {ADDED: {UNREADABLE: {"patient": "card"}}}
        record = context.map_observation(
            Observation(side=Side.EMIAS, kind="result", ref="0", version=1, doc=doc)
        )
        await world.env.database.read(lambda tx: keep_references(WorkingSet(tx, context), record))
        assert record.reading.fields["policy_number"] is None


async def test_after_a_recovery_a_result_is_read_again_before_it_is_copied(tmp_path):
    async with memory_env(tmp_path) as env:
        env.emias.put("organization", sample("organization") | {"parentOid": None})
        env.emias.put("policy", sample("policy"))
        await env.link(NUMBER)
        await env.synchronize()
        refs = [env.emias.put("result", sample("result") | {"documentId": name}) for name in ("a", "b")]
        await env.engine.poll_once()
        env.emias._of("result")[refs[0]].doc["confidentialityCode"] = "R"
        env.context.clock.skipped_seconds += 1
        await env.database.write(lambda tx: recover(tx, env.context, RecoveryFiles(tmp_path / "state.db")))
        await env.synchronize()
        await env.synchronize()
        assert [
            env.gosuslugi.doc("result", ref)["Номер документа"] for ref in env.gosuslugi.refs("result")
        ] == ["b"]
