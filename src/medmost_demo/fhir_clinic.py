"""The clinic's side of the stand's world, put into a FHIR R4 server that other people wrote.

The stand writes its world in EMIAS' own form. The shipped kinds read it and the kinds of FHIR write it, so
the server gets the same people with the same differences. Records of real FHIR servers refer to each other by
the server's own ids, not by policy numbers: the references are put in here.
"""

from __future__ import annotations

import asyncio
import sys
from asyncio.subprocess import PIPE
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import orjson

from medmost import systems
from medmost.domain.errors import Fatal
from medmost.domain.record import Doc, Fields, Side
from medmost.mapping.load import load_mappings

FHIR_KINDS = Path(systems.__file__).parent / "fhir-r4" / "kinds"
SNILS = "https://fhir.ru/ig/core/systems/snils"
CLINICS = "https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations"
ORDER = ("organization", "schedule", "policy", "slot", "visit", "result", "vaccination")
"""Whom a record refers to comes first: servers refuse a reference to nobody."""
PLACES = {
    "patient": "Patient",
    "subject": "Patient",
    "managingOrganization": "Organization",
    "partOf": "Organization",
    "location": "Location",
    "schedule": "Schedule",
}
"""Members of a resource that refer to one type only; the others name the type themselves."""
SERVICES = Path(__file__).parents[2] / "tools" / "services.py"
AT_ONCE = 100
Known = dict[tuple[str, str], str]
"""Type and identifier of what the server holds already -> its reference."""


async def clinic_records(people: int, seed: int) -> dict[str, list[tuple[str, Doc]]]:
    """Asks the stand for the records of its EMIAS. Returns id and document of each, by collection."""
    command = [sys.executable, "-m", "medmost_stand.world", "--people", str(people), "--seed", str(seed)]
    world = await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=PIPE)
    lines, complaint = await world.communicate()
    if world.returncode:
        raise Fatal(
            "MM-DEMO-STAND",
            "Стенд не создал мир",
            f"the stand made no world: {complaint.decode(errors='replace')}",
        )
    rows = [orjson.loads(line) for line in lines.splitlines()]
    records: dict[str, list[tuple[str, Doc]]] = {}
    for row in rows:
        if row["system"] != "emias":
            continue
        records.setdefault(row["collection"], []).append((row["id"], row["record"]))
    return records


def resources(records: Mapping[str, list[tuple[str, Doc]]]) -> Iterator[Doc]:
    """Writes the records as FHIR resources under the ids of the stand, those that others refer to first.

    What a kind cannot read is absent in the resource, so a record that was invalid at the clinic is so here.
    """
    shipped, fhir = load_mappings(), load_mappings(FHIR_KINDS)
    known: Known = {}
    for kind in ORDER:
        for ref, record in records.get(shipped[kind].kind.collection, ()):
            fields = shipped[kind].read(Side.EMIAS, record).fields
            if kind == "schedule":
                yield from _practitioner(ref, fields, known)
            resource = {**fhir[kind].write(Side.EMIAS, fields, None), "id": ref}
            _complete(resource)
            yield _referring(resource, known)
            if kind == "organization":
                yield from _location(ref, fields, known)
                known["Organization", str(fields["oid"])] = f"Organization/{ref}"
            elif kind == "schedule":
                known["Schedule", str(fields["schedule_id"])] = f"Schedule/{ref}"
            elif kind == "policy":
                known["Patient", str(fields["policy_number"])] = f"Patient/{ref}"


def _practitioner(ref: str, fields: Fields, known: Known) -> Iterator[Doc]:
    """The doctor of a schedule, once however many schedules there are."""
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
    """The place where an organization receives people; its rooms stand in the references to it."""
    known["Location", str(fields["oid"])] = f"Location/{ref}"
    yield {
        "resourceType": "Location",
        "id": ref,
        "identifier": [{"system": CLINICS, "value": fields["oid"]}],
        "name": fields["short_name"] or fields["full_name"],
        "managingOrganization": {"reference": f"Organization/{ref}"},
    }


