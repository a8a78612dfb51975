"""A clerk who is limited to one clinic gets no figure of another, on any page, file or route."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.auth import store as accounts
from medmost.dispatch import run
from medmost.domain.record import Side
from medmost.features.daily_work.clinics.schemas import ConnectClinics, DisconnectClinics
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.store.history.monthly_counts import month_of
from support.console.front_desk import CLINIC, OTHER_CLINIC, front_desk
from support.console.permissions import TABLE, address
from support.console.server import Client, ConsoleEnv, console_env
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.tasks import BAD_CODE, BAD_TIME, NORTH, SOUTH, hold

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    """Each clinic has its own task, and they share a third. The clerk is limited to `NORTH`."""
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
        await env.backend.database.write(lambda tx: accounts.set_organization(tx, "clerk", NORTH))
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
    for role, is_named in (("clerk", False), ("senior", True)):
        async with env.browser(role) as client:
            assert {path: SOUTH in await text(client, path) for path in paths} == dict.fromkeys(
                paths, is_named
            )


@pytest.mark.parametrize("asked", ["", SOUTH])
async def test_lists_and_files_count_the_own_clinic(env: ConsoleEnv, asked: str) -> None:
    async with env.browser("clerk") as client:
        tasks = (await client.request("GET", f"/api/v1/tasks?clinic={asked}"))[1]
        assert [task["count"] for task in tasks] == [1, 1]
        assert len((await client.request("GET", f"/api/v1/waiting?clinic={asked}"))[1]) == 2
        file = (await client.request("POST", "/api/v1/exports/waiting", {"clinic": asked}))[1]
        assert len(file.splitlines()) == 1 + 2
        export = {"clinic": asked, "patient": 1}  # only the list of consents has this filter
        assert (await client.request("POST", "/api/v1/exports/waiting", export))[1] == file


@pytest.mark.parametrize(("own", "count"), [("", 1), (CLINIC, 0)])
async def test_menu_counts_the_tasks_of_the_clerks_list(tmp_path: Path, own: str, count: int) -> None:
    async with front_desk(tmp_path) as desk:
        await desk.book(Side.GOSUSLUGI)
        await desk.expire_grace_period()
        desk.skip(7 * 86_400)
        await desk.limit("clerk", own)
        async with desk.server.browser("clerk") as client:
            (listed,) = re.findall(r"data-open-tasks>(\d+)<", await text(client, "/tasks"))
            assert (await client.request("GET", "/counts"))[1]["/tasks"] == int(listed) == count


async def test_monthly_totals_are_refused(env: ConsoleEnv) -> None:
    month = month_of(env.app.context.clock.now())
    paths = [f"/shift?month={month}", f"/shift?month={month}&format=csv", f"/api/v1/shift?month={month}"]
    for role, status in (("clerk", 403), ("senior", 200)):
        async with env.browser(role) as client:
            assert [(await client.request("GET", path))[0] for path in paths] == [status] * 3
            assert ('name="month"' in await text(client, "/shift")) == (status == 200)


async def test_every_route_keeps_another_clinics_patient_from_a_limited_clerk(tmp_path: Path) -> None:
    async with front_desk(tmp_path) as desk:
        for hour in (10, 11):
            await desk.book(Side.GOSUSLUGI, hour)
        await desk.expire_grace_period()
        reviewed, undecided = await desk.comparisons()
        await desk.record_verdict(reviewed, "emias")
        await desk.book(Side.GOSUSLUGI, 12)
        number = desk.env.emias.doc("policy", desk.env.emias.refs("policy")[0])["policyNumber"]
        ids = sorted({1, reviewed.id, undecided.id, reviewed.pair, undecided.pair})
        bodies = {
            "/api/v1/entries/names": {"pairs": ids},
            "/api/v1/entries/needed": {"policy_number": number},
            "/api/v1/entries/{id_:int}": {"verdict": "emias"},
            "/entries/{id_:int}": {"verdict": "emias"},
            "/api/v1/patients/search": {"text": number},
            "/api/v1/search": {"policy_number": number},
        }
        query = f"?clinic={CLINIC}&organization={CLINIC}&by=organization&values=true"

        async def disclosing_routes() -> set[str]:
            """Call every route, and return those that name the patient or list her clinic."""
            found = set()
            async with desk.server.browser("clerk") as client:
                for line in TABLE:
                    method, route = line["method"], line["route"]
                    is_own = line["records"] == "one's own"
                    if line["stranger"] == "yes" or is_own or route.startswith("/events"):
                        continue
                    paths = {address(route.replace("{sheet:str}", "corrections"), id_) for id_ in ids}
                    paths |= {path + query for path in paths if method == "GET"}
                    body = None if method == "GET" else bodies.get(route, {})
                    options = {"body" if route.startswith("/api/") else "data": body}
                    for path in sorted(paths):
                        status, page = await client.request(method, path, allow_redirects=False, **options)
                        assert (status == 403) == (line["clerk"] == "no"), f"{method} {path}: {status}"
                        assert status != 500, f"{method} {path}"
                        shown = page.decode(errors="replace") if isinstance(page, bytes) else str(page)
                        # A record's masked page names its clinic, and a page's links repeat its query.
                        is_list = route.startswith("/api/") and not re.search("search|pairs|patients", route)
                        if desk.last_name in shown or (is_list and CLINIC in shown):
                            found.add(route)
            return found - {"/mappings", "/api/v1/mappings"}  # the patient is made from their examples

        await desk.limit("clerk", OTHER_CLINIC)
        before = await desk.comparisons()
        assert await disclosing_routes() == set()
        assert await desk.comparisons() == before
        assert (await desk.server.operate("assignments.list"))[1] == []
        await desk.limit("clerk", CLINIC)
        assert await disclosing_routes() >= {"/entries", "/api/v1/entries/names", "/api/v1/entries/numbers"}
        assert await desk.comparisons() != before
        assert (await desk.server.operate("assignments.list"))[1] != []
