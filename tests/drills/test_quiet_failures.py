"""Follow *Monitoring and alerts*, "Lasting failures": what stays quiet, and what else ends an incident."""

import asyncio
import random

import pytest

from drills.harness import DAY, MINUTE
from drills.outside_parts import FERZL, FailingSite, federal_only, is_write
from medmost.domain.routes import BOOKINGS
from medmost.store import settings
from medmost.store.history import events, incidents, streaks
from support.memory.upgrades import run_step


def drill(services=""):
    """Make a test of a scenario, which may return a second one to run after a restart."""

    def decorate(scenario):
        def test(tmp_path):
            with FailingSite.create(tmp_path, services=services) as site:
                if after_restart := site.serve(lambda: scenario(site)):
                    site.run(after_restart, as_service=True)

        return test

    return decorate


async def wait(site, minutes):
    site.poll()
    await asyncio.sleep(minutes * MINUTE)


@drill()
async def test_bad_record_among_successful_ones_is_no_incident(site):
    bad = site.add_result()
    site.fail("gosuslugi", 500, lambda request: is_write(request) and f'"{bad}"'.encode() in request.body)
    await wait(site, 1)
    await site.until_copied([site.add_result()], 10 * MINUTE)
    await wait(site, 25)
    assert bad not in site.copies()
    assert site.notified() == []
    site.fail("gosuslugi", "down", is_write)  # a record cannot cause status 503
    assert await site.until(site.notified, 35 * MINUTE) >= 15 * MINUTE
    assert site.notified() == ["MM-NTF-FAILING"]


@pytest.mark.release
@drill()
async def test_bad_card_among_other_data_types_is_no_incident(site):
    await wait(site, 1)
    site.fail("gosuslugi", 500, lambda request: is_write(request) and b"bad@example.ru" in request.body)
    site.edit_last("policies", email="bad@example.ru")
    await wait(site, 1)
    await site.until_copied([site.add_result()], 10 * MINUTE)
    await wait(site, 16)
    (streak,) = (await site.app.database.read(streaks.load)).values()
    assert (streak.route.kind, len(streak.isolated), site.notified()) == ("policy", 1, [])


@drill()
async def test_denied_list_is_one_incident_that_ends_after_a_restart(site):
    site.fail("emias", "denied", lambda request: "/vaccinations" in request.url)
    for _ in range(3):
        await wait(site, 2)
    (notification,) = site.notifications
    assert (notification.code, notification.kind) == ("MM-NTF-PAGE", "vaccination")
    assert "permission" in notification.body
    assert (await site.signs()).banners == []

    async def after_restart():
        site.failures.clear()
        await wait(site, 17)
        assert await site.app.notifier.open_incidents() == []
        assert site.notified().count("MM-NTF-FRESH") == 1

    return after_restart


@drill()
async def test_other_lists_do_not_end_the_denial_of_the_health_check(site):
    site.fail("emias", "denied", lambda request: "/policies" in request.url)
    for _ in range(3):
        await wait(site, 1)
    history = await site.app.database.read(lambda tx: incidents.since(tx, 0, 10))
    assert [(incident.event, incident.until) for incident in history] == [("token", None)]


@drill(federal_only())
async def test_audit_that_missed_remd_is_repeated(site):
    site.add_document()
    await site.until(lambda: site.registry.registered, 10 * MINUTE)
    await wait(site, 1)
    site.open_audit_window(minutes=120)

    async def after_restart():
        site.fail("remd", "down")
        site.loop.jump(DAY)
        await wait(site, 3)
        assert await site.audit_states() == ["done"]
        site.failures.clear()
        await wait(site, 11)
        assert await site.audit_states() == ["done", "done"]
        assert (await site.signs()).routes == []
        assert "MM-NTF-FAILING" not in site.notified()

    return after_restart


@drill()
async def test_pause_stops_the_timer_and_dropped_work_ends_the_incident(site):
    site.fail("gosuslugi", "denied", is_write)
    site.add_result()
    await wait(site, 10)
    for is_paused, minutes in ((True, 10), (False, 3)):
        await site.app.database.write(lambda tx, on=is_paused: settings.pause_system(tx, "gosuslugi", on))
        await wait(site, minutes)
    assert site.notified() == []
    await wait(site, 3)
    assert (await site.signs()).overview.systems[0].connection.state == "Writes are failing"
    site.clinic.system.user_delete("results", *site.clinic.system.live_refs("results"))
    await wait(site, 2)
    assert site.notified() == ["MM-NTF-FAILING", "MM-NTF-RECOVERED"]


@drill(federal_only().replace('policy = "none"', 'policy = "exchange"'))
async def test_outage_beside_federal_channels_is_one_incident(site):
    site.fail("gosuslugi", "down")
    site.edit_last("policies", phone="79160000000")
    await wait(site, 25)
    site.failures.clear()
    await asyncio.sleep(7 * MINUTE)
    assert site.notified() == ["MM-NTF-OUTAGE", "MM-NTF-OUTAGE", "MM-NTF-CLEAR"]
    assert (await site.signs()).exit_code == 0


