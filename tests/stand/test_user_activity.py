"""Tests that simulated user activity is realistic, uses each system's schema and skips planted records."""

from collections import Counter
from datetime import date, datetime, timedelta
from random import Random
from typing import Any

import orjson
import pytest
import pytest_asyncio

from medmost_stand.activity.users import UserActivity
from medmost_stand.world import MOSCOW, World, build_world

TODAY = date(2026, 11, 23)
NOON = datetime(2026, 11, 23, 12, tzinfo=MOSCOW)
ACTION_COUNT = 1500
Action = tuple[str, str, str | None, dict[str, Any] | None, dict[str, Any] | None]
"""The method, collection, record ID, submitted body and previous body."""


def copied(body: Any) -> Any:
    """Return a deep copy of a JSON value, much faster than `copy.deepcopy`."""
    return orjson.loads(orjson.dumps(body))


class FakeDesk:
    """A stand-in for one system's user interface that records every action without validating it."""

    def __init__(self, world: World, system: str) -> None:
        self.rng = Random(5)
        seeds = getattr(world, system)
        self.records = {
            name: {seed.id: copied(seed.body) for seed in listed} for name, listed in seeds.items()
        }
        self.ids = {name: list(records) for name, records in self.records.items()}
        self.actions: list[Action] = []

    def sample(self, collection: str) -> tuple[str, dict[str, Any]] | None:
        ref = self.rng.choice(self.ids[collection])
        return ref, copied(self.records[collection][ref])

    def find(self, collection: str, **equal: object) -> list[tuple[str, dict[str, Any]]]:
        values = list(equal.values())
        return [
            (ref, copied(body))
            for ref, body in self.records[collection].items()
            if list(map(body.get, equal)) == values
        ]

    async def act(
        self, method: str, collection: str, ref: str | None, body: dict[str, Any] | None
    ) -> tuple[int, dict[str, Any]]:
        before = copied(self.records[collection].get(ref)) if ref else None
        self.actions.append((method, collection, ref, body, before))
        if collection == "requests" and method == "POST":
            return 201, {}
        ref = ref if method == "PUT" and ref else f"new-{len(self.actions)}"
        if ref not in self.records[collection]:
            self.ids[collection].append(ref)
        self.records[collection][ref] = {**(before or {}), **(body or {})} if method == "MOVE" else body or {}
        return 200, {}


async def simulate(system: str, seed: int = 3, count: int = ACTION_COUNT) -> list[Action]:
    desk = FakeDesk(build_world(120, 4, TODAY), system)
    life = UserActivity(system, seed, desk, now=lambda: NOON)
    for _ in range(count):
        await life.act()
    return desk.actions


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def actions() -> dict[str, list[Action]]:
    """Return the actions of one simulation for each system."""
    return {system: await simulate(system) for system in ("gosuslugi", "emias")}


@pytest.mark.parametrize("system", ["gosuslugi", "emias"])
async def test_same_seed_produces_the_same_actions(actions: dict[str, list[Action]], system: str) -> None:
    assert actions[system] == await simulate(system)
    other = await simulate(system, seed=4, count=50)
    assert other != actions[system][: len(other)]


@pytest.mark.parametrize("system", ["gosuslugi", "emias"])
def test_each_call_performs_one_action(actions: dict[str, list[Action]], system: str) -> None:
    assert ACTION_COUNT * 0.98 <= len(actions[system]) <= ACTION_COUNT


@pytest.mark.parametrize(
    ("system", "expected"),
    [
        (
            "gosuslugi",
            {
                ("POST", "visits"),
                ("PUT", "visits"),
                ("PUT", "policies"),
                ("POST", "policies"),
                ("POST", "requests"),
            },
        ),
        (
            "emias",
            {
                ("POST", "visits"),
                ("PUT", "visits"),
                ("MOVE", "visits"),
                ("POST", "results"),
                ("POST", "vaccinations"),
                ("PUT", "requests"),
                ("PUT", "policies"),
                ("POST", "policies"),
                ("PUT", "schedules"),
                ("POST", "slots"),
            },
        ),
    ],
)
def test_every_type_of_action_occurs(
    actions: dict[str, list[Action]], system: str, expected: set[tuple[str, str]]
) -> None:
    counts = Counter((method, collection) for method, collection, *_ in actions[system])
    assert set(counts) == expected
    assert counts["POST", "policies"] < 0.03 * ACTION_COUNT


