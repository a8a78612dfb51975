"""Measure a verification pass over laboratory reports on a FHIR server whose responses are delayed.

Start an empty server with `tools/services.py start hapi`, and pass its URL. Runs of one size can share it.
"""

import argparse
import asyncio
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import aiohttp

from benchmarks.city.fhir import FhirSource
from benchmarks.city.installation import Installation, installed
from benchmarks.city.population import DAY, Population
from benchmarks.measure import PROGRAMS
from medmost.domain.record import Doc, Side
from medmost_demo.fhir_clinic import put_all

VALUES = 15
SYSTEMS = "http://terminology.hl7.org/CodeSystem/"


@dataclass(frozen=True)
class Patients(Population):
    linked: int = 0

    def count(self, kind: str) -> int:
        return {"organization": 1, "policy": self.people}.get(kind, 0)

    def is_linked(self, person: int) -> bool:
        return person < self.linked


def report_resources(patient: str, prefix: str, value_count: int = VALUES) -> list[Doc]:
    """Return the order, specimen and values of a report, and then the report. IDs start with `prefix`."""
    resources: list[Doc] = []

    def add(type_: str, name: str, **members: object) -> Doc:
        id_ = f"{prefix}-{name}"
        subject = {"reference": f"Patient/{patient}"}
        resources.append({"resourceType": type_, "id": id_, "subject": subject} | members)
        return {"reference": f"{type_}/{id_}"}

    laboratory = [{"coding": [{"system": f"{SYSTEMS}observation-category", "code": "laboratory"}]}]
    values = [
        add(
            "Observation",
            f"v{n}",
            status="final",
            category=laboratory,
            code={"text": f"Тест {n}"},
            valueInteger=n,
        )
        for n in range(value_count)
    ]
    add(
        "DiagnosticReport",
        "report",
        status="final",
        category=[{"coding": [{"system": f"{SYSTEMS}v2-0074", "code": "LAB"}]}],
        code={"text": "Анализ крови"},
        result=values,
        basedOn=[add("ServiceRequest", "order", status="completed", intent="order")],
        specimen=[add("Specimen", "specimen", type={"text": "Кровь"})],
    )
    return resources


async def _measure_pass(city: Installation, source: FhirSource, latency: float) -> str:
    source.spans.clear()
    await city.command("sync", "--kind", "result")
    polling_count = len(source.spans)
    source.spans.clear()
    source.read_latency_seconds = latency
    with city.configured(AUDIT__VERIFY_RECENT=1):
        command = await city.command("sync", "--kind", "result")
    source.read_latency_seconds = 0.0
    round_trips = 0
    waiting = 0.0
    busy_until = 0.0
    for sent, ready in sorted(source.spans):
        answered = ready + latency
        round_trips += sent >= busy_until
        waiting += max(0.0, answered - max(sent, busy_until))
        busy_until = max(busy_until, answered)
    return (
        f"{len(source.spans)} requests ({polling_count} without a pass), "
        f"{round_trips} round trips, {waiting:.1f} s of waiting, "
        f"{busy_until - min(source.spans)[0]:.1f} s from the first request to the last response, "
        f"{command.cpu_seconds:.1f} s of CPU, {command.memory_mb:.0f} MB"
    )


async def measure(folder: Path, options: argparse.Namespace) -> None:
    patients = Patients(options.reports, int(time.time()) // DAY * DAY, linked=options.linked)
    async with installed(folder, patients, f"sqlite:///{folder}/state.db", options.url) as city:
        city.programs = options.programs
        source = city.systems[Side.EMIAS]
        assert isinstance(source, FhirSource)
        async with aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as session:
            for patient in source.collections["policy"]:
                async with session.get(f"{options.url}/DiagnosticReport/{patient['id']}-report") as response:
                    await response.read()
                if not response.ok:
                    await put_all(session, options.url, report_resources(patient["id"], patient["id"]))
        with city.configured(SYSTEMS__EMIAS__OVERLAP=1, STAGES__POLICY="observe"):
            await city.command("sync", "--kind", "policy")
            await city.link_patients()
            await city.command("sync")
            if (copies := city.systems[Side.GOSUSLUGI].writes["result"]) != options.linked:
                raise RuntimeError(f"{copies} results were written instead of {options.linked}")
            print(await _measure_pass(city, source, options.latency))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("url", help="the base URL of a disposable FHIR server")
    parser.add_argument("--reports", type=int, default=200, help="the number of reports, one per patient")
    parser.add_argument("--linked", type=int, default=10, help="the number of linked patients")
    parser.add_argument("--latency", type=float, default=0.2, help="the seconds added to each request")
    parser.add_argument("--programs", type=Path, default=PROGRAMS, help="the directory that contains medmost")
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        asyncio.run(measure(Path(folder), parser.parse_args()))


if __name__ == "__main__":
    main()
