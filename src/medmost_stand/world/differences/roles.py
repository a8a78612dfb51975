"""Assignment of citizens to test roles.

A role determines whether the citizen's policy is in one system only, differs or conflicts, and whether the
citizen can have clinical records.
"""

from dataclasses import dataclass
from random import Random

from medmost_stand.world.differences.entities import case_count
from medmost_stand.world.model import Citizen

ONLY_GOSUSLUGI = 0.05
ONLY_EMIAS = 0.055
DIFFERING = 0.085


@dataclass(slots=True)
class Roles:
    """The citizens in each role.

    Citizens whose policy is only on Gosuslugi or is in conflict have no other records. `patients` are
    verified and exist in both systems. `newcomers` are verified, but their policy and records are only in
    EMIAS. `unlinked` citizens are unverified, so their records never leave EMIAS.
    """

    only_gosuslugi: list[Citizen]
    only_emias: list[Citizen]
    conflicts: list[Citizen]
    differing: list[Citizen]
    patients: list[Citizen]
    newcomers: list[Citizen]
    unlinked: list[Citizen]


def assign_roles(rng: Random, citizens: list[Citizen]) -> Roles:
    """Assign the roles. With ten or more people, every role has at least one citizen."""
    count = len(citizens)
    trusted = [citizen for citizen in citizens if citizen.trusted]
    unverified = [citizen for citizen in citizens if not citizen.trusted]
    rng.shuffle(trusted)
    rng.shuffle(unverified)
    only_gosuslugi = [unverified.pop() for _ in range(max(1, round(count * ONLY_GOSUSLUGI)))]
    conflicts = [unverified.pop() for _ in range(case_count(count, 6))]
    newcomers: list[Citizen] = []
    unverified_newcomers: list[Citizen] = []
    for index in range(max(1, round(count * ONLY_EMIAS))):
        (unverified_newcomers if index % 2 else newcomers).append(
            (unverified if index % 2 else trusted).pop()
        )
    in_both = trusted + unverified
    differing = rng.sample(in_both, max(2, round(count * DIFFERING)))
    _label(only_gosuslugi, "policy-only-gosuslugi")
    _label(newcomers + unverified_newcomers, "policy-only-emias")
    _label(conflicts, "policy-conflict")
    _label(differing, "policy-differs")
    return Roles(
        only_gosuslugi,
        newcomers + unverified_newcomers,
        conflicts,
        differing,
        trusted,
        newcomers,
        unverified + unverified_newcomers,
    )


def _label(citizens: list[Citizen], label: str) -> None:
    for citizen in citizens:
        citizen.planted.append(label)
