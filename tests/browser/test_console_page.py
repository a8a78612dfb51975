"""The overview page in a browser: live updates, small screens, dark mode and language selection."""

import asyncio
import math
import re
import time
from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, has_no_overflow
from medmost.console.app import make_console
from medmost.domain.record import Side
from medmost.features.daily_work.status.schemas import Status
from medmost.operations.base import Attention
from medmost.operations.conditions import Conditions, Disruption
from medmost.operations.results import Coverage
from medmost.server.http import serve
from medmost.web.ports import ConsolePorts
from support.console.users import PASSWORD, auth_with_accounts
from support.status import status_with

pytestmark = MARKS
KINDS: dict[str, tuple[str, int, int, dict[str, int]]] = {
    "organization": ("full", 31, 31, {}),
    "schedule": ("full", 82, 82, {}),
    "slot": ("full", 1520, 1518, {"behind": 2}),
    "policy": ("full", 1000, 996, {"behind": 2, "conflict": 2}),
    "visit": ("roll-out:25", 1204, 1187, {"behind": 13, "refused": 3}),
    "result": ("full", 1012, 1011, {"invalid": 1}),
    "vaccination": ("shadow", 1190, 1102, {}),
    "request": ("double-entry", 498, 472, {}),
}


def kind_status(stage: str, pairs: int, in_sync: int, counts: dict[str, int]) -> dict[str, Any]:
    numbers = dict.fromkeys(("invalid", "ambiguous", "quarantined", "refused", "no_consent", "foreign"), 0)
    numbers |= {"behind": 0, "conflict": 0} | counts
    numbers["no_consent"] = pairs - in_sync - sum(counts.values())
    return {
        "stage": stage,
        "pairs": pairs,
        "level": in_sync,
        **numbers,
        "freshness_seconds": 4,
        "next_poll_seconds": 212,
    }


