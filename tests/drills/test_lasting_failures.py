"""Follow *Monitoring and alerts*, "Lasting failures": each route is down, denies access or never answers.

The federal routes use the settings of *Going live*.
"""

import asyncio
import time
from datetime import datetime

import pytest

from drills.harness import HOUR, IS_FULL, MINUTE
from drills.outside_parts import FERZL, SMEV, FailingSite, federal_only, is_write
from medmost.dispatch import run
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.daily_work.notifications.state import Event
from medmost.features.daily_work.patients.coverage import explain_coverage
from medmost.features.daily_work.status.cli import print_status
from medmost.features.federal.documents.schemas import ListOwnDocuments
from medmost.i18n.routes import describe_stall
from medmost.terminal.output import out

MODES = ("down", "denied", "silent")


# Each function starts a failure and some work, and returns a coroutine function that awaits that work.
async def portal_writes(site, mode):
    name = site.add_result()
    await site.until_copied([name], 600)
    site.fail("gosuslugi", mode, is_write)
    site.edit_last("results", title="corrected")
    return lambda: site.until_copied(["corrected"], 20 * MINUTE)


async def corrections_among_new_results(site, mode):
    await site.until_copied([site.add_result() for _ in range(3)], 600)
    site.fail("gosuslugi", mode, lambda request: request.method in ("PUT", "PATCH"))
    emias = site.clinic.system
    for ref in emias.live_refs("results"):
        emias.user_update("results", ref, emias.doc("results", ref) | {"title": "corrected"})
    site.loop.call_later(5 * MINUTE, site.add_result)
    return lambda: site.until(lambda: site.copies()["corrected"] == 3, 20 * MINUTE)


async def _one_withdrawal_among_cards(site, mode):
    await site.until_copied([site.add_result()], 600)
    site.fail("gosuslugi", mode, lambda request: is_write(request) and "/results" in request.url)
    site.loop.call_later(5 * MINUTE, lambda: site.edit_last("policies", email="new@example.ru"))
    site.loop.call_later(6 * MINUTE, site.poll)


async def deletion(site, mode):
    await _one_withdrawal_among_cards(site, mode)
    site.edit_last("results", confidentialityCode="R")
    return lambda: site.until(lambda: not site.copies(), 20 * MINUTE)


async def cancellation(site, mode):
    await _one_withdrawal_among_cards(site, mode)
    site.edit_last("results", status="CANCELLED", title="canceled")
    return lambda: site.until_copied(["canceled"], 20 * MINUTE)


async def clinic_writes(site, mode):
    site.fail("emias", mode, is_write)
    name = site.add_booking()
    return lambda: site.until_copied([name], 20 * MINUTE)


async def documents(site, mode, part="remd"):
    site.fail(part, mode)
    site.add_document()
    site.add_document()
    return lambda: site.until(lambda: len(site.registry.registered) == 2, 20 * MINUTE)


async def signatures(site, mode):
    return await documents(site, mode, "signer")


async def verdicts(site, _mode):
    site.confirms = False
    return await documents(site, None)


async def visit_statuses(site, mode):
    assert await site.book()
    site.fail("fer", mode)
    site.edit_last("visits", status="CANCELLED")
    return lambda: site.until(lambda: site.received["fer"], 20 * MINUTE)


async def request_statuses(site, mode):
    site.fail("smev3", mode)
    await site.complete_request()
    (ref,) = site.portal.live_refs("requests")
    return lambda: site.until(
        lambda: len(site.portal.doc("requests", ref)["order"]["statuses"]) > 1, 2 * HOUR
    )


async def lost_request_statuses(site, _mode):
    site.confirms = False
    return await request_statuses(site, None)


async def _three_failures(site, attempt, **options):
    for _ in range(3):
        await asyncio.sleep(MINUTE)
        assert not site.notifications
        assert not await attempt(**options)

    async def succeed():
        await asyncio.sleep(MINUTE)
        assert await attempt()

    return succeed


async def bookings(site, mode):
    site.fail("emias", mode, is_write)
    return await _three_failures(site, site.book)


async def new_hub_address(site, _mode):
    return await _three_failures(site, site.book, address="192.0.2.1")


async def sign_ins(site, mode):
    site.fail("esia", mode)
    return await _three_failures(site, site.sign_in)


async def policy_checks(site, mode):
    site.fail("ferzl", mode)
    return lambda: site.until(lambda: site.received["ferzl"], HOUR)


