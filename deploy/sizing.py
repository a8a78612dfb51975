"""Estimate the resources for an installation: `python deploy/sizing.py --people 13000000`.

The estimate combines the assumptions in this file with the costs that `make city` measured, which are stored
in `city.json`. Override any of them, for example with `--set visits_a_year=8`. To use your own hardware, run
`make city ARGS="--json FILE"` and pass `--results FILE`. The costs of documents for REMD come from
`make bench-documents` in the same way, with `documents.json` and `--documents FILE`.
"""

import argparse
import json
import math
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[1] / "src"))  # medmost need not be installed

from medmost.domain.traffic.pass_costs import (
    IDS_PER_SEARCH,
    MAX_CONCURRENT_SEARCHES,
    PassCost,
    ReportShape,
    cost_of_reports,
)

RESULTS = Path(__file__).with_name("city.json")
DOCUMENT_RESULTS = Path(__file__).with_name("documents.json")
DEFAULT_ASSUMPTIONS: dict[str, float] = {
    # Data per insured person.
    "visits_a_year": 9,
    "results_a_year": 6,
    "vaccinations_a_year": 0.6,
    "requests_a_year": 0.4,
    "policy_changes_a_year": 0.5,
    "linked": 0.6,  # fraction of linked patients; the records of the others are stored without their contents
    "years_kept": 3,  # years of history in the systems
    # Organizations, doctors and slots.
    "organizations_per_million": 120,
    "doctors_per_thousand": 4.5,
    "slots_a_doctor_day": 24,
    "slot_days_ahead": 14,
    "slot_changes": 2.2,  # created, booked and sometimes released
    # Daily load profile.
    "busiest_hour": 0.12,  # fraction of the daily changes
    # The settings horizon.* (0 keeps everything), keep.journal, audit.rotation_days and ferzl.every.
    "horizon_days": 0,
    "journal_days": 1095,
    "audit_rotation_days": 30,
    "ferzl_days": 30,
    # The number of processes during the first migration, each with its own core and one for the database.
    "migration_processes": 4,
    # The fraction of visits that are searched before a create: canceled and upcoming ones. Set it to 1 if the
    # migration runs while staff still enter visits in both systems.
    "searched_visits": 0.15,
    "calls_a_searched_create": 1.25,
    # Elapsed milliseconds per policy and per link in the serial steps, if the results do not include them.
    "policy_read_ms": 1,
    "link_import_ms": 2,
    # The rate limit agreed with the operators of the systems.
    "calls_a_minute": 60_000,
    "remd_per_minute": 600,  # the setting remd.per_minute, which applies to each process
    # The response time of every call, and the settings deliver.in_flight and systems.gosuslugi.in_flight.
    "latency_ms": 200,
    "records_in_flight": 256,
    "requests_in_flight": 32,
    # For a FHIR server, the Observations of each report. It also has a patient, an order and a specimen.
    "fhir_parts_a_result": 0,
    # Verification, which only a clinic system that does not announce every change needs: the settings
    # audit.verify_share, audit.verify_* (in seconds), audit.recent_days and systems.emias.page_size.
    "verify_share": 0.1,
    "verify_upcoming": 900,
    "verify_recent": 3600,
    "verify_all": 86400,
    "recent_days": 30,
    "page_size": 1000,
    "verify_ms_a_record": 0.2,  # on one thread of one process, if the results do not include it
    "booking_days_ahead": 7,  # the average time from a booking to its visit
    # Monthly prices in rubles at a Russian cloud provider in 2026. Replace them with your own.
    "core_price": 900,
    "gb_price": 12,
}
POSITIVE_ASSUMPTIONS = (
    "calls_a_minute",
    "remd_per_minute",
    "verify_upcoming",
    "verify_recent",
    "verify_all",
    "page_size",
    "records_in_flight",
    "requests_in_flight",
)
TARGET_UTILIZATION = 0.5
"""The planned utilization of a process. The remaining capacity is for catching up after an outage."""
HISTORY_SHARE = 0.8
"""The share of the rate limit that a migration uses. The rest remains for current changes and bookings."""
RECENT_DAYS = 90
"""The age of the records that a migration reads and delivers first."""


