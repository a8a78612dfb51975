"""A user who is limited to one clinic gets no figure of another, on any page, file or route."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.auth import store as accounts
from medmost.dispatch import run
from medmost.features.daily_work.clinics.schemas import ConnectClinics, DisconnectClinics
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.store.history.monthly_counts import month_of
from support.console.server import Client, ConsoleEnv, console_env
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.tasks import BAD_CODE, BAD_TIME, NORTH, SOUTH, hold

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    """Each clinic has its own task, and they share a third. The operator is limited to `NORTH`."""
    async with console_env(tmp_path) as env:
        clinic = Clinic(env.backend, ManualClock())
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        for number, (oid, error) in enumerate(
            [(NORTH, BAD_TIME), (NORTH, BAD_CODE), (SOUTH, BAD_TIME), (SOUTH, BAD_CODE), (SOUTH, BAD_CODE)]
        ):
            await hold(clinic, f"result-{number}", oid, error)
        await run(env.app, DisconnectClinics([SOUTH], "visit"))
        await run(env.app, ConnectClinics([SOUTH], "visit"))
        await env.backend.database.write(lambda tx: accounts.set_organization(tx, "operator", NORTH))
        yield env


async def text(client: Client, path: str) -> str:
    async with client.session.get(path, headers={"Accept": "text/html"}) as response:
        assert response.status == 200, path
        return await response.text()


async def test_no_page_or_route_names_the_other_clinic(env: ConsoleEnv) -> None:
    (shared,) = (task.id for task in await run(env.app, ListTasks()) if task.count == 3)
    paths = ["/tasks", f"/tasks/{shared}", "/clinics", "/api/v1/clinics", f"/api/v1/tasks/{shared}"]
    paths += [f"/tasks?clinic={SOUTH}", f"/print/waiting?clinic={SOUTH}"]
    paths += [f"/api/v1/clinics/{name}" for name in ("activity", "connections", "proposals")]
    for role, is_named in (("operator", False), ("senior", True)):
        async with env.browser(role) as client:
            assert {path: SOUTH in await text(client, path) for path in paths} == dict.fromkeys(
                paths, is_named
            )


@pytest.mark.parametrize("asked", ["", SOUTH])
async def test_lists_files_and_the_menu_count_the_own_clinic(env: ConsoleEnv, asked: str) -> None:
    async with env.browser("operator") as client:
        tasks = (await client.request("GET", f"/api/v1/tasks?clinic={asked}"))[1]
        assert [task["count"] for task in tasks] == [1, 1]
        assert len((await client.request("GET", f"/api/v1/waiting?clinic={asked}"))[1]) == 2
        file = (await client.request("POST", "/api/v1/exports/waiting", {"clinic": asked}))[1]
        assert len(file.splitlines()) == 1 + 2
        (listed,) = re.findall(r"data-open-tasks>(\d+)<", await text(client, "/tasks"))
        assert (await client.request("GET", "/counts"))[1]["/tasks"] == int(listed) > 0


async def test_monthly_totals_are_refused(env: ConsoleEnv) -> None:
    month = month_of(env.app.context.clock.now())
    paths = [f"/shift?month={month}", f"/shift?month={month}&format=csv", f"/api/v1/shift?month={month}"]
    for role, status in (("operator", 403), ("senior", 200)):
        async with env.browser(role) as client:
            assert [(await client.request("GET", path))[0] for path in paths] == [status] * 3
            assert ('name="month"' in await text(client, "/shift")) == (status == 200)


async def test_consent_of_one_patient_is_found_whatever_their_clinic(env: ConsoleEnv) -> None:
    await env.backend.database.write(lambda tx: accounts.set_organization(tx, "link-officer", NORTH))
    async with env.browser("link-officer") as client:
        assert (await client.request("GET", "/api/v1/links"))[1] == []
        assert len((await client.request("GET", "/api/v1/links?patient=1"))[1]) == 1
