"""Authorization tests for every role on every route, including access to other users' records.

`who_may.csv` is the access matrix, with a row for each route and a column for each role. It is compared with
the application's routes, so a new route fails these tests until its access is defined for every role. The
`records` column specifies whose records a route can access.
"""

from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from litestar import Litestar

from medmost.auth.roles import Role
from medmost.domain.record import Side
from medmost.features.administration.exports import views as exports
from medmost.features.federal.documents.remd import callbacks
from medmost.store.controls import comparisons, trials
from medmost.store.controls.comparisons import EntryComparison
from medmost.store.controls.trials import Proposal
from medmost.store.transaction import Transaction
from medmost.systems.settings import FerSettings
from medmost.systems.soap.envelope import IncomingCall, SoapResponse
from medmost.web.ports import ConsolePorts
from support.console.permissions import TABLE, address, lines
from support.console.populated import PROPOSER
from support.console.server import Client, ConsoleEnv, console_env
from support.console.sign_in import BusyBackend, opened
from support.console.users import PASSWORD, csrf, sign_in

pytestmark = pytest.mark.slow

ROUTE_VARIANTS = {
    "/exports/{what:str}": [*exports.RIGHTS],
    "/api/v1/exports/{what:str}": [*exports.RIGHTS],
    "POST /api/v1/runs/{what:str}": ["audits", "plans", "migrations"],
}
"""Routes that require a different right for each value of `what`."""
SIGN_OUT_ROUTES = ("/sign-out", "/api/v1/session")
MISSING_PAIR_ID = 1_000_000
OWN_ORG = "1.2.643.5.1.13.13.12.2.77.1"
OTHER_ORG = "1.2.643.5.1.13.13.12.2.77.2"


class SoapBackend(BusyBackend):
    """A backend that also has the SOAP endpoints for КУ ФЭР and РЭМД, which authorize their own callers."""

    def ports(self) -> ConsolePorts:
        async def reject(_: IncomingCall) -> SoapResponse:
            return SoapResponse(500, "text/xml", b"")

        return replace(super().ports(), soap={FerSettings().path: reject, callbacks.PATH: reject})


def console_routes(app: Litestar) -> Iterator[tuple[str, str]]:
    """Yield the method and path of every console route."""
    for route in app.routes:
        for handler in getattr(route, "route_handlers", ()):
            for method in handler.http_methods - {"OPTIONS", "HEAD"}:
                variants = ROUTE_VARIANTS.get(route.path) or ROUTE_VARIANTS.get(f"{method} {route.path}")
                for name in variants or [""]:
                    yield method, route.path.replace("{what:str}", name) if name else route.path


async def test_access_matrix_covers_every_route_and_role(tmp_path: Path) -> None:
    async with opened(tmp_path, context=SoapBackend()) as console:
        routes = sorted(console_routes(console.app))
    assert routes == sorted((line["method"], line["route"]) for line in TABLE)
    for line in TABLE:
        assert {line[role] for role in ("stranger", *Role)} <= {"yes", "no"}, line


@pytest.mark.parametrize("role", ["stranger", *Role])
async def test_role_access_matches_matrix(tmp_path: Path, role: str) -> None:
    """Also check that no role can perform an action without the CSRF token."""
    async with opened(tmp_path, context=SoapBackend()) as console, console.browser() as client:
        headers: dict[str, str] = {}
        for line in sorted(TABLE, key=lambda line: line["route"] in SIGN_OUT_ROUTES):
            method = line["method"]
            path = address(line["route"])
            allowed = line[role] == "yes"
            body = {} if method != "GET" else None
            if role != "stranger" and (not headers or line["route"] in SIGN_OUT_ROUTES):
                assert await sign_in(client, role) == 303
                headers = {"X-CSRF-Token": await csrf(client)}
            if line["stranger"] == "yes":
                async with client.request(method, path, json=body, headers=headers) as response:
                    assert response.status != 403, f"{method} {path} is public"
                continue
            if method != "GET":
                async with client.request(method, path, json=body) as response:
                    assert response.status in (401, 403), f"{method} {path} without a CSRF token"
            async with client.request(
                method, path, json=body, headers=headers, allow_redirects=False
            ) as response:
                denied = response.status == (401 if role == "stranger" else 403)
                assert denied != allowed, f"{role} {method} {path}: {response.status}"
        if role == "stranger":
            assert set(console.operations) == {"status", "traffic"}, "the only public operations"


