"""A console beside a real stand, and people who sit at it:
one medmost and one browser for a whole file of tests.
"""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from playwright.async_api import Page, expect

from browser.watched import Watched, chromium
from support.e2e.acting import settled, webhooks_arrive
from support.e2e.processes import Body, Running, Systems, answered, ask, link_everyone, medmost, stand, until

PASSWORD = "Stand-pult-1"
PEOPLE = {
    "anna": "operator", "boris": "operator", "vera": "senior", "gleb": "admin", "dina": "auditor",
    "zoya": "clerk",
    "lena": "link-officer",
}  # fmt: skip
WITHIN = 60.0  # seconds on a busy machine; the promise is 2
WIDE = {"viewport": {"width": 1280, "height": 900}}
THREE_DAYS = 73 * 3600


@dataclass
class Desk:
    systems: Systems
    running: Running
    watched: Watched
    linked: list[Body]

    def complaints(self) -> list[str]:
        """What browsers complained of since the last time."""
        found = list(self.watched.complaints)
        self.watched.complaints.clear()
        return found

    async def sits(self, who: str, **context: Any) -> Page:
        """A window in which somebody has signed in, by the page."""
        page = await self.watched.page(**(context or WIDE))
        page.set_default_timeout(WITHIN * 1000)
        await page.goto(f"{self.running.url}/sign-in")
        await page.get_by_label("Имя").fill(who)
        await page.get_by_label("Пароль").fill(PASSWORD)
        await page.get_by_role("button", name="Войти").click()
        await expect(page.locator(".me")).to_contain_text(who)
        return page

    @staticmethod
    async def opens(page: Page, name: str) -> None:
        """A page by its name in the menu."""
        await page.locator("#menu").get_by_role("link", name=name).click()

    async def policy(self, system: str, number: str) -> Body:
        name = {"emias": "policyNumber", "gosuslugi": "Номер полиса"}[system]
        found = await self.systems.export(system, "policies")
        return next(one for one in found.values() if one.get(name) == number)

    async def change(self, system: str, number: str, **fields: Any) -> None:
        """A person changes a policy at that system's own screen."""
        record = await self.policy(system, number)
        await self.systems.change(system, "policies", str(record["id"]), **fields)

    async def dispute(self, citizen: Body, gosuslugi: str, emias: str) -> int:
        """Both systems give one citizen another family name, each its own; the open conflict's id."""
        number = str(citizen["policy_number"])
        known = {row["id"] for row in await self.open_ones()}
        await ask(self.systems, "pause", kind="policy", paused=True)
        await self.change("gosuslugi", number, Фамилия=gosuslugi)
        await self.change("emias", number, lastName=emias)

        async def asked() -> int | None:
            fresh = [row["id"] for row in await self.open_ones() if row["id"] not in known]
            return fresh[0] if fresh else None

        found = await until(asked, "an open conflict", WITHIN)
        await ask(self.systems, "pause", kind="policy", paused=False)
        return int(found)

    async def open_ones(self) -> list[Body]:
        _, told = await answered(self.systems, "conflicts.list", state="open")
        return [row for row in told if row["field"] == "last_name"]

    async def names(self, number: str) -> tuple[str, str]:
        here, there = await self.policy("gosuslugi", number), await self.policy("emias", number)
        return str(here["Фамилия"]), str(there["lastName"])

    async def dead_letters(self, citizens: list[Body]) -> list[str]:
        """Each citizen's address changes at EMIAS,
        and for three days Gosuslugi does not take it; their ids.
        """
        await ask(self.systems, "pause", kind="policy", paused=True)
        for number, citizen in enumerate(citizens):
            await self.change("emias", str(citizen["policy_number"]), email=f"new{number}@example.ru")

        async def owed() -> bool:
            return bool((await self.running.status())["deliveries"]["due"] == len(citizens))

        await until(owed, "changes to deliver", WITHIN)
        with closing(sqlite3.connect(self.systems.folder / "state.db", timeout=10)) as state, state:
            state.execute("UPDATE delivery SET first_at = first_at - ?", (THREE_DAYS,))
        busy = {"effect": "status", "code": 429, "retry_after": 1, "count": len(citizens)}
        at = "/api/exchange/v1/policies/"  # both leave in one call, or each in its own
        calls = ({"method": "POST", "path": f"{at}batch"}, {"method": "PUT", "path": f"{at}*"})
        await self.systems.faults("gosuslugi", *(busy | call for call in calls))
        await ask(self.systems, "pause", kind="policy", paused=False)

        async def given_up() -> list[str] | None:
            _, rows = await answered(self.systems, "dead.list")
            return [str(row["id"]) for row in rows] if len(rows) == len(citizens) else None

        found = await until(given_up, "dead deliveries", WITHIN)
        await self.systems.faults("gosuslugi")
        return found


@asynccontextmanager
async def a_desk(folder: Path, *, seed: int) -> AsyncIterator[Desk]:
    expect.set_options(timeout=WITHIN * 1000)
    async with stand(folder, people=30, seed=seed) as systems:
        linked = [one for one in await link_everyone(systems) if not one["planted"]]
        short = {"MEDMOST_GATE__GRACE": "1"}
        async with medmost(systems, poll=(3600, 3600), **short) as running, chromium() as watched:
            await settled(running)
            await webhooks_arrive(systems)
            for name, role in PEOPLE.items():
                await ask(systems, "user.add", name=name, role=role, password=PASSWORD, actor="test")
            yield Desk(systems, running, watched, linked)
