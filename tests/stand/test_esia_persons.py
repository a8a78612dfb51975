"""What ЕСИА tells of the people of a whole synthetic world: their children, papers, ways to log in."""

import re
from collections.abc import AsyncIterator
from datetime import date
from typing import Any

import aiohttp
import pytest

from medmost_stand.credentials import ecdsa_pair
from medmost_stand.gosuslugi.esia import documents, employers, persons
from stand.esia_client import System, back
from stand.running import running_stand

TODAY = date(2026, 11, 23)


@pytest.fixture(scope="module")
def citizens() -> list[dict[str, Any]]:
    from medmost_stand.world import build_world
    from medmost_stand.worlds import _citizen_to_dict

    return [_citizen_to_dict(one) for one in build_world(300, 1, TODAY).citizens]


@pytest.fixture
async def system() -> AsyncIterator[System]:
    async with (
        running_stand(None, only="gosuslugi", people=60, seed=3) as running,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(running["gosuslugi"], browser, ecdsa_pair(), False, 2)
        await system.register()
        yield system


def test_each_child_has_at_most_one_parent(citizens: list[dict[str, Any]]) -> None:
    found = persons.families(citizens, TODAY)
    assert found == persons.families(citizens, TODAY)
    by_oid = {one["oid"]: one for one in citizens}
    children = [child["oid"] for family in found.values() for child in family]
    assert children
    assert len(children) == len(set(children))
    for oid, family in found.items():
        assert persons.age(by_oid[oid], TODAY) >= persons.ADULT_AGE
        for child in family:
            assert persons.age(child, TODAY) < persons.ADULT_AGE
            assert child["parent_oid"] in (None, oid)


def test_papers_fit_the_age(citizens: list[dict[str, Any]]) -> None:
    for one in citizens:
        shown = documents.documents(one, documents.ALL_SCOPES, [], TODAY)
        types = {document["type"] for document in shown}
        assert ("RF_PASSPORT" in types) == (persons.age(one, TODAY) >= 14)
        assert ("RF_DRIVING_LICENSE" not in types) or persons.age(one, TODAY) >= 18
        assert len({document["id"] for document in shown}) == len(shown)
        for document in shown:
            assert document["vrfStu"] == ("VERIFIED" if one["trusted"] else "NOT_VERIFIED")
            day, month, year = map(int, document["issueDate"].split("."))
            assert date.fromisoformat(one["birth_date"]) <= date(year, month, day) <= TODAY


def test_numbers_pass_their_checks(citizens: list[dict[str, Any]]) -> None:
    for one in citizens:
        digits = [int(digit) for digit in persons.inn(one)]
        assert len(digits) == 12
        for place, weights in (
            (10, (7, 2, 4, 10, 3, 5, 9, 4, 6, 8)),
            (11, (3, 7, 2, 4, 10, 3, 5, 9, 4, 6, 8)),
        ):
            weighed = sum(weight * digit for weight, digit in zip(weights, digits, strict=False))
            assert digits[place] == weighed % 11 % 10


async def test_parent_reads_the_policy_of_a_child(system: System) -> None:
    state = system.client.stand.ends["gosuslugi"].state
    found = persons.families(state.population.citizens, state.clock.now().date())
    oid, family = next(iter(found.items()))
    parent = state.population.by_oid(oid)
    assert parent is not None
    await system.client.call("PUT", "/stand/esia", {"auto_login": parent["login"]})
    scope = "openid kid_fullname kid_birthdate kid_medical_doc"
    answer = back(await system.ask(system.question(scope=scope)))
    token = (await system.token(system.exchange(answer["code"], scope=scope))).json["access_token"]
    shown = (await system.read(f"/rs/prns/{oid}/kids?embed=(elements)", token)).json
    assert [kid["id"] for kid in shown["elements"]] == [child["oid"] for child in family]
    kid, child = shown["elements"][0], family[0]
    assert (kid["firstName"], kid["birthDate"]) == (
        child["first_name"],
        persons.russian_date(child["birth_date"]),
    )
    assert "snils" not in kid
    numbers = [document.get("unitedNumber") for document in kid["documents"]["elements"]]
    assert numbers in ([child["policy_number"]], [])
    assert (await system.read(f"/rs/prns/{oid}", token)).json.get("lastName") is None


async def test_people_log_in_by_phone_mail_and_snils(system: System) -> None:
    citizens = system.client.stand.ends["gosuslugi"].state.population.citizens
    one = next(one for one in citizens if one["phone"] and one["email"] and one["snils"])
    phone, snils = one["phone"], one["snils"]
    for login in (
        one["login"],
        one["email"],
        phone,
        f"8({phone[2:5]}){phone[5:]}",
        f"+7 {phone[2:5]} {phone[5:8]}-{phone[8:10]}-{phone[10:]}",
        persons.spaced_snils(snils),
    ):
        reply = await system.ask(system.question())
        page = (await system.get(reply.headers["Location"])).raw.decode()
        (name,) = set(re.findall(r'name="request" value="([^"]+)"', page))
        form = {"request": name, "login": login, "password": one["password"]}
        assert (await system.post("/idp/login", form)).status == 302, login
        await system.get("/idp/ext/Logout")


async def test_digital_profile_lists_a_type_of_documents(system: System) -> None:
    state = system.client.stand.ends["gosuslugi"].state
    grown = next(one for one in state.population.citizens if persons.age(one, TODAY) > 20)
    await system.client.call("PUT", "/stand/esia", {"auto_login": grown["login"]})
    token = (await system.tokens("openid id_doc"))["access_token"]
    profile = f"/digital/api/public/v1/pso/{grown['oid']}/doc"
    assert [one["type"] for one in (await system.read(f"{profile}/rf_passport", token)).json] == [
        "RF_PASSPORT"
    ]
    assert (await system.read(f"{profile}/mdcl_plcy", token)).json == []


async def test_an_employee_reads_the_employer(system: System) -> None:
    """Roles stand there whole, organisations as addresses, as a public client reads them."""
    parts = system.client.stand.ends["gosuslugi"].state
    organizations = [record.fields() for record in parts.system.shelves["organizations"]]
    today = parts.clock.now().date()
    employed = next(
        one for one in parts.population.citizens if employers.employers(one, organizations, today)
    )
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    token = (await system.tokens("openid usr_org"))["access_token"]
    person = f"/rs/prns/{employed['oid']}"
    [role] = (await system.read(f"{person}/roles", token)).json["elements"]
    [address] = (await system.read(f"{person}/orgs", token)).json["elements"]
    told = (await system.read(address.removeprefix(system.client.address), token)).json
    assert (told["oid"], told["ogrn"], told["fullName"]) == (role["oid"], role["ogrn"], role["fullName"])
    groups = await system.read(f"/rs/orgs/{role['oid']}/emps/{employed['oid']}/grps", token)
    assert groups.json["size"] == int(role["chief"])
    assert (await system.read("/rs/orgs/1", token)).json["code"] == "ESIA-005029"
    branches = (await system.read(f"/rs/orgs/{role['oid']}/brhs?embed=(elements)", token)).json
    assert branches["size"] == len(branches["elements"]) > 0


async def test_every_section_of_an_employer_is_there(system: System) -> None:
    """With or without a slash at the end, as clients ask."""
    state = system.client.stand.ends["gosuslugi"].state
    organizations = [record.fields() for record in state.system.shelves["organizations"]]
    today = state.clock.now().date()
    employed = next(
        one for one in state.population.citizens if employers.employers(one, organizations, today)
    )
    oid = employers.oid_of(employers.employers(employed, organizations, today)[0])
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    token = (await system.tokens("openid usr_org"))["access_token"]
    for section in ("addrs", "ctts", "brhs", "emps", "grps", "vhls", "invts"):
        plain = await system.read(f"/rs/orgs/{oid}/{section}", token)
        assert plain.json["stateFacts"] == ["hasSize"], section
        assert (await system.read(f"/rs/orgs/{oid}/{section}/", token)).json == plain.json
    staff = (await system.read(f"/rs/orgs/{oid}/emps?embed=(elements)", token)).json["elements"]
    assert employed["oid"] in [one["prnOid"] for one in staff]
    person = f"/rs/prns/{employed['oid']}"
    assert (await system.read(f"{person}/", token)).json == (await system.read(person, token)).json


async def test_scopes_of_an_organisation_open_it(system: System) -> None:
    """By a login of somebody who works there, and by the system itself."""
    state = system.client.stand.ends["gosuslugi"].state
    organizations = [record.fields() for record in state.system.shelves["organizations"]]
    today = state.clock.now().date()
    employed = next(
        one for one in state.population.citizens if employers.employers(one, organizations, today)
    )
    [employer] = employers.employers(employed, organizations, today)
    oid = employers.oid_of(employer)
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    asked = " ".join(f"http://esia.gosuslugi.ru/{name}?org_oid={oid}" for name in ("org_ogrn", "org_addrs"))
    in_scope, in_scope_org = {"scope": f"openid {asked}"}, {"scope": "openid", "scope_org": asked}
    tokens = []
    for where in (in_scope, in_scope_org):
        code = back(await system.ask(system.question(**where)))["code"]
        tokens.append((await system.token(system.exchange(code, **where))).json["access_token"])
    itself = await system.token(system.exchange("", grant_type="client_credentials", scope=asked))
    assert itself.status == 200
    tokens.append(itself.json["access_token"])
    base = f"/rs/orgs/{oid}"
    for token in tokens:
        shown = (await system.read(base, token)).json
        assert shown["ogrn"] == employer["ОГРН"]
        assert "fullName" not in shown  # no scope for it
        [address] = (await system.read(f"{base}/addrs?embed=(elements)", token)).json["elements"]
        assert address["addressStr"] == employer["Адрес"]
        [link] = (await system.read(f"{base}/addrs", token)).json["elements"]
        assert (await system.read(link.removeprefix(system.client.address), token)).json == address
        assert (await system.read(f"{base}/ctts", token)).json["code"] == "ESIA-005029"
        assert (await system.read("/rs/orgs/1", token)).json["code"] == "ESIA-005029"
    assert (await system.read(f"/rs/prns/{employed['oid']}", tokens[-1])).json["code"] == "ESIA-005029"
    bearer = {"Authorization": f"Bearer {tokens[-1]}"}
    for path in ("/api/exchange/v1/policies", "/api/gusmev/order/getOrdersStatus"):
        assert (await system.client.call("GET", path, None, bearer)).status == 403
    other = asked.replace(str(oid), "1000")
    refused = await system.token(system.exchange("", grant_type="client_credentials", scope=other))
    assert refused.json["error_description"].startswith("ESIA-007194")
