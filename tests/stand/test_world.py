"""Tests for the generated data set, which is parsed with the tests' own independent field mapping."""

import re
import subprocess
import sys
from datetime import date, datetime, timedelta
from typing import Any

import pytest

from medmost_stand.world import World, build_world
from support.field_tables import KEYS, MOSCOW, Fields, read

TODAY = date(2026, 11, 23)
ONE_WAY = ("organizations", "schedules", "slots", "results", "vaccinations")
TWO_WAY = ("policies", "visits", "requests")
PERSONAL = ("visits", "results", "vaccinations", "requests")
COLLECTIONS = (*TWO_WAY, *ONE_WAY)


def _parse_records(
    world: World, system: str, collection: str
) -> tuple[dict[tuple[Any, ...], tuple[str, Fields]], set[str]]:
    """Return the valid records by natural key, and the IDs of the invalid ones."""
    readable = {}
    unreadable = set()
    for seed in getattr(world, system)[collection]:
        try:
            fields = read(system, collection, seed.body)
        except ValueError, TypeError:
            unreadable.add(seed.id)
            continue
        key = tuple(fields[name] for name in KEYS[collection])
        assert key not in readable
        readable[key] = (seed.id, fields)
    return readable, unreadable


@pytest.fixture(scope="module")
def world() -> World:
    return build_world(1000, 7, TODAY)


@pytest.fixture(scope="module", params=[(10, 1), (10, 2), (13, 3), (64, 4), (1000, 7)], ids=str)
def any_world(request: pytest.FixtureRequest) -> World:
    return build_world(*request.param, TODAY)


def test_same_arguments_give_the_same_data_in_any_process() -> None:
    program = (
        "import hashlib, datetime, medmost_stand.world as w;"
        "print(hashlib.sha256(repr(w.build_world(60, 11, datetime.date(2026, 11, 23))).encode()).hexdigest())"
    )
    digests = {
        subprocess.run(
            [sys.executable, "-c", program], check=True, capture_output=True, env={"PYTHONHASHSEED": salt}
        ).stdout
        for salt in ("1", "2")
    }
    assert len(digests) == 1
    assert build_world(60, 11, TODAY) == build_world(60, 11, TODAY)
    assert build_world(60, 11, TODAY) != build_world(60, 12, TODAY)


def test_ids_and_citizens_do_not_depend_on_the_date(world: World) -> None:
    later = build_world(1000, 7, TODAY + timedelta(days=9))
    for system in ("gosuslugi", "emias"):
        for collection in COLLECTIONS:
            before = getattr(world, system)[collection]
            after = getattr(later, system)[collection]
            assert [seed.id for seed in before] == [seed.id for seed in after]
    assert [citizen.policy_number for citizen in world.citizens] == [
        citizen.policy_number for citizen in later.citizens
    ]


@pytest.mark.parametrize("seed", range(12))
def test_smallest_world_has_two_verified_citizens_without_a_test_case(seed: int) -> None:
    citizens = build_world(10, seed, TODAY).citizens
    assert sum(citizen.trusted and not citizen.planted for citizen in citizens) >= 2
    assert {"visit-conflict", "visit-rejected"} <= {
        label for citizen in citizens for label in citizen.planted
    }


def test_too_few_citizens_are_rejected() -> None:
    with pytest.raises(ValueError, match="at least 10"):
        build_world(9, 1, TODAY)


def test_collection_sizes_are_close_to_the_expected_ones(world: World) -> None:
    sizes = {
        "policies": 1000,
        "organizations": 30,
        "schedules": 80,
        "slots": 1500,
        "visits": 1200,
        "results": 1000,
        "vaccinations": 1200,
        "requests": 500,
    }
    for collection, expected in sizes.items():
        keys = {
            key for system in ("gosuslugi", "emias") for key in _parse_records(world, system, collection)[0]
        }
        assert 0.85 * expected <= len(keys) <= 1.35 * expected, collection


