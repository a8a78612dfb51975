"""Latency of КУ ФЭР requests against a database with many free slots.

The time is measured from the request envelope to the response envelope.
"""

import asyncio
import os
import statistics
import tempfile
import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

from benchmarks.measure import Row, Size, Wanted
from medmost.auth.throttle import AttemptThrottle
from medmost.config.system_files import with_channels
from medmost.crypto.cipher import Cipher
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import Fields, Observation, Side
from medmost.features.federal.booking.book import BookingHandler
from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.endpoint import FerEndpoint
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.booking.protocol import ResponseRenderer
from medmost.mapping import load_mappings
from medmost.queue.embedded import Wakeup
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.context import Context
from medmost.systems.settings import FerSettings
from medmost.systems.soap.envelope import IncomingCall, Templates, build_envelope

SLOTS_PER_SCHEDULE = 280
SCHEDULES_PER_CLINIC = 10
CALLS = 300
"""Slots per schedule (two weeks), schedules per clinic, and requests per benchmark."""
POLICY = "7756410834100001"


def booking(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the booking benchmarks.

    `booking.times` lists a doctor's free slots. `booking.doctors` lists a clinic's doctors with their
    available days.
    """
    yield from asyncio.run(_measure(size, wanted))


async def _measure(size: Size, wanted: Wanted) -> list[Row]:
    names = [name for name in ("booking.times", "booking.doctors") if wanted(name)]
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        channels = dict.fromkeys(("organization", "schedule", "slot", "visit"), "fer")
        mappings = with_channels(load_mappings(), channels)  # type: ignore[arg-type]  # str, not the channel type
        context = Context(mappings, Cipher(os.urandom(32)), booking_enabled=True)
        database = await SqliteDatabase(Path(folder) / "state.db").open()
        await database.write(lambda tx: stages.set_stage(tx, "visit", "full"))
        doctors = await _fill(context, database, size.state)
        endpoint = _create_endpoint(context, database)
        patient = (
            "<OMS_Number>{}</OMS_Number><Last_Name>Воробьёва</Last_Name><Birth_Date>1985-03-15</Birth_Date>"
        )
        await _request(endpoint, "GetPatientInfo", f"<Patient_Data>{patient.format(POLICY)}</Patient_Data>")
        rows = [
            await _median_latency(name, endpoint, doctors, CALLS if size.state > SLOTS_PER_SCHEDULE else 3)
            for name in names
        ]
        await database.close()
    return rows


def _create_endpoint(context: Context, database: SqliteDatabase) -> FerEndpoint:
    directory = Directory(context, load_posts())
    bookings = BookingHandler(context, database, directory, None, Wakeup(), basis=8.0)  # type: ignore[arg-type]  # no booking is made
    dialect = ResponseRenderer(Templates(), load_codes())
    return FerEndpoint(
        context,
        database,
        FerSettings(),
        directory=directory,
        bookings=bookings,
        dialect=dialect,
        guesses=AttemptThrottle(context.clock.now),
    )


async def _fill(context: Context, database: SqliteDatabase, slots: int) -> list[tuple[str, str]]:
    """Ingest `slots` free slots from EMIAS. Return the clinic and doctor of each schedule."""
    now = datetime.now(UTC).replace(minute=0, second=0, microsecond=0)
    records_by_kind: dict[str, list[Fields]] = {"organization": [], "schedule": [], "slot": [], "policy": []}
    doctors = []
    for number in range(-(-slots // SLOTS_PER_SCHEDULE)):
        clinic = f"1.2.643.5.1.13.13.12.2.77.{10_000 + number // SCHEDULES_PER_CLINIC}"
        snils = _snils(100_000_000 + number)
        if not number % SCHEDULES_PER_CLINIC:
            records_by_kind["organization"].append({"oid": clinic, "parent_oid": None})
        schedule = {"schedule_id": f"sch-{number}", "doctor_snils": snils, "organization_oid": clinic}
        records_by_kind["schedule"].append(schedule | {"from_date": None, "to_date": None})
        doctors.append((clinic, snils))
        for index in range(min(SLOTS_PER_SCHEDULE, slots - number * SLOTS_PER_SCHEDULE)):
            starts = now + timedelta(days=1 + index // 20, minutes=12 * (index % 20))
            times = {"starts_at": starts.isoformat(), "ends_at": (starts + timedelta(minutes=12)).isoformat()}
            records_by_kind["slot"].append({"schedule_id": f"sch-{number}", "status": "free", **times})
    records_by_kind["policy"].append({"policy_number": POLICY, "snils": None})
    for kind, records in records_by_kind.items():
        for start in range(0, len(records), 1000):
            page = context.map_page(_observations(context, kind, records[start : start + 1000], start))
            await database.write(
                partial(ingest_mapped, context=context, records=page, purpose=ReadPurpose("bench"))
            )
    return doctors


def _snils(number: int) -> str:
    """Append the checksum to a nine-digit number."""
    total = sum(int(digit) * weight for digit, weight in zip(str(number), range(9, 0, -1), strict=True))
    return f"{number}{total % 101 % 100:02d}"


def _observations(context: Context, kind: str, records: Sequence[Fields], start: int) -> list[Observation]:
    mapping: Any = context.mappings[kind]
    example = {field.name: field.example for field in mapping.rule.fields}
    return [
        Observation(
            side=Side.EMIAS,
            kind=kind,
            ref=f"{kind}-{index}",
            version=1,
            doc=mapping.write(Side.EMIAS, example | fields, None),
        )
        for index, fields in enumerate(records, start)
    ]


async def _median_latency(
    name: str, endpoint: FerEndpoint, doctors: Sequence[tuple[str, str]], calls: int
) -> Row:
    """Return the median latency of a request, after one warm-up request."""
    rng = Random(1)
    samples = []
    for attempt in range(calls + 1):
        clinic, snils = rng.choice(doctors)
        fields = f"<MO_OID>{clinic}</MO_OID>"
        method = "GetMOResourceInfo"
        if name == "booking.times":
            method = "GetScheduleInfo"
            fields = f"<Specialist_SNILS>{snils}</Specialist_SNILS>{fields}"
        started = time.perf_counter()
        await _request(endpoint, method, fields)
        if attempt:
            samples.append(time.perf_counter() - started)
    return Row(name=name, value=round(statistics.median(samples), 5), unit="s")


async def _request(endpoint: FerEndpoint, method: str, fields: str) -> None:
    namespace = "http://www.rt-eu.ru/med/er/v2_0"
    body = f'<{method}Request xmlns="{namespace}"><Session_ID>one</Session_ID>{fields}</{method}Request>'
    response = await endpoint(IncomingCall({}, build_envelope(body), "127.0.0.1", asyncio.Event()))
    assert b"Error_Code" not in response.body, response.body
