"""Tests for work lists: filtering and sorting by URL parameters, printing and counts."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from support.console.server import ConsoleEnv, policy
from support.console.worklists import CLINICS, NAMES, advance_clock, conflict_ids, worklist_env
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow


@pytest_asyncio.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with worklist_env(tmp_path) as server:
        yield server


async def test_list_is_filtered_by_field_clinic_and_age(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    all_ids = await conflict_ids(env)
    assert len(all_ids) == 5
    assert len(await conflict_ids(env, field="last_name")) == 4
    assert len(await conflict_ids(env, field="first_name")) == 1
    in_clinics = [await conflict_ids(env, clinic=clinic) for clinic in CLINICS]
    assert [len(ids) for ids in in_clinics] == [3, 2]
    assert sorted(in_clinics[0] + in_clinics[1]) == all_ids
    assert await conflict_ids(env, clinic="1.2.3") == []
    assert await conflict_ids(env, older=1) == []
    advance_clock(env, monkeypatch, 7200)
    assert await conflict_ids(env, older=1) == all_ids


async def test_pagination_returns_each_row_once_in_every_order(env: ConsoleEnv) -> None:
    all_ids = await conflict_ids(env)
    for order in ("oldest", "newest", "field"):
        rows = []
        after = None
        while True:
            _, page = await env.operate("conflicts.page", order=order, limit=2, after=after)
            rows += [(row["field"], row["id"]) for row in page["rows"]]
            after = page["more"]
            if after is None:
                break
        ids = [id_ for _, id_ in rows]
        assert sorted(ids) == all_ids
        expected = {
            "oldest": all_ids,
            "newest": all_ids[::-1],
            "field": [id_ for _, id_ in sorted(rows)],
        }
        assert ids == expected[order]


async def test_filter_options_have_display_names(env: ConsoleEnv) -> None:
    _, clinics = await env.operate("clinics.list")
    assert [(clinic["oid"], clinic["name"]) for clinic in clinics] == list(NAMES.items())
    _, fields = await env.operate("conflicts.fields")
    assert [(field["field"], field["title"]["ru"]) for field in fields] == [
        ("first_name", "Имя"),
        ("last_name", "Фамилия"),
    ]


async def test_upgrade_backfills_clinics_of_old_records(env: ConsoleEnv) -> None:
    await env.backend.database.write(lambda tx: tx.execute("DELETE FROM record_clinic"))
    assert await conflict_ids(env, clinic=CLINICS[0]) == []
    await run_step(env.backend, "upgrade.listed_clinics")
    assert len(await conflict_ids(env, clinic=CLINICS[0])) == 3


async def test_consent_search_does_not_put_numbers_in_url(env: ConsoleEnv) -> None:
    numbers = [policy(number)["policyNumber"] for number in range(2)]
    await env.backend.link(*numbers)
    async with env.browser("link-officer") as officer:
        typed = f" {numbers[1][:4]} {numbers[1][4:]}"
        status, links = await officer.request("POST", "/api/v1/links/search", {"text": typed})
        assert (status, [link["policy_number"][-4:] for link in links]) == (200, [numbers[1][-4:]])
        (link,) = links
        assert (await officer.request("POST", "/api/v1/links/search", {"text": link["oid"]}))[1] == links
        assert (await officer.request("POST", "/api/v1/links/search", {"text": "7700000000009999"}))[1] == []
        status, problem = await officer.request("POST", "/api/v1/links/search", {"text": "Чижова"})
        assert (status, problem["code"]) == (400, "MM-CLI-SEARCH")
        form = {"text": numbers[1], "_csrf": officer.csrf_token}
        async with officer.session.post("/links/search", data=form) as response:
            page = await response.text()
            assert (response.url.path, dict(response.url.query)) == ("/links", {"patient": str(link["id"])})
        assert page.count("data-link=") == 1


async def test_printed_list_displays_filters_and_is_journaled(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as viewer:
        status, page = await viewer.request("GET", f"/print/conflicts?clinic={CLINICS[0]}&whose=free")
        text = page.decode()
        assert (status, text.count("<tr><td>")) == (200, 3)
        assert "ГП 8 · В работе: не назначено" in text
        assert "Чижова" not in text, "printouts for viewers must not contain values"
        assert (await viewer.request("GET", "/print/users"))[0] == 404
    async with env.browser("security") as officer:
        _, journal = await officer.request("GET", "/api/v1/journal?act=export")
    assert [(entry["actor"], entry["what"], entry["count"]) for entry in journal["rows"]] == [
        ("viewer", "conflicts", 3)
    ]


async def test_menu_counts_depend_on_current_user(env: ConsoleEnv) -> None:
    ids = await conflict_ids(env)
    await env.operate("bulk.propose", act="conflicts.resolve", ids=ids[:1], take="emias", actor="senior")
    await env.operate("bulk.propose", act="conflicts.resolve", ids=ids[1:2], take="emias", actor="operator")
    counts = {}
    for role in ("senior", "operator"):
        async with env.browser(role) as client:
            counts[role] = (await client.request("GET", "/counts"))[1]
    assert [counts[role]["/bulk"] for role in counts] == [1, 0]
    assert {"/documents": 0, "/entries": 0, "/conflicts": 5}.items() <= counts["senior"].items()


async def test_bulk_action_applies_to_filtered_list(env: ConsoleEnv) -> None:
    ids = await conflict_ids(env, field="last_name", clinic=CLINICS[0])
    args = {"act": "conflicts.resolve", "field": "last_name", "clinic": CLINICS[0], "take": "emias"}
    _, proposal = await env.operate("bulk.propose", **args, actor="anna")
    assert [line["id"] for line in proposal["lines"]] == ids
    await env.operate("assignments.take", pair=proposal["lines"][0]["pair"], actor="vera")
    _, approved = await env.operate("bulk.approve", id=proposal["id"], actor="boris")
    assert approved["result"] == {"done": 1, "skipped": [{"id": ids[0], "code": "MM-RECORD-TAKEN"}]}
