"""A fake КУ ФЭР that books visits through a medmost with an in-memory EMIAS.

For example:

    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot, *_ = await hub.free_times()
        response = await hub.book(slot)  # `response.code` is "SUCCESS" or an error code
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from lxml import etree

from medmost.auth.throttle import AttemptThrottle
from medmost.domain.record import Observation, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.booking.book import BookingHandler
from medmost.features.federal.booking.channel import FerChannel
from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.endpoint import FerEndpoint
from medmost.features.federal.booking.local_visits import LocalRecords
from medmost.features.federal.booking.places import Places
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.booking.protocol import ResponseRenderer
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.metrics import Metrics
from medmost.sync.inbound.fhir_state import FhirState
from medmost.systems.channels import ChannelRouter
from medmost.systems.settings import FerSettings
from medmost.systems.soap.envelope import IncomingCall, SoapResponse, Templates, build_envelope
from support.fakes.fer_schema import validate_response
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.fhir_clinic import MAPPINGS, FhirClinic
from support.memory.systems import both_systems

V1 = "http://www.rt-eu.ru/med/er/"
V2 = "http://www.rt-eu.ru/med/er/v2_0"
CHANNELS = dict.fromkeys(("organization", "schedule", "slot", "visit"), "fer")
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
OTHER_CLINIC = "1.2.643.5.1.13.13.12.2.77.10426"
ANNA = "7756410834100001"
BORIS = "7756410834100019"
DOCTOR = "08765430300"


def at(clock: ManualClock | None, hours: float = 24.0) -> str:
    """Return the start of the current hour plus `hours`, in the format of EMIAS."""
    now = datetime.now(UTC) if clock is None else datetime.fromtimestamp(clock.at, UTC)
    return (
        now.astimezone(MOSCOW).replace(minute=0, second=0, microsecond=0) + timedelta(hours=hours)
    ).isoformat()


def record(kind: str, **fields: Any) -> dict[str, Any]:
    """Return an EMIAS document built from the mapping's example, with `fields` replaced."""
    example = {field.name: field.example for field in mappings()[kind].rule.fields}
    return mappings()[kind].write(Side.EMIAS, example | fields, None)


class FakeHubClient:
    """A stub of medmost's hub client that records the status notifications for visits."""

    def __init__(self) -> None:
        self.notifications: list[tuple[str, str, str]] = []
        self.error: Exception | None = None

    async def report_status(self, booking: str, status: str, comment: str = "", details: Any = None) -> None:
        if self.error is not None:
            raise self.error
        self.notifications.append((booking, status, comment))

    async def close(self) -> None:
        """Do nothing, because the stub holds no resources."""


@dataclass
class HubResponse:
    """A parsed SOAP response."""

    response: SoapResponse
    root: etree._Element = field(init=False)

    def __post_init__(self) -> None:
        self.root = etree.fromstring(self.response.body)

    def all(self, name: str) -> list[str]:
        return [element.text or "" for element in self.root.iter(f"{{*}}{name}")]

    def first(self, name: str) -> str:
        return (self.all(name) or [""])[0]

    @property
    def code(self) -> str:
        return self.first("Status_Code") or self.first("Error_Code") or self.first("errorCode")

    @property
    def booking(self) -> str:
        return self.first("Book_Id_Mis")


@dataclass
class HubCalls:
    """A client that calls medmost's endpoint as the hub does."""

    endpoint: FerEndpoint
    bookings: BookingHandler
    client: FakeHubClient
    sessions: dict[str, str] = field(default_factory=dict)

    async def close(self) -> None:
        """Wait for the background tasks that continue after a response is sent."""
        await self.endpoint.close()
        await self.bookings.close()

    async def call(
        self,
        method: str,
        fields: str = "",
        *,
        session: str = "s-1",
        namespace: str = V2,
        address: str = "127.0.0.1",
        gone: asyncio.Event | None = None,
    ) -> HubResponse:
        content = f"<Session_ID>{session}</Session_ID>{fields}" if session else fields
        body = f'<{method}Request xmlns="{namespace}">{content}</{method}Request>'
        call = IncomingCall(
            {"content-type": "text/xml"}, build_envelope(body), address, gone or asyncio.Event()
        )
        response = HubResponse(await self.endpoint(call))
        validate_response(body, response.root)
        return response

    async def identify(self, number: str, *, session: str = "s-1", **overrides: str) -> HubResponse:
        defaults = {
            "OMS_Number": number,
            "Last_Name": "воробьева",
            "First_Name": " АЛЁНА",
            "Birth_Date": "1985-03-15",
        }
        data = "".join(f"<{name}>{value}</{name}>" for name, value in (defaults | overrides).items())
        return await self.call("GetPatientInfo", f"<Patient_Data>{data}</Patient_Data>", session=session)

    async def free_times(self, clinic: str = CLINIC, doctor: str = DOCTOR, **options: Any) -> list[str]:
        fields = f"<Specialist_SNILS>{doctor}</Specialist_SNILS><MO_OID>{clinic}</MO_OID>"
        return (await self.call("GetScheduleInfo", fields, **options)).all("Slot_Id")

    async def book(self, slot: str, clinic: str = CLINIC, **options: Any) -> HubResponse:
        return await self.call(
            "CreateAppointment", f"<Slot_Id>{slot}</Slot_Id><MO_OID>{clinic}</MO_OID>", **options
        )

    async def cancel(self, booking: str, **options: Any) -> HubResponse:
        reason = "<Canceled_Reason>CANCELED_BY_PATIENT</Canceled_Reason>"
        return await self.call(
            "CancelAppointment", f"<Book_Id_Mis>{booking}</Book_Id_Mis>{reason}", **options
        )


