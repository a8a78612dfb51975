"""Every role at every route, with one's own record and somebody else's.

`who_may.csv` says who may what: a line a route, a cell a role. The routes themselves say which lines there
have to be, so that a new one fails here until somebody has decided about each role. `records` names whose
records a route reaches.
"""

from __future__ import annotations

import csv
import re
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from litestar import Litestar

from e2e.security.test_console_sign_in import Idle, opened
from medmost.auth.roles import Role
from medmost.domain.record import Side
from medmost.features.documents.remd import callbacks
from medmost.features.exports import views as exports
from medmost.store.controls import comparisons, trials
from medmost.store.controls.comparisons import Comparison
from medmost.store.controls.trials import Proposal
from medmost.store.transaction import Transaction
from medmost.systems.settings import FerSettings
from medmost.systems.soap.envelope import HttpAnswer, IncomingCall
from medmost.web.ports import ConsolePorts
from support.console.populated import SOMEBODY
from support.console.server import Client, Office, office
from support.console.users import PASSWORD, csrf, sign_in

TABLE = [*csv.DictReader((Path(__file__).parent / "who_may.csv").read_text(encoding="utf-8").splitlines())]
LISTS = {"/exports/{what:str}": [*exports.RIGHTS], "/api/v1/exports/{what:str}": [*exports.RIGHTS],
         "POST /api/v1/runs/{what:str}": ["audits", "plans", "migrations"]}  # fmt: skip
"""Routes with a right for each of their lists."""
WORDS = {"kind": "policy", "side": "emias", "place": "poll", "act": "retry", "what": "audit",
         "sheet": "conflicts",
    "name": "recovery",
         "of": "conflicts", "code": "MM-CONFLICT", "path": "elsewhere",
         "file_path": "console.css"}  # fmt: skip
ENDS_A_SESSION = ("/sign-out", "/api/v1/session")
NO_PAIR = 1_000_000
OWN, OTHER = "1.2.643.5.1.13.13.12.2.77.1", "1.2.643.5.1.13.13.12.2.77.2"


class Doors(Idle):
    """Also the doors at which КУ ФЭР and РЭМД call: each of them decides by itself whom it answers."""

    def ports(self) -> ConsolePorts:
        async def refuse(_: IncomingCall) -> HttpAnswer:
            return HttpAnswer(500, "text/xml", b"")

        return replace(super().ports(), soap={FerSettings().path: refuse, callbacks.PATH: refuse})


def routes_of(app: Litestar) -> Iterator[tuple[str, str]]:
    """Method and route of everything that the console answers."""
    for route in app.routes:
        for handler in getattr(route, "route_handlers", ()):
            for method in handler.http_methods - {"OPTIONS", "HEAD"}:
                lists = LISTS.get(route.path) or LISTS.get(f"{method} {route.path}")
                for name in lists or [""]:
                    yield method, route.path.replace("{what:str}", name) if name else route.path


def address(route: str, number: int = 1) -> str:
    """An address of a route; parameters that are numbers get `number`."""
    text = re.sub(r"\{[a-z_]+:int\}", str(number), route)
    return re.sub(r"\{([a-z_]+):(str|path)\}", lambda found: WORDS[found[1]], text)


def lines(records: str) -> list[dict[str, str]]:
    found = [line for line in TABLE if line["records"] == records]
    assert found, f"no route reaches {records}"
    return found


async def test_every_route_has_a_line_for_each_role(tmp_path: Path) -> None:
    async with opened(tmp_path, context=Doors()) as door:
        there = sorted(routes_of(door.app))
    assert there == sorted((line["method"], line["route"]) for line in TABLE)
    for line in TABLE:
        assert {line[role] for role in ("stranger", *Role)} <= {"yes", "no"}, line


