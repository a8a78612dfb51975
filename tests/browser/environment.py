"""A console, a running simulator and user accounts, with one medmost and one browser for a test module."""

import sqlite3
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from playwright.async_api import Page, expect

from browser.chromium import MonitoredBrowser
from support.e2e.processes import (
    Body,
    MedmostService,
    Systems,
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.user_actions import wait_for_initial_sync, wait_for_webhooks

PASSWORD = "Stand-pult-1"
USERS = {"anna": "operator", "boris": "operator", "vera": "senior", "zoya": "clerk"}
WITHIN = 60.0  # seconds, allowing for a busy machine; the target is 2
WIDE = {"viewport": {"width": 1280, "height": 900}}
THREE_DAYS = 73 * 3600


@dataclass
class BrowserEnv:
    """The simulator, medmost and the browser, with helpers that create conflicts and failed deliveries."""

    systems: Systems
    running: MedmostService
    browser: MonitoredBrowser
    linked: list[Body]

    def pop_errors(self) -> list[str]:
        """Return and clear the errors that the browser has reported."""
        errors = list(self.browser.errors)
        self.browser.errors.clear()
        return errors

    async def sign_in(self, username: str, path: str = "/", **context: Any) -> Page:
        """Sign in through the API, and open a page with that session."""
        credentials = {"name": username, "password": PASSWORD}
        async with self.running.session.post(
            f"{self.running.url}/api/v1/session", json=credentials
        ) as response:
            token = (await response.json())["token"]
        page = await self.browser.page(**(context or WIDE))
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.running.url}])
        await page.goto(self.running.url + path)
        await expect(page.locator(".current-user")).to_contain_text(username)
        return page

    @staticmethod
    async def open_page(page: Page, name: str) -> None:
        """Open a page by its name in the menu."""
        await page.locator("#menu").get_by_role("link", name=name).click()

    async def open_task(self, page: Page, title: str) -> None:
        """Open a task by a part of its title."""
        await self.open_page(page, "Задачи")
        await page.locator("[data-task]").get_by_role("link", name=title).click()

    async def policy(self, system: str, number: str) -> Body:
        name = {"emias": "policyNumber", "gosuslugi": "Номер полиса"}[system]
        policies = await self.systems.export(system, "policies")
        return next(policy for policy in policies.values() if policy.get(name) == number)

    async def change(self, system: str, number: str, **fields: Any) -> None:
        """Edit a policy as a user of that system would."""
        record = await self.policy(system, number)
        await self.systems.change(system, "policies", str(record["id"]), **fields)

    async def create_conflict(self, citizen: Body, gosuslugi: str, emias: str) -> int:
        """Give a citizen a different last name in each system, and return the new conflict's ID."""
        number = str(citizen["policy_number"])
        known = {row["id"] for row in await self.open_conflicts()}
        await run_operation(self.systems, "pause", kind="policy", paused=True)
        await self.change("gosuslugi", number, Фамилия=gosuslugi)
        await self.change("emias", number, lastName=emias)

        async def new_conflict() -> int | None:
            new_ids = [row["id"] for row in await self.open_conflicts() if row["id"] not in known]
            return new_ids[0] if new_ids else None

        conflict_id = await until(new_conflict, "an open conflict", WITHIN)
        await run_operation(self.systems, "pause", kind="policy", paused=False)
        return int(conflict_id)

    async def open_conflicts(self) -> list[Body]:
        _, rows = await try_operation(self.systems, "conflicts.list", state="open")
        return [row for row in rows if row["field"] == "last_name"]

    async def names(self, number: str) -> tuple[str, str]:
        gosuslugi = await self.policy("gosuslugi", number)
        emias = await self.policy("emias", number)
        return str(gosuslugi["Фамилия"]), str(emias["lastName"])

    async def failed_deliveries(self, citizens: list[Body]) -> list[str]:
        """Create a failed delivery for each citizen and return their IDs.

        Each citizen's email address changes in EMIAS, and the delivery to Gosuslugi appears to have failed
        for three days.
        """
        await run_operation(self.systems, "pause", kind="policy", paused=True)
        for number, citizen in enumerate(citizens):
            await self.change("emias", str(citizen["policy_number"]), email=f"new{number}@example.ru")

        async def all_due() -> bool:
            return bool((await self.running.status())["deliveries"]["due"] == len(citizens))

        await until(all_due, "changes to deliver", WITHIN)
        with closing(sqlite3.connect(self.systems.folder / "state.db", timeout=10)) as state, state:
            state.execute("UPDATE delivery SET first_at = first_at - ?", (THREE_DAYS,))
        busy = {"effect": "status", "code": 429, "retry_after": 3}  # until the attempt gives up
        base_path = "/api/exchange/v1/policies/"  # the writes are sent in one batch or separately
        calls = ({"method": "POST", "path": f"{base_path}batch"}, {"method": "PUT", "path": f"{base_path}*"})
        await self.systems.faults("gosuslugi", *(busy | call for call in calls))
        await run_operation(self.systems, "pause", kind="policy", paused=False)

        async def failed_ids() -> list[str] | None:
            _, rows = await try_operation(self.systems, "dead.list")
            return [str(row["id"]) for row in rows] if len(rows) == len(citizens) else None

        async def is_next_attempt_postponed() -> bool:
            """A failed update is still retried, and would succeed before the operator acts."""
            with closing(sqlite3.connect(self.systems.folder / "state.db", timeout=10)) as state, state:
                query = "UPDATE delivery SET not_before = ? WHERE state = 'waiting'"
                return state.execute(query, (time.time() + 600,)).rowcount == len(citizens)

        ids = await until(failed_ids, "dead deliveries", WITHIN)
        await until(is_next_attempt_postponed, "the end of the current attempts", WITHIN)
        await self.systems.faults("gosuslugi")
        return ids


@asynccontextmanager
async def browser_env(folder: Path, browser: MonitoredBrowser, *, seed: int) -> AsyncIterator[BrowserEnv]:
    async with simulator_process(folder, people=30, seed=seed) as systems:
        linked = [citizen for citizen in await link_all_citizens(systems) if not citizen["planted"]]
        settings = {"MEDMOST_GATE__GRACE": "1"}
        async with medmost(systems, poll=(3600, 3600), **settings) as service:
            await wait_for_initial_sync(service)
            await wait_for_webhooks(systems)
            for name, role in USERS.items():
                await run_operation(
                    systems,
                    "user.add",
                    name=name,
                    role=role,
                    password=PASSWORD,
                    organization="all",
                    actor="test",
                )
            yield BrowserEnv(systems, service, browser, linked)
