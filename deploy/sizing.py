"""How much of everything an installation needs: `python deploy/sizing.py --people 13000000`.

Arithmetic over the assumptions below; change them to what you know (`--set visits_a_year=8`). Rates of one
process follow from the processor time measured beside PostgreSQL 15 on an AMD EPYC server: 0.6 ms for a
record on its way in, 2 ms for a write on its way out, the database's share included. `make bench ARGS="--only
postgresql"` measures yours.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping

ASSUMED: dict[str, float] = {
    # What there is, for each insured person.
    "visits_a_year": 9,
    "results_a_year": 6,
    "vaccinations_a_year": 0.6,
    "requests_a_year": 0.4,
    "policy_changes_a_year": 0.5,
    "linked": 0.6,  # of the people: only their personal records cross
    "years_kept": 3,
    # What there is beside people.
    "organizations_per_million": 120,
    "doctors_per_thousand": 4.5,
    "slots_a_doctor_day": 24,
    "slot_days_ahead": 14,
    "slot_changes": 2.2,  # made, booked, sometimes freed again
    # The course of a day.
    "busiest_hour": 0.12,  # of the day's changes
    # Measured: one process beside PostgreSQL, and bytes with indexes and room that updates leave.
    "absorbed_a_second": 1000,
    "delivered_a_second": 250,
    "pair_kb": 3.2,
    "journal_kb_a_change": 0.25,
    # Agreed with the systems.
    "calls_a_minute": 60_000,
    # Prices, roubles a month, of a Russian cloud in 2026: to be replaced by yours.
    "core_price": 900,
    "gb_price": 12,
}
WORKS_AT = 0.5
"""A process is planned for half of what it can do: the rest is for catching up after an outage."""


def volumes(people: float, of: Mapping[str, float]) -> dict[str, tuple[float, float]]:
    """Kind -> (pairs kept, changes a day)."""
    linked, doctors = people * of["linked"], people * of["doctors_per_thousand"] / 1000

    def personal(name: str) -> tuple[float, float]:
        yearly = of[f"{name}_a_year"]
        return linked * yearly * of["years_kept"], linked * yearly / 365

    organizations = people / 1e6 * of["organizations_per_million"]
    slots = doctors * of["slots_a_doctor_day"]
    return {
        "organization": (organizations, organizations / 30),
        "policy": (people, people * of["policy_changes_a_year"] / 365),
        "schedule": (doctors * 3, doctors / 5),
        "slot": (slots * of["slot_days_ahead"], slots * of["slot_changes"]),
        "visit": (personal("visits")[0], 3 * personal("visits")[1]),  # booked, arrived, ended
        "result": personal("results"),
        "vaccination": personal("vaccinations"),
        "request": (personal("requests")[0], 4 * personal("requests")[1]),
    }


def needs(people: float, of: Mapping[str, float]) -> dict[str, float]:
    """What follows from the volumes."""
    kinds = volumes(people, of)
    pairs, changes = (sum(one[place] for one in kinds.values()) for place in (0, 1))
    peak = changes * of["busiest_hour"] / 3600
    journal = changes * 365 * of["years_kept"] * of["journal_kb_a_change"] / 1e6
    absorb = peak / of["absorbed_a_second"] / WORKS_AT
    deliver = peak / of["delivered_a_second"] / WORKS_AT
    processes = max(2, -(-(absorb + deliver) // 1))
    storage = pairs * of["pair_kb"] / 1e6 + journal
    cores = processes + max(2, processes / 2)
    return {
        "pairs, millions": pairs / 1e6,
        "changes a day, millions": changes / 1e6,
        "changes a second in the busiest hour": peak,
        "processes that deliver": processes,
        "cores, database included": cores,
        "state, GB": storage,
        "of it the journal, GB": journal,
        "share of the agreed calls in the busiest hour": peak * 60 / of["calls_a_minute"],
        "first migration, hours": people * 3 / of["delivered_a_second"] / processes / 3600,
        "roubles a month": cores * of["core_price"] + 2 * storage * of["gb_price"],
    }


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--people", type=float, action="append", help="insured people; again for another column"
    )
    parser.add_argument(
        "--set", action="append", default=[], metavar="NAME=NUMBER", help="another assumption"
    )
    given = parser.parse_args()
    of = dict(ASSUMED)
    for one in given.set:
        name, _, value = one.partition("=")
        if name not in of:
            parser.error(f"there is no {name}; there are {', '.join(of)}")
        of[name] = float(value)
    columns = given.people or [13e6, 146e6]
    row("insured people, millions", [people / 1e6 for people in columns])
    for kind in volumes(columns[0], of):
        row(f"{kind}: pairs, millions", [volumes(people, of)[kind][0] / 1e6 for people in columns])
        row(f"{kind}: changes a day, thousands", [volumes(people, of)[kind][1] / 1e3 for people in columns])
    for name in needs(columns[0], of):
        row(name, [needs(people, of)[name] for people in columns])


def row(name: str, values: list[float]) -> None:
    print(
        f"{name:<48}" + "".join(f"{value:>14,.2f}" if value < 10 else f"{value:>14,.0f}" for value in values)
    )  # noqa: T201


if __name__ == "__main__":
    main()
