"""*Rollback* (docs/en/backup.md) on PostgreSQL with FER and REMD, to the source of the previous release."""

import os
import re
from contextlib import asynccontextmanager

import orjson
import pytest

from stand.http_browser import Visitor, new_session
from support.databases import recreate
from support.e2e.backup_page import follow, run_on
from support.e2e.hub_client import visits
from support.e2e.processes import Process, medmost, simulator_process, until, wait_until_ready
from support.e2e.production import FAST, PREVIOUS_RELEASE, TIMEOUT_SECONDS, released_source
from support.e2e.user_actions import ok

pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.timeout(900)]


async def test_citizen_cancels_after_a_rollback(tmp_path, tmp_path_factory, fresh_postgresql):
    backups = tmp_path_factory.mktemp("backups")
    old = released_source(PREVIOUS_RELEASE, tmp_path_factory.mktemp("released"))
    options = ["--hub", "--documents", "--few-faults"]
    async with (
        simulator_process(tmp_path, people=10, seed=7, arguments=options, variables=old) as systems,
        new_session() as session,
    ):

        async def previous(line, codes=(0,)):
            code, output = await run_on(systems, line, old)
            assert code in codes, f"{line}: {output}"
            return output

        async def as_json(line):
            return orjson.loads(await previous(f"{line} --json 2> /dev/null", codes=(0, 1)))

        @asynccontextmanager
        async def previous_service():
            environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **FAST, **old}
            service = Process("old", ["medmost.cli.main", "run"], tmp_path / "old.log", environ, alone=True)
            await service.start()
            try:
                await wait_until_ready(f"{systems.console}/health/live", service)
                yield
            finally:
                await service.stop()

        async def registered():
            return {row["id"] for row in (await as_json("medmost documents list --state registered"))["rows"]}

        async def is_idle():
            deliveries = (await as_json("medmost status"))["deliveries"]
            return not any(count for state, count in deliveries.items() if state != "dead")

        url = systems.environ["MEDMOST_STATE__URL"] = recreate(fresh_postgresql())
        adults = [person for person in await systems.citizens() if person["trusted"] and person["age"] >= 18]
        rows = "".join(f"{person['oid']},{person['policy_number']},на бумаге\n" for person in adults)
        (backups / "links.csv").write_text(f"oid,policy_number,consent\n{rows}")
        portal = Visitor(systems.urls["gosuslugi"], session)
        await portal.enter(next(person["login"] for person in adults if not person["planted"]))
        await previous("medmost key people")
        async with previous_service():
            await previous(f"medmost link import {backups}/links.csv")
            await previous("medmost sync", codes=(0, 1))
            visit, cancel_path = await book(systems, portal)
            await until(is_idle, "all deliveries", TIMEOUT_SECONDS)
            documents = await registered()
            assert documents
        await follow("Back up", "pg_dump", systems, backups)

        async with medmost(systems):
            await ok(systems, "journal", "verify")

        last_effect = await systems.last_effect("emias")
        recreate(url)
        await follow("Restore", "pg_restore", systems, backups, old)
        await previous("medmost sync", codes=(0, 1))
        assert await as_json("medmost safety-stops list") == []
        await previous("medmost audit")
        await previous("medmost journal verify")
        async with previous_service():
            await previous("medmost sync", codes=(0, 1))
            assert await as_json("medmost safety-stops list") == []
            assert await systems.effects("emias", last_effect, "medmost") == []
            await portal.send(await portal.open("/cabinet/health"), cancel_path)
            assert (await visits(systems))[visit]["status"] == "CANCELLED"
            assert await registered() == documents


async def book(systems, portal):
    """Book a slot on the portal. Return the visit's ID in EMIAS, and the path that cancels it."""
    before = await visits(systems)
    known_paths = (await portal.open("/cabinet/health")).links
    page = await portal.open("/cabinet/booking")
    for _step in ("clinic", "doctor"):
        page = await portal.open(next(link for link in page.links if link.startswith(f"{page.path}/")))
    await portal.send(page, page.path, starts=re.findall(r'name="starts" value="([^"]+)"', page.html)[-1])
    [visit] = set(await visits(systems)) - set(before)
    paths = (await portal.open("/cabinet/health")).links
    [cancel_path] = [path for path in paths if path.endswith("/cancel") and path not in known_paths]
    return visit, cancel_path
