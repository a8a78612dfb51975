"""Tests that the data set contains the edge cases for record matching, each with the correct label."""

import unicodedata
from datetime import date

import pytest

from medmost_stand.gosuslugi.esia import persons
from medmost_stand.world import Citizen, World, build_world
from medmost_stand.world.differences.identities import AMBIGUOUS, CONTESTED
from medmost_stand.world.model import Body
from medmost_stand.worlds import Population, _citizen_to_dict
from stand.harness import running_simulator

TODAY = date(2026, 11, 23)
EQUAL = {
    "namesake",
    "twin",
    "child-under-parent",
    "newborn-without-snils",
    "someone-elses-snils",
    "phone-reused",
    "temporary-policy",
    "merged-policies",
    "decomposed-letters",
    "no-break-space",
    "spaces-around",
    "snils-with-spaces",
    "second-account",
}


@pytest.fixture(scope="module", params=[(100, 1), (120, 23), (1000, 7)], ids=str)
def world(request: pytest.FixtureRequest) -> World:
    return build_world(*request.param, TODAY, ambiguous=True)


def labeled(world: World, label: str) -> list[Citizen]:
    return [citizen for citizen in world.citizens if label in citizen.planted]


def citizen_policies(world: World, citizen: Citizen) -> tuple[Body, Body]:
    """Return a citizen's policy in EMIAS and in Gosuslugi."""
    emias = next(
        seed.body for seed in world.emias["policies"] if seed.body["policyNumber"] == citizen.policy_number
    )
    portal = next(
        seed.body
        for seed in world.gosuslugi["policies"]
        if seed.body["Номер полиса"] == citizen.policy_number
    )
    return emias, portal


def test_every_edge_case_is_planted_and_labeled(world: World) -> None:
    labels = {label for citizen in world.citizens for label in citizen.planted}
    assert EQUAL | CONTESTED.keys() | AMBIGUOUS.keys() <= labels
    assert (len(labeled(world, "namesake")), len(labeled(world, "twin"))) == (2, 2)


def test_namesakes_differ_only_in_their_numbers(world: World) -> None:
    first, second = labeled(world, "namesake")
    for name in ("last_name", "first_name", "patronymic", "birth_date", "sex"):
        assert getattr(first, name) == getattr(second, name)
    assert first.policy_number != second.policy_number
    assert first.snils != second.snils


def test_twins_differ_in_first_name_and_numbers(world: World) -> None:
    first, second = labeled(world, "twin")
    assert (first.last_name, first.birth_date, first.phone) == (
        second.last_name,
        second.birth_date,
        second.phone,
    )
    assert first.first_name != second.first_name
    assert len({first.policy_number, second.policy_number, first.snils, second.snils}) == 4


def test_children_are_linked_to_their_parent(world: World) -> None:
    by_oid = {citizen.oid: citizen for citizen in world.citizens}
    for label in ("child-under-parent", "newborn-without-snils"):
        (child,) = labeled(world, label)
        parent = by_oid[child.parent_oid or 0]
        assert parent.birth_date < child.birth_date
    (child,) = labeled(world, "child-under-parent")
    parent = by_oid[child.parent_oid or 0]
    assert (child.phone, child.email, child.last_name) == (parent.phone, parent.email, parent.last_name)


def test_newborn_has_no_snils_anywhere(world: World) -> None:
    (newborn,) = labeled(world, "newborn-without-snils")
    emias, portal = citizen_policies(world, newborn)
    assert newborn.snils is None
    assert "snils" not in emias
    assert "СНИЛС" not in portal
    assert 0 < (TODAY - newborn.birth_date).days < 500


def test_borrowed_snils_and_phone_have_an_owner(world: World) -> None:
    (user,) = labeled(world, "someone-elses-snils")
    assert [citizen.snils for citizen in world.citizens].count(user.snils) == 2
    (second,) = labeled(world, "phone-reused")
    assert [citizen.phone for citizen in world.citizens].count(second.phone) == 2


def test_merged_policy_is_a_second_closed_policy(world: World) -> None:
    (person,) = labeled(world, "merged-policies")
    policies = [seed.body for seed in world.emias["policies"] if seed.body.get("snils") == person.snils]
    assert sorted(body["status"] for body in policies) == ["ACTIVE", "CLOSED"]
    assert {body["birthDate"] for body in policies} == {person.birth_date.isoformat()}


