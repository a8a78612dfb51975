"""Tests for paginated link lists, temporary certificates and erasure in the console."""

import re
from datetime import date
from pathlib import Path
from typing import Any

import pytest

from medmost.features.citizens.links import api as links_api
from medmost.features.citizens.links.create import LinkRequest, open_link
from support.console.server import ConsoleEnv, console_env, policy

pytestmark = pytest.mark.slow

COUNT = 120
TEMPORARY = "012345678"


async def _link_many(env: ConsoleEnv) -> None:
    def add(tx: Any) -> None:
        for number in range(COUNT):
            request = LinkRequest(
                account=f"{5000 + number}",
                policy_number=f"77{number:014}",
                consent={"text": "на бумаге"},
                consent_hash="",
            )
            open_link(tx, env.app.context, request)

    await env.app.database.write(add)


async def test_api_returns_all_links_or_one_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        assert (await client.request("GET", "/api/v1/links"))[1] == []
        await _link_many(env)
        rows = []
        after = 0
        while page := (await client.request("GET", f"/api/v1/links?after={after}"))[1]:
            assert len(page) <= 50
            rows = rows + page
            after = page[-1]["id"]
        assert len({row["id"] for row in rows}) == COUNT
        assert (await client.request("GET", "/api/v1/links?limit=7"))[1] == rows[:7]
        assert (await client.request("GET", "/api/v1/links?after=5&limit=7"))[1] == rows[5:12]
        assert (await client.request("GET", "/api/v1/links?limit=0"))[0] == 400
        without_text = [row | {"paper": row["paper"] | {"text": ""}} for row in rows]
        assert (await env.operate("link.list"))[1] == without_text
        # Read in one batch, in several batches, and in batches that divide the list exactly.
        for part in (500, 50, COUNT, COUNT // 2):
            monkeypatch.setattr(links_api, "_PART", part)
            assert await client.request("GET", "/api/v1/links") == (200, rows)


async def test_console_paginates_links(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        await _link_many(env)
        inserted = 0
        address = "/links"
        for size in (50, 50, 20):
            text = (await client.request("GET", address))[1].decode()
            assert text.count("data-link=") == size
            inserted += size
            address = f"/links?after={inserted}"
            assert (f'href="?after={inserted}"' in text) == (size == 50)
        _, file = await client.request("POST", "/api/v1/exports/links", {})
        assert len(file.decode().splitlines()) == COUNT + 1


@pytest.mark.parametrize("method", ["form", "api", "list"])
async def test_a_temporary_certificate_is_linked(tmp_path: Path, method: str) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        policy_fields = {
            "policyNumber": TEMPORARY,
            "policyType": "2",
            "lastName": "Рыбова",
            "firstName": "Алёна",
        }
        env.backend.emias.put(
            "policy", policy_fields | {"birthDate": "1979-11-08", "sex": "F", "status": "ACTIVE"}
        )
        await env.backend.synchronize()
        row = {
            "oid": "1000000001",
            "policy_number": TEMPORARY,
            "birth_date": date(1979, 11, 8).strftime("%d.%m.%Y"),
        }
        if method == "form":
            form = row | {"paper": "№ 1", "_csrf": client.csrf_token}
            async with client.session.post(
                "/links", data=form, headers={"X-CSRF-Token": client.csrf_token}
            ) as response:
                assert response.status == 200
        elif method == "api":
            status, response = await client.request(
                "POST", "/api/v1/links", {"rows": [row | {"consent": {"paper": "№ 1"}}]}
            )
            assert (status, response["refused"]) == (200, [])
        else:
            _, result = await env.operate("link.import", rows=[row | {"consent": {"text": "на бумаге"}}])
            assert result["refused"] == []
        (link,) = (await env.operate("link.list"))[1]
        pairs = (await env.operate("pairs.find", policy_number=TEMPORARY))[1]
        assert link["policy_number"] == "*****5678"
        assert [pair["kind"] for pair in pairs] == ["policy"]


async def test_officer_erases_patient_and_gets_certificate(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        for number in (1, 2):
            env.backend.emias.put("policy", policy(number))
        await env.backend.synchronize()

        async def erase(number: str, seen: str = "?") -> tuple[int, str]:
            form = {"policy_number": number, "reason": "Требование от 23.12", "seen": seen}
            headers = {"X-CSRF-Token": client.csrf_token}
            async with client.session.post("/links/erase", data=form, headers=headers) as response:
                return response.status, await response.text()

        number = str(policy(1)["policyNumber"])
        async with client.session.get("/links/erase") as form:
            assert "Уничтожить данные пациента" in await form.text()
        status, page = await erase("7799999999999999")
        assert (status, "MM-ERASE-NOBODY" in page) == (400, True)
        status, page = await erase(number)
        assert ("Рыбова" in page, (tmp_path / "acts").exists()) == (True, False)
        (seen,) = re.findall(r'name="seen" value="(\w{16})"', page)
        status, page = await erase(str(policy(2)["policyNumber"]), seen)
        assert "MM-ACTION-STALE" in page
        status, page = await erase(f"{number[:4]} {number[4:]}", seen)
        assert status == 200
        assert all(
            text in page for text in (number, "Рыбова", "Требование от 23.12", "person.erase", "link-officer")
        )
        status, repeated = await erase(number, seen)
        (file,) = (tmp_path / "acts").iterdir()
        assert (status, f"/links/acts/{file.stem}" in repeated) == (200, True)
        async with client.session.get("/links/erase") as form:
            assert f"/links/acts/{file.stem}" in await form.text()
        assert (file.stat().st_mode & 0o777, file.parent.stat().st_mode & 0o777) == (0o600, 0o700)
        async with client.session.get(f"/links/acts/{file.stem}") as certificate:
            assert await certificate.read() == file.read_bytes()
            assert "attachment" in certificate.headers["Content-Disposition"]
        for other in ("20261223-none", "..%2Fmedmost", "%2Fetc%2Fpasswd", "%00"):
            async with client.session.get(f"/links/acts/{other}") as certificate:
                assert certificate.status in (400, 404, 409), other
        status, problem = await client.request("GET", "/api/v1/links/acts/20261223-none")
        assert (status, str(tmp_path) in str(problem)) == (404, False)
        assert (await env.operate("pairs.find", policy_number=number))[1] == []
        assert len((await env.operate("pairs.find", policy_number=str(policy(2)["policyNumber"])))[1]) == 1
