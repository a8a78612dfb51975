"""Estimate the resources for an installation: `python deploy/sizing.py --people 13000000`.

The estimate is calculated from the assumptions in this file. Override them with your own figures, for example
`--set visits_a_year=8`. The throughput of one process is derived from CPU time measured with PostgreSQL 15 on
an AMD EPYC server: 0.6 ms per ingested record and 2 ms per delivered write, including the database. To
measure your own hardware, run `make bench ARGS="--only postgresql"`.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping

DEFAULT_ASSUMPTIONS: dict[str, float] = {
    # Data per insured person.
    "visits_a_year": 9,
    "results_a_year": 6,
    "vaccinations_a_year": 0.6,
    "requests_a_year": 0.4,
    "policy_changes_a_year": 0.5,
    "linked": 0.6,  # fraction of linked patients; only their personal records are synchronized
    "years_kept": 3,
    # Organizations, doctors and slots.
    "organizations_per_million": 120,
    "doctors_per_thousand": 4.5,
    "slots_a_doctor_day": 24,
    "slot_days_ahead": 14,
    "slot_changes": 2.2,  # created, booked and sometimes released
    # Daily load profile.
    "busiest_hour": 0.12,  # fraction of the daily changes
    # Measured values: throughput of one process with PostgreSQL, and sizes including indexes and update
    # bloat.
    "absorbed_a_second": 1000,
    "delivered_a_second": 250,
    "pair_kb": 3.2,
    "journal_kb_a_change": 0.25,
    # The rate limit agreed with the operators of the systems.
    "calls_a_minute": 60_000,
    # Monthly prices in rubles at a Russian cloud provider in 2026. Replace them with your own.
    "core_price": 900,
    "gb_price": 12,
}
TARGET_UTILIZATION = 0.5
"""The planned utilization of a process. The remaining capacity is for catching up after an outage."""


def volumes(people: float, assumptions: Mapping[str, float]) -> dict[str, tuple[float, float]]:
    """Return the number of stored pairs and of daily changes for each kind."""
    linked, doctors = people * assumptions["linked"], people * assumptions["doctors_per_thousand"] / 1000

    def personal(name: str) -> tuple[float, float]:
        yearly = assumptions[f"{name}_a_year"]
        return linked * yearly * assumptions["years_kept"], linked * yearly / 365

    organizations = people / 1e6 * assumptions["organizations_per_million"]
    slots = doctors * assumptions["slots_a_doctor_day"]
    return {
        "organization": (organizations, organizations / 30),
        "policy": (people, people * assumptions["policy_changes_a_year"] / 365),
        "schedule": (doctors * 3, doctors / 5),
        "slot": (slots * assumptions["slot_days_ahead"], slots * assumptions["slot_changes"]),
        "visit": (personal("visits")[0], 3 * personal("visits")[1]),  # booked, arrived and completed
        "result": personal("results"),
        "vaccination": personal("vaccinations"),
        "request": (personal("requests")[0], 4 * personal("requests")[1]),
    }


def requirements(people: float, assumptions: Mapping[str, float]) -> dict[str, float]:
    """Return the total load and the resources that it requires, keyed by output label."""
    kinds = volumes(people, assumptions)
    pairs, changes = (sum(volume[index] for volume in kinds.values()) for index in (0, 1))
    peak = changes * assumptions["busiest_hour"] / 3600
    journal = changes * 365 * assumptions["years_kept"] * assumptions["journal_kb_a_change"] / 1e6
    ingest_load = peak / assumptions["absorbed_a_second"] / TARGET_UTILIZATION
    delivery_load = peak / assumptions["delivered_a_second"] / TARGET_UTILIZATION
    processes = max(2, -(-(ingest_load + delivery_load) // 1))
    storage = pairs * assumptions["pair_kb"] / 1e6 + journal
    cores = processes + max(2, processes / 2)
    return {
        "pairs, millions": pairs / 1e6,
        "changes per day, millions": changes / 1e6,
        "changes per second in the busiest hour": peak,
        "delivery processes": processes,
        "cores, database included": cores,
        "state, GB": storage,
        "journal (included in state), GB": journal,
        "share of the rate limit in the busiest hour": peak * 60 / assumptions["calls_a_minute"],
        "first migration, hours": people * 3 / assumptions["delivered_a_second"] / processes / 3600,
        "rubles per month": cores * assumptions["core_price"] + 2 * storage * assumptions["gb_price"],
    }


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--people", type=float, action="append", help="number of insured people; repeat to add a column"
    )
    parser.add_argument(
        "--set", action="append", default=[], metavar="NAME=NUMBER", help="override an assumption"
    )
    args = parser.parse_args()
    assumptions = dict(DEFAULT_ASSUMPTIONS)
    for override in args.set:
        name, _, value = override.partition("=")
        if name not in assumptions:
            parser.error(f"unknown assumption {name}; valid names are {', '.join(assumptions)}")
        assumptions[name] = float(value)
    columns = args.people or [13e6, 146e6]
    print_row("insured people, millions", [people / 1e6 for people in columns])
    for kind in volumes(columns[0], assumptions):
        print_row(
            f"{kind}: pairs, millions", [volumes(people, assumptions)[kind][0] / 1e6 for people in columns]
        )
        print_row(
            f"{kind}: changes per day, thousands",
            [volumes(people, assumptions)[kind][1] / 1e3 for people in columns],
        )
    for name in requirements(columns[0], assumptions):
        print_row(name, [requirements(people, assumptions)[name] for people in columns])


def print_row(name: str, values: list[float]) -> None:
    print(  # noqa: T201
        f"{name:<48}" + "".join(f"{value:>14,.2f}" if value < 10 else f"{value:>14,.0f}" for value in values)
    )


if __name__ == "__main__":
    main()
