"""Priorities, reports and the return to full speed behind a gateway, in virtual time."""

import asyncio
import time
from collections import Counter
from datetime import datetime
from urllib.parse import parse_qsl
from uuid import UUID

import orjson
import pytest
from msgspec import convert
from msgspec.structs import replace

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.values.maintenance_windows import MOSCOW
from medmost.features.daily_work.status.schemas import Status
from medmost.features.daily_work.status.warnings import concerns
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.http.pacing import current_caller
from medmost.systems.http.transport import HttpResponse
from simulation import documents
from simulation.lasting_gateway import Condition, page_size
from simulation.lasting_installation import DOCTOR, PATIENTS, installation

RESTRICTED = [{"system": "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code": "R"}]


def lists_results(request):
    return ("/results?" in request.url or "/DiagnosticReport?" in request.url) and page_size(request)


def with_results(site, count):
    names = [site.add_result() for _ in range(count)]
    site.loop.jump(7200)
    assert site.command("sync")[0] == 0
    return names


def test_stale_list_is_reported_with_its_age_and_error_until_it_is_read(tmp_path):
    with installation(tmp_path, "emias") as site:
        gateway = site.gateways["emias"]
        gateway.apply(Condition(error_share=0.2))  # failed health checks must not hide the list
        gateway.rule = lambda request: 500 if lists_results(request) else None
        name = site.add_result()

        async def scenario():
            await site.until(lambda: site.notifications, 1500)
            gateway.apply(Condition())
            await asyncio.sleep(10)
            stale = await site.operate("status")
            gateway.rule = lambda _: None
            await site.until_copied([name], 1000)
            await asyncio.sleep(5)
            return stale, await site.operate("status")

        (code, status), (later_code, later) = site.run(scenario, as_service=True)
    (entry,) = status["stale_lists"]
    assert (code, status["healthy"], entry["kind"], entry["last_error"]) == (
        1,
        False,
        "result",
        "MM-SYS-DOWN",
    )
    assert 1290 < entry["age_seconds"] < 1520
    (concern,) = (item for item in concerns(convert(status, Status), [], "en", {}) if item.what == "stale")
    for text in (site.notifications[0].body, concern.parts[0].name):
        assert "Last read to the end 2" in text
        assert "last error: MM-SYS-DOWN" in text
    assert (later_code, later["stale_lists"]) == (0, [])


def test_list_is_stale_only_while_a_service_runs_and_also_after_its_restart(tmp_path):
    with installation(tmp_path, "emias") as site:
        site.gateways["emias"].rule = lambda request: 500 if lists_results(request) else None
        site.run(lambda: site.until(lambda: site.notifications, 1500), as_service=True)
        assert site.command("status")[0] == 0

        async def after_restart():
            await asyncio.sleep(90)
            return (await site.operate("status"))[0]

        assert site.run(after_restart, as_service=True) == 1
        assert {note.code for note in site.notifications} == {"MM-NTF-STALE"}


def test_idle_system_is_checked_once_a_minute(tmp_path):
    with installation(tmp_path, "emias") as site:
        gateway = site.gateways["emias"]

        async def scenario():
            await asyncio.sleep(10)
            gateway.requests.clear()
            await asyncio.sleep(180)
            assert len(gateway.requests) == 3
            gateway.rule = lambda _: 502
            await site.until(lambda: not site.app.engine.reachable["emias"], 62)

        site.run(scenario, as_service=True)


@pytest.mark.parametrize("status", [502, 503])
def test_outage_is_reported_while_the_failed_list_is_still_repeated(tmp_path, status):
    with installation(tmp_path, "emias") as site:

        async def scenario():
            await asyncio.sleep(2.5)  # soon after a health check, and long before the next one
            site.gateways["emias"].rule = lambda _: status
            site.app.engine.poll_now("emias")
            await asyncio.sleep(0.3)
            return site.app.engine.reachable["emias"]

        assert site.run(scenario, as_service=True) is False


def test_lists_that_fail_in_quick_succession_share_a_health_check(tmp_path):
    with installation(tmp_path, "emias") as site:
        gateway = site.gateways["emias"]

        async def scenario():
            await asyncio.sleep(10)
            gateway.requests.clear()
            for _ in range(8):
                site.app.engine.outage_monitor.check_now(Side.EMIAS)
                await asyncio.sleep(1)
            return len(gateway.requests)

        assert site.run(scenario, as_service=True) == 2


