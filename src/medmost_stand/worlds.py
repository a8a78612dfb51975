"""Loading of a synthetic world into a system, and persistence of its population across restarts."""

from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from datetime import date
from typing import Any

import orjson

from medmost_stand.clock import stamp_of
from medmost_stand.data.record import Record
from medmost_stand.data.storage import Storage
from medmost_stand.data.system import System
from medmost_stand.world import Citizen, World

_META = "world"


@dataclass(frozen=True, slots=True)
class Population:
    """The citizens of a system's world and the test cases planted in it, as plain JSON values."""

    people: int
    seed: int
    citizens: list[dict[str, Any]]
    planted: dict[str, Any]
    _by_login: dict[str, dict[str, Any]] = field(init=False, repr=False, compare=False, default_factory=dict)
    _by_oid: dict[int, dict[str, Any]] = field(init=False, repr=False, compare=False, default_factory=dict)

    def __post_init__(self) -> None:
        for account in self.accounts():
            self._by_login[account["login"]] = self._by_oid[account["oid"]] = account

    def accounts(self) -> Iterator[dict[str, Any]]:
        """Yield every ЕСИА account. A citizen who has two accounts is yielded twice."""
        for citizen in self.citizens:
            yield citizen
            if second := citizen.get("second_account"):
                yield citizen | second | {"second_account": None, "person": citizen["oid"]}

    def by_login(self, login: str) -> dict[str, Any] | None:
        """Return the citizen with this test login, or None."""
        return self._by_login.get(login)

    def by_oid(self, oid: int) -> dict[str, Any] | None:
        """Return the citizen with this ЕСИА oid, or None."""
        return self._by_oid.get(oid)


def populate(system: System, world: World, people: int, seed: int) -> Population:
    """Load a system's part of the world, store the population and commit."""
    name = system.dialect.name
    seeds = world.gosuslugi if name == "gosuslugi" else world.emias
    system.seed(
        Record(collection, seeded.id, 1, stamp_of(seeded.changed_at), None, False, orjson.dumps(seeded.body))
        for collection in system.dialect.collections
        for seeded in seeds.get(collection, [])
    )
    population = Population(
        people, seed, [_citizen_to_dict(citizen) for citizen in world.citizens], world.planted.get(name, {})
    )
    stored = {"people": people, "seed": seed, "citizens": population.citizens, "planted": population.planted}
    system.storage.put_meta(_META, orjson.dumps(stored))
    system.storage.flush()
    return population


def load_population(storage: Storage) -> Population | None:
    """Return the population stored by a previous run, or None if the database is new."""
    raw = storage.meta(_META)
    return None if raw is None else Population(**orjson.loads(raw))


def _citizen_to_dict(citizen: Citizen) -> dict[str, Any]:
    birth: date = citizen.birth_date
    return {
        "oid": citizen.oid,
        "login": citizen.login,
        "password": citizen.password,
        "trusted": citizen.trusted,
        "policy_number": citizen.policy_number,
        "last_name": citizen.last_name,
        "first_name": citizen.first_name,
        "patronymic": citizen.patronymic,
        "birth_date": birth.isoformat(),
        "sex": citizen.sex,
        "snils": citizen.snils,
        "phone": citizen.phone,
        "email": citizen.email,
        "planted": list(citizen.planted),
        "parent_oid": citizen.parent_oid,
        "second_account": None if citizen.second_account is None else asdict(citizen.second_account),
    }
