"""Tests for filtering documents and consents in the database, without personal data in the URL."""

from pathlib import Path
from typing import Any

import pytest

from support.console.server import ConsoleEnv, console_env, policy
from support.documents.unsigned import CLINICS, DAY, ZVEREV, three_documents
from support.memory.upgrades import run_step
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow


async def list_document_ids(env: ConsoleEnv, **filters: Any) -> list[int]:
    return [row["id"] for row in (await env.operate("documents.list", **filters))[1]["rows"]]


async def test_documents_can_be_filtered(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        first, second, third = await three_documents(env)
        assert await list_document_ids(env) == [first, second, third]
        assert await list_document_ids(env, clinic=CLINICS[0]) == [first, third]
        assert (
            await list_document_ids(env, doctor="звер")
            == await list_document_ids(env, doctor=ZVEREV)
            == [first, second]
        )
        assert await list_document_ids(env, doctor="Nobody") == []
        assert await list_document_ids(env, since=DAY, before=2 * DAY) == [second]
        assert await list_document_ids(env, kind="vaccination") == []
        assert await list_document_ids(env, clinic=CLINICS[0], doctor="Лисин", since=DAY) == [third]
        assert await list_document_ids(env, after=first, limit=1) == [second]
        (policy,) = (await env.operate("pairs.find", policy_number=ANNA))[1][:1]
        assert await list_document_ids(env, patient=policy["pair"]) == [first, second, third]
        assert await list_document_ids(env, patient=0) == []


async def test_clinics_are_indexed_after_upgrade(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        first, _, third = await three_documents(env)

        def clear_index(tx: Any) -> None:
            tx.execute("DELETE FROM record_clinic")

        await env.backend.database.write(clear_index)
        assert await list_document_ids(env, clinic=CLINICS[0]) == []
        await run_step(env.backend, "upgrade.listed_clinics")
        assert await list_document_ids(env, clinic=CLINICS[0]) == [first, third]


async def test_document_search_redirects_to_url_with_filters(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        ids = await three_documents(env)
        form = {"text": ANNA, "_csrf": client.csrf_token}
        address = f"/documents/search?clinic={CLINICS[0]}&kind=result"
        async with client.session.post(address, data=form) as response:
            page = await response.text()
            query = dict(response.url.query)
        assert (query.pop("patient").isdigit(), query) == (
            True,
            {"state": "unsigned", "clinic": CLINICS[0], "kind": "result"},
        )
        assert [f'data-document="{id_}"' in page for id_ in ids] == [True, False, True]
        assert ANNA not in page
        empty_page = (await client.request("GET", "/documents?patient=0&since=x&doctor=%00"))[1].decode()
        assert "data-document" not in empty_page
        signed = (await client.request("GET", "/documents?state=signed"))[1].decode()
        assert "data-document" not in signed


async def test_consents_can_be_filtered(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        policies = [policy(number) for number in range(3)]
        for citizen, clinic in zip(policies, (*CLINICS, CLINICS[0]), strict=True):
            env.backend.emias.put("policy", citizen | {"attachment": {"lpuOid": clinic}})
        await env.backend.synchronize()
        rows = [
            {"oid": f"{1000 + at}", "policy_number": citizen["policyNumber"], "consent": {"paper": "№ 1"}}
            for at, citizen in enumerate(policies)
        ]
        linked = (await env.operate("link.import", rows=rows))[1]["linked"]
        assert len(linked) == 3

        async def consents(query: str) -> list[int]:
            status, body = await client.request("GET", f"/api/v1/links?{query}")
            assert status == 200
            return [link["id"] for link in body]

        assert await consents(f"clinic={CLINICS[0]}") == [linked[0], linked[2]]
        await client.request("POST", f"/api/v1/links/{linked[0]}/revoke", {})
        assert await consents("state=revoked") == [linked[0]]
        assert await consents(f"clinic={CLINICS[0]}&state=active&limit=5") == [linked[2]]
        assert await consents(f"patient={linked[1]}") == [linked[1]]
        assert await consents("patient=0") == []
        now = env.backend.context.clock.now()
        assert (await consents(f"since={now + 60}"), await consents(f"before={now + 60}")) == ([], linked)
        page = (await client.request("GET", f"/links?state=active&clinic={CLINICS[0]}"))[1].decode()
        assert page.count("data-link=") == 1
        # The export uses the same filters as the list.
        _, file = await client.request(
            "POST", "/api/v1/exports/links", {"state": "active", "clinic": CLINICS[0]}
        )
        assert len(file.decode().splitlines()) == 2
        assert (await client.request("GET", "/api/v1/links?state=lost"))[0] == 400