@pytest.mark.parametrize("role", ["stranger", *Role])
async def test_each_role_gets_what_is_its_own(tmp_path: Path, role: str) -> None:
    """A session without the mark of its page may do nothing, whoever it is."""
    async with opened(tmp_path, context=Doors()) as door, door.browser() as client:
        headers: dict[str, str] = {}
        for line in sorted(TABLE, key=lambda line: line["route"] in ENDS_A_SESSION):
            method, path, may = line["method"], address(line["route"]), line[role] == "yes"
            body = {} if method != "GET" else None
            if role != "stranger" and (not headers or line["route"] in ENDS_A_SESSION):
                assert await sign_in(client, role) == 303
                headers = {"X-CSRF-Token": await csrf(client)}
            if line["stranger"] == "yes":
                async with client.request(method, path, json=body, headers=headers) as answer:
                    assert answer.status != 403, f"{method} {path} is open to everybody"
                continue
            if method != "GET":
                async with client.request(method, path, json=body) as answer:
                    assert answer.status in (401, 403), f"{method} {path} without the mark of the session"
            async with client.request(
                method, path, json=body, headers=headers, allow_redirects=False
            ) as answer:
                refused = answer.status == (401 if role == "stranger" else 403)
                assert refused != may, f"{role} {method} {path}: {answer.status}"
        if role == "stranger":
            assert set(door.asked) == {"traffic"}, "the one operation that is open to everybody"


# ---------------------------------------------------------------- one's own record, and somebody else's
@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


async def answer(client: Client, method: str, path: str, **form: str) -> tuple[int, str]:
    """Status and text of an answer to a page's form or a program's body, whichever the route wants."""
    headers = {"X-CSRF-Token": client.mark, "Accept": "application/json"}
    sent: dict[str, Any] = {"json" if path.startswith("/api/") else "data": form} if method != "GET" else {}
    async with client.session.request(
        method, path, headers=headers, allow_redirects=False, **sent
    ) as response:
        return response.status, await response.text()


async def test_a_clerk_meets_the_own_organization_only(here: Office) -> None:
    now = here.town.context.clock.now()

    def enter(tx: Transaction) -> dict[str, int]:
        """Gives each organization a comparison to judge and one to correct; the ids of the former."""
        tx.execute("UPDATE account SET organization = ? WHERE name = 'clerk'", (OWN,))
        entered = {
            (organization, verdict): comparisons.save(tx, Comparison(
                kind="policy", round=1, pair=NO_PAIR, source=Side.EMIAS, operation="update", verdict=verdict,
                fields=("phone",), differing=("phone",), opened_at=now, due_at=now, organization=organization,
            )).id
            for organization in (OWN, OTHER) for verdict in ("undecided", "gosuslugi")
        }  # fmt: skip
        return {organization: entered[organization, "undecided"] for organization in (OWN, OTHER)}

    ids = await here.town.database.write(enter)
    async with here.browser("clerk") as client:
        for line in sorted(lines("own organization's"), key=lambda line: "{id_:int}" in line["route"]):
            method, route = line["method"], line["route"]
            if "{id_:int}" in route:
                assert (await answer(client, method, address(route, ids[OTHER]), verdict="emias"))[
                    0
                ] == 404, route
                assert (await answer(client, method, address(route, ids[OWN]), verdict="emias"))[0] in (
                    200,
                    303,
                ), route
            else:
                status, text = await answer(client, method, address(route))
                assert status == 200
                shown = [whose for whose, id_ in ids.items() if whose in text or f"/entries/{id_}" in text]
                assert shown == [OWN], f"{method} {route}"


@pytest.mark.parametrize("line", lines("proposed by others"), ids=lambda line: line["route"])
async def test_nobody_approves_an_own_proposal(here: Office, line: dict[str, str]) -> None:
    await here.disagree(1)
    for proposer in ("senior", SOMEBODY):
        if "bulk" in line["route"]:
            _, proposal = await here.does(
                "bulk.propose", act="conflicts.resolve", take="emias", actor=proposer
            )
            number = proposal["id"]
        else:
            number, wish = 0, Proposal(kind="policy", stage="shadow", proposed_by=proposer, proposed_at=1.0)
            await here.town.database.write(lambda tx, wish=wish: trials.propose(tx, wish))
        async with here.browser("senior") as client:
            status, text = await answer(client, line["method"], address(line["route"], number))
        assert ("-SAME" in text) == (proposer == "senior"), text
        assert (status == 403) == (proposer == "senior")


async def test_a_session_tells_of_itself_and_ends_itself(here: Office) -> None:
    async with here.browser("viewer") as neighbour:
        for line in lines("one's own"):
            if line["route"].startswith("/link/"):
                continue  # citizens: e2e/links/test_citizen.py
            async with here.browser("senior") as client:
                _, text = await answer(client, line["method"], line["route"], password=PASSWORD)
                assert "viewer" not in text
            assert (await answer(neighbour, "GET", "/api/v1/session"))[0] == 200, f"ended by {line['route']}"