def connect_hub(
    env: MemoryEnv,
    line: FakeHubClient,
    within: float = 5.0,
    forward: Any = None,
    settings: FerSettings | None = None,
    kinds: Path | None = None,
    metrics: Metrics | None = None,
) -> HubCalls:
    """Create the booking endpoint for `env` and return a client for it."""
    settings = settings or FerSettings(answer_within=within, one_visit_per_position=False)
    directory = Directory(
        env.context,
        load_posts(kinds),
        attached_only=settings.attached_only,
        one_per_position=settings.one_visit_per_position,
    )
    bookings = BookingHandler(
        env.context, env.database, directory, env.engine.deliverers[Side.EMIAS], env.engine.wakeup
    )
    renderer = ResponseRenderer(Templates(), load_codes())
    throttle = AttemptThrottle(env.context.clock.now)
    endpoint = FerEndpoint(
        env.context,
        env.database,
        settings,
        directory=directory,
        bookings=bookings,
        dialect=renderer,
        guesses=throttle,
        forward=forward,
        metrics=metrics,
    )
    return HubCalls(endpoint, bookings, line)


def _read_fields(kind: str, doc: Any) -> Any:
    return mappings()[kind].read(Side.GOSUSLUGI, doc).fields


@asynccontextmanager
async def booking_env(
    folder: Path,
    clock: ManualClock | None = None,
    systems: dict[Side, Any] | None = None,
    within: float = 5.0,
    hours: int = 6,
    line: Any = None,
    one_per_position: bool = False,
    **options: Any,
) -> AsyncIterator[tuple[MemoryEnv, HubCalls]]:
    """Create a medmost that books through КУ ФЭР. EMIAS has a clinic, a doctor, free slots and two patients.

    To simulate a restart, pass the `systems` of a previous environment. `line` replaces the stub that
    receives status updates. A patient can book the doctor several times unless `one_per_position` is set.
    """
    line = line or FakeHubClient()
    channels = dict[str, FerChannel]()
    memory = systems or both_systems()
    env_options = options | ({} if clock is None else {"clock": clock})
    routed_systems = {
        Side.GOSUSLUGI: ChannelRouter(
            getattr(memory[Side.GOSUSLUGI], "exchange", memory[Side.GOSUSLUGI]), channels
        ),
        Side.EMIAS: memory[Side.EMIAS],
    }
    async with memory_env(
        folder, systems=routed_systems, channels=CHANNELS, booking_enabled=True, **env_options
    ) as env:
        local_records = LocalRecords(env.database, env.context.cipher)
        places = Places(env.context, env.database, memory[Side.EMIAS])
        channel = FerChannel(local_records, line, _read_fields, env.context.clock.now, places)  # type: ignore[arg-type]  # tests are untyped
        channels.update(dict.fromkeys(CHANNELS, channel))
        if systems is None:
            open_clinic(env, clock, hours)
            await env.synchronize()
        hub = connect_hub(
            env, line, settings=FerSettings(answer_within=within, one_visit_per_position=one_per_position)
        )
        yield env, hub
        await hub.close()


def open_clinic(env: MemoryEnv, clock: ManualClock | None, hours: int) -> None:
    env.emias.put("organization", record("organization", oid=CLINIC, parent_oid=None))
    env.emias.put("schedule", record("schedule", organization_oid=CLINIC, from_date=None, to_date=None))
    for hour in range(hours):
        env.emias.put("slot", record("slot", starts_at=at(clock, 24 + hour), ends_at=at(clock, 25 + hour)))
    for number in (ANNA, BORIS):
        env.emias.put("policy", record("policy", policy_number=number, snils=None))


def visits(env: MemoryEnv) -> list[dict[str, Any]]:
    """Return the documents of all visits in EMIAS."""
    return [env.emias.doc("visit", ref) for ref in env.emias.refs("visit")]


async def at_gosuslugi(env: MemoryEnv, booking: str) -> Observation | None:
    """Return the visit as Gosuslugi reports it to the citizen."""
    return await env.engine.systems[Side.GOSUSLUGI].read("visit", booking)


@asynccontextmanager
async def fhir_booking_env(folder: Path, clinic: FhirClinic) -> AsyncIterator[tuple[MemoryEnv, HubCalls]]:
    """Create a medmost that books at a FHIR server. The hub has identified its unlinked patient."""
    line = FakeHubClient()
    channels = dict[str, FerChannel]()
    systems = {
        Side.GOSUSLUGI: ChannelRouter(both_systems()[Side.GOSUSLUGI], channels),
        Side.EMIAS: clinic.system,
    }
    options = {"compiled": MAPPINGS, "channels": CHANNELS, "booking_enabled": True}
    clock = ManualClock()
    clock.at = datetime(2030, 3, 1, tzinfo=UTC).timestamp()  # before the Slots of `fhir_offices`
    async with memory_env(folder, systems=systems, clock=clock, **options) as env:
        clinic.system.use_state(FhirState(env.database, env.context, DictionaryCache(), samples=True))
        local_records = LocalRecords(env.database, env.context.cipher)
        places = Places(env.context, env.database, clinic.system)
        channel = FerChannel(local_records, line, _read_fields, env.context.clock.now, places)  # type: ignore[arg-type]  # tests are untyped
        channels.update(dict.fromkeys(CHANNELS, channel))
        await env.synchronize()
        hub = connect_hub(env, line, settings=FerSettings(answer_within=20))
        card = await clinic.fields("policy", "p")
        names = {"Last_Name": card["last_name"], "First_Name": card["first_name"]}
        await hub.identify(card["policy_number"], Birth_Date=card["birth_date"], **names)
        yield env, hub
        await hub.close()
