"""Tests for work lists: filtering and sorting by URL parameters, and assigning records to one user."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from medmost.features.records.assignments.service import ASSIGNMENT_SECONDS
from medmost.sync.engine.housekeeping import run_housekeeping
from support.console.server import ConsoleEnv, console_env, policy
from support.leadership import PermanentLeadership

pytestmark = pytest.mark.slow

CLINICS = ("1.2.643.5.1.13.13.12.2.77.8001", "1.2.643.5.1.13.13.12.2.77.8002")
NAMES = {CLINICS[0]: "ГП 8", CLINICS[1]: "ГП 9"}


@pytest_asyncio.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    """Create four patients in two clinics, with conflicts on every last name and on one first name."""
    async with console_env(tmp_path) as server:
        backend = server.backend
        for oid, name in NAMES.items():
            backend.emias.put("organization", {"oid": oid, "nameFull": name, "lpuShortName": name})
        refs = []
        for number in range(4):
            doc = {**policy(number), "attachment": {"lpuOid": CLINICS[number % 2]}}
            refs.append(backend.emias.put("policy", doc))
        await backend.synchronize()
        for ref in refs:
            backend.emias.edit("policy", ref, lastName="Ежова")
        backend.emias.edit("policy", refs[0], firstName="Елена")
        for ref in backend.gosuslugi.refs("policy"):
            number = backend.gosuslugi.doc("policy", ref)["Номер полиса"]
            first_name = {"Имя": "Ирина"} if number.endswith("0") else {}
            backend.gosuslugi.edit("policy", ref, Фамилия="Чижова", **first_name)
        await backend.synchronize()
        yield server


async def conflict_ids(env: ConsoleEnv, **filters: object) -> list[int]:
    _, page = await env.operate("conflicts.page", **filters)
    assert page["count"] == len(page["rows"]) or page["more"]
    return [row["id"] for row in page["rows"]]


def advance_clock(env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    now = env.backend.context.clock.now() + seconds
    monkeypatch.setattr(env.backend.context.clock, "now", lambda: now)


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


async def test_housekeeping_backfills_clinics_of_old_records(env: ConsoleEnv) -> None:
    await env.backend.database.write(lambda tx: tx.execute("DELETE FROM record_clinic"))
    assert await conflict_ids(env, clinic=CLINICS[0]) == []
    await run_housekeeping(env.backend.context, env.backend.database, PermanentLeadership())
    assert len(await conflict_ids(env, clinic=CLINICS[0])) == 3


async def test_assigned_record_is_resolved_only_by_assignee(env: ConsoleEnv) -> None:
    (first, second, *_) = await conflict_ids(env, field="last_name")
    _, conflict = await env.operate("conflicts.show", id=first)
    pair = conflict["pair"]
    async with env.browser("operator") as anna, env.browser("senior") as boris:
        status, assignment = await anna.request("POST", f"/api/v1/pairs/{pair}/take", {})
        assert (status, assignment["person"]) == (200, "operator")
        assert assignment["until"] - assignment["since"] == ASSIGNMENT_SECONDS
        assert (await boris.request("GET", "/api/v1/assignments"))[1] == [assignment]
        status, problem = await boris.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"})
        assert (status, problem["code"]) == (409, "MM-RECORD-TAKEN")
        assert "operator" in problem["detail"]
        assert (await boris.request("POST", f"/api/v1/pairs/{pair}/take", {}))[0] == 409
        status, _ = await boris.request("POST", f"/api/v1/pairs/{pair}/take", {"instead_of": "operator"})
        assert status == 200
        assert (await anna.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 409
        assert (await boris.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 200
        assert (await anna.request("POST", f"/api/v1/conflicts/{second}", {"take": "emias"}))[0] == 200


async def test_assignment_ends_on_resolution_release_or_expiry(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = (await conflict_ids(env, field="last_name", clinic=CLINICS[1]))[:2]
    pairs = [(await env.operate("conflicts.show", id=id_))[1]["pair"] for id_ in ids]

    async def assigned_pairs() -> list[int]:
        return [assignment["pair"] for assignment in (await env.operate("assignments.list"))[1]]

    for pair in pairs:
        await env.operate("assignments.take", pair=pair, actor="anna")
    assert await assigned_pairs() == pairs
    assert await conflict_ids(env, assigned_to="anna") == ids
    assert not set(await conflict_ids(env, assigned_to="")) & set(ids)
    await env.operate("conflicts.resolve", id=ids[0], take="emias", actor="anna", alone=False)
    assert await assigned_pairs() == pairs[1:]
    await env.operate("assignments.end", pair=pairs[1], actor="boris")
    assert await assigned_pairs() == pairs[1:], "only the assignee can release it"
    await env.operate("assignments.end", pair=pairs[1], actor="anna")
    assert await assigned_pairs() == []
    await env.operate("assignments.take", pair=pairs[1], actor="anna")
    advance_clock(env, monkeypatch, ASSIGNMENT_SECONDS + 1)
    assert await assigned_pairs() == []
    await env.operate("assignments.take", pair=pairs[1], actor="boris")


async def test_next_conflict_respects_filters_and_assignments(env: ConsoleEnv) -> None:
    """Every redirect from the conflict page preserves the list's filters."""
    first, second, third, last = await conflict_ids(env, field="last_name")
    assigned_pair = (await env.operate("conflicts.show", id=second))[1]["pair"]
    await env.operate("assignments.take", pair=assigned_pair, actor="senior")
    decision = {"answer": "emias", "then": "next"}
    async with env.browser("operator") as anna:

        async def resolve(id_: int, filters: str = "?field=last_name") -> str:
            form = decision | {"_csrf": anna.csrf_token}
            async with anna.session.post(f"/conflicts/{id_}{filters}", data=form) as response:
                assert response.status == 200
                return response.url.path_qs

        async with anna.session.get("/conflicts?field=last_name") as page:
            assert f'href="/conflicts/{first}?cause=conflict&amp;field=last_name"' in await page.text()
        assert await resolve(first) == f"/conflicts/{third}?field=last_name&said=resolved&undo={first}"
        assert await resolve(last) == f"/tasks?cause=conflict&field=last_name&said=resolved&undo={last}"
        assert await resolve(third, "?field=last_name&order=newest") == (
            f"/tasks?cause=conflict&field=last_name&order=newest&said=resolved&undo={third}"
        )


async def test_next_conflict_can_be_assigned_to_current_user(env: ConsoleEnv) -> None:
    ids = await conflict_ids(env)
    for id_ in ids[1:]:
        pair = (await env.operate("conflicts.show", id=id_))[1]["pair"]
        await env.operate("assignments.take", pair=pair, actor="operator")
    async with env.browser("operator") as anna:
        form = {"answer": "emias", "then": "next", "_csrf": anna.csrf_token}
        async with anna.session.post(f"/conflicts/{ids[0]}", data=form) as response:
            assert response.url.path == f"/conflicts/{ids[1]}"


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