class Volume(NamedTuple):
    """The stored pairs of a kind, synchronized and of unlinked patients, and the daily changes of each."""

    pairs: float
    changes: float
    unlinked_pairs: float = 0.0
    unlinked_changes: float = 0.0


def measured_costs(path: Path) -> dict[str, float]:
    """Return the assumptions that follow from the results of `make city`."""
    results = json.loads(path.read_text(encoding="utf-8"))
    migration = results["migration"]
    peak = results["peak"]
    serial_steps = {
        name: 1000 * results[step]["seconds"] / results[step]["records"]
        for name, step in (("policy_read_ms", "policies"), ("link_import_ms", "link_import"))
        if step in results
    }
    migrated_share = 1 - results.get("policies", {}).get("records", 0) / migration["pairs"]
    # The measured migration includes its final audit, which is estimated as a separate step.
    audit_ms = min(
        1000 * results["full_audit"]["seconds"] / migration["pairs"], migration["cpu_ms_per_pair"] / 2
    )
    optional = {}
    if "verification" in results:
        optional["verify_ms_a_record"] = results["verification"]["cpu_ms_per_record"]
    # Batches fill while they wait for the rate limit, so a run with a limit has the more accurate figure.
    calls_per_create = migration["calls_per_bulk_create"]
    if "rate_limit" in results:
        calls_per_create = 1 / results["rate_limit"]["records_per_writing_call"]
    return (
        serial_steps
        | optional
        | {
            "absorbed_a_second": 1000
            * migrated_share
            / (migration["cpu_ms_per_pair"] - audit_ms),  # by one process
            "process_memory_mb": max(
                migration.get("peak_memory_mb", 0), results["full_audit"]["peak_memory_mb"]
            ),
            "calls_a_bulk_create": calls_per_create,
            "pair_kb": migration["kb_per_synchronized_pair"],
            "unlinked_pair_kb": migration["kb_per_unlinked_pair"],
            "audit_ms_a_record": results["full_audit"]["cpu_ms_per_record"],
            "nightly_audit_ms_a_record": results["nightly_audit"]["cpu_ms_per_record"],
            "delivered_a_second": 1000
            / peak["cpu_ms_per_change"],  # from webhook to write, with the database
            "calls_a_change": peak["calls_per_change"],
            "migration_journal_kb_a_pair": migration["journal_kb_per_pair"],
            "journal_kb_a_change": peak["journal_kb_per_change"],
        }
    )


def document_costs(path: Path) -> dict[str, float]:
    """Return the assumptions that follow from the largest backlog of `make bench-documents`."""
    results = json.loads(path.read_text(encoding="utf-8"))["current"]
    backlog = results.get("large") or results["small"]
    return {
        "document_cpu_ms": backlog["cpu_ms"] + backlog["signing_cpu_ms"] + backlog["database_cpu_ms"],
        "documents_a_second": backlog["per_second"],  # by one process
        "document_kb": backlog["kb"],
        "signer_calls_a_document": backlog["signer_calls"],
    }


def volumes(people: float, assumptions: Mapping[str, float]) -> dict[str, Volume]:
    """Return the volume of each kind."""
    linked = assumptions["linked"]
    doctors = people * assumptions["doctors_per_thousand"] / 1000
    days = min(365 * assumptions["years_kept"], assumptions["horizon_days"] or math.inf)

    def personal(name: str, versions: int = 1) -> Volume:
        daily = people * assumptions[f"{name}_a_year"] / 365
        return Volume(
            *(daily * share * factor for share in (linked, 1 - linked) for factor in (days, versions))
        )

    organizations = people / 1e6 * assumptions["organizations_per_million"]
    slots = doctors * assumptions["slots_a_doctor_day"]
    return {
        "organization": Volume(organizations, organizations / 30),
        "policy": Volume(people, people * assumptions["policy_changes_a_year"] / 365),
        "schedule": Volume(doctors * 3, doctors / 5),
        "slot": Volume(slots * assumptions["slot_days_ahead"], slots * assumptions["slot_changes"]),
        "visit": personal("visits", 3),  # booked, arrived and completed
        "result": personal("results"),
        "vaccination": personal("vaccinations"),
        "request": personal("requests", 4),
    }


