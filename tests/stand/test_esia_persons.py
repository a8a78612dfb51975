"""Tests for the user data that ESIA derives from a generated data set: children, documents and logins."""

import re
from collections.abc import AsyncIterator
from datetime import date
from typing import Any

import aiohttp
import pytest

from medmost_stand.auth.credentials import ecdsa_pair
from medmost_stand.gosuslugi.esia import documents, employers, persons
from stand.esia_client import System, back
from stand.harness import running_simulator

TODAY = date(2026, 11, 23)


@pytest.fixture(scope="module")
def citizens() -> list[dict[str, Any]]:
    from medmost_stand.world import build_world
    from medmost_stand.worlds import _citizen_to_dict

    return [_citizen_to_dict(citizen) for citizen in build_world(300, 1, TODAY).citizens]


@pytest.fixture
async def system() -> AsyncIterator[System]:
    async with (
        running_simulator(None, only="gosuslugi", people=60, seed=3) as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, ecdsa_pair(), False, 2)
        await system.register()
        yield system


def test_each_child_has_at_most_one_parent(citizens: list[dict[str, Any]]) -> None:
    families = persons.families(citizens, TODAY)
    assert families == persons.families(citizens, TODAY)
    by_oid = {citizen["oid"]: citizen for citizen in citizens}
    children = [child["oid"] for family in families.values() for child in family]
    assert children
    assert len(children) == len(set(children))
    for oid, family in families.items():
        assert persons.age(by_oid[oid], TODAY) >= persons.ADULT_AGE
        for child in family:
            assert persons.age(child, TODAY) < persons.ADULT_AGE
            assert child["parent_oid"] in (None, oid)


def test_documents_match_the_age(citizens: list[dict[str, Any]]) -> None:
    for citizen in citizens:
        issued = documents.documents(citizen, documents.ALL_SCOPES, [], TODAY)
        types = {document["type"] for document in issued}
        assert ("RF_PASSPORT" in types) == (persons.age(citizen, TODAY) >= 14)
        assert ("RF_DRIVING_LICENSE" not in types) or persons.age(citizen, TODAY) >= 18
        assert len({document["id"] for document in issued}) == len(issued)
        for document in issued:
            assert document["vrfStu"] == ("VERIFIED" if citizen["trusted"] else "NOT_VERIFIED")
            day, month, year = map(int, document["issueDate"].split("."))
            assert date.fromisoformat(citizen["birth_date"]) <= date(year, month, day) <= TODAY


def test_inn_has_valid_check_digits(citizens: list[dict[str, Any]]) -> None:
    for citizen in citizens:
        digits = [int(digit) for digit in persons.inn(citizen)]
        assert len(digits) == 12
        for index, weights in (
            (10, (7, 2, 4, 10, 3, 5, 9, 4, 6, 8)),
            (11, (3, 7, 2, 4, 10, 3, 5, 9, 4, 6, 8)),
        ):
            weighted = sum(weight * digit for weight, digit in zip(weights, digits, strict=False))
            assert digits[index] == weighted % 11 % 10


async def test_parent_reads_the_policy_of_a_child(system: System) -> None:
    state = system.client.simulator.servers["gosuslugi"].state
    families = persons.families(state.population.citizens, state.clock.now().date())
    oid, family = next(iter(families.items()))
    parent = state.population.by_oid(oid)
    assert parent is not None
    await system.client.call("PUT", "/stand/esia", {"auto_login": parent["login"]})
    scope = "openid kid_fullname kid_birthdate kid_medical_doc"
    callback = back(await system.authorize(system.authorization_parameters(scope=scope)))
    token = (await system.token(system.exchange(callback["code"], scope=scope))).json["access_token"]
    kids = (await system.read(f"/rs/prns/{oid}/kids?embed=(elements)", token)).json
    assert [kid["id"] for kid in kids["elements"]] == [child["oid"] for child in family]
    kid = kids["elements"][0]
    child = family[0]
    assert (kid["firstName"], kid["birthDate"]) == (
        child["first_name"],
        persons.russian_date(child["birth_date"]),
    )
    assert "snils" not in kid
    numbers = [document.get("unitedNumber") for document in kid["documents"]["elements"]]
    assert numbers in ([child["policy_number"]], [])
    assert (await system.read(f"/rs/prns/{oid}", token)).json.get("lastName") is None


async def test_users_log_in_by_phone_email_or_snils(system: System) -> None:
    citizens = system.client.simulator.servers["gosuslugi"].state.population.citizens
    citizen = next(
        citizen for citizen in citizens if citizen["phone"] and citizen["email"] and citizen["snils"]
    )
    phone = citizen["phone"]
    snils = citizen["snils"]
    for login in (
        citizen["login"],
        citizen["email"],
        phone,
        f"8({phone[2:5]}){phone[5:]}",
        f"+7 {phone[2:5]} {phone[5:8]}-{phone[8:10]}-{phone[10:]}",
        persons.spaced_snils(snils),
    ):
        response = await system.authorize(system.authorization_parameters())
        page = (await system.get(response.headers["Location"])).raw.decode()
        (name,) = set(re.findall(r'name="request" value="([^"]+)"', page))
        form = {"request": name, "login": login, "password": citizen["password"]}
        assert (await system.post("/idp/login", form)).status == 302, login
        await system.get("/idp/ext/Logout")