@pytest.mark.parametrize(("clinic", "path"), [("file", "/"), ("emias", "/api/")])
def test_denied_access_is_one_incident_that_ends_after_a_restart(tmp_path, clinic, path):
    async def deny():
        site.fail("emias", 401, lambda request: path in request.url)
        await wait(site, 25)
        signs = await site.signs()
        assert signs.overview.systems[1].connection.state == "Access denied"
        assert (signs.exit_code, signs.banners, signs.alerts[0][1]) == (1, ["denied"], "access")
        assert set(site.notified()) == {"MM-NTF-TOKEN"}

    async def recover():
        await wait(site, 2)
        assert (await site.signs()).exit_code == 0
        assert await site.app.notifier.open_incidents() == []

    with FailingSite.create(tmp_path, clinic) as site:
        site.serve(deny)
        assert site.command("status")[1]["systems"]["emias"]["denied"]
        site.failures.clear()
        site.run(recover, as_service=True)


@drill()
async def test_partly_working_server_is_one_episode_and_hides_no_stale_list(site):
    chance = random.Random(1)
    site.fail("emias", "silent", lambda request: "/results?" in request.url or chance.random() < 1 / 3)
    await wait(site, 45)
    assert "MM-NTF-CLEAR" not in site.notified()
    assert site.notified().count("MM-NTF-OUTAGE") <= 2
    assert "result" in [entry.kind for entry in site.notifications if entry.code == "MM-NTF-STALE"]


@drill(federal_only())
async def test_unsigned_documents_scans_and_unknown_patients_are_no_incidents(site):
    site.doctors_sign = False
    site.add_document()
    for _ in range(4):
        await site.hub.identify("7756410834199999")
    for _ in range(4):
        await site.hub.call("Scan", address="192.0.2.1")
    await wait(site, 17)
    assert site.notified() == []


@drill(federal_only())
async def test_change_that_needs_no_call_to_the_hub_is_no_success(site):
    assert await site.book()
    site.fail("fer", "down")
    site.edit_last("visits", status="CANCELLED")
    await wait(site, 8)
    assert await site.book(slot=-1)
    site.edit_last("visits", room="999")
    await wait(site, 8)
    signs = await site.signs()
    assert [channel.name for channel in signs.overview.channels if not channel.works] == ["FER"]


@drill(federal_only())
async def test_wait_for_a_verdict_does_not_join_two_brief_failures(site):
    site.confirms = False
    for minutes in (15, 1):
        site.fail("remd", "down")
        site.add_document()
        await wait(site, 0.5)
        site.failures.clear()
        await wait(site, minutes)
    assert site.notified() == []


@drill(federal_only())
async def test_bookings_in_an_outage_do_not_count_toward_a_second_incident(site):
    site.fail("emias", "down")
    await site.until(site.notified, 2 * MINUTE)
    for _ in range(3):
        assert not await site.book()
        assert BOOKINGS not in await site.app.database.read(streaks.load)


@drill(FERZL)
async def test_brief_failure_of_ferzl_is_no_incident(site):
    site.fail("ferzl", "down", lambda _: len(site.received["ferzl"]) == 9)  # the last patient
    await wait(site, 2)
    site.failures.clear()
    await wait(site, 62)
    assert (len(site.received["ferzl"]), site.notified()) == (10, [])


@pytest.mark.release
@drill(FERZL)
async def test_one_failed_policy_check_is_no_incident(site):
    site.fail("ferzl", 500, lambda request: len(site.received["ferzl"]) == 9 and b":enp>" in request.body)
    await wait(site, 64)
    (streak,) = (await site.app.database.read(streaks.load)).values()
    assert (streak.failures, site.notified()) == (1, [])


@drill(federal_only())
async def test_incident_ends_if_its_route_is_no_longer_configured(site):
    site.fail("signer", "down")
    site.add_document()
    await wait(site, 16)
    findings = (await site.operate("check"))[1]["findings"]
    assert "MM-SYS-SIGNER" in str([finding for finding in findings if finding["code"] == "MM-CHECK-ROUTE"])
    site.environ["MEDMOST_SYSTEMS__GOSUSLUGI__REMD__DOCTOR_COMMAND"] = "[]"

    async def after_restart():
        await wait(site, 1)
        assert site.notified() == ["MM-NTF-FAILING", "MM-NTF-RECOVERED"]

    return after_restart


def test_sign_in_incident_of_an_earlier_release_continues_and_expires(tmp_path):
    def store(tx):
        settings.set_setting(tx, "failed sign-ins", "7")
        settings.set_setting(tx, "failed sign-ins cause", "ESIA-007053")
        events.add_event(tx, site.app.context.clock.now(), "sign-in", system="gosuslugi", code="ESIA-007053")

    async def stalled_routes():
        await wait(site, 1)
        return (await site.signs()).routes

    with FailingSite.create(tmp_path) as site:
        site.run(lambda: site.app.database.write(store))
        site.run(lambda: run_step(site.app, "upgrade.route_streaks"))
        for days, expected in ((0, ["sign-in"]), (2.9, ["sign-in"]), (0.1, [])):
            site.loop.jump(days * DAY)
            assert site.run(stalled_routes, as_service=True) == expected
        assert site.notified() == ["MM-NTF-SIGN-IN"]