@pytest.mark.parametrize(
    ("condition", "is_longer"),
    [
        (Condition(error_share=0.2), False),
        (Condition(error_share=0.2, error=500), False),
        (Condition(error_share=0.2, error=503), False),
        (Condition(error_share=0.2, error=None), False),
        (Condition(per_second=2, burst=5), False),
        (Condition(error_share=1, error=429), True),
    ],
)
@pytest.mark.ci_variants(every=5)
def test_only_a_cycle_that_a_rate_limit_ends_lengthens_the_polling_interval(tmp_path, condition, is_longer):
    with installation(tmp_path, "fhir") as site:
        site.gateways["emias"].apply(condition)

        async def scenario():
            intervals = set()
            for _ in range(4):
                site.add_result()
                await asyncio.sleep(300)
                intervals.update(site.app.engine.schedule.intervals.values())
            return max(intervals)

        assert (site.run(scenario, as_service=True) > 300) is is_longer


def test_declared_maintenance_raises_no_alert(tmp_path):
    with installation(tmp_path, "file") as site:
        start, end = (datetime.fromtimestamp(time.time() + seconds, MOSCOW) for seconds in (120, 1320))
        site.configure_clinic(f'maintenance = ["daily {start:%H:%M}-{end:%H:%M}"]')
        site.run(lambda: asyncio.sleep(1500), as_service=True)
        assert site.notifications == []


@pytest.mark.parametrize("clinic", ["emias", "fhir"])
def test_sync_shrinks_its_pages_without_a_service(tmp_path, clinic):
    with installation(tmp_path, clinic) as site:
        site.gateways["emias"].apply(Condition(max_rows=10))
        names = [site.add_result() for _ in range(25)]
        assert site.command("sync")[0] == 0
        assert site.copies() == Counter(names)


def test_every_job_reports_an_unreadable_row(tmp_path):
    with installation(tmp_path, "file") as site:
        names = [site.add_result() for _ in range(3)]
        gateway = site.gateways["emias"]

        async def without_one_timestamp(request):
            response = await site.clinic.transport(request)
            body = orjson.loads(response.body or b"{}")
            for row in body.get("items", [body]):
                if row.get("title") == names[1]:
                    row["updatedAt"] = None
            return replace(response, body=orjson.dumps(body))

        gateway._upstream = without_one_timestamp
        assert site.command("sync")[1]["skipped"] == {"result": 1}
        code, migration = site.command("migrate")
        counts = migration["status"]["kinds"]["result"]
        assert (code, migration["skipped"], counts["level"], counts["no_consent"]) == (1, {"result": 1}, 2, 0)
        code, audit = site.command("audit")
        counts = audit["kinds"]["result"]
        assert (code, counts["skipped"], counts["level"], counts["no_consent"]) == (1, 1, 2, 0)
        site.loop.jump(7200)
        site.command("sync")
        site.loop.jump(2 * 86400)  # now only verification lists the row

        async def verify():
            await asyncio.sleep(90)
            return (await site.operate("status"))[1]["stale_lists"]

        stale = site.run(verify, as_service=True)
        assert [(entry["kind"], entry["last_error"]) for entry in stale] == [("result", "MM-ROWS-SKIPPED")]


@pytest.mark.parametrize("clinic", ["file", "fhir"])
@pytest.mark.ci_variants(first=1)
def test_pass_resumes_after_a_restart_and_loses_no_finding(tmp_path, clinic):
    with installation(tmp_path, clinic) as site:
        names = with_results(site, 60)
        site.configure_clinic("page_size = 4")
        site.clinic.rename_silently(names[1], "early")
        site.clinic.rename_silently(names[-1], "late")
        if clinic == "file":  # the list omits this record without a trace
            system = site.clinic.system
            refs = {system.doc("results", ref)["title"]: ref for ref in system.live_refs("results")}
            system.user_delete("results", refs[names[2]])
        site.loop.jump(1900)
        gateway = site.gateways["emias"]
        gateway.apply(Condition(list_seconds=20))
        site.run(lambda: asyncio.sleep(270), as_service=True)
        assert site.copies() == Counter(names)

        gateway.apply(Condition())
        site.run(lambda: site.until_copied(["early", "late"], 120), as_service=True)
        assert len(list(filter(lists_results, gateway.requests))) < 15
        if clinic == "file":
            assert any(request.url.endswith(f"/results/{refs[names[2]]}") for request in gateway.requests)