# ---------------------------------------------------------------- access to other users' records
@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def send_request(client: Client, method: str, path: str, **form: str) -> tuple[int, str]:
    """Send `form` as JSON to an API route, or as a form otherwise. Return the status and response text."""
    headers = {"X-CSRF-Token": client.csrf_token, "Accept": "application/json"}
    payload: dict[str, Any] = (
        {"json" if path.startswith("/api/") else "data": form} if method != "GET" else {}
    )
    async with client.session.request(
        method, path, headers=headers, allow_redirects=False, **payload
    ) as response:
        return response.status, await response.text()


async def test_clerk_accesses_only_own_organization(env: ConsoleEnv) -> None:
    now = env.backend.context.clock.now()

    def add_comparisons(tx: Transaction) -> dict[str, int]:
        """Add two comparisons per organization, one to review and one to correct.

        Return the IDs of the comparisons to review.
        """
        tx.execute("UPDATE account SET organization = ? WHERE name = 'clerk'", (OWN_ORG,))
        saved_ids = {
            (organization, verdict): comparisons.save(
                tx,
                EntryComparison(
                    kind="policy",
                    round=1,
                    pair=MISSING_PAIR_ID,
                    patient_index=bytes(16),
                    source=Side.EMIAS,
                    operation="update",
                    verdict=verdict,
                    fields=("phone",),
                    differing=("phone",),
                    opened_at=now,
                    due_at=now,
                    organization=organization,
                ),
            ).id
            for organization in (OWN_ORG, OTHER_ORG)
            for verdict in ("undecided", "gosuslugi")
        }
        return {organization: saved_ids[organization, "undecided"] for organization in (OWN_ORG, OTHER_ORG)}

    ids = await env.backend.database.write(add_comparisons)
    async with env.browser("clerk") as client:
        for line in sorted(lines("own organization's"), key=lambda line: "{id_:int}" in line["route"]):
            method = line["method"]
            route = line["route"]
            if "{id_:int}" in route:
                assert (await send_request(client, method, address(route, ids[OTHER_ORG]), verdict="emias"))[
                    0
                ] == 404, route
                assert (await send_request(client, method, address(route, ids[OWN_ORG]), verdict="emias"))[
                    0
                ] in (
                    200,
                    303,
                ), route
            else:
                status, text = await send_request(client, method, address(route))
                assert status == 200
                visible = [
                    organization
                    for organization, id_ in ids.items()
                    if organization in text or f"/entries/{id_}" in text
                ]
                assert visible == [OWN_ORG], f"{method} {route}"


@pytest.mark.parametrize("line", lines("proposed by others"), ids=lambda line: line["route"])
async def test_user_cannot_approve_own_proposal(env: ConsoleEnv, line: dict[str, str]) -> None:
    await env.create_conflicts(1)
    for proposer, take in (("senior", "gosuslugi"), (PROPOSER, "emias")):  # an equal proposal is a repeat
        if "bulk" in line["route"]:
            _, proposal = await env.operate(
                "bulk.propose", act="conflicts.resolve", take=take, actor=proposer
            )
            number = proposal["id"]
        else:
            number = 0
            stage_proposal = Proposal(kind="policy", stage="shadow", proposed_by=proposer, proposed_at=1.0)
            await env.backend.database.write(
                lambda tx, stage_proposal=stage_proposal: trials.propose(tx, stage_proposal)
            )
        async with env.browser("senior") as client:
            status, text = await send_request(client, line["method"], address(line["route"], number))
        assert ("-SAME" in text) == (proposer == "senior"), text
        assert (status == 403) == (proposer == "senior")


async def test_session_routes_affect_only_own_session(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as other_user:
        for line in lines("one's own"):
            if line["route"].startswith("/link/"):
                continue  # `test_citizen.py` tests the citizen's routes
            async with env.browser("senior") as client:
                _, text = await send_request(client, line["method"], line["route"], password=PASSWORD)
                assert "viewer" not in text
            assert (await send_request(other_user, "GET", "/api/v1/session"))[0] == 200, (
                f"ended by {line['route']}"
            )
