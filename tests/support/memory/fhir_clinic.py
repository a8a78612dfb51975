"""Small FHIR resources, and medmost's FHIR connector and mappings over the in-memory server."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from contract.system_harness import MemoryVault
from medmost.domain.record import Fields, Observation, Reading, Side
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.mapping.load import KindFolders, load_mappings
from medmost.sync.inbound.fhir_state import FhirState
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import Write
from medmost.systems.fhir.identifiers import CLINICS, OMS, POLICY_TYPES, SNILS
from medmost.systems.settings import EmiasSettings
from medmost_demo.fhir_clinic import FHIR_KINDS
from support.memory.app import MemoryEnv, memory_env
from support.memory.fhir import BASE, FhirServer, Resource
from support.memory.systems import MemorySystem

FILE = shipped("fhir-r4")
STANDALONE_FILE = replace(FILE, fhir=replace(FILE.fhir, standalone_observations=True))
FOLDERS = KindFolders(of_systems=(FHIR_KINDS,), supported=frozenset(FILE.collections or ()))
MAPPINGS = load_mappings(FOLDERS)
POLICY = "7756410834123459"
OTHER_POLICY = "7799000000000017"
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
DOCTOR = "08765430300"
START = "2030-03-04T10:00:00+03:00"
END = "2030-03-04T10:15:00+03:00"
BOOKING: Fields = {
    "policy_number": POLICY,
    "organization_oid": CLINIC,
    "doctor_snils": DOCTOR,
    "starts_at": START,
    "ends_at": END,
    "schedule_id": "grid",
    "status": "booked",
}


def ref(reference: str) -> Resource:
    return {"reference": reference}


def coded(code: str, system: str | None = None) -> Resource:
    return {"coding": [{"code": code} | ({"system": system} if system else {})]}


def policy(number: str = POLICY, **members: Any) -> Resource:
    return {"system": OMS, "value": number, "type": coded("3", POLICY_TYPES)} | members


def _resource(type_: str, id_: str, members: Resource) -> Resource:
    return {"resourceType": type_, "id": id_} | {k: v for k, v in members.items() if v is not None}


def patient(id_: str = "p", **members: Any) -> Resource:
    name = {"family": "Пробина", "given": ["Вера", "Ильинична"]}
    usual = {"identifier": [policy()], "name": [name], "gender": "female", "birthDate": "1980-04-05"}
    return _resource("Patient", id_, usual | members)


def coverage(id_: str = "c", **members: Any) -> Resource:
    usual = {"status": "active", "beneficiary": ref("Patient/p"), "identifier": [policy()]}
    return _resource("Coverage", id_, usual | members)


def observation(id_: str = "o", **members: Any) -> Resource:
    return _resource("Observation", id_, {"status": "final", "code": {"text": "Глюкоза"}} | members)


def report(*results: str, **members: Any) -> Resource:
    usual = {"status": "final", "category": [coded("LAB")], "code": {"text": "Анализ"}}
    links = {"subject": ref("Patient/p"), "result": [ref(result) for result in results] or None}
    return _resource("DiagnosticReport", "r", usual | links | members)


def immunization(**members: Any) -> Resource:
    protocol = {"targetDisease": [{"text": "Корь"}], "doseNumberPositiveInt": 1}
    usual = {"status": "completed", "vaccineCode": {"text": "Вакцина"}, "patient": ref("Patient/p")}
    return _resource(
        "Immunization",
        "i",
        usual | {"occurrenceDateTime": "2026-10-01", "protocolApplied": [protocol]} | members,
    )


def slot(**members: Any) -> Resource:
    usual = {"schedule": ref("Schedule/grid"), "status": "free", "start": START, "end": END}
    return _resource("Slot", "s", usual | members)


def appointment(**members: Any) -> Resource:
    participants = [{"actor": ref("Patient/p"), "status": "accepted"}]
    usual = {"status": "booked", "start": START, "end": END, "slot": [ref("Slot/s")]}
    return _resource("Appointment", "a", usual | {"participant": participants} | members)


def directory() -> list[Resource]:
    """Return a clinic with a room, a doctor and a schedule. Only the first two have their own identifiers."""
    name = {"family": "Лекарев", "given": ["Пётр"]}
    return [
        _resource(
            "Organization", "clinic", {"identifier": [{"system": CLINICS, "value": CLINIC}], "name": "ГП"}
        ),
        _resource(
            "Practitioner", "doctor", {"identifier": [{"system": SNILS, "value": DOCTOR}], "name": [name]}
        ),
        _resource("Location", "room", {"managingOrganization": ref("Organization/clinic")}),
        _resource("Schedule", "grid", {"actor": [ref("Practitioner/doctor"), ref("Location/room")]}),
    ]


class FhirClinic:
    """A FHIR server that contains the given resources, and medmost's connection to it."""

    def __init__(
        self, *resources: Resource, file: SystemFile = FILE, clock: Any = None, **settings: Any
    ) -> None:
        self.server = FhirServer()
        self.sent: list[Resource] = []  # the documents that `synchronized` has sent to Gosuslugi
        self.server.tick = timedelta(seconds=3)
        self.put(*resources)
        empty = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "")
        usual = {"base_url": BASE, "collections": file.collections or {}, "overlap": 1.0}
        options = EmiasSettings(**empty | usual | settings)
        self.system = connect_emias(
            options, MemoryVault(), clock or MachineClock(), transport=self.server, system=file
        )

    def put(self, *resources: Resource) -> None:
        for resource in resources:
            self.server.put(resource)

    async def record(self, kind: str, id_: str) -> Observation:
        record = await self.system.read(kind, id_)
        assert record is not None
        return record

    async def reading(self, kind: str, id_: str) -> Reading:
        doc = (await self.record(kind, id_)).doc
        assert doc is not None
        return MAPPINGS[kind].read(Side.EMIAS, doc)

    async def fields(self, kind: str, id_: str) -> Fields:
        reading = await self.reading(kind, id_)
        assert reading.problems == ()
        return reading.fields

    async def held_for(self, kind: str, id_: str) -> list[str]:
        """Return the fields that make a record invalid, and the causes of its doubts."""
        reading = await self.reading(kind, id_)
        return [*(problem.field for problem in reading.problems), *(doubt.cause for doubt in reading.doubts)]

    async def create(self, kind: str, fields: Fields, origin: str = "mm-1") -> Observation:
        doc = MAPPINGS[kind].write(Side.EMIAS, fields, None)
        write = Write(kind=kind, ref=None, doc=doc, base=None, expected=-1, key=origin, origin=origin)
        created = await self.system.write(write)
        assert isinstance(created, Observation)
        return created

    async def update(self, kind: str, id_: str, **fields: Any) -> Resource:
        """Change fields as the engine does, and return the stored resource without its metadata."""
        base = await self.record(kind, id_)
        doc = MAPPINGS[kind].write(Side.EMIAS, fields, base.doc)
        await self.system.write(
            Write(kind=kind, ref=id_, doc=doc, base=base.doc, expected=base.version, key="k", origin=None)
        )
        return {name: value for name, value in self.server.written[-1].items() if name != "meta"}

    @asynccontextmanager
    async def synchronized(self, folder: Path, prepare=None, **options: Any) -> AsyncIterator[MemoryEnv]:
        """Run a complete medmost between this server and an in-memory Gosuslugi, after `prepare(app)`."""
        portal = MemorySystem(Side.GOSUSLUGI)
        write_to_portal = portal.write

        async def record_and_write(write: Write, *arguments: Any, **options: Any) -> Any:
            self.sent.append(write.doc)
            return await write_to_portal(write, *arguments, **options)

        portal.write = record_and_write  # type: ignore[method-assign]  # a spy
        systems: Any = {Side.GOSUSLUGI: portal, Side.EMIAS: self.system}
        options["normalized_kinds"] = frozenset({"result", "vaccination"})
        async with memory_env(
            folder, compiled=options.pop("compiled", MAPPINGS), systems=systems, **options
        ) as app:
            self.system.use_state(FhirState(app.database, app.context, DictionaryCache(), samples=True))
            if prepare is not None:
                await prepare(app)
            await app.link(POLICY)
            await app.synchronize()
            yield app