class StubBackend:
    """A stub of a running medmost that provides the data for the overview."""

    def __init__(self) -> None:
        connection = {"reachable": True, "breaker": "closed", "token_seconds": 3100, "calls_per_minute": 40}
        connection |= {"certificate_days": None, "last_ok": datetime.now(UTC).isoformat()}
        self.systems = {
            "gosuslugi": {**connection, "certificate_days": 340, "signer": "openssl-gost"},
            "emias": connection,
        }
        self.kinds = {name: kind_status(*numbers) for name, numbers in KINDS.items()}
        self.calls = 0
        self.attention: list[Attention] = []

    async def status(self) -> Status:
        self.calls += 1
        deliveries = {"due": 12, "in_flight": 4, "waiting": 0, "awaiting_answer": 1, "dead": 0}
        healthy = all(system["reachable"] for system in self.systems.values())
        return status_with(
            healthy=healthy,
            systems=self.systems,
            kinds=self.kinds,
            deliveries=deliveries,
            decided_conflicts=31,
            tasks={"open": 3, "waiting": 1, "waiting_citizens": 2},
            oldest_delivery_seconds=4,
        )

    async def hook(self, side: Side, headers: Mapping[str, str], body: bytes) -> int:
        return 204

    async def run(self, request):
        """Return the menu counters, no clinics, or one hour of synchronization traffic."""
        if request.operation == "counts":
            return {"conflicts": 2, "waiting": 4, "dead": 0, "brakes": 0}
        if request.operation == "clinics.activity":
            return []
        assert request.operation == "traffic", f"{request}: unexpected operation from the overview"
        now = int(time.time()) // 60 * 60
        waves = [math.sin(minute / 8) + math.sin(minute / 3) / 3 for minute in range(60)]
        gosuslugi: dict[str, Any] = {
            "carried": [round(60 + 18 * wave) for wave in waves],
            "most": [round(1 + wave / 4, 1) for wave in waves],
        }
        emias: dict[str, Any] = {
            "carried": [round(30 - 9 * wave) for wave in waves],
            "most": [round(0.6 - wave / 8, 1) for wave in waves],
        }
        for series in (gosuslugi, emias):
            series |= {"errors": [0] * 60, "backlog": [count // 8 for count in series["carried"]]}
        for minute in range(30, 38):  # EMIAS is down, and the backlog is sent when it returns
            emias["carried"][38] += emias["carried"][minute]
            emias["backlog"][minute] = emias["backlog"][minute - 1] + emias["carried"][minute]
            emias["carried"][minute] = 0
            emias["errors"][minute] = 4
            emias["most"][minute] = None
        for series in (gosuslugi, emias):
            series["whole"] = {name: sum(series[name]) for name in ("carried", "errors")} | {
                name: max(filter(None, series[name])) for name in ("most", "backlog")
            }
        steps = list(range(now - 3540, now + 1, 60))
        outages = [{"system": "emias", "since": steps[30], "until": steps[38]}]
        return {"step": 60, "at": steps, "gosuslugi": gosuslugi, "emias": emias, "outages": outages}

    async def conditions(self) -> Conditions:
        down = [name for name, system in self.systems.items() if not system["reachable"]]
        return Conditions([Disruption(what="outage", system=name, queued=13) for name in down])


class Screen:
    def __init__(
        self, backend: StubBackend, browser: MonitoredBrowser, url: str, stop: asyncio.Event, token: str
    ) -> None:
        self.backend = backend
        self.browser = browser
        self.url = url
        self.stop = stop
        self.token = token

    async def open(self, path: str = "/", **context: Any) -> Page:
        page = await self.browser.page(**context)
        await page.context.add_cookies([{"name": "medmost", "value": self.token, "url": self.url}])
        await page.goto(self.url + path)
        return page


@pytest_asyncio.fixture(loop_scope="session")
async def screen(browser: MonitoredBrowser, tmp_path: Path) -> AsyncIterator[Screen]:
    backend = StubBackend()
    browser.errors.clear()
    async with auth_with_accounts(tmp_path) as auth:
        token = await auth.sign_in("viewer", PASSWORD)
        assert token is not None
        ports = ConsolePorts(
            auth=auth,
            run=backend.run,
            status=backend.status,
            receive_webhook=backend.hook,
            metrics=lambda: b"",
            ready=list,
            conditions=backend.conditions,
            attention=lambda: backend.attention,
            coverage=lambda: Coverage(visible=3772, total=3789),
            support="Горячая линия: 8-800-000-00-00, круглосуточно\nПочта: support@example.ru",
        )
        stop = asyncio.Event()
        port = asyncio.get_running_loop().create_future()
        serving = asyncio.create_task(serve(make_console(ports), "127.0.0.1", 0, stop, bound=port.set_result))
        yield Screen(backend, browser, f"http://127.0.0.1:{await port}", stop, token)
        await browser.aclose()
        stop.set()
        await serving


async def test_page_updates_automatically(screen: Screen) -> None:
    page = await screen.open(viewport={"width": 1280, "height": 900})
    await expect(page.locator(".overview-header .pill")).to_have_text("Синхронизация работает, есть задачи")
    await expect(page.locator("[data-banner]")).to_have_count(0)
    wall = await screen.open("/wall")
    await expect(wall.locator("[data-chart][data-outages='1']")).to_have_count(4)
    await expect(wall.locator(".legend .outage")).to_be_visible()
    await expect(wall.locator("[data-chart=errors] .series-emias")).to_have_text("ЕМИАС 32")
    screen.backend.systems["emias"] = {
        **screen.backend.systems["emias"],
        "reachable": False,
        "breaker": "open",
    }
    screen.backend.systems["gosuslugi"]["signer"] = "ecdsa"
    screen.backend.kinds["policy"]["level"] = 1000
    await expect(wall.locator("[data-system=emias] h2 .pill")).to_have_text("Нет связи")
    await expect(page.locator("[data-health=unhealthy]")).to_be_visible()
    await expect(page.locator("[data-connection=emias] .pill")).to_have_text("Нет связи")
    await expect(page.locator("[data-kind=policy] .percent")).to_contain_text("100")
    await expect(page.locator("[data-chart=carried] canvas")).to_be_visible()
    await expect(wall.locator("[data-kind=policy] .percent")).to_contain_text("100")
    await expect(wall.locator("[data-system=gosuslugi] .warning")).to_contain_text("ECDSA")
    banner = page.locator("[data-banner=outage]")
    await expect(banner).to_contain_text("ЕМИАС: нет связи в очереди: 13")
    await expect(page).to_have_title(re.compile("^ЕМИАС: нет связи · "))
    await expect(page.locator("link[rel=icon]")).to_have_attribute("href", "/static/icon-bad.svg")
    assert screen.browser.errors == []


async def test_page_warns_when_it_is_stale(screen: Screen) -> None:
    page = await screen.open()
    await expect(page.locator("#stale")).to_be_hidden()
    screen.stop.set()
    await expect(page.locator("#stale")).to_be_visible()


async def test_page_fits_every_screen(screen: Screen) -> None:
    page = await screen.open("/wall", viewport={"width": 360, "height": 800})
    await expect(page.locator("[data-kind]")).to_have_count(8)
    for width in (360, 768, 1280):
        await page.set_viewport_size({"width": width, "height": 800})
        assert await has_no_overflow(page), width


async def test_page_is_readable_in_dark_mode(screen: Screen) -> None:
    page = await screen.open(color_scheme="dark", viewport={"width": 1280, "height": 900})
    colors = await page.evaluate(
        "[getComputedStyle(document.body).backgroundColor, getComputedStyle(document.body).color]"
    )
    assert colors == ["rgb(15, 20, 26)", "rgb(227, 232, 239)"]


async def test_language_is_switched_by_a_link(screen: Screen) -> None:
    page = await screen.open("/wall")
    await page.get_by_role("link", name="English").click()
    await expect(page.locator(".overview-header .pill")).to_have_text("Running, action needed")
    calls_before = screen.backend.calls
    await expect(page.locator("[data-kind=visit] th")).to_contain_text("Visits")
    screen.backend.kinds["visit"]["pairs"] = 7777
    await expect(page.locator("[data-kind=visit]")).to_contain_text("7,777")
    await expect(page.locator("[data-kind=visit] th")).to_contain_text("Visits")
    assert screen.backend.calls > calls_before