@pytest.mark.parametrize("change", ["restriction", "patient"])
def test_wrong_copy_is_withdrawn_before_the_pass_ends(tmp_path, change):
    with installation(tmp_path, "fhir" if change == "restriction" else "file") as site:
        names = with_results(site, 40)
        site.configure_clinic("page_size = 2")
        if change == "restriction":
            site.clinic.server.records["DiagnosticReport"][names[0]]["meta"]["security"] = RESTRICTED
        else:
            site.clinic.change_silently(names[0], policyNumber=PATIENTS[5])
        site.clinic.rename_silently(names[1], "batched")
        shown = set(site.portal.live_refs("results"))
        site.loop.jump(1900)
        site.gateways["emias"].apply(Condition(list_seconds=40))
        site.run(
            lambda: site.until(lambda: shown - set(site.portal.live_refs("results")), 500), as_service=True
        )
        assert "batched" not in site.copies()


def test_slow_booking_keeps_its_lease_and_is_written_once(tmp_path):
    with installation(tmp_path, "fhir") as site:
        name = site.add_booking()
        gateway = site.gateways["emias"]
        gateway.apply(Condition(seconds=15))
        leases = []

        async def scenario():
            query = "SELECT lease_until, attempts FROM delivery WHERE state = 'in_flight'"
            while name not in site.copies():
                rows = await site.app.database.read(lambda tx: tx.execute(query).fetchall())
                leases.extend((until - time.time(), attempts) for until, attempts in rows)
                await asyncio.sleep(1)

        site.run(scenario, as_service=True)
        assert len(leases) > 65
        assert all(seconds > 15 and attempts == 1 for seconds, attempts in leases)
        assert site.copies() == {name: 1}


def test_renewal_moves_the_deadline_of_the_write_and_only_under_its_token(tmp_path):
    def deadlines(tx):
        pair, until = tx.execute(
            "SELECT pair, lease_until FROM delivery WHERE state = 'in_flight'"
        ).fetchone()
        work = WorkingSet(tx, site.app.context)
        work.load([pair])
        return until, work.rows[pair].pair.side(Side.EMIAS).sent.until

    async def scenario():
        database = site.app.database
        await site.app.engine.pollers["gosuslugi"].poll_once("visit")
        site.gateways["emias"].apply(Condition(seconds=17))
        sending = asyncio.create_task(site.app.engine.run_until_idle())
        await asyncio.sleep(1)
        claimed = await database.read(deadlines)
        await asyncio.sleep(40)
        renewed = await database.read(deadlines)
        assert claimed[0] < renewed[0] == renewed[1]
        await database.write(lambda tx: tx.execute("UPDATE delivery SET token = token + 1"))
        await asyncio.sleep(45)
        assert (await database.read(deadlines), site.copies()) == (renewed, {})
        sending.cancel()

    with installation(tmp_path, "fhir") as site:
        site.add_booking()
        site.run(scenario)


def test_throttled_write_is_not_repeated_after_a_withdrawal(tmp_path):
    with installation(tmp_path, "emias") as site:
        site.add_result()
        gateway = site.gateways["gosuslugi"]
        gateway.rule = lambda request: 429 if "Наименование".encode() in (request.body or b"") else None

        async def scenario():
            await site.until(lambda: gateway.statuses[429] > 2, 10)
            assert (await site.operate("link.revoke", id=1))[0] == 0
            gateway.rule = lambda _: None
            await asyncio.sleep(60)

        site.run(scenario, as_service=True)
        assert not site.portal.records_in("results")


def test_booking_that_is_deleted_during_its_slow_lookups_is_not_written(tmp_path):
    with installation(tmp_path, "fhir") as site:
        site.add_booking()
        site.gateways["emias"].apply(Condition(seconds=15))

        async def scenario():
            await site.until(
                lambda: any("Appointment/_search" in r.url for r in site.gateways["emias"].requests), 600
            )
            site.portal.user_delete("visits", *site.portal.live_refs("visits"))
            await site.app.engine.pollers["gosuslugi"].poll_once("visit")
            await asyncio.sleep(200)

        site.run(scenario, as_service=True)
        assert site.clinic.server.written == []