def test_comparison_finds_exactly_the_planted_differences(any_world: World) -> None:
    for collection in COLLECTIONS:
        gosuslugi, portal_invalid = _parse_records(any_world, "gosuslugi", collection)
        emias, clinic_invalid = _parse_records(any_world, "emias", collection)
        portal = any_world.planted["gosuslugi"][collection]
        clinic = any_world.planted["emias"][collection]
        assert portal_invalid == set(portal["invalid"])
        assert clinic_invalid == set(clinic["invalid"])
        differing = {key for key in gosuslugi.keys() & emias.keys() if gosuslugi[key][1] != emias[key][1]}
        conflicts = {key for key in differing if gosuslugi[key][0] in portal["conflict"]}
        assert {emias[key][0] for key in conflicts} == set(clinic["conflict"])
        assert len(conflicts) == len(portal["conflict"])
        assert len(differing - conflicts) == portal["differing"] == clinic["differing"]
        assert len(gosuslugi.keys() - emias.keys()) == portal["one_sided"] + len(portal["foreign"])
        assert len(emias.keys() - gosuslugi.keys()) == clinic["one_sided"] + clinic["unlinked"]


def test_every_type_of_difference_is_present(any_world: World) -> None:
    portal = any_world.planted["gosuslugi"]
    clinic = any_world.planted["emias"]
    for collection in COLLECTIONS:
        assert clinic[collection]["invalid"]
        assert portal[collection]["differing"]
        assert portal[collection]["one_sided"] + clinic[collection]["one_sided"]
        assert bool(portal[collection]["invalid"]) == (collection in TWO_WAY)
        assert bool(portal[collection]["foreign"]) == (collection in ONE_WAY)
    assert portal["policies"]["conflict"]
    assert portal["visits"]["overruled"]
    assert portal["visits"]["rejected"]
    assert all(clinic[collection]["unlinked"] for collection in PERSONAL)
    assert clinic["requests"]["one_sided"] == 0


def test_differences_reach_their_minimum_shares(world: World) -> None:
    objects = differences = 0
    for collection in COLLECTIONS:
        portal = world.planted["gosuslugi"][collection]
        clinic = world.planted["emias"][collection]
        emias = _parse_records(world, "emias", collection)[0]
        gosuslugi = _parse_records(world, "gosuslugi", collection)[0]
        union = len(emias.keys() | gosuslugi.keys())
        one_sided = portal["one_sided"] + clinic["one_sided"]
        assert one_sided >= 0.05 * union, collection
        assert portal["differing"] >= 0.03 * union, collection
        objects += union
        differences += one_sided + portal["differing"]
    assert differences >= 0.15 * objects


def test_each_difference_is_one_write_to_one_side(any_world: World) -> None:
    for collection in COLLECTIONS:
        portal = any_world.planted["gosuslugi"][collection]
        clinic = any_world.planted["emias"][collection]
        writes = portal["writes"] + clinic["writes"]
        replaced = len(portal["overruled"])  # a delete and a create
        canceled = portal["cleared"] - portal["recalled"]
        assert writes == portal["one_sided"] + clinic["one_sided"] + portal["differing"] + replaced + canceled
        if collection in ONE_WAY:
            assert clinic["writes"] == 0
    owners = {"phone": "gosuslugi", "email": "gosuslugi"}
    gosuslugi = _parse_records(any_world, "gosuslugi", "policies")[0]
    emias = _parse_records(any_world, "emias", "policies")[0]
    identity_fields = {"policy_type", "last_name", "first_name", "patronymic", "birth_date", "sex", "snils"}
    conflicts = set(any_world.planted["emias"]["policies"]["conflict"])
    for key in gosuslugi.keys() & emias.keys():
        fields = {name for name, value in emias[key][1].items() if value != gosuslugi[key][1][name]}
        if emias[key][0] in conflicts:
            assert fields
            assert fields <= identity_fields
        else:
            assert not fields & identity_fields
            assert len({owners.get(name, "emias") for name in fields}) <= 1


