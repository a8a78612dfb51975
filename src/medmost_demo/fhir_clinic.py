"""Loading of the simulator's clinic data into a third-party FHIR R4 server.

The simulator generates records in the EMIAS format. They are read with the built-in mappings and written with
the FHIR mappings, so the server gets the same patients with the same discrepancies. Real FHIR resources refer
to each other by server ID instead of policy number, so this module adds those references.
"""

import asyncio
import sys
from asyncio.subprocess import PIPE
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path
from typing import Any

import aiohttp
import orjson

from medmost import systems
from medmost.domain.errors import Fatal
from medmost.domain.record import Doc, Fields, Side
from medmost.mapping.compiler import KindMapping
from medmost.mapping.load import load_mappings
from medmost.translation import english_only
from medmost.translation import gettext as _

FHIR_KINDS = Path(systems.__file__).parent / "fhir-r4" / "kinds"
SNILS = "https://fhir.ru/ig/core/systems/snils"
CLINICS = "https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations"
ORDER = ("organization", "schedule", "policy", "slot", "visit", "result", "vaccination")
"""The load order. Referenced kinds come first because servers reject dangling references."""
REFERENCE_TYPES = {
    "patient": "Patient",
    "subject": "Patient",
    "managingOrganization": "Organization",
    "partOf": "Organization",
    "location": "Location",
    "schedule": "Schedule",
}
"""Members that always refer to one resource type. Other references specify their type."""
SERVICES = Path(__file__).parents[2] / "tools" / "services.py"
BATCH_SIZE = 100
Known = dict[tuple[str, str], str]
"""A map from the type and identifier of each loaded resource to its reference."""


async def clinic_records(people: int, seed: int) -> dict[str, list[tuple[str, Doc]]]:
    """Generate the simulator's EMIAS records. Return their IDs and documents by collection."""
    command = [sys.executable, "-m", "medmost_stand.world", "--people", str(people), "--seed", str(seed)]
    world = await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=PIPE)
    lines, stderr = await world.communicate()
    if world.returncode:
        raise Fatal(
            "MM-DEMO-STAND",
            _("the simulator generated no data{detail}").format(
                detail=english_only(f": {stderr.decode(errors='replace')}")
            ),
        )
    rows = [orjson.loads(line) for line in lines.splitlines()]
    records: dict[str, list[tuple[str, Doc]]] = {}
    for row in rows:
        if row["system"] != "emias":
            continue
        records.setdefault(row["collection"], []).append((row["id"], row["record"]))
    return records


@cache
def _mappings() -> tuple[dict[str, KindMapping], dict[str, KindMapping]]:
    return load_mappings(), load_mappings(FHIR_KINDS)


def resources(records: Mapping[str, list[tuple[str, Doc]]], known: Known | None = None) -> Iterator[Doc]:
    """Convert the records to FHIR resources with the simulator's IDs, referenced resources first.

    Invalid values are omitted, so a record that was invalid in the simulator is also invalid on the server.
    `known` contains the resources of earlier calls, and is updated.
    """
    shipped, fhir = _mappings()
    known = {} if known is None else known
    for kind in ORDER:
        for ref, record in records.get(shipped[kind].kind.collection, ()):
            fields = shipped[kind].read(Side.EMIAS, record).fields
            if kind == "schedule":
                yield from _practitioner(ref, fields, known)
            resource = {**fhir[kind].write(Side.EMIAS, fields, None), "id": ref}
            _complete(resource)
            yield _with_references(resource, known)
            if kind == "organization":
                yield from _location(ref, fields, known)
                known["Organization", str(fields["oid"])] = f"Organization/{ref}"
            elif kind == "schedule":
                known["Schedule", str(fields["schedule_id"])] = f"Schedule/{ref}"
            elif kind == "policy":
                known["Patient", str(fields["policy_number"])] = f"Patient/{ref}"


def _practitioner(ref: str, fields: Fields, known: Known) -> Iterator[Doc]:
    """Yield the Practitioner for a schedule, unless it was already yielded for another schedule."""
    snils = str(fields["doctor_snils"])
    if ("Practitioner", snils) in known:
        return
    known["Practitioner", snils] = f"Practitioner/{ref}"
    names = [fields["doctor_first_name"] or "-", *filter(None, [fields["doctor_patronymic"]])]
    yield {
        "resourceType": "Practitioner",
        "id": ref,
        "identifier": [{"system": SNILS, "value": snils}],
        "name": [{"use": "official", "family": fields["doctor_last_name"], "given": names}],
    }