@pytest.mark.parametrize("clinic", ["emias", "file", "fhir"])
def test_slow_response_is_not_taken_for_a_clock_change(tmp_path, clinic):
    with installation(tmp_path, clinic) as site:
        gateway = site.gateways["emias"]

        async def requests_of_cycle(seconds):
            gateway.apply(Condition(seconds=seconds))
            await site.app.engine.pollers["emias"].poll_once("result")
            return len(list(filter(lists_results, gateway.requests)))

        async def scenario():
            return [await requests_of_cycle(seconds) for seconds in (0.05, 0.05, 8, 8)]

        assert site.run(scenario)[1:] == [1, 1, 1]


def test_result_with_an_order_arrives_from_a_server_that_accepts_only_uuids(tmp_path):
    def only_uuids(request):
        query = parse_qsl(request.url.partition("?")[2]) + parse_qsl((request.body or b"").decode())
        has_other_id = any(name == "_id" and len(value) != len(order) for name, value in query)
        return 400 if "/ServiceRequest" in request.url and has_other_id else None

    order = str(UUID(int=1, version=4))
    with installation(tmp_path, "fhir") as site:
        site.gateways["emias"].rule = only_uuids
        name = site.add_result()
        subject = {"reference": f"Patient/{PATIENTS[0]}"}
        site.clinic.server.put({"resourceType": "ServiceRequest", "id": order, "subject": subject})
        site.clinic.change_silently(name, basedOn=[{"reference": f"ServiceRequest/{order}"}])
        assert (site.command("sync")[0], site.copies()) == (0, Counter([name]))
        assert 400 not in site.gateways["emias"].statuses


def test_appointment_that_polling_missed_arrives_with_the_upcoming_ones(tmp_path):
    with installation(tmp_path, "file") as site:
        gateway = site.gateways["emias"]
        clinic = site.clinic.system
        site.add_booking()
        assert site.command("sync")[0] == 0

        async def in_maintenance(request):
            if "/visits/" in request.url:
                return HttpResponse(500, {}, b"")
            response = await site.clinic.transport(request)
            if "/visits?" not in request.url:
                return response
            return HttpResponse(200, {}, orjson.dumps(orjson.loads(response.body) | {"items": []}))

        async def scenario():
            await asyncio.sleep(60)
            values = {"comment": "missed", "room": "1", "doctor_name": "Врач"}
            slot = (5, 9, 0, DOCTOR)
            clinic.user_create("visits", documents.new_document("emias", "visits", PATIENTS[1], slot, values))
            gateway._upstream = in_maintenance
            await asyncio.sleep(1500)
            gateway._upstream = site.clinic.transport
            assert len(site.portal.live_refs("visits")) == 1
            await site.until(lambda: len(site.portal.live_refs("visits")) == 2, 1200)

        site.run(scenario, as_service=True)


@pytest.mark.parametrize("clinic", ["emias", "fhir"])
def test_sync_does_not_try_every_size_of_a_list_that_always_times_out(tmp_path, clinic):
    with installation(tmp_path, clinic) as site:
        gateway = site.gateways["emias"]
        gateway.apply(Condition())
        copies = []
        gateway.rule = lambda request: copies.append(site.copies()) or 504 if lists_results(request) else None
        name = site.add_booking()
        site.command("sync")
        assert copies[-1] == Counter([name])
        assert set(filter(None, map(lists_results, gateway.requests))) == {1000, 1}


def test_throttled_write_follows_its_guard_read_closely(tmp_path):
    read_at = {}
    gaps = []

    async def recording(request):
        if request.method == "PUT":
            gaps.append(site.loop.now - read_at[request.url])
        read_at[request.url] = site.loop.now
        return await site.clinic.transport(request)

    with installation(tmp_path, "file") as site:
        file = tmp_path / "systems/silent.yaml"
        file.write_text(file.read_text().replace("change:\n", "change:\n  guard: read\n"))
        names = [site.add_booking() for _ in range(30)]
        assert site.command("sync")[0] == 0
        site.loop.jump(100)
        for ref in site.portal.live_refs("visits"):
            visit = site.portal.doc("visits", ref)
            changes = {member: f"{value}x" for member, value in visit.items() if value in names}
            site.portal.user_update("visits", ref, visit | changes)
        site.gateways["emias"]._upstream = recording
        site.gateways["emias"].apply(Condition(per_second=1, burst=20))
        site.run(lambda: site.until_copied([f"{name}x" for name in names], 900), as_service=True)
    assert len(gaps) == 30
    assert max(gaps) < 4


