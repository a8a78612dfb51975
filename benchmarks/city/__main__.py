"""Migrate a generated city on PostgreSQL, audit it, and measure idle time and peak traffic.

Usage: `make city ARGS="--pairs 1000000 --json FILE"`. The benchmark starts its own PostgreSQL server and
needs about 10 KB of temporary disk space per pair. `deploy/sizing.py --results FILE` derives its estimates
from the JSON file.
"""

import argparse
import asyncio
import os
import signal
import tempfile
import time
from contextlib import nullcontext
from pathlib import Path

import orjson

from benchmarks.city.database import Server, postgresql
from benchmarks.city.installation import installed
from benchmarks.city.phases import Figures, Phases
from benchmarks.city.population import DAY, PER_PERSON, RealisticPopulation
from benchmarks.measure import machine
from medmost_demo.fhir_clinic import fhir_server

MIN_PAIRS = 1_000
MIN_PER_MINUTE = 30


async def measure(folder: Path, server: Server, args: argparse.Namespace) -> None:
    """Run the phases, and print and save the figures of each as soon as it ends."""
    results: dict[str, Figures] = {"machine": machine()}

    def report(phase: str, figures: Figures) -> None:
        results[phase] = {name: round(value, 4) for name, value in figures.items()}
        print(
            phase,
            *(f"  {name:<30}{value:>14,.6g}" for name, value in results[phase].items()),
            sep="\n",
            flush=True,
        )
        if args.json:
            args.json.write_bytes(orjson.dumps(results, option=orjson.OPT_INDENT_2) + b"\n")

    population = RealisticPopulation(
        args.pairs // sum(PER_PERSON.values()), int(time.time()) // DAY * DAY, args.copied
    )
    report("setup", {"workers": args.workers, "copied": args.copied, "cores": os.cpu_count() or 0})
    async with (
        fhir_server(folder, None) if args.fhir else nullcontext("") as fhir_url,
        installed(folder, population, server.url, fhir_url) as city,
    ):
        phases = Phases(city, population, server, args.workers)
        report("policies", await phases.read_policies())
        report("link_import", await phases.import_links())
        report("renumbering", await phases.renumber())
        if args.per_minute is None:
            report("migration", await phases.migrate())
        else:
            migration, calls = await phases.migrate_at_limit(args.per_minute)
            report("migration", migration)
            report("rate_limit", calls)
        async with phases.serving():
            report("erasure", await phases.erase())
            report("idle", await phases.idle(args.idle))
            report("full_audit", await phases.audit("full"))
            report("peak", await phases.peak())
            report("nightly_audit", await phases.audit("nightly"))
        if args.verify:
            report("verification", await phases.verify())
    nightly = results["nightly_audit"]
    full = results["full_audit"]
    names = ("cpu_seconds", "calls", "records_checked", "records_downloaded")
    report("nightly_to_full", {name: nightly[name] / full[name] for name in names})
    # Fail only now, so that a long run keeps its figures.
    if failed := [phase for phase, figures in results.items() if figures.get("findings")]:
        raise RuntimeError(f"the audit found differences in these phases: {', '.join(failed)}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="make city", description=__doc__)
    parser.add_argument("--pairs", type=int, default=100_000, help="number of records in EMIAS")
    parser.add_argument("--workers", type=int, default=1, help="number of medmost processes")
    parser.add_argument(
        "--idle", type=float, default=60, help="seconds for which to measure the idle service"
    )
    parser.add_argument(
        "--copied",
        type=float,
        default=0.0,
        help="share of the records that Gosuslugi has before the migration",
    )
    parser.add_argument(
        "--fhir", action="store_true", help="replace EMIAS with an in-memory HAPI FHIR server"
    )
    parser.add_argument("--per-minute", type=int, help="rate limit of Gosuslugi during the migration")
    parser.add_argument("--verify", action="store_true", help="also measure a verification pass")
    parser.add_argument("--json", type=Path, help="file to write the results to")
    args = parser.parse_args()
    if args.pairs < MIN_PAIRS or args.workers < 1 or args.idle <= 0 or not 0 <= args.copied <= 1:
        parser.error(f"--pairs must be at least {MIN_PAIRS}, --workers and --idle positive, --copied 0 to 1")
    if args.per_minute is not None and (args.per_minute < MIN_PER_MINUTE * args.workers or args.copied == 1):
        parser.error(f"--per-minute must be at least {MIN_PER_MINUTE} per worker, and needs records to copy")
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))  # also stop the servers
    with (
        tempfile.TemporaryDirectory(prefix="medmost-city-") as name,
        postgresql(Path(name) / "server") as server,
    ):
        asyncio.run(measure(Path(name), server, args))


if __name__ == "__main__":
    main()