def test_differing_visits_sync_in_one_direction(any_world: World) -> None:
    status_rank = {0: 0, 1: 1, 2: 2, 3: 2, 4: 2, 5: 2}
    gosuslugi = _parse_records(any_world, "gosuslugi", "visits")[0]
    emias = _parse_records(any_world, "emias", "visits")[0]
    changed = {
        system: {seed.id: seed.changed_at for seed in getattr(any_world, system)["visits"]}
        for system in ("gosuslugi", "emias")
    }
    for key in gosuslugi.keys() & emias.keys():
        emias_fields = emias[key][1]
        portal_fields = gosuslugi[key][1]
        fields = {name for name in emias_fields if emias_fields[name] != portal_fields[name]}
        if emias[key][0] in any_world.planted["emias"]["visits"]["overruled"]:
            assert fields == {"status"}
            assert (emias_fields["status"] in (1, 2), portal_fields["status"]) == (True, 4)
        elif "status" in fields:
            assert fields <= {"status", "cancel_reason"}
            assert status_rank[emias_fields["status"]] != status_rank[portal_fields["status"]]
        elif "comment" in fields:
            assert fields == {"comment"}
            gap = changed["emias"][emias[key][0]] - changed["gosuslugi"][gosuslugi[key][0]]
            assert abs(gap) > timedelta(minutes=5)
        else:
            assert fields <= {"room"}


def test_differing_requests_are_missing_one_later_row(any_world: World) -> None:
    gosuslugi = _parse_records(any_world, "gosuslugi", "requests")[0]
    emias = _parse_records(any_world, "emias", "requests")[0]
    for key in gosuslugi.keys() & emias.keys():
        emias_fields = emias[key][1]
        portal_fields = gosuslugi[key][1]
        if emias_fields != portal_fields:
            assert emias_fields["history"][:-1] == portal_fields["history"]
            assert {name for name in emias_fields if emias_fields[name] != portal_fields[name]} <= {
                "history",
                "final",
            }
        assert len({(row[0], row[1].replace(second=0)) for row in emias_fields["history"]}) == len(
            emias_fields["history"]
        )
        assert 2 <= len(emias_fields["history"]) <= 5


def _mod10(digits: str) -> int:
    """Return the HL7 Mod10 check digit, computed as the standard describes it.

    The digits in odd positions form a number, which is doubled. The digits in even positions are prepended.
    """
    backwards = digits[::-1]
    odd = backwards[0::2]
    even = backwards[1::2]
    return -sum(int(digit) for digit in even + str(int(odd) * 2)) % 10


def test_policy_numbers_encode_birth_date_and_sex(world: World) -> None:
    old = 0
    for citizen in world.citizens:
        number = citizen.policy_number
        assert re.fullmatch(r"\d{16}", number)
        if number.startswith("7700"):
            old += 1
            assert _mod10(number[:15]) != int(number[15])
            continue
        month = 99 - int(number[2:4])
        year = int("".join(str(9 - int(digit)) for digit in number[4:8])[::-1])
        day = 99 - int(number[8:10])
        assert (day > 50) == (citizen.sex == "M")
        month -= 20 if year <= 1950 else 40 if year <= 2000 else 0
        assert date(year, month, day - 50 if day > 50 else day) == citizen.birth_date
        assert _mod10(number[:15]) == int(number[15])
    assert 1 <= old <= 0.03 * len(world.citizens)
    assert len({citizen.policy_number for citizen in world.citizens}) == len(world.citizens)