@pytest.mark.parametrize("system", ["gosuslugi", "emias"])
def test_planted_records_are_not_changed(actions: dict[str, list[Action]], system: str) -> None:
    planted = build_world(120, 4, TODAY).planted[system]
    planted_ids = {
        ref
        for categories in planted.values()
        for ids in categories.values()
        if isinstance(ids, list)
        for ref in ids
    }
    assert not planted_ids & {ref for _, _, ref, _, _ in actions[system]}


def test_only_verified_citizens_book_and_only_free_slots(actions: dict[str, list[Action]]) -> None:
    world = build_world(120, 4, TODAY)
    trusted = {citizen.policy_number for citizen in world.citizens if citizen.trusted}
    free = {
        (slot.body["Расписание"], slot.body["Начало"])
        for slot in world.gosuslugi["slots"]
        if slot.body["Состояние"] == "Свободно"
    }
    booked = [
        body
        for method, collection, _, body, _ in actions["gosuslugi"]
        if (method, collection) == ("POST", "visits")
    ]
    assert booked
    for visit in booked:
        assert visit is not None
        assert (visit["Расписание"], visit["Начало приёма"]) in free
        assert visit["Номер полиса"] in trusted
    orders = [
        body
        for method, collection, _, body, _ in actions["gosuslugi"]
        if (method, collection) == ("POST", "requests")
    ]
    assert {order["policyNumber"] for order in orders if order} <= trusted


def test_visit_status_only_moves_forward(actions: dict[str, list[Action]]) -> None:
    transitions = {
        "BOOKED": {"BOOKED", "ARRIVED", "FULFILLED", "NOSHOW", "CANCELLED"},
        "ARRIVED": {"ARRIVED", "FULFILLED"},
    }
    for method, collection, _, body, before in actions["emias"]:
        if (method, collection) == ("PUT", "visits"):
            assert body is not None
            assert before is not None
            assert body["status"] in transitions[before["status"]]
            starts_at = datetime.fromisoformat(body["startTime"])
            if body["status"] in ("ARRIVED", "FULFILLED", "NOSHOW"):
                assert NOON - timedelta(days=10) < starts_at < NOON
            if body["status"] == "CANCELLED":
                assert starts_at > NOON


def test_request_update_appends_one_history_row(actions: dict[str, list[Action]]) -> None:
    for method, collection, _, body, before in actions["emias"]:
        if (method, collection) == ("PUT", "requests"):
            assert body is not None
            assert before is not None
            *rows, last = body["history"]
            assert rows == before["history"]
            assert not before["final"]
            assert datetime.fromisoformat(last["at"]) > datetime.fromisoformat(before["statusAt"])
            assert (body["statusId"], body["statusName"], body["statusAt"]) == (
                last["statusId"],
                last["title"],
                last["at"],
            )


def test_edits_preserve_system_specific_fields(actions: dict[str, list[Action]]) -> None:
    for system in ("gosuslugi", "emias"):
        for method, _, _, body, before in actions[system]:
            if method == "PUT":
                assert body is not None
                assert before is not None
                assert before.keys() <= body.keys()


def test_users_of_the_two_systems_change_different_fields(actions: dict[str, list[Action]]) -> None:
    changed: dict[str, set[str]] = {}
    names = {"Телефон": "phone", "Электронная почта": "email"}
    for system in ("gosuslugi", "emias"):
        changed[system] = {
            names.get(name, name)
            for method, collection, _, body, before in actions[system]
            if (method, collection) == ("PUT", "policies") and body and before
            for name in body
            if body[name] != before.get(name)
        }
    assert changed == {"gosuslugi": {"phone", "email"}, "emias": {"insurer", "attachment"}}