def read_cost(
    records: float, results: float, linked: float, assumptions: Mapping[str, float], *, is_full: bool
) -> PassCost:
    """Return the cost of listing `records`, including `results`, of which `linked` are read in full."""
    page_size = assumptions["page_size"]
    if not (values := assumptions["fhir_parts_a_result"]):
        return PassCost(records / page_size, records)
    reports = cost_of_reports(results, linked, ReportShape(values), page_size, lists_values=is_full)
    return reports.plus(PassCost((records - results) / page_size, records - results))


def read_seconds(cost: PassCost, calls_a_second: float, record_ms: float, latency_ms: float) -> float:
    concurrency = max(1, min(MAX_CONCURRENT_SEARCHES, int(calls_a_second)))
    return cost.seconds(60 * calls_a_second, latency_ms / 1000, concurrency, record_ms / 1000)


def waiting_hours(people: float, assumptions: Mapping[str, float]) -> float:
    """Return the hours that a migration waits for its writes or its slowest list, whichever is longer."""
    kinds = volumes(people, assumptions)
    del kinds["policy"]  # both systems have them
    searched = searched_creates(kinds, assumptions)
    batched = sum(volume.pairs for volume in kinds.values()) - searched
    requests = min(assumptions["requests_in_flight"], assumptions["records_in_flight"])
    records = assumptions["records_in_flight"] // requests * requests  # every request has an equal share
    round_trips = (2 * searched / requests + batched / records) / HISTORY_SHARE
    seconds = round_trips * assumptions["latency_ms"] / 1000 / assumptions["migration_processes"]
    calls_a_second = HISTORY_SHARE * assumptions["calls_a_minute"] / 60
    for kind, volume in kinds.items():
        records = volume.pairs + volume.unlinked_pairs
        results = records if kind == "result" else 0
        panel_searches = PassCost(0, 0, results * assumptions["fhir_parts_a_result"] / IDS_PER_SEARCH)
        cost = read_cost(records, results, results, assumptions, is_full=True).plus(panel_searches)
        seconds = max(seconds, read_seconds(cost, calls_a_second, 0, assumptions["latency_ms"]))
    return seconds / 3600


def searched_creates(kinds: Mapping[str, Volume], assumptions: Mapping[str, float]) -> float:
    return kinds["request"].pairs + kinds["visit"].pairs * assumptions["searched_visits"]


def copy_hours(people: float, assumptions: Mapping[str, float]) -> tuple[float, float]:
    """Return the process hours and the hours of calls to copy the records within the horizon."""
    kinds = volumes(people, assumptions)
    total = Volume(*map(sum, zip(*kinds.values(), strict=True)))
    searched = searched_creates(kinds, assumptions)
    calls = searched * assumptions["calls_a_searched_create"]
    calls += (total.pairs - searched - people) * assumptions["calls_a_bulk_create"]  # both have the policies
    seconds = (total.pairs + total.unlinked_pairs - people) / assumptions["absorbed_a_second"]
    return seconds / 3600, calls / (HISTORY_SHARE * assumptions["calls_a_minute"]) / 60


def verification(people: float, assumptions: Mapping[str, float]) -> dict[str, float]:
    """Return the load of verification at the assumed times, and the times at which it is exactly full.

    All passes share one thread and `verify_share` of the rate limit. Each repeats after half of its time.
    """
    if not assumptions["verify_share"]:
        return {}
    calls_a_second = assumptions["verify_share"] * assumptions["calls_a_minute"] / 60
    # The clinic's lists include unlinked patients and records beyond the horizon. Requests are not in them.
    listed = volumes(people, {**assumptions, "horizon_days": 0})
    del listed["request"]
    recent_a_day = sum(
        listed[kind].changes + listed[kind].unlinked_changes for kind in ("result", "vaccination")
    )
    records = {
        "verify_upcoming": people * assumptions["visits_a_year"] / 365 * assumptions["booking_days_ahead"],
        "verify_recent": recent_a_day * assumptions["recent_days"],
        "verify_all": sum(volume.pairs + volume.unlinked_pairs for volume in listed.values()),
    }
    result = listed["result"]
    results = {
        "verify_upcoming": 0,
        "verify_recent": (result.changes + result.unlinked_changes) * assumptions["recent_days"],
        "verify_all": result.pairs + result.unlinked_pairs,
    }
    load = 0.0
    for name, count in records.items():
        linked = results[name] * assumptions["linked"]
        cost = read_cost(count, results[name], linked, assumptions, is_full=name == "verify_all")
        seconds = read_seconds(
            cost, calls_a_second, assumptions["verify_ms_a_record"], assumptions["latency_ms"]
        )
        load += 2 * seconds / assumptions[name]
    return {"verification load (above 1, it is late)": load} | {
        f"shortest audit.{name}, seconds": math.ceil(load * assumptions[name]) for name in records
    }