def test_snils_inn_ogrn_kpp_are_valid(world: World) -> None:
    borrowed = [citizen for citizen in world.citizens if "someone-elses-snils" in citizen.planted]
    numbers = [
        citizen.snils for citizen in world.citizens if citizen.snils is not None and citizen not in borrowed
    ]
    assert {citizen.snils for citizen in borrowed} <= set(numbers)
    numbers += [seed.body["doctor"]["snils"] for seed in world.emias["schedules"]]
    assert len(set(numbers)) == len(numbers)
    for number in numbers:
        weighted = sum(int(digit) * weight for digit, weight in zip(number, range(9, 0, -1), strict=False))
        assert int(number[9:]) == weighted % 101 % 100
        assert int(number[:9]) > 1_001_998
    for seed in world.emias["organizations"]:
        inn, ogrn, kpp = (seed.body[name] for name in ("inn", "ogrn", "kpp"))
        factors = (2, 4, 10, 3, 5, 9, 4, 6, 8)
        assert (
            int(inn[9])
            == sum(int(digit) * factor for digit, factor in zip(inn, factors, strict=False)) % 11 % 10
        )
        assert int(ogrn[12]) == int(ogrn[:12]) % 11 % 10
        assert len(ogrn) == 13
        assert re.fullmatch(r"77\d{2}(01|45)\d{3}", kpp)


def test_oids_contain_the_moscow_code_and_the_parent_oid(world: World) -> None:
    known = {seed.body["oid"] for seed in world.emias["organizations"]}
    for seed in world.emias["organizations"]:
        oid = seed.body["oid"]
        parent = seed.body.get("parentOid")
        assert re.fullmatch(r"1\.2\.643\.5\.1\.13\.13\.12\.2\.77\.\d+(\.0\.\d+)?", oid)
        assert (parent is None) == (".0." not in oid)
        assert parent is None or (parent in known and oid.startswith(parent + ".0."))


def test_slots_are_within_the_next_two_weeks(any_world: World) -> None:
    for system in ("gosuslugi", "emias"):
        days = {
            fields["starts_at"].date() for _, fields in _parse_records(any_world, system, "slots")[0].values()
        }
        assert min(days) > TODAY
        assert max(days) <= TODAY + timedelta(days=14)


def test_change_timestamps_are_in_the_past(any_world: World) -> None:
    midnight = datetime(TODAY.year, TODAY.month, TODAY.day, tzinfo=MOSCOW)
    for system in ("gosuslugi", "emias"):
        for seeds in getattr(any_world, system).values():
            assert all(seed.changed_at <= midnight for seed in seeds)


def test_unverified_citizens_have_no_personal_records_in_gosuslugi(any_world: World) -> None:
    trusted = {citizen.policy_number for citizen in any_world.citizens if citizen.trusted}
    assert 0.65 <= len(trusted) / len(any_world.citizens) <= 0.8
    for collection in PERSONAL:
        for seed in any_world.gosuslugi[collection]:
            if collection == "requests":
                attributes = seed.body["order"]["orderAttributes"]
                number = next(
                    attribute["value"] for attribute in attributes if attribute["name"] == "policyNumber"
                )
            else:
                number = seed.body["Номер полиса"]
            assert number in trusted
        unlinked = [seed for seed in any_world.emias[collection] if seed.body["policyNumber"] not in trusted]
        assert len(unlinked) == any_world.planted["emias"][collection]["unlinked"]


def test_ids_are_unique_and_contain_no_policy_number(any_world: World) -> None:
    numbers = {citizen.policy_number for citizen in any_world.citizens}
    for system in ("gosuslugi", "emias"):
        ids = [seed.id for seeds in getattr(any_world, system).values() for seed in seeds]
        assert len(set(ids)) == len(ids)
        assert not any(re.search(r"\d{16}", ref) for ref in ids)
        assert not numbers & set(ids)


