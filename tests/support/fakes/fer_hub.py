"""КУ ФЭР as a test plays it: a medmost that answers it over EMIAS in memory, and the calls of a booking.

async with booking_town(tmp_path) as (here, hub):
    await hub.knows(ANNA)
    slot = await hub.free_time()
    booked = await hub.book(slot)                  # .code "SUCCESS" or the code of an error, .booking
"""

from __future__ import annotations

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
from medmost.features.booking.book import Bookings
from medmost.features.booking.channel import FerChannel
from medmost.features.booking.codes import load_codes
from medmost.features.booking.directory import Directory, load_posts
from medmost.features.booking.endpoint import FerEndpoint
from medmost.features.booking.local_visits import LocalRecords
from medmost.features.booking.protocol import ResponseRenderer
from medmost.systems.channels import ChannelRouter
from medmost.systems.settings import FerSettings
from medmost.systems.soap.envelope import IncomingCall, SoapResponse, Templates, build_envelope
from support.memory.app import HandClock, Town, mappings, town
from support.memory.systems import both_systems

G, E = Side.GOSUSLUGI, Side.EMIAS
V1, V2 = "http://www.rt-eu.ru/med/er/", "http://www.rt-eu.ru/med/er/v2_0"
CHANNELS = dict.fromkeys(("organization", "schedule", "slot", "visit"), "fer")
CLINIC, OTHER_CLINIC = "1.2.643.5.1.13.13.12.2.77.10425", "1.2.643.5.1.13.13.12.2.77.10426"
ANNA, BORIS = "7756410834100001", "7756410834100019"
DOCTOR = "08765430300"


def at(clock: HandClock | None, hours: float = 24.0) -> str:
    """A round hour from now, as EMIAS writes it."""
    now = datetime.now(UTC) if clock is None else datetime.fromtimestamp(clock.at, UTC)
    return (
        now.astimezone(MOSCOW).replace(minute=0, second=0, microsecond=0) + timedelta(hours=hours)
    ).isoformat()


def record(kind: str, **fields: Any) -> dict[str, Any]:
    """A record of EMIAS: the mapping's example with other values."""
    example = {field.name: field.example for field in mappings()[kind].rule.fields}
    return mappings()[kind].write(E, example | fields, None)


class HubLine:
    """What the hub is told of visits."""

    def __init__(self) -> None:
        self.told: list[tuple[str, str, str]] = []
        self.error: Exception | None = None

    async def tell(self, booking: str, status: str, comment: str = "") -> None:
        if self.error is not None:
            raise self.error
        self.told.append((booking, status, comment))

    async def close(self) -> None:
        """Nothing is open."""


@dataclass
class Said:
    """An answer taken apart."""

    answer: SoapResponse
    root: etree._Element = field(init=False)

    def __post_init__(self) -> None:
        self.root = etree.fromstring(self.answer.body)

    def all(self, name: str) -> list[str]:
        return [one.text or "" for one in self.root.iter(f"{{*}}{name}")]

    def one(self, name: str) -> str:
        return (self.all(name) or [""])[0]

    @property
    def code(self) -> str:
        return self.one("errorCode") or self.one("Status_Code")

    @property
    def booking(self) -> str:
        return self.one("Book_Id_Mis")