async def real_policy_checks(site, mode):
    site.fail("ferzl", mode, lambda request: b":enp>" in request.body)

    async def check_again():  # as on the next day
        await site.app.database.write(lambda tx: tx.execute("UPDATE policy_check SET next_at = 0").rowcount)

    return check_again


async def scheduled_audit(site, mode):
    site.fail("emias", mode, lambda request: "/vaccinations?pageSize" in request.url)
    attempts = 1 if mode == "denied" else 2  # the window has room for one repeat
    while (await site.audit_states()).count("failed") < attempts:
        assert site.loop.now < 25 * HOUR
        assert not site.notifications
        await asyncio.sleep(MINUTE)

    async def audit():
        assert (await site.operate("audit"))[0] == 0

    return audit


async def mail(site, mode):
    site.fail("mail", mode)
    await site.app.notifier.event(
        Event(kind="disk", at=datetime.fromtimestamp(time.time(), MOSCOW), system="")
    )
    site.notifications.clear()

    async def arrive():
        (contact,) = (await site.operate("notices.rules"))[1]["people"]
        assert "medmost: low disk space" in contact["undelivered"]
        await site.until(lambda: "medmost: low disk space" in site.received["mail"], 20 * MINUTE)

    return arrive


ROUTES = {  # the route, its settings, its limit in minutes, and its modes, of which CI runs the first
    portal_writes: ("writes", "", 15, MODES),
    corrections_among_new_results: ("writes", "", 15, (500, "denied")),
    deletion: ("writes", "", 15, (500,)),
    cancellation: ("writes", "", 15, (500,)),
    clinic_writes: ("writes", "", 15, ("denied", "down", "silent")),
    documents: ("remd", federal_only(), 15, MODES[::-1]),
    signatures: ("signer", federal_only(), 15, MODES),
    verdicts: (
        "remd",
        federal_only() + ("" if IS_FULL else "patience = 1200"),
        360 if IS_FULL else 20,
        ("silent",),
    ),
    visit_statuses: ("fer", federal_only(), 15, MODES),
    request_statuses: ("smev3", SMEV, 15, ("denied", "down", "silent")),
    lost_request_statuses: ("smev3", SMEV, 60, ("silent",)),
    bookings: ("fer-bookings", federal_only(), 0, MODES),
    new_hub_address: ("fer-address", federal_only(), 0, ("denied",)),
    sign_ins: ("sign-in", "", 0, MODES),
    policy_checks: ("ferzl", FERZL, 60, MODES),
    real_policy_checks: ("ferzl", FERZL, 60, (500,)),
    scheduled_audit: ("scheduled-audit", "", 0, MODES),
    mail: ("notifications", "", 15, MODES),
}
VARIANTS = (deletion, corrections_among_new_results)  # `test_route_progress.py` covers their rules in CI
CASES = [
    pytest.param(start, mode, marks=[pytest.mark.release] if start in VARIANTS else [])
    for start, (*_, modes) in ROUTES.items()
    for mode in (modes if IS_FULL else modes[:1])
]


@pytest.mark.parametrize(("start", "mode"), CASES)
def test_lasting_failure_is_reported_once_and_ends_by_itself(tmp_path, monkeypatch, start, mode):
    route, services, limit_minutes, _ = ROUTES[start]
    monkeypatch.setenv("MEDMOST_LANG", "en")
    expected = ["MM-NTF-SIGN-IN"] if route == "sign-in" else ["MM-NTF-FAILING", "MM-NTF-RECOVERED"]

    def notifications():  # a booking that waits has its own alert
        return [
            entry for entry in site.notifications if entry.code not in ("MM-NTF-BOOKING", "MM-NTF-BOOKED")
        ]

    async def scenario():
        finish = await start(site, mode)
        site.poll()
        seconds = await site.until(notifications, (limit_minutes + 5) * MINUTE)
        assert seconds >= (limit_minutes - 1) * MINUTE
        await asyncio.sleep(20 * MINUTE if IS_FULL else MINUTE)
        (notification,) = notifications()
        signs = await site.signs()
        (stalled,) = signs.status.stalled_routes
        assert (stalled.route, signs.exit_code, signs.overview.health) == (route, 1, "unhealthy")
        assert (signs.alerts, signs.is_ready, signs.banners) == ([(stalled.code, route)], True, [])
        title = describe_stall(route, stalled.system, "en")
        assert (title, stalled.code) in [(entry.label, entry.code) for entry in signs.overview.concerns]
        with out.capture() as printed:
            print_status(signs.status)
        assert title in printed.get()
        assert stalled.code in notification.body
        assert route == "sign-in" or (notification.title, notification.group) == (
            f"medmost: {title}",
            "outage",
        )
        assert "own text" not in f"{notification} {signs} {printed.get()}"

        site.failures.clear()
        site.confirms = True
        await finish()
        site.poll()
        await asyncio.sleep(2 * MINUTE)
        signs = await site.signs()
        assert (signs.exit_code, signs.alerts) == (0, [])
        assert [entry.code for entry in notifications()] == expected

    with FailingSite.create(tmp_path, services=services) as site:
        if start is scheduled_audit:
            site.command("sync")
            site.loop.jump(24 * HOUR)
            site.open_audit_window(minutes=25)
        site.serve(scenario)


