"""Tests for paginated link lists, temporary certificates and erasure in the console."""

from __future__ import annotations

from datetime import date
from pathlib import Path
from typing import Any

import pytest

from medmost.features.links import api as links_api
from medmost.features.links.create import LinkRequest, open_link
from support.console.server import Office, office, policy

COUNT = 120
TEMPORARY = "012345678"


async def _link_many(here: Office) -> None:
    def add(tx: Any) -> None:
        for number in range(COUNT):
            request = LinkRequest(
                account=f"{5000 + number}",
                policy_number=f"77{number:014}",
                consent={"text": "на бумаге"},
                consent_hash="",
            )
            open_link(tx, here.app.context, request)

    await here.app.database.write(add)


async def test_api_returns_all_links_or_one_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with office(tmp_path) as env, env.browser("link-officer") as client:
        assert (await client.ask("GET", "/api/v1/links"))[1] == []
        await _link_many(env)
        rows, after = [], 0
        while page := (await client.ask("GET", f"/api/v1/links?after={after}"))[1]:
            assert len(page) <= 50
            rows, after = rows + page, page[-1]["id"]
        assert len({row["id"] for row in rows}) == COUNT
        assert (await client.ask("GET", "/api/v1/links?limit=7"))[1] == rows[:7]
        assert (await client.ask("GET", "/api/v1/links?after=5&limit=7"))[1] == rows[5:12]
        assert (await client.ask("GET", "/api/v1/links?limit=0"))[0] == 400
        assert (await env.does("link.list"))[1] == rows
        # Read in one batch, in several batches, and in batches that divide the list exactly.
        for part in (500, 50, COUNT, COUNT // 2):
            monkeypatch.setattr(links_api, "_PART", part)
            assert await client.ask("GET", "/api/v1/links") == (200, rows)


async def test_console_paginates_links(tmp_path: Path) -> None:
    async with office(tmp_path) as env, env.browser("link-officer") as client:
        await _link_many(env)
        inserted, address = 0, "/links"
        for size in (50, 50, 20):
            text = (await client.ask("GET", address))[1].decode()
            assert text.count("data-link=") == size
            inserted += size
            address = f"/links?after={inserted}"
            assert (f'href="?after={inserted}"' in text) == (size == 50)
        _, file = await client.ask("POST", "/api/v1/exports/links", {})
        assert len(file.decode().splitlines()) == COUNT + 1


@pytest.mark.parametrize("way", ["form", "api", "list"])
async def test_a_temporary_certificate_is_linked(tmp_path: Path, way: str) -> None:
    async with office(tmp_path) as env, env.browser("link-officer") as client:
        own = {"policyNumber": TEMPORARY, "policyType": "2", "lastName": "Рыбова", "firstName": "Алёна"}
        env.town.emias.put("policy", own | {"birthDate": "1979-11-08", "sex": "F", "status": "ACTIVE"})
        await env.town.settles()
        row = {
            "oid": "1000000001",
            "policy_number": TEMPORARY,
            "birth_date": date(1979, 11, 8).strftime("%d.%m.%Y"),
        }
        if way == "form":
            form = row | {"paper": "№ 1", "_csrf": client.mark}
            async with client.session.post(
                "/links", data=form, headers={"X-CSRF-Token": client.mark}
            ) as response:
                assert response.status == 200
        elif way == "api":
            status, response = await client.ask(
                "POST", "/api/v1/links", {"rows": [row | {"consent": {"paper": "№ 1"}}]}
            )
            assert (status, response["refused"]) == (200, [])
        else:
            _, told = await env.does("link.import", rows=[row | {"consent": {"text": "на бумаге"}}])
            assert told["refused"] == []
        ((link,), found) = (
            (await env.does("link.list"))[1],
            (await env.does("pairs.find", policy_number=TEMPORARY))[1],
        )
        assert link["policy_number"] == "*****5678"
        assert [one["kind"] for one in found] == ["policy"]


async def test_officer_erases_patient_and_gets_certificate(tmp_path: Path) -> None:
    async with office(tmp_path) as env, env.browser("link-officer") as client:
        for number in (1, 2):
            env.town.emias.put("policy", policy(number))
        await env.town.settles()

        async def erase(number: str) -> tuple[int, str]:
            form = {"policy_number": number, "reason": "Требование от 23.12", "sure": "yes"}
            headers = {"X-CSRF-Token": client.mark}
            async with client.session.post("/links/erase", data=form, headers=headers) as response:
                return response.status, await response.text()

        number = str(policy(1)["policyNumber"])
        async with client.session.get("/links/erase") as form:
            assert "Уничтожить данные пациента" in await form.text()
        status, page = await erase("7799999999999999")
        assert (status, "MM-ERASE-NOBODY" in page) == (400, True)
        status, page = await erase(f"{number[:4]} {number[4:]}")
        assert status == 200
        assert all(
            word in page for word in (number, "Рыбова", "Требование от 23.12", "person.erase", "link-officer")
        )
        (file,) = (tmp_path / "acts").iterdir()
        assert (file.stat().st_mode & 0o777, file.parent.stat().st_mode & 0o777) == (0o600, 0o700)
        async with client.session.get(f"/links/acts/{file.stem}") as act:
            assert await act.read() == file.read_bytes()
            assert "attachment" in act.headers["Content-Disposition"]
        for other in ("20261223-none", "..%2Fmedmost", "%2Fetc%2Fpasswd", "%00"):
            async with client.session.get(f"/links/acts/{other}") as act:
                assert act.status in (400, 404, 409), other
        status, problem = await client.ask("GET", "/api/v1/links/acts/20261223-none")
        assert (status, str(tmp_path) in str(problem)) == (404, False)
        assert (await env.does("pairs.find", policy_number=number))[1] == []
        assert len((await env.does("pairs.find", policy_number=str(policy(2)["policyNumber"])))[1]) == 1