def _complete(resource: Doc) -> None:
    """Adds what FHIR demands and medmost never writes, because the clinic alone makes such records."""
    if resource["resourceType"] == "Immunization":
        resource["status"] = "completed"
        for protocol in resource.get("protocolApplied", ()):
            if isinstance(protocol.get("doseNumberPositiveInt"), str):
                protocol["doseNumberString"] = protocol.pop("doseNumberPositiveInt")
    for number, observation in enumerate(resource.get("contained", ()), 1):
        observation |= {"resourceType": "Observation", "id": str(number), "status": "final"}
        # words are a value without a unit
        if isinstance(observation.get("valueQuantity", {}).get("value"), str):
            observation["valueString"] = observation.pop("valueQuantity")["value"]
        resource.setdefault("result", []).append({"reference": f"#{number}"})


def _referring(value: Any, known: Known, member: str = "") -> Any:
    """A copy in which each identifier of a known record has become the reference to it."""
    if isinstance(value, list):
        return [_referring(item, known, member) for item in value]
    if not isinstance(value, dict):
        return value
    identifier = value.get("identifier")
    resource = value.get("type", PLACES.get(member))
    if isinstance(identifier, dict) and isinstance(resource, str):
        reference = known.get((resource, str(identifier.get("value"))))
        if reference is not None:
            kept = {name: item for name, item in value.items() if name not in ("identifier", "type", "name")}
            return {**kept, "reference": reference}
    return {name: _referring(item, known, name) for name, item in value.items()}


@asynccontextmanager
async def fhir_server(folder: Path, url: str | None, name: str = "hapi") -> AsyncIterator[str]:
    """Gives the address of a FHIR server: the one at `url`, else the named one,
    which runs as long as the block.

    Raises Fatal MM-DEMO-STAND where it cannot start: it is fetched and built by the tools of the source tree.
    """
    if url is not None:
        yield url.rstrip("/")
        return
    command = [sys.executable, str(SERVICES), "--folder", str(folder / "services")]
    try:
        started = await asyncio.create_subprocess_exec(*command, "start", name, stdout=PIPE, stderr=PIPE)
        line, complaint = await started.communicate()
        if started.returncode:
            reason = complaint.decode(errors="replace").strip()
            raise Fatal(
                "MM-DEMO-STAND",
                f"Сервер FHIR не запустился: {reason}",
                f"the FHIR server did not start: {reason}",
            )
        yield line.decode().strip().partition("=")[2]
    finally:
        await (await asyncio.create_subprocess_exec(*command, "stop")).wait()


async def fill(url: str, people: int, seed: int) -> Counter[str]:
    """Puts the clinic's side of the world into the FHIR server at `url`.

    Returns how many resources of each type.
    """
    made = list(resources(await clinic_records(people, seed)))
    async with aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as session:
        for start in range(0, len(made), AT_ONCE):
            await put_all(session, url, made[start : start + AT_ONCE])
    return Counter(str(resource["resourceType"]) for resource in made)


async def put_all(session: aiohttp.ClientSession, url: str, resources: list[Doc]) -> None:
    """Sends some resources in one transaction.

    Raises Fatal with the server's reason when it refuses any of them.
    """
    entries = [
        {"resource": one, "request": {"method": "PUT", "url": f"{one['resourceType']}/{one['id']}"}}
        for one in resources
    ]
    body = orjson.dumps({"resourceType": "Bundle", "type": "transaction", "entry": entries})
    async with session.post(url, data=body, headers={"Content-Type": "application/fhir+json"}) as answer:
        outcome = orjson.loads(await answer.read())
    refused = [
        entry["response"]
        for entry in outcome.get("entry", ())
        if not str(entry.get("response", {}).get("status", "")).startswith("2")
    ]
    if answer.status != 200 or refused or len(outcome.get("entry", ())) != len(resources):
        reason = orjson.dumps(refused[:1] or outcome).decode()[:500]
        raise Fatal(
            "MM-DEMO-STAND",
            f"Сервер FHIR не принял записи ({answer.status}): {reason}",
            f"the FHIR server refused the records ({answer.status}): {reason}",
        )
