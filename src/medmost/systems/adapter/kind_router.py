"""The client for a system whose kinds have different settings or are listed per patient."""

from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any

from msgspec.structs import replace

from medmost.domain.errors import Refused
from medmost.domain.record import POLICY, Doc, Observation
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.dependencies import Embedded, EmbeddedChanges, definition_of_rows
from medmost.systems.adapter.patients import DIRECTORY, PATIENT, FixedPatients, Patient, PatientDirectory
from medmost.systems.adapter.per_patient import Pacer, PerPatientClient
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Accepted, Cursor, Page, SignedFile, System, Write
from medmost.systems.http.client import HttpClient
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.tokens import TokenManager
from medmost.systems.settings import SystemSettings
from medmost.systems.signing.signer import Signer

_UNKNOWN_PATIENT = Patient("0", "0" * 16)


def client_class(system: SystemFile) -> type[DeclarativeSystem]:
    return KindRouter if system.kinds or system.lists_per_patient or system.depends else DeclarativeSystem


def lists_per_patient(system: System, kind: str) -> bool:
    """Return whether a client's list of a kind contains only the records of linked patients."""
    return isinstance(system, KindRouter) and isinstance(system.clients.get(kind), PerPatientClient)


class KindRouter(DeclarativeSystem):
    """A router to one client per kind. They share the connections, the token and the rate limit."""

    def __init__(
        self,
        http: HttpClient,
        system: SystemFile,
        settings: SystemSettings,
        tokens: TokenManager | None,
        signer: Signer | None = None,
    ) -> None:
        definitions = {kind: _definition_of(system, kind) for kind in settings.collections}
        # The health check uses the cheapest list.
        checked = min(
            definitions,
            key=lambda kind: (
                definitions[kind].lists_per_patient,
                not definitions[kind].lists_changes,
                kind != POLICY,
            ),
        )
        own_settings = replace(settings, collections={checked: settings.collections[checked]})
        super().__init__(http, definitions[checked], own_settings, tokens, signer)
        self.patients: PatientDirectory = FixedPatients()
        self.clients: dict[str, DeclarativeSystem | PerPatientClient] = {}
        self._by_kind: dict[str, DeclarativeSystem] = {}
        self._pacer = Pacer(http.clock, settings.per_minute)
        referenced = {
            reference.of for definition in definitions.values() for reference in definition.ids.values()
        }
        settings = replace(settings, collections={name: name for name in referenced} | settings.collections)
        for name in referenced:  # a collection that is not a kind uses the top-level settings
            self._peers[name] = DeclarativeSystem(http, system, settings, tokens, parent=self)
        for kind, definition in definitions.items():
            client = DeclarativeSystem(http, definition, settings, tokens, parent=self)
            self.clients[kind] = self._by_kind[kind] = self._peers[settings.collections[kind]] = client
            if definition.lists_per_patient:
                has_cards = POLICY in definitions and kind != POLICY
                self.clients[kind] = PerPatientClient(
                    client,
                    lambda: DIRECTORY.get() or self.patients,
                    self._pacer,
                    partial(self.read, POLICY) if has_cards else None,
                )
        self.embedding: dict[str, EmbeddedChanges] = {}
        for kind, definition in definitions.items():
            embedded = []
            for dependency in definition.depends:
                name = settings.collections.get(dependency.on, dependency.on)
                base = next(
                    (each for other, each in definitions.items() if settings.collections[other] == name),
                    system,
                )
                rows = definition_of_rows(system if base.lists_per_patient else base, dependency)
                own_settings = replace(settings, collections={name: name})
                client = DeclarativeSystem(http, rows, own_settings, tokens, parent=self)
                embedded.append(Embedded(dependency, name, client))
            if embedded:
                self.embedding[kind] = EmbeddedChanges(self._by_kind[kind], embedded)

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        client = self.clients[kind]
        if cursor is not None and "time" in cursor:
            cursor = client.position_at(datetime.fromisoformat(cursor["time"]))
        async for page in (self.embedding.get(kind) or client).changes(kind, cursor):
            yield page

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        async for page in self.clients[kind].everything(kind):
            yield page

    def position_at(self, at: datetime) -> Cursor:
        return {"time": at.isoformat()}

    async def read(self, kind: str, ref: str, until: float | None = None) -> Observation | None:
        record = await self.clients[kind].read(kind, ref, until)
        if record is not None and kind in self.embedding:
            self.embedding[kind].index([(record.ref, record.doc)])
        return record

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        return await self.clients[kind].signed_file(kind, ref)

    def can_search(self, kind: str) -> bool:
        return self._by_kind[kind].can_search(kind)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return await self.clients[kind].find(kind, origin=origin, natural=natural)

    def max_batched_writes(self, kind: str, op: str) -> int:
        return self._by_kind[kind].max_batched_writes(kind, op) if kind in self._by_kind else 1

    async def write(self, write: Write, until: float | None = None) -> Observation | Accepted:
        return await self.clients[write.kind].write(write, until)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        return await self.clients[kind].delete(kind, ref, expected, key)

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        return self.clients[kind].from_webhook(kind, record)

    def set_limit(self, per_minute: int) -> None:
        super().set_limit(per_minute)
        self._pacer.per_minute = per_minute

    async def _probe_request(self, kind: str = "") -> None:
        client = self._by_kind.get(kind)
        if client is not None and (PATIENT.get() or not client.definition.lists_per_patient):
            await client._probe_request(kind)
        elif not self.definition.lists_per_patient:
            await super()._probe_request()
        else:
            with set_temporarily(PATIENT, _UNKNOWN_PATIENT), suppress(Refused):  # a rejection is a response
                await super()._probe_request()


def _definition_of(system: SystemFile, kind: str) -> SystemFile:
    definition = system.for_kind(kind)
    if not definition.lists_per_patient:
        return definition
    # A batch of writes would mix patients, and a patient's list is always read from its start.
    return replace(definition, bulk=None, list=replace(definition.list, order="any"))