def test_references_resolve_in_each_system(any_world: World) -> None:
    names = {
        "gosuslugi": ("Номер полиса", "OID организации", "Расписание", "OID"),
        "emias": ("policyNumber", "lpuOid", "scheduleId", "oid"),
    }
    for system, (policy, organization, schedule, oid) in names.items():
        side = getattr(any_world, system)
        excluded = set(
            any_world.planted[system]["policies"]["invalid"]
            + any_world.planted[system]["policies"]["conflict"]
        )
        policies = {seed.body[policy] for seed in side["policies"] if seed.id not in excluded}
        organizations = {seed.body[oid] for seed in side["organizations"]}
        invalid = set(any_world.planted[system]["schedules"]["invalid"])
        schedules = {seed.body[schedule] for seed in side["schedules"] if seed.id not in invalid}
        for collection in ("visits", "results", "vaccinations"):
            assert {seed.body[policy] for seed in side[collection]} <= policies
            assert {seed.body[organization] for seed in side[collection]} <= organizations
        assert {seed.body[organization] for seed in side["schedules"]} <= organizations
        assert {seed.body[schedule] for seed in side["slots"]} <= schedules
        assert {seed.body[schedule] for seed in side["visits"]} <= schedules
    assert {seed.body["policyNumber"] for seed in any_world.emias["requests"]} <= {
        seed.body["policyNumber"] for seed in any_world.emias["policies"]
    }


def test_slot_is_booked_once_and_marked_busy(any_world: World) -> None:
    for system in ("gosuslugi", "emias"):
        visits = [fields for _, fields in _parse_records(any_world, system, "visits")[0].values()]
        active = [(visit["schedule_id"], visit["starts_at"]) for visit in visits if visit["status"] in (0, 1)]
        assert len(set(active)) == len(active)
    slots = _parse_records(any_world, "emias", "slots")[0]
    booked = {
        (visit["schedule_id"], visit["starts_at"])
        for _, visit in _parse_records(any_world, "emias", "visits")[0].values()
        if visit["status"] == 0 and visit["starts_at"].date() > TODAY
    }
    assert {key for key, (_, slot) in slots.items() if slot["status"] == 1} == booked & slots.keys()


def test_gosuslugi_only_visits_have_no_slot_unless_rejected(any_world: World) -> None:
    gosuslugi = _parse_records(any_world, "gosuslugi", "visits")[0]
    emias = _parse_records(any_world, "emias", "visits")[0]
    slots = _parse_records(any_world, "emias", "slots")[0]
    rejected = set(any_world.planted["gosuslugi"]["visits"]["rejected"])
    for key in gosuslugi.keys() - emias.keys():
        ref, visit = gosuslugi[key]
        slot = slots.get((visit["schedule_id"], visit["starts_at"]))
        assert (slot is not None) == (ref in rejected)
        if slot is not None:
            assert slot[1]["status"] == 1
            assert visit["status"] == 0


def test_observation_flags_match_their_reference_ranges(world: World) -> None:
    decimals = set()
    text_values = []
    measured = 0
    for _, fields in _parse_records(world, "emias", "results")[0].values():
        assert 2 <= len(fields["observations"]) <= 6
        assert fields["taken_at"] <= fields["issued_at"]
        for row in fields["observations"]:
            measured += 1
            if isinstance(row["value"], str):
                text_values.append(row["value"])
                continue
            expected = 1 if row["value"] < row["low"] else 2 if row["value"] > row["high"] else 0
            assert row["flag"] == expected
            decimals.add(max(0, -row["value"].as_tuple().exponent))
    assert decimals == {0, 1, 2, 3}
    assert 0.02 < len(text_values) / measured < 0.2


def test_each_system_has_its_own_extra_fields(world: World) -> None:
    assert all("ehrId" in seed.body for seed in world.emias["policies"])
    assert any("Примечание портала" in seed.body for seed in world.gosuslugi["policies"])
    labels = {label for citizen in world.citizens for label in citizen.planted}
    assert {
        "policy-conflict",
        "visit-conflict",
        "visit-rejected",
        "old-policy-number",
        "phone-spelling",
    } <= labels