@pytest.mark.parametrize(
    ("start", "service"), [(documents, "remd"), (signatures, "remd"), (visit_statuses, "fer")]
)
def test_pages_show_failing_calls_before_their_incident_opens(tmp_path, start, service):
    async def shown():
        overview = (await site.signs()).overview
        (channel,) = [channel for channel in overview.channels if channel.key == service]
        queue = await run(site.app, ListOwnDocuments("11223344595"))
        return channel.state, overview.health == "healthy", queue.is_registry_failing

    async def scenario():
        finish = await start(site, "down")
        site.poll()
        await asyncio.sleep(5 * MINUTE)
        assert await shown() == ("Calls are failing", False, start is documents)
        assert (site.notifications, (await site.signs()).status.stalled_routes) == ([], [])
        site.fail("signer" if start is signatures else service, None)
        await finish()
        await asyncio.sleep(MINUTE)
        assert (await shown())[::2] == ("No incidents", False)

    with FailingSite.create(tmp_path, services=federal_only()) as site:
        site.serve(scenario)


def test_missing_remd_address_is_reported_until_it_is_set(tmp_path):
    async def checked():
        code, response = await site.operate("check")
        (finding,) = [item for item in response["findings"] if item["code"] == "MM-CHECK-REMD"]
        return code, finding["severity"]

    async def without_address():
        assert (await site.signs()).overview.channels[0].state == "Address not configured"
        assert await checked() == (1, "problem")
        site.add_document()
        site.poll()
        await site.until(site.notified, 20 * MINUTE)
        (notification,) = site.notifications
        signs = await site.signs()
        assert (signs.exit_code, signs.alerts) == (1, [("MM-ROUTE-ADDRESS", "remd")])
        (concern,) = [entry for entry in signs.overview.concerns if entry.what == "stalled"]
        (cause,) = [
            entry for entry in (await explain_coverage(site.app)).causes if entry.code != "clinic_only"
        ]
        for advice in (notification.body, concern.advice, cause.advice["en"]):
            assert "gosuslugi.remd.url" in advice

    async def before_writes():
        await site.operate("stage.set", kind="result", stage="observe")
        assert await checked() == (0, "warning")
        code, report = await site.operate("accept", read_only=True)
        assert (code, report["failed"]) == (0, [])

    async def with_address():
        await site.until(lambda: site.registry.registered, 2 * MINUTE)
        await asyncio.sleep(2 * MINUTE)
        signs = await site.signs()
        assert (signs.alerts, signs.overview.channels[0].state) == ([], "No incidents")
        assert await checked() == (0, "ok")

    address = '\nurl = "http://127.0.0.1:4/remd"'
    with FailingSite.create(tmp_path, services=federal_only().replace(address, "")) as site:
        site.serve(without_address)
        site.configure("systems.toml", address)
        site.run(with_address, as_service=True)
        site.environ["MEDMOST_SYSTEMS__GOSUSLUGI__REMD__URL"] = ""
        site.run(before_writes)


def test_federal_channels_need_no_exchange_api(tmp_path):
    async def scenario():
        site.add_document()
        assert await site.book()
        await site.until(lambda: site.registry.registered, 10 * MINUTE)
        for command in ("check", "sync", "migrate", "audit", "status"):
            code, response = await site.operate(command)
            assert code == 0, response
        view = (await site.signs()).overview
        assert view.systems[0].connection.state == "Federal route"
        assert [(channel.name, channel.works) for channel in view.channels] == [("REMD", True), ("FER", True)]

    with FailingSite.create(tmp_path, services=federal_only()) as site:
        site.serve(scenario)
        assert (site.gateways["gosuslugi"].requests, site.notifications) == ([], [])
