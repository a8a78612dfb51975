"""РЭМД, КУ ФЭР, ФЕРЗЛ and СМЭВ 3 work together through kills, and the audit finds nothing."""

from pathlib import Path

import aiohttp
import pytest
from benchmarks.scale.request_statuses import complete_requests

from medmost_demo.channel_activity import book_visit
from support.e2e.hub_client import everything_read, visits
from support.e2e.processes import (
    ALL_CHANNELS,
    link_all_citizens,
    medmost,
    simulator_process,
    try_operation,
    until,
)

pytestmark = pytest.mark.slow
SETTINGS = {
    "MEDMOST_SYSTEMS__GOSUSLUGI__REMD__PATIENCE": "3",
    "MEDMOST_SYSTEMS__GOSUSLUGI__REMD__SEARCH_DAYS": "1",
}


async def test_all_channels_survive_kills(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=30, seed=1, arguments=list(ALL_CHANNELS)) as systems:
        requests = (await systems.export("emias", "requests")).values()
        trusted = {person["policy_number"] for person in await systems.citizens() if person["trusted"]}
        applicants = {request["policyNumber"] for request in requests if request.get("statusId") == 2}
        linked = {*sorted(applicants & trusted)[:2], *sorted(trusted, key=lambda n: (-len(n), n))[:3]}
        await link_all_citizens(systems, trusted - linked)
        policies = [
            item
            for item in (await systems.export("emias", "policies")).values()
            if item.get("policyNumber") in linked - applicants
        ]
        visits_before = set(await visits(systems))

        async def documents() -> dict[str, int]:
            return (await try_operation(systems, "documents.list"))[1]["counts"]

        async def received(service: str, key: str) -> list:
            return (await systems.call("gosuslugi", "GET", f"/stand/{service}"))[key]

        async with medmost(systems, poll=(1, 1), **SETTINGS) as server:
            await until(documents, "the first document")
            await server.process.kill()
        async with medmost(systems, poll=(1, 1), **SETTINGS) as server:
            await until(lambda: everything_read(server), "everything read")
            async with aiohttp.ClientSession(systems.urls["gosuslugi"]) as portal:
                assert await book_visit(portal, policies[0]["policyNumber"])
            async with aiohttp.ClientSession(systems.urls["emias"]) as emias:
                completed = await complete_requests(emias, linked)
            await server.process.kill()

        async def statuses_are_sent() -> bool:
            return len(await received("smev3", "messages")) >= completed

        async def documents_are_registered() -> bool:
            return set(await documents()) == {"registered"}

        async def audit_is_clean() -> bool:
            code, report = await try_operation(systems, "audit")
            return (code, report["findings"]) == (0, [])

        async with medmost(systems, poll=(1, 1), **SETTINGS) as server:
            try:
                await until(statuses_are_sent, "the statuses in СМЭВ 3", 180)
                await until(lambda: received("ferzl", "asked"), "a query to ФЕРЗЛ", 180)
                await until(documents_are_registered, "every document in РЭМД", 180)
            except AssertionError as error:
                for operation in ("brakes.list", "documents.list", "pairs.list"):
                    error.add_note(f"{operation}: {(await try_operation(systems, operation))[1]}")
                error.add_note(server.process.tail())
                raise
            await until(audit_is_clean, "a clean audit", 90)
        assert completed > 0
        assert set(await received("ferzl", "asked")) <= linked
        assert [
            visit["status"] for ref, visit in (await visits(systems)).items() if ref not in visits_before
        ] == ["BOOKED"]