def requirements(people: float, assumptions: Mapping[str, float]) -> dict[str, float]:
    """Return the total load and the resources that it requires, keyed by output label."""
    kinds = volumes(people, assumptions)
    total = Volume(*map(sum, zip(*kinds.values(), strict=True)))
    changes = total.changes + total.unlinked_changes
    peak = changes * assumptions["busiest_hour"] / 3600
    journal = changes * assumptions["journal_days"] * assumptions["journal_kb_a_change"] / 1e6
    # The journal is largest just before the migration's entries expire.
    journal += (total.pairs + total.unlinked_pairs) * assumptions["migration_journal_kb_a_pair"] / 1e6
    bodies = total.pairs * assumptions["pair_kb"] + total.unlinked_pairs * assumptions["unlinked_pair_kb"]
    storage = bodies / 1e6 + journal
    processes = max(2, math.ceil(peak / assumptions["delivered_a_second"] / TARGET_UTILIZATION))
    cores = processes + max(2, processes / 2)

    # Every list is downloaded in full, even with a horizon, because it cannot be filtered by a record's date.
    history = volumes(people, {**assumptions, "horizon_days": 0}).values()
    listed = sum(2 * volume.pairs + volume.unlinked_pairs for volume in history)
    skipped = (
        sum(volume.pairs + volume.unlinked_pairs for volume in history) - total.pairs - total.unlinked_pairs
    )
    workers = assumptions["migration_processes"]
    hours_of_cpu, hours_of_calls = copy_hours(people, assumptions)
    hours_of_cpu += skipped * assumptions["audit_ms_a_record"] / 3.6e6  # listed and mapped, but not stored
    hours_of_waiting = waiting_hours(people, assumptions)
    hours_of_copying = max(hours_of_calls, hours_of_waiting, hours_of_cpu / workers)
    recent_days = min(RECENT_DAYS, assumptions["horizon_days"] or RECENT_DAYS)
    recent_cpu, recent_calls = copy_hours(people, {**assumptions, "horizon_days": recent_days})
    recent_waiting = waiting_hours(people, {**assumptions, "horizon_days": recent_days})
    audited = 2 * total.pairs + total.unlinked_pairs + skipped
    hours_of_audit = audited * assumptions["nightly_audit_ms_a_record"] / 3.6e6 / workers
    hours_of_policies = people * assumptions["policy_read_ms"] / 3.6e6
    # The import holds the global lock, so more processes do not shorten it. Records are copied after it.
    hours_of_import = people * assumptions["linked"] * assumptions["link_import_ms"] / 3.6e6
    memory_mb = max(processes, assumptions["migration_processes"]) * assumptions["process_memory_mb"]

    nightly = (2 * total.pairs + total.unlinked_pairs) / assumptions["audit_rotation_days"]
    nightly += 2 * total.changes + total.unlinked_changes
    return {
        "pairs, millions": (total.pairs + total.unlinked_pairs) / 1e6,
        "of which unlinked patients, millions": total.unlinked_pairs / 1e6,
        "changes per day, millions": changes / 1e6,
        "changes per second in the busiest hour": peak,
        "delivery processes": processes,
        "cores, database included": cores,
        "memory without the database, GB": memory_mb / 1000,
        "state, GB": storage,
        "journal (included in state), GB": journal,
        "share of the rate limit in the busiest hour": peak
        * 60
        * assumptions["calls_a_change"]
        / assumptions["calls_a_minute"],
        "first migration, hours": hours_of_policies + hours_of_import + hours_of_copying + hours_of_audit,
        "until the last 90 days are visible, hours": hours_of_policies
        + hours_of_import
        + max(recent_calls, recent_waiting, recent_cpu / workers),
        "reading policies in one process, hours": hours_of_policies,
        "link import in one process, hours": hours_of_import,
        "cores during the migration, database included": 2 * assumptions["migration_processes"],
        "migration calls at the rate limit, hours": hours_of_calls,
        "migration waiting for responses, hours": hours_of_waiting,
        "migration work without a rate limit, hours": hours_of_cpu / assumptions["migration_processes"],
        "migration work, process hours": hours_of_cpu,
        "final audit by all processes, hours": hours_of_audit,
        "full audit, process hours": listed * assumptions["audit_ms_a_record"] / 3.6e6,
        "nightly audit, process hours": nightly * assumptions["nightly_audit_ms_a_record"] / 3.6e6,
        "ferzl.per_minute to check every linked patient": people
        * assumptions["linked"]
        / assumptions["ferzl_days"]
        / 1440,
        "rubles per month": cores * assumptions["core_price"] + 2 * storage * assumptions["gb_price"],
    } | verification(people, assumptions)