@dataclass
class HubCalls:
    """Calls medmost as the hub does, in sessions of its own."""

    door: FerEndpoint
    bookings: Bookings
    line: HubLine
    sessions: dict[str, str] = field(default_factory=dict)

    async def close(self) -> None:
        """Waits for what goes on behind the answers."""
        await self.door.close()
        await self.bookings.close()

    async def call(
        self, method: str, fields: str = "", *, session: str = "s-1", namespace: str = V2,
        address: str = "127.0.0.1", gone: asyncio.Event | None = None,
    ) -> Said:  # fmt: skip
        question = f"<Session_ID>{session}</Session_ID>{fields}"
        body = f'<{method}Request xmlns="{namespace}">{question}</{method}Request>'
        call = IncomingCall(
            {"content-type": "text/xml"}, build_envelope(body), address, gone or asyncio.Event()
        )
        return Said(await self.door(call))

    async def knows(self, number: str, *, session: str = "s-1", **other: str) -> Said:
        given = {
            "OMS_Number": number,
            "Last_Name": "воробьева",
            "First_Name": " АЛЁНА",
            "Birth_Date": "1985-03-15",
        }
        data = "".join(f"<{name}>{value}</{name}>" for name, value in (given | other).items())
        return await self.call("GetPatientInfo", f"<Patient_Data>{data}</Patient_Data>", session=session)

    async def free_times(self, clinic: str = CLINIC, **more: Any) -> list[str]:
        asked = f"<Specialist_SNILS>{DOCTOR}</Specialist_SNILS><MO_OID>{clinic}</MO_OID>"
        return (await self.call("GetScheduleInfo", asked, **more)).all("Slot_Id")

    async def book(self, slot: str, clinic: str = CLINIC, **more: Any) -> Said:
        return await self.call(
            "CreateAppointment", f"<Slot_Id>{slot}</Slot_Id><MO_OID>{clinic}</MO_OID>", **more
        )

    async def cancel(self, booking: str, **more: Any) -> Said:
        reason = "<Canceled_Reason>CANCELED_BY_PATIENT</Canceled_Reason>"
        return await self.call("CancelAppointment", f"<Book_Id_Mis>{booking}</Book_Id_Mis>{reason}", **more)


def answering(
    here: Town, line: HubLine, within: float = 5.0, forward: Any = None, settings: FerSettings | None = None
) -> HubCalls:
    """The door of this medmost."""
    directory = Directory(here.context, load_posts())
    bookings = Bookings(here.context, here.database, directory, here.engine.deliverers[E], here.engine.wakeup)
    dialect, guesses = ResponseRenderer(Templates(), load_codes()), AttemptThrottle(here.context.clock.now)
    door = FerEndpoint(
        here.context,
        here.database,
        settings or FerSettings(answer_within=within),
        directory,
        bookings,
        dialect,
        guesses,
        forward,
    )
    return HubCalls(door, bookings, line)


def _shown_visit(kind: str, doc: Any) -> Any:
    return mappings()[kind].read(G, doc).fields


@asynccontextmanager
async def booking_town(
    folder: Path,
    clock: HandClock | None = None,
    systems: dict[Side, Any] | None = None,
    within: float = 5.0,
    hours: int = 6,
    **more: Any,
) -> AsyncIterator[tuple[Town, HubCalls]]:
    """A medmost whose visits go by КУ ФЭР, with a clinic, a doctor, free times and two patients at EMIAS.

    `systems`: those of a town that was closed, so that medmost starts again.
    """
    line, channels = HubLine(), dict[str, FerChannel]()
    memory = systems or both_systems()
    rules = more | ({} if clock is None else {"clock": clock})
    ends = {G: ChannelRouter(getattr(memory[G], "exchange", memory[G]), channels), E: memory[E]}
    async with town(folder, systems=ends, channels=CHANNELS, books=True, **rules) as here:
        held = LocalRecords(here.database, here.context.cipher)
        channel = FerChannel(held, line, _shown_visit, here.context.clock.now)  # type: ignore[arg-type]  # tests are untyped
        channels.update(dict.fromkeys(CHANNELS, channel))
        if systems is None:
            open_clinic(here, clock, hours)
            await here.settles()
        hub = answering(here, line, within)
        yield here, hub
        await hub.close()


def open_clinic(here: Town, clock: HandClock | None, hours: int) -> None:
    here.emias.put("organization", record("organization", oid=CLINIC, parent_oid=None))
    here.emias.put("schedule", record("schedule", organization_oid=CLINIC, from_date=None, to_date=None))
    for hour in range(hours):
        here.emias.put("slot", record("slot", starts_at=at(clock, 24 + hour), ends_at=at(clock, 25 + hour)))
    for number in (ANNA, BORIS):
        here.emias.put("policy", record("policy", policy_number=number, snils=None))


def visits(here: Town) -> list[dict[str, Any]]:
    """The visits at EMIAS."""
    return [here.emias.doc("visit", ref) for ref in here.emias.refs("visit")]


async def at_gosuslugi(here: Town, booking: str) -> Observation | None:
    """The visit as the citizen knows it."""
    return await here.engine.systems[G].read("visit", booking)