def test_second_account_has_the_same_documents(world: World) -> None:
    (person,) = labeled(world, "second-account")
    assert person.second_account is not None
    population = Population(0, 0, [_citizen_to_dict(citizen) for citizen in world.citizens], {})
    first = population.by_login(person.login)
    second = population.by_login(person.second_account.login)
    assert first is not None
    assert second is not None
    assert first["oid"] != second["oid"]
    assert second["oid"] not in {citizen.oid for citizen in world.citizens}
    documents = [
        (account["policy_number"], account["snils"], persons.inn(account)) for account in (first, second)
    ]
    assert documents[0] == documents[1]


def test_spellings_differ_only_in_whitespace_and_normalization(world: World) -> None:
    for label in ("decomposed-letters", "no-break-space", "spaces-around", "snils-with-spaces"):
        (person,) = labeled(world, label)
        emias, portal = citizen_policies(world, person)
        pairs = ((emias["lastName"], portal["Фамилия"]), (emias["firstName"], portal["Имя"]))
        if label != "snils-with-spaces":
            assert any(emias_value != portal_value for emias_value, portal_value in pairs), label
        for emias_value, portal_value in pairs:
            assert " ".join(unicodedata.normalize("NFC", portal_value).split()) == emias_value, label
        assert "".join(filter(str.isdigit, portal["СНИЛС"])) == emias["snils"]


def test_conflicting_citizens_have_no_other_records(world: World) -> None:
    for label in CONTESTED:
        (person,) = labeled(world, label)
        assert_isolated(world, person, "conflict")


def test_two_citizens_with_one_policy_number_are_ambiguous(world: World) -> None:
    for label in AMBIGUOUS:
        (person,) = labeled(world, label)
        assert_isolated(world, person, "ambiguous")
        emias, portal = citizen_policies(world, person)
        assert emias["snils"] != "".join(filter(str.isdigit, portal["СНИЛС"]))
        year, month, day = emias["birthDate"].split("-")
        assert portal["Дата рождения"] != f"{day}.{month}.{year}"


def assert_isolated(world: World, person: Citizen, category: str) -> None:
    """Assert that both systems list the policy under `category`, and that no record refers to it."""
    for system, name in (("emias", "policyNumber"), ("gosuslugi", "Номер полиса")):
        side = getattr(world, system)
        (ref,) = [seed.id for seed in side["policies"] if seed.body[name] == person.policy_number]
        assert ref in world.planted[system]["policies"][category]
        for collection in ("visits", "results", "vaccinations"):
            assert not any(seed.body[name] == person.policy_number for seed in side[collection])


def test_uppercase_name_is_the_same_name(world: World) -> None:
    (person,) = labeled(world, "capitals")
    emias, portal = citizen_policies(world, person)
    assert portal["Фамилия"] != emias["lastName"]
    assert portal["Фамилия"].casefold() == emias["lastName"].casefold()
    assert [len(world.planted[system]["policies"]["respelt"]) for system in ("emias", "gosuslugi")] == [1, 1]


def test_ambiguous_citizens_are_planted_only_on_request() -> None:
    plain = build_world(120, 23, TODAY)
    assert not any(AMBIGUOUS.keys() & set(citizen.planted) for citizen in plain.citizens)
    assert plain.planted["emias"]["policies"]["ambiguous"] == []


def test_small_data_set_has_no_edge_cases() -> None:
    world = build_world(60, 3, TODAY, ambiguous=True)
    assert not any(EQUAL & set(citizen.planted) for citizen in world.citizens)


async def test_simulator_lists_edge_cases_and_regenerates_them_on_reset() -> None:
    async with running_simulator(world=None, only="emias", people=120, seed=23, ambiguous=True) as simulator:
        client = simulator["emias"]
        citizens = (await client.call("GET", "/stand/people")).lines
        assert {label for citizen in citizens for label in citizen["planted"]} >= EQUAL
        assert len((await client.call("GET", "/stand/planted")).json["policies"]["ambiguous"]) == len(
            AMBIGUOUS
        )
        await client.call("POST", "/stand/reset", {"people": 120, "seed": 24})
        assert (await client.call("GET", "/stand/planted")).json["policies"]["ambiguous"] == []
        await client.call("POST", "/stand/reset", {"people": 120, "seed": 24, "ambiguous": True})
        assert len((await client.call("GET", "/stand/planted")).json["policies"]["ambiguous"]) == len(
            AMBIGUOUS
        )
        assert (await client.call("POST", "/stand/reset", {"ambiguous": "yes"})).status == 400