@pytest.mark.parametrize("has_retry_after", [False, True])
@pytest.mark.ci_variants(first=1)
def test_lookups_of_a_backlog_do_not_use_up_every_window(tmp_path, has_retry_after):
    with installation(tmp_path, "fhir") as site:
        names = [site.add_booking() for _ in range(30)]
        site.gateways["emias"].apply(Condition(per_minute=60, has_retry_after=has_retry_after))
        site.run(lambda: site.until_copied(names, 600), as_service=True)
        assert site.copies() == Counter(names)


def test_lookups_of_a_backlog_do_not_use_up_the_configured_limit(tmp_path):
    with installation(tmp_path, "fhir") as site:
        site.configure_clinic("per_minute = 55")
        names = [site.add_booking() for _ in range(30)]
        site.gateways["emias"].apply(Condition(per_minute=60))
        site.run(lambda: site.until_copied(names, 900), as_service=True)
        assert site.copies() == Counter(names)
        assert site.gateways["emias"].statuses[429] == 0


def test_record_that_is_always_throttled_delays_no_finding_of_the_list(tmp_path):
    with installation(tmp_path, "file") as site:
        names = with_results(site, 5)
        ref = next(iter(site.clinic.system.live_refs("results")))
        site.clinic.system.user_delete("results", ref)
        site.gateways["emias"].rule = lambda request: 429 if request.url.endswith(f"/{ref}") else None
        site.clinic.rename_silently(names[-1], "renamed")
        site.loop.jump(1900)
        assert site.run(lambda: site.until_copied(["renamed"], 200), as_service=True) < 10


@pytest.mark.parametrize("status", [502, 503, 504])
@pytest.mark.ci_variants(first=1)
def test_migration_that_starts_in_an_outage_ends_soon(tmp_path, status):
    with installation(tmp_path, "file") as site:
        site.gateways["emias"].rule = lambda _: status
        started_at = site.loop.now
        with pytest.raises(Transient):
            site.command("migrate")
        assert site.loop.now - started_at < 30


@pytest.mark.parametrize("setting", ["", "per_minute = 55"])
@pytest.mark.ci_variants(first=1)
def test_visit_that_staff_enter_during_the_wait_is_not_duplicated(tmp_path_factory, setting):
    with installation(tmp_path_factory.mktemp("sample"), "fhir") as site:
        names = [site.add_booking() for _ in range(10)]
        site.command("sync")
        visits = [*site.clinic.server.records["Appointment"].values()]
    with installation(tmp_path_factory.mktemp("limited"), "fhir") as site:
        site.configure_clinic(setting)
        assert [site.add_booking() for _ in names] == names
        site.gateways["emias"].apply(Condition(per_minute=60))
        site.loop.jump(60 - site.loop.now % 60)

        async def scenario():
            await asyncio.sleep(30)
            waiting = [visit for visit in visits if visit["comment"].split()[-2] not in site.copies()]
            assert waiting
            site.clinic._put(*(visit | {"id": f"staff-{visit['id']}", "identifier": []} for visit in waiting))
            await asyncio.sleep(400)

        site.run(scenario, as_service=True)
        assert site.copies() == Counter(names)


@pytest.mark.parametrize(
    ("condition", "seconds"),
    [(Condition(per_second=2, burst=5), 2), (Condition(seconds=1, connections=2), 14)],
)
def test_throttled_create_follows_its_search_closely(tmp_path, condition, seconds):
    searched_at = {}
    gaps = []

    async def recording(request):
        if request.url.endswith("/Appointment/_search"):
            searched_at[id(current_caller())] = site.loop.now
        elif request.url.endswith("/Appointment"):
            gaps.append(site.loop.now - searched_at[id(current_caller())])
        return await site.clinic.transport(request)

    with installation(tmp_path, "fhir") as site:
        names = [site.add_booking() for _ in range(20)]
        site.gateways["emias"]._upstream = recording
        site.gateways["emias"].apply(condition)
        site.run(lambda: site.until_copied(names, 400), as_service=True)
    assert len(gaps) == 20
    assert max(gaps) < seconds


