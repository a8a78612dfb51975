"""Lists for hundreds of rows: narrowed and sorted by their address, taken in hand, decided by one person."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from medmost.features.assignments.service import LASTS
from medmost.sync.engine.housekeeping import run_housekeeping
from support.console.server import Office, office, policy
from unit.store.test_retention import Always

CLINICS = ("1.2.643.5.1.13.13.12.2.77.8001", "1.2.643.5.1.13.13.12.2.77.8002")
NAMES = {CLINICS[0]: "ГП 8", CLINICS[1]: "ГП 9"}


@pytest_asyncio.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    """Four people in two clinics. Both systems have changed each family name, and one first name."""
    async with office(tmp_path) as opened:
        both = opened.town
        for oid, name in NAMES.items():
            both.emias.put("organization", {"oid": oid, "nameFull": name, "lpuShortName": name})
        refs = []
        for number in range(4):
            doc = {**policy(number), "attachment": {"lpuOid": CLINICS[number % 2]}}
            refs.append(both.emias.put("policy", doc))
        await both.settles()
        for ref in refs:
            both.emias.edit("policy", ref, lastName="Ежова")
        both.emias.edit("policy", refs[0], firstName="Елена")
        for ref in both.gosuslugi.refs("policy"):
            number = both.gosuslugi.doc("policy", ref)["Номер полиса"]
            first = {"Имя": "Ирина"} if number.endswith("0") else {}
            both.gosuslugi.edit("policy", ref, Фамилия="Чижова", **first)
        await both.settles()
        yield opened


async def listed(here: Office, **choice: object) -> list[int]:
    _, page = await here.does("conflicts.page", **choice)
    assert page["count"] == len(page["rows"]) or page["more"]
    return [row["id"] for row in page["rows"]]


def later(here: Office, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    now = here.town.context.clock.now() + seconds
    monkeypatch.setattr(here.town.context.clock, "now", lambda: now)


async def test_a_list_is_narrowed_by_field_clinic_and_age(
    here: Office, monkeypatch: pytest.MonkeyPatch
) -> None:
    everything = await listed(here)
    assert len(everything) == 5
    assert len(await listed(here, field="last_name")) == 4
    assert len(await listed(here, field="first_name")) == 1
    in_clinics = [await listed(here, clinic=clinic) for clinic in CLINICS]
    assert [len(ids) for ids in in_clinics] == [3, 2]
    assert sorted(in_clinics[0] + in_clinics[1]) == everything
    assert await listed(here, clinic="1.2.3") == []
    assert await listed(here, older=1) == []
    later(here, monkeypatch, 7200)
    assert await listed(here, older=1) == everything


async def test_pages_of_every_order_have_each_row_once(here: Office) -> None:
    everything = await listed(here)
    for order in ("oldest", "newest", "field"):
        seen, after = [], None
        while True:
            _, page = await here.does("conflicts.page", order=order, limit=2, after=after)
            seen += [(row["field"], row["id"]) for row in page["rows"]]
            after = page["more"]
            if after is None:
                break
        ids = [id_ for _, id_ in seen]
        assert sorted(ids) == everything
        expected = {
            "oldest": everything,
            "newest": everything[::-1],
            "field": [id_ for _, id_ in sorted(seen)],
        }
        assert ids == expected[order]


async def test_clinics_and_fields_are_offered_by_name(here: Office) -> None:
    _, clinics = await here.does("clinics.list")
    assert [(clinic["oid"], clinic["name"]) for clinic in clinics] == list(NAMES.items())
    _, fields = await here.does("conflicts.fields")
    assert [(one["field"], one["title"]["ru"]) for one in fields] == [
        ("first_name", "Имя"),
        ("last_name", "Фамилия"),
    ]


async def test_clinics_of_records_from_before_an_update_are_noted(here: Office) -> None:
    await here.town.database.write(lambda tx: tx.execute("DELETE FROM record_clinic"))
    assert await listed(here, clinic=CLINICS[0]) == []
    await run_housekeeping(here.town.context, here.town.database, Always())
    assert len(await listed(here, clinic=CLINICS[0])) == 3


async def test_what_somebody_has_in_hand_is_decided_by_nobody_else(here: Office) -> None:
    (first, second, *_) = await listed(here, field="last_name")
    _, conflict = await here.does("conflicts.show", id=first)
    pair = conflict["pair"]
    async with here.browser("operator") as anna, here.browser("senior") as boris:
        status, taken = await anna.ask("POST", f"/api/v1/pairs/{pair}/take", {})
        assert (status, taken["person"]) == (200, "operator")
        assert taken["until"] - taken["since"] == LASTS
        assert (await boris.ask("GET", "/api/v1/assignments"))[1] == [taken]
        status, problem = await boris.ask("POST", f"/api/v1/conflicts/{first}", {"take": "emias"})
        assert (status, problem["code"]) == (409, "MM-RECORD-TAKEN")
        assert "operator" in problem["detail"]
        assert (await boris.ask("POST", f"/api/v1/pairs/{pair}/take", {}))[0] == 409
        status, _ = await boris.ask("POST", f"/api/v1/pairs/{pair}/take", {"instead_of": "operator"})
        assert status == 200
        assert (await anna.ask("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 409
        assert (await boris.ask("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 200
        assert (await anna.ask("POST", f"/api/v1/conflicts/{second}", {"take": "emias"}))[0] == 200


async def test_a_record_is_free_once_it_is_decided_left_or_forgotten(
    here: Office, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = (await listed(here, field="last_name", clinic=CLINICS[1]))[:2]
    pairs = [(await here.does("conflicts.show", id=id_))[1]["pair"] for id_ in ids]

    async def in_hand() -> list[int]:
        return [one["pair"] for one in (await here.does("assignments.list"))[1]]

    for pair in pairs:
        await here.does("assignments.take", pair=pair, actor="anna")
    assert await in_hand() == pairs
    assert await listed(here, assigned_to="anna") == ids
    assert not set(await listed(here, assigned_to="")) & set(ids)
    await here.does("conflicts.resolve", id=ids[0], take="emias", actor="anna", alone=False)
    assert await in_hand() == pairs[1:]
    await here.does("assignments.end", pair=pairs[1], actor="boris")
    assert await in_hand() == pairs[1:], "only who has it lets it go"
    await here.does("assignments.end", pair=pairs[1], actor="anna")
    assert await in_hand() == []
    await here.does("assignments.take", pair=pairs[1], actor="anna")
    later(here, monkeypatch, LASTS + 1)
    assert await in_hand() == []
    await here.does("assignments.take", pair=pairs[1], actor="boris")


async def test_the_next_conflict_is_one_of_the_list_that_nobody_else_has(here: Office) -> None:
    """Everything that leaves the card comes back to the same list."""
    first, second, third, last = await listed(here, field="last_name")
    held = (await here.does("conflicts.show", id=second))[1]["pair"]
    await here.does("assignments.take", pair=held, actor="senior")
    answer = {"answer": "emias", "then": "next"}
    async with here.browser("operator") as anna:

        async def decides(id_: int, filters: str = "?field=last_name") -> str:
            form = answer | {"_csrf": anna.mark}
            async with anna.session.post(f"/conflicts/{id_}{filters}", data=form) as shown:
                assert shown.status == 200
                return shown.url.path_qs

        async with anna.session.get("/conflicts?field=last_name") as page:
            assert f'href="/conflicts/{first}?field=last_name"' in await page.text()
        assert await decides(first) == f"/conflicts/{third}?field=last_name&said=resolved&undo={first}"
        assert await decides(last) == f"/conflicts?field=last_name&said=resolved&undo={last}"
        assert await decides(third, "?field=last_name&order=newest") == (
            f"/conflicts?field=last_name&order=newest&said=resolved&undo={third}"
        )


async def test_the_next_conflict_may_be_in_ones_own_hands(here: Office) -> None:
    ids = await listed(here)
    for id_ in ids[1:]:
        pair = (await here.does("conflicts.show", id=id_))[1]["pair"]
        await here.does("assignments.take", pair=pair, actor="operator")
    async with here.browser("operator") as anna:
        form = {"answer": "emias", "then": "next", "_csrf": anna.mark}
        async with anna.session.post(f"/conflicts/{ids[0]}", data=form) as shown:
            assert shown.url.path == f"/conflicts/{ids[1]}"


async def test_consents_are_found_by_numbers_that_no_address_holds(here: Office) -> None:
    numbers = [policy(number)["policyNumber"] for number in range(2)]
    await here.town.links(*numbers)
    async with here.browser("link-officer") as officer:
        typed = f" {numbers[1][:4]} {numbers[1][4:]}"
        status, found = await officer.ask("POST", "/api/v1/links/search", {"text": typed})
        assert (status, [link["policy_number"][-4:] for link in found]) == (200, [numbers[1][-4:]])
        (link,) = found
        assert (await officer.ask("POST", "/api/v1/links/search", {"text": link["oid"]}))[1] == found
        assert (await officer.ask("POST", "/api/v1/links/search", {"text": "7700000000009999"}))[1] == []
        status, problem = await officer.ask("POST", "/api/v1/links/search", {"text": "Чижова"})
        assert (status, problem["code"]) == (400, "MM-CLI-SEARCH")
        form = {"text": numbers[1], "_csrf": officer.mark}
        async with officer.session.post("/links/search", data=form) as answer:
            page = await answer.text()
            assert (answer.url.path, dict(answer.url.query)) == ("/links", {"patient": str(link["id"])})
        assert page.count("data-link=") == 1


async def test_a_printed_list_says_what_was_chosen_and_is_in_the_journal(here: Office) -> None:
    async with here.browser("viewer") as viewer:
        status, page = await viewer.ask("GET", f"/print/conflicts?clinic={CLINICS[0]}&whose=free")
        text = page.decode()
        assert (status, text.count("<tr><td>")) == (200, 3)
        assert "ГП 8 · В работе: ни у кого" in text
        assert "Чижова" not in text, "a viewer sees no values on paper either"
        assert (await viewer.ask("GET", "/print/users"))[0] == 404
    async with here.browser("security") as officer:
        _, journal = await officer.ask("GET", "/api/v1/journal?act=export")
    assert [(entry["actor"], entry["what"], entry["count"]) for entry in journal["rows"]] == [
        ("viewer", "conflicts", 3)
    ]


async def test_the_menu_counts_what_waits_for_who_looks(here: Office) -> None:
    shown = await listed(here)
    await here.does("bulk.propose", act="conflicts.resolve", ids=shown[:1], take="emias", actor="senior")
    await here.does("bulk.propose", act="conflicts.resolve", ids=shown[1:2], take="emias", actor="operator")
    counts = {}
    for role in ("senior", "operator"):
        async with here.browser(role) as client:
            counts[role] = (await client.ask("GET", "/counts"))[1]
    assert [counts[role]["/bulk"] for role in counts] == [1, 0]
    assert {"/documents": 0, "/entries": 0, "/conflicts": 5}.items() <= counts["senior"].items()


async def test_an_act_on_all_of_a_list_touches_what_the_list_shows(here: Office) -> None:
    shown = await listed(here, field="last_name", clinic=CLINICS[0])
    choice = {"act": "conflicts.resolve", "field": "last_name", "clinic": CLINICS[0], "take": "emias"}
    _, proposal = await here.does("bulk.propose", **choice, actor="anna")
    assert [line["id"] for line in proposal["lines"]] == shown
    await here.does("assignments.take", pair=proposal["lines"][0]["pair"], actor="vera")
    _, done = await here.does("bulk.approve", id=proposal["id"], actor="boris")
    assert done["result"] == {"done": 1, "skipped": [{"id": shown[0], "code": "MM-RECORD-TAKEN"}]}