async def test_digital_profile_lists_documents_by_type(system: System) -> None:
    state = system.client.simulator.servers["gosuslugi"].state
    adult = next(citizen for citizen in state.population.citizens if persons.age(citizen, TODAY) > 20)
    await system.client.call("PUT", "/stand/esia", {"auto_login": adult["login"]})
    token = (await system.tokens("openid id_doc"))["access_token"]
    profile = f"/digital/api/public/v1/pso/{adult['oid']}/doc"
    assert [document["type"] for document in (await system.read(f"{profile}/rf_passport", token)).json] == [
        "RF_PASSPORT"
    ]
    assert (await system.read(f"{profile}/mdcl_plcy", token)).json == []


async def test_employee_can_read_the_employer(system: System) -> None:
    """Return roles inline and organizations as URLs, which is what a publicly available client expects."""
    state = system.client.simulator.servers["gosuslugi"].state
    organizations = [record.fields() for record in state.system.collections["organizations"]]
    today = state.clock.now().date()
    employed = next(
        citizen for citizen in state.population.citizens if employers.employers(citizen, organizations, today)
    )
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    token = (await system.tokens("openid usr_org"))["access_token"]
    person = f"/rs/prns/{employed['oid']}"
    [role] = (await system.read(f"{person}/roles", token)).json["elements"]
    [url] = (await system.read(f"{person}/orgs", token)).json["elements"]
    employer = (await system.read(url.removeprefix(system.client.address), token)).json
    assert (employer["oid"], employer["ogrn"], employer["fullName"]) == (
        role["oid"],
        role["ogrn"],
        role["fullName"],
    )
    groups = await system.read(f"/rs/orgs/{role['oid']}/emps/{employed['oid']}/grps", token)
    assert groups.json["size"] == int(role["chief"])
    assert (await system.read("/rs/orgs/1", token)).json["code"] == "ESIA-005029"
    branches = (await system.read(f"/rs/orgs/{role['oid']}/brhs?embed=(elements)", token)).json
    assert branches["size"] == len(branches["elements"]) > 0


async def test_every_employer_section_exists(system: System) -> None:
    """Accept paths with or without a trailing slash, because clients use both."""
    state = system.client.simulator.servers["gosuslugi"].state
    organizations = [record.fields() for record in state.system.collections["organizations"]]
    today = state.clock.now().date()
    employed = next(
        citizen for citizen in state.population.citizens if employers.employers(citizen, organizations, today)
    )
    oid = employers.oid_of(employers.employers(employed, organizations, today)[0])
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    token = (await system.tokens("openid usr_org"))["access_token"]
    for section in ("addrs", "ctts", "brhs", "emps", "grps", "vhls", "invts"):
        plain = await system.read(f"/rs/orgs/{oid}/{section}", token)
        assert plain.json["stateFacts"] == ["hasSize"], section
        assert (await system.read(f"/rs/orgs/{oid}/{section}/", token)).json == plain.json
    staff = (await system.read(f"/rs/orgs/{oid}/emps?embed=(elements)", token)).json["elements"]
    assert employed["oid"] in [employee["prnOid"] for employee in staff]
    person = f"/rs/prns/{employed['oid']}"
    assert (await system.read(f"{person}/", token)).json == (await system.read(person, token)).json


async def test_organization_scopes_grant_access_to_it(system: System) -> None:
    """Cover both an employee's login and the system's own client credentials."""
    state = system.client.simulator.servers["gosuslugi"].state
    organizations = [record.fields() for record in state.system.collections["organizations"]]
    today = state.clock.now().date()
    employed = next(
        citizen for citizen in state.population.citizens if employers.employers(citizen, organizations, today)
    )
    [employer] = employers.employers(employed, organizations, today)
    oid = employers.oid_of(employer)
    await system.client.call("PUT", "/stand/esia", {"auto_login": employed["login"]})
    scopes = " ".join(f"http://esia.gosuslugi.ru/{name}?org_oid={oid}" for name in ("org_ogrn", "org_addrs"))
    in_scope = {"scope": f"openid {scopes}"}
    in_scope_org = {"scope": "openid", "scope_org": scopes}
    tokens = []
    for params in (in_scope, in_scope_org):
        code = back(await system.authorize(system.authorization_parameters(**params)))["code"]
        tokens.append((await system.token(system.exchange(code, **params))).json["access_token"])
    system_grant = await system.token(system.exchange("", grant_type="client_credentials", scope=scopes))
    assert system_grant.status == 200
    tokens.append(system_grant.json["access_token"])
    base = f"/rs/orgs/{oid}"
    for token in tokens:
        organization = (await system.read(base, token)).json
        assert organization["ogrn"] == employer["ОГРН"]
        assert "fullName" not in organization  # its scope was not requested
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
    other = scopes.replace(str(oid), "1000")
    rejected = await system.token(system.exchange("", grant_type="client_credentials", scope=other))
    assert rejected.json["error_description"].startswith("ESIA-007194")
