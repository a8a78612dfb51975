"""Tests that a data set too large for memory is generated in independent parts that do not overlap."""

import json
import subprocess
import sys
from datetime import date
from random import Random

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost_stand.world import World, WorldPart, build, build_world, part_world, stream_world
from medmost_stand.world import __main__ as command_line
from medmost_stand.world.fast_random import FastRandom

TODAY = date(2026, 11, 23)


def unique_values(world: World) -> set[str]:
    """Return the values that must be unique across all parts.

    These are record IDs and the identifiers of citizens, clinics, doctors, schedules and orders.
    """
    values = [seed.id for side in (world.emias, world.gosuslugi) for seeds in side.values() for seed in seeds]
    for citizen in world.citizens:
        values += [citizen.login, str(citizen.oid), citizen.policy_number]
        if citizen.snils is not None and "someone-elses-snils" not in citizen.planted:
            values.append(citizen.snils)
    policies = {seed.body["policyNumber"] for seed in world.emias["policies"]}
    policies |= {seed.body["Номер полиса"] for seed in world.gosuslugi["policies"]}
    values += policies - {citizen.policy_number for citizen in world.citizens}
    values += {seed.body["oid"] for seed in world.emias["organizations"]}
    foreign = set(world.planted["gosuslugi"]["organizations"]["foreign"])
    values += [seed.body["OID"] for seed in world.gosuslugi["organizations"] if seed.id in foreign]
    values += [f"schedule {seed.body['scheduleId']}" for seed in world.emias["schedules"]]
    values += [f"doctor {seed.body['doctor']['snils']}" for seed in world.emias["schedules"]]
    values += {f"order {seed.body['orderId']}" for seed in world.emias["requests"]}
    assert len(set(values)) == len(values)
    return set(values)


@pytest.fixture(scope="module")
def parts() -> list[World]:
    return [part_world(150, 1_000_000, WorldPart(7, number, 1000), TODAY) for number in (0, 1, 500, 999)]


def test_parts_share_no_identifier(parts: list[World]) -> None:
    all_values: set[str] = set()
    for part in parts:
        values = unique_values(part)
        assert not values & all_values
        all_values |= values


def test_each_part_refers_only_to_its_own_records(parts: list[World]) -> None:
    for part in parts:
        policies = {seed.body["policyNumber"] for seed in part.emias["policies"]}
        clinics = {seed.body["oid"] for seed in part.emias["organizations"]}
        for collection in ("visits", "results", "vaccinations"):
            assert {seed.body["policyNumber"] for seed in part.emias[collection]} <= policies
            assert {seed.body["lpuOid"] for seed in part.emias[collection]} <= clinics


def test_each_part_has_every_difference(parts: list[World]) -> None:
    for part in parts:
        for collection, planted in part.planted["emias"].items():
            assert planted["differing"], collection
            assert planted["invalid"], collection
        assert part.planted["emias"]["policies"]["conflict"]


def test_part_is_generated_independently_and_reproducibly(parts: list[World]) -> None:
    assert part_world(150, 1_000_000, WorldPart(7, 500, 1000), TODAY) == parts[2]
    assert part_world(150, 1_000_000, WorldPart(8, 500, 1000), TODAY) != parts[2]


def test_small_data_set_is_one_part() -> None:
    (only,) = stream_world(60, 11, TODAY)
    assert only == build_world(60, 11, TODAY)


@pytest.mark.slow
def test_large_data_set_streams_every_citizen_once() -> None:
    citizen_count = 0
    all_refs = set[str]()
    objects = 0
    for part in stream_world(10_001, 3, TODAY):
        citizen_count += len(part.citizens)
        refs = {seed.id for side in (part.emias, part.gosuslugi) for seeds in side.values() for seed in seeds}
        assert not refs & all_refs
        all_refs |= refs
        objects += len(refs)
    assert citizen_count == 10_001
    assert objects > 11 * citizen_count


def test_parts_join_into_one_data_set() -> None:
    first, second = (part_world(20, 40, WorldPart(1, number, 2), TODAY) for number in range(2))
    writes = [part.planted["emias"]["visits"]["writes"] for part in (first, second)]
    invalid = [list(part.planted["emias"]["visits"]["invalid"]) for part in (first, second)]
    first.join(second)
    assert len(first.citizens) == 40
    assert first.planted["emias"]["visits"]["writes"] == sum(writes)
    assert first.planted["emias"]["visits"]["invalid"] == invalid[0] + invalid[1]


def stream(*arguments: str) -> subprocess.CompletedProcess[bytes]:
    command = [sys.executable, "-m", "medmost_stand.world", *arguments]
    return subprocess.run(command, capture_output=True, check=False)


def test_command_streams_json_lines() -> None:
    result = stream("--people", "30", "--seed", "7", "--today", TODAY.isoformat())
    summary = json.loads(result.stderr)
    lines = [orjson.loads(line) for line in result.stdout.splitlines()]
    world = build_world(30, 7, TODAY)
    assert result.returncode == 0
    assert (summary["people"], summary["objects"]) == (30, len(lines))
    assert [
        line["record"] for line in lines if (line["system"], line["collection"]) == ("emias", "visits")
    ] == [seed.body for seed in world.emias["visits"]]
    assert summary["peak_rss_mb"] < 300


def test_output_does_not_depend_on_the_number_of_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build, "MAX_SINGLE_PART_PEOPLE", 30)
    monkeypatch.setattr(build, "PART_SIZE", 20)  # forked processes inherit both patches
    spec = command_line.WorldSpec(70, 7, TODAY, None)
    sequential, parallel = (
        [(text, objects) for text, objects, _ in command_line.stream(spec, jobs)] for jobs in (1, 2)
    )
    assert len(sequential) == 4
    assert parallel == sequential


@pytest.mark.parametrize(
    "arguments",
    [
        ("--people", "9"),
        ("--people", "1000001"),
        ("--collections", "/nowhere"),
        ("--people", "30", "--jobs", "0"),
    ],
)
def test_invalid_arguments_are_rejected(arguments: tuple[str, ...]) -> None:
    result = stream(*arguments)
    assert (result.returncode, result.stdout) == (2, b"")


@given(seed=st.integers(), low=st.integers(-(10**9), 10**9), width=st.integers(1, 10**12))
def test_dice_matches_the_standard_random_generator(seed: int, low: int, width: int) -> None:
    dice = FastRandom(seed)
    reference = Random(seed)
    for _ in range(3):
        assert dice.randrange(low, low + width) == reference.randrange(low, low + width)
        assert dice.randrange(width) == reference.randrange(width)
        assert dice.randint(low, low + width) == reference.randint(low, low + width)
        assert dice.choice("абвгдежз") == reference.choice("абвгдежз")
        assert dice.sample(range(100), 5) == reference.sample(range(100), 5)
        assert dice.random() == reference.random()
