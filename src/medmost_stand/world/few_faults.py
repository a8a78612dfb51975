"""`--few-faults`: a world with a handful of varied faults instead of every kind that the tests need."""

from typing import Final

from medmost_stand.world.model import SYSTEMS, World

KEPT: Final = {
    ("gosuslugi", "policies", "conflict"): 2,
    ("emias", "results", "invalid"): 2,
    ("emias", "vaccinations", "invalid"): 1,
    ("gosuslugi", "vaccinations", "foreign"): 1,
}
"""The number of planted records that remain, by system, collection and mark."""


def remove_most_faults(world: World) -> None:
    """Delete the other faulty records. Of a conflict, the EMIAS record remains and is synchronized."""
    for system in SYSTEMS:
        collections = world.gosuslugi if system == "gosuslugi" else world.emias
        marks = ("invalid", "foreign", "conflict") if system == "gosuslugi" else ("invalid", "foreign")
        for collection, planted in world.planted[system].items():
            for mark in marks:
                count = KEPT.get((system, collection, mark), 0)
                removed = set(planted[mark][count:])
                planted[mark] = planted[mark][:count]
                collections[collection] = [seed for seed in collections[collection] if seed.id not in removed]
                if mark == "conflict":
                    del world.planted["emias"][collection][mark][count:]