def document_requirements(people: float, assumptions: Mapping[str, float]) -> dict[str, float]:
    """Return the additional resources for sending results to REMD, keyed by output label.

    The daily load assumes that every patient has consented. REMD takes one document in each request.
    """
    yearly = people * assumptions["results_a_year"]
    peak = yearly / 365 * assumptions["busiest_hour"] / 3600
    per_process = min(assumptions["documents_a_second"], assumptions["remd_per_minute"] / 60)
    history = volumes(people, assumptions)["result"].pairs
    return {
        "REMD: documents per second in the busiest hour": peak,
        "REMD: signer calls per second": peak * assumptions["signer_calls_a_document"],
        "REMD: delivery processes": math.ceil(peak / per_process / TARGET_UTILIZATION),
        "REMD: additional cores": peak * assumptions["document_cpu_ms"] / 1000 / TARGET_UTILIZATION,
        "REMD: growth of the state, GB a year": yearly * assumptions["document_kb"] / 1e6,
        "REMD: sending the history, hours": history / per_process / assumptions["migration_processes"] / 3600,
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
    parser.add_argument("--results", type=Path, default=RESULTS, help="JSON file that `make city` wrote")
    parser.add_argument(
        "--documents", type=Path, default=DOCUMENT_RESULTS, help="JSON file that `make bench-documents` wrote"
    )
    args = parser.parse_args()
    try:
        assumptions = DEFAULT_ASSUMPTIONS | measured_costs(args.results)
    except (OSError, ValueError, KeyError) as error:
        parser.error(f"{args.results} does not contain the results of `make city`: {error!r}")
    try:
        assumptions |= document_costs(args.documents)
    except (OSError, ValueError, KeyError) as error:
        parser.error(f"{args.documents} does not contain the results of `make bench-documents`: {error!r}")
    for override in args.set:
        name, _, value = override.partition("=")
        if name not in assumptions:
            parser.error(f"unknown assumption {name}; valid names are {', '.join(assumptions)}")
        try:
            assumptions[name] = float(value)
        except ValueError:
            parser.error(f"{name} must be a number")
        if name in POSITIVE_ASSUMPTIONS and not assumptions[name] > 0:
            parser.error(f"{name} must be positive")
    columns = args.people or [13e6, 146e6]
    print_row("insured people, millions", [people / 1e6 for people in columns])
    for kind in volumes(columns[0], assumptions):
        print_row(
            f"{kind}: pairs, millions", [volumes(people, assumptions)[kind].pairs / 1e6 for people in columns]
        )
        print_row(
            f"{kind}: changes per day, thousands",
            [volumes(people, assumptions)[kind].changes / 1e3 for people in columns],
        )
    for estimate in (requirements, document_requirements):
        for name in estimate(columns[0], assumptions):
            print_row(name, [estimate(people, assumptions)[name] for people in columns])


def print_row(name: str, values: list[float]) -> None:
    print(  # noqa: T201
        f"{name:<48}" + "".join(f"{value:>14,.2f}" if value < 10 else f"{value:>14,.0f}" for value in values)
    )


if __name__ == "__main__":
    main()
