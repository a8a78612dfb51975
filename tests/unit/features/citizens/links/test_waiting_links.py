"""Tests that consents imported during an EMIAS outage are linked or rejected after it ends."""

from pathlib import Path
from typing import Any

import pytest

from medmost.features.citizens.links.bulk_import_service import link_waiting
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow

KNOWN = "7756410834123459"
UNKNOWN = "7756410834123467"


def row(number: int, policy: str = KNOWN, born: str = "08.11.1979") -> dict[str, Any]:
    return {
        "oid": f"100000000{number}",
        "policy_number": policy,
        "birth_date": born,
        "consent": {"paper": f"№ {number}"},
        "line": number + 1,
    }


async def create_policy(env: ConsoleEnv) -> None:
    person = {
        "policyType": "3",
        "lastName": "Рыбова",
        "firstName": "Алёна",
        "birthDate": "1979-11-08",
        "sex": "F",
    }
    env.backend.emias.put("policy", person | {"policyNumber": KNOWN, "status": "ACTIVE"})
    await env.backend.synchronize()


async def states(env: ConsoleEnv) -> list[tuple[str, str | None]]:
    _, links = await env.operate("link.list")
    return [(entry["state"], (entry["refusal"] or {}).get("code")) for entry in links]


async def test_rows_are_decided_when_emias_recovers(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_policy(env)
        env.backend.emias.start_outage()
        rows = [row(1), row(2, UNKNOWN), row(3, born="09.11.1979"), row(4, "123")]
        code, response = await env.operate("link.import", rows=rows, wait=True, again=True)
        assert (code, response["linked"]) == (1, [])
        assert [(rejection["line"], rejection["code"]) for rejection in response["refused"]] == [
            (5, "MM-LINK-POLICY")
        ]
        assert [(entry["line"], entry["code"]) for entry in response["unchecked"]] == [
            (line, "MM-SYS-UNREACHABLE") for line in (2, 3, 4)
        ]
        await env.operate("link.import", rows=rows[:3], wait=True, again=True)  # the import is repeated
        assert await states(env) == 3 * [("waiting", None)]
        assert await link_waiting(env.app) == 0
        assert await states(env) == 3 * [("waiting", None)]
        env.backend.emias.end_outage()
        assert await link_waiting(env.app) == 1
        assert sorted(await states(env), key=str) == [
            ("active", None),
            ("refused", "MM-LINK-PERSON"),
            ("refused", "MM-LINK-PERSON"),
        ]
        _, response = await env.operate("link.import", rows=rows[:1], wait=True, again=True)
        assert (response["present"], response["unchecked"]) == (1, [])


async def test_dry_run_reports_unchecked_rows(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_policy(env)
        env.backend.emias.start_outage()
        code, response = await env.operate("link.import", rows=[row(1)], wait=True, dry_run=True)
        assert (code, response["would_link"], [entry["line"] for entry in response["unchecked"]]) == (
            0,
            0,
            [2],
        )
        assert await states(env) == []


async def test_revoked_consent_stops_waiting(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_policy(env)
        env.backend.emias.start_outage()
        await env.operate("link.import", rows=[row(1)], wait=True)
        (link,) = (await env.operate("link.list"))[1]
        _ = None
        await env.operate("link.revoke", id=link["id"])
        env.backend.emias.end_outage()
        assert await link_waiting(env.app) == 0
        assert await states(env) == [("revoked", None)]


async def test_import_without_wait_is_rejected_during_outage(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_policy(env)
        env.backend.emias.start_outage()
        code, response = await env.operate("link.import", rows=[row(1)])
        assert (code, [rejection["code"] for rejection in response["refused"]], "unchecked" in response) == (
            1,
            ["MM-SYS-UNREACHABLE"],
            False,
        )
        assert await states(env) == []


async def test_api_applies_a_withdrawal_that_an_older_row_does_not_undo(tmp_path: Path) -> None:
    paper = {"oid": "1000000001", "policy_number": KNOWN, "consent": {"paper": "№ 1"}}
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        await create_policy(env)
        rows = [paper, paper | {"consent": {"paper": "отозвано"}}]
        assert (await client.request("POST", "/api/v1/links", {"rows": rows}))[1]["linked"] == []
        for listed in rows:
            await client.request("POST", "/api/v1/links", {"rows": [listed]})
        assert await states(env) == [("suspended", None)]