def test_record_that_is_always_throttled_hides_no_other_deletion(tmp_path):
    with installation(tmp_path, "file") as site:
        with_results(site, 12)
        refs = sorted(site.clinic.system.live_refs("results"))[:3]
        for ref in refs:
            site.clinic.system.user_delete("results", ref)
        site.gateways["emias"].rule = lambda request: 429 if request.url.endswith(f"/{refs[1]}") else None
        site.loop.jump(1900)
        site.run(lambda: site.until(lambda: len(site.copies()) <= 10, 500), as_service=True)
        assert len(site.copies()) == 10


def test_throttled_create_repeats_a_search_that_is_a_minute_old(tmp_path_factory):
    with installation(tmp_path_factory.mktemp("sample"), "fhir") as site:
        names = [site.add_booking() for _ in range(3)]
        site.command("sync")
        visits = [*site.clinic.server.records["Appointment"].values()]
    searched = []

    async def entering_after_search(request):
        response = await site.clinic.transport(request)
        if request.url.endswith("/Appointment/_search") and not searched:
            searched.append(request)
            site.clinic._put(*(visit | {"id": f"staff-{visit['id']}", "identifier": []} for visit in visits))
            site.gateways["emias"].apply(Condition(seconds=15, connections=2))
        return response

    with installation(tmp_path_factory.mktemp("limited"), "fhir") as site:
        assert [site.add_booking() for _ in names] == names
        gateway = site.gateways["emias"]
        gateway._upstream = entering_after_search
        gateway.rule = lambda request: 500 if "/Appointment?" in request.url and page_size(request) else None
        gateway.apply(Condition(seconds=1, connections=2))
        site.run(lambda: asyncio.sleep(400), as_service=True)
        assert searched
        assert site.copies() == Counter(names)


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("clinic", ["emias", "file"])
@pytest.mark.ci_variants(every=3)
def test_visit_that_staff_enter_after_a_rejected_write_is_not_duplicated(tmp_path_factory, clinic, count):
    with installation(tmp_path_factory.mktemp("sample"), clinic) as site:
        names = [site.add_booking() for _ in range(count)]
        site.command("sync")
        visits = [site.clinic.system.doc("visits", ref) for ref in site.clinic.system.live_refs("visits")]
    writes = []

    async def rejecting_first_writes(request):
        if request.method != "POST" or not any(name.encode() in request.body for name in names):
            return await site.clinic.transport(request)
        if not writes:
            for visit in visits:
                site.clinic.system.user_create("visits", visit)
        writes.append(site.loop.now)
        return HttpResponse(429, {"Retry-After": "2"}, b"")

    with installation(tmp_path_factory.mktemp("limited"), clinic) as site:
        assert [site.add_booking() for _ in names] == names
        site.gateways["emias"]._upstream = rejecting_first_writes
        site.run(lambda: asyncio.sleep(60), as_service=True)
        assert writes[-1] - writes[0] < 1
        assert site.command("status")[0] == 0


def test_create_is_not_sent_if_its_repeated_search_fails(tmp_path_factory):
    with installation(tmp_path_factory.mktemp("sample"), "emias") as site:
        name = site.add_booking()
        site.command("sync")
        (visit,) = (site.clinic.system.doc("visits", ref) for ref in site.clinic.system.live_refs("visits"))
    failed = []

    async def failing_first_write_and_next_search(request):
        is_write = request.method == "POST" and name.encode() in request.body
        if is_write and not failed:
            failed.append("write")
            site.clinic.system.user_create("visits", visit)
            return HttpResponse(429, {"Retry-After": "2"}, b"")
        if failed == ["write"] and current_caller().delivery is not None and not is_write:
            failed.append("search")
            return HttpResponse(500, {}, b"")
        failed.extend(["second write"] * is_write)
        return await site.clinic.transport(request)

    with installation(tmp_path_factory.mktemp("limited"), "emias") as site:
        assert site.add_booking() == name
        site.gateways["emias"]._upstream = failing_first_write_and_next_search
        site.run(lambda: asyncio.sleep(60), as_service=True)
        assert (failed, site.copies()) == (["write", "search"], Counter([name]))