def _location(ref: str, fields: Fields, known: Known) -> Iterator[Doc]:
    """Yield the Location of an organization. Room numbers are stored in the references to it."""
    known["Location", str(fields["oid"])] = f"Location/{ref}"
    yield {
        "resourceType": "Location",
        "id": ref,
        "identifier": [{"system": CLINICS, "value": fields["oid"]}],
        "name": fields["short_name"] or fields["full_name"],
        "managingOrganization": {"reference": f"Organization/{ref}"},
    }


def _complete(resource: Doc) -> None:
    """Add the elements that FHIR requires but medmost never writes, because only clinics create them."""
    if resource["resourceType"] == "Immunization":
        resource["status"] = "completed"
        for protocol in resource.get("protocolApplied", ()):
            if isinstance(protocol.get("doseNumberPositiveInt"), str):
                protocol["doseNumberString"] = protocol.pop("doseNumberPositiveInt")
    for number, observation in enumerate(resource.get("contained", ()), 1):
        observation |= {"resourceType": "Observation", "id": str(number), "status": "final"}
        # A text result is a string value without a unit.
        if isinstance(observation.get("valueQuantity", {}).get("value"), str):
            observation["valueString"] = observation.pop("valueQuantity")["value"]
        resource.setdefault("result", []).append({"reference": f"#{number}"})


def _with_references(value: Any, known: Known, member: str = "") -> Any:
    """Return a copy in which each identifier of a known resource is replaced with a reference."""
    if isinstance(value, list):
        return [_with_references(item, known, member) for item in value]
    if not isinstance(value, dict):
        return value
    identifier = value.get("identifier")
    resource = value.get("type", REFERENCE_TYPES.get(member))
    if isinstance(identifier, dict) and isinstance(resource, str):
        reference = known.get((resource, str(identifier.get("value"))))
        if reference is not None:
            remaining = {
                name: item for name, item in value.items() if name not in ("identifier", "type", "name")
            }
            return {**remaining, "reference": reference}
    return {name: _with_references(item, known, name) for name, item in value.items()}


@asynccontextmanager
async def fhir_server(folder: Path, url: str | None, name: str = "hapi") -> AsyncIterator[str]:
    """Yield the URL of a FHIR server: `url` if it is set, or else a server that runs during the block.

    The tools in the source tree download and build the server. Raises Fatal MM-DEMO-STAND if it cannot start.
    """
    if url is not None:
        yield url.rstrip("/")
        return
    if not SERVICES.is_file():
        raise Fatal(
            "MM-DEMO-STAND",
            _("HAPI FHIR can be started only from the source tree. Specify a FHIR server with --emias-url"),
        )
    command = [sys.executable, str(SERVICES), "--folder", str(folder / "services")]
    try:
        started = await asyncio.create_subprocess_exec(*command, "start", name, stdout=PIPE, stderr=PIPE)
        line, stderr = await started.communicate()
        if started.returncode:
            reason = stderr.decode(errors="replace").strip()
            raise Fatal("MM-DEMO-STAND", _(t"the FHIR server did not start: {reason}"))
        yield line.decode().strip().partition("=")[2]
    finally:
        await (await asyncio.create_subprocess_exec(*command, "stop")).wait()


async def fill(url: str, people: int, seed: int) -> Counter[str]:
    """Load the clinic data into the FHIR server at `url`. Return the number of resources of each type."""
    converted = list(resources(await clinic_records(people, seed)))
    async with aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as session:
        for start in range(0, len(converted), BATCH_SIZE):
            await put_all(session, url, converted[start : start + BATCH_SIZE])
    return Counter(str(resource["resourceType"]) for resource in converted)


async def put_all(session: aiohttp.ClientSession, url: str, resources: list[Doc]) -> None:
    """Upload resources in one transaction. Raises Fatal with the server's reason if any is rejected."""
    entries = [
        {
            "resource": resource,
            "request": {"method": "PUT", "url": f"{resource['resourceType']}/{resource['id']}"},
        }
        for resource in resources
    ]
    body = orjson.dumps({"resourceType": "Bundle", "type": "transaction", "entry": entries})
    async with session.post(url, data=body, headers={"Content-Type": "application/fhir+json"}) as response:
        outcome = orjson.loads(await response.read())
    rejected = [
        entry["response"]
        for entry in outcome.get("entry", ())
        if not str(entry.get("response", {}).get("status", "")).startswith("2")
    ]
    if response.status != 200 or rejected or len(outcome.get("entry", ())) != len(resources):
        reason = orjson.dumps(rejected[:1] or outcome).decode()[:500]
        raise Fatal("MM-DEMO-STAND", _(t"the FHIR server rejected the records ({response.status}): {reason}"))
