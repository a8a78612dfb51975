"""Every table declares how its rows end, and no data outlives a withdrawal, an erasure or its retention.

One patient's marked values pass through a FHIR server and each channel. The tables that this leaves empty
get a row that refers to the patient, so that the erasure and the retention must reach every table.
"""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.store import erasure
from medmost.store.records.consents import links
from medmost.sync.engine.housekeeping import run_housekeeping
from medmost.sync.inbound.fhir_state import FhirState
from medmost.sync.rereads.due_pairs import recheck_next_batch
from support.console.server import app_of
from support.documents.clinic import CHANNELS, deliver, load_dictionaries, send_documents, sign_all
from support.documents.fhir_laboratory import BLOOD, laboratory, signed_report
from support.fakes.fer_hub import booking_env
from support.fakes.remd import Register
from support.leadership import PermanentLeadership
from support.memory.app import memory_env
from support.memory.fhir_clinic import (
    MAPPINGS,
    POLICY,
    appointment,
    coded,
    directory,
    immunization,
    observation,
    ref,
    slot,
)
from support.memory.results import withdraw_consent
from support.memory.systems import MemorySystem
from support.privacy import tables
from support.privacy.search import marks_by_table, plain_rows

pytestmark = pytest.mark.slow

YEARS_OF_RETENTION = 30
REFERENCES = ("pair", "other", "link", "patient_index", "policy_index")
"""The columns by which a row can refer to a patient."""
FILLED = {
    "exchange": {"pair": {"card", "result", "tube", "restricted", "invalid", "dose", "visit"}},
    "remd": {
        "pair": {"card", "result", "tube", "restricted", "invalid", "dose", "visit"},
        "document": {"result", "tube"},
    },
    "fer": {"pair": {"card", "result", "tube", "restricted", "invalid", "dose", "visit"}},
}


def mark(name: str) -> str:
    return f"mark-patient-{name}"


def marked_clinic():
    clinic = laboratory()
    clinic.server.now = datetime.now(UTC).replace(microsecond=0)
    start = (clinic.server.now + timedelta(days=2)).astimezone(MOSCOW).replace(hour=10, minute=0, second=0)

    def hour(offset: int) -> dict:
        times = (start + timedelta(hours=offset, minutes=minutes) for minutes in (0, 15))
        return dict(zip(("start", "end"), (time.isoformat() for time in times), strict=True))

    card = clinic.server.records["Patient"]["p"]
    tube = BLOOD | {"note": [{"text": mark("tube")}]}
    restricted = {"meta": {"security": [{"code": "R"}]}, "conclusion": mark("restricted")}
    *_, room, schedule = directory()
    clinic.put(
        card | {"telecom": [{"system": "email", "value": f"{mark('card')}@example.org"}]},
        room,
        schedule | {"active": True, "specialty": [coded("602") | {"text": "Терапевт"}]},
        signed_report("Observation/o", conclusion=mark("result"), specimen=[ref("#u")], contained=[tube]),
        observation("value-of-report", valueString="да"),
        signed_report("Observation/value-of-report", id="restricted", **restricted),
        signed_report(id="invalid", status="unknown", conclusion=mark("invalid")),
        immunization(note=[{"text": mark("dose")}]),
        slot(id="slot-of-visit", status="busy", **hour(0)),
        slot(id="slot-to-book", **hour(1)),
        appointment(
            id="the-visit", slot=[ref("Slot/slot-of-visit")], patientInstruction=mark("visit"), **hour(0)
        ),
    )
    return clinic


@asynccontextmanager
async def filled(clinic, channel: str, folder):
    if channel == "fer":
        systems = {Side.GOSUSLUGI: MemorySystem(Side.GOSUSLUGI), Side.EMIAS: clinic.system}
        options = {"compiled": MAPPINGS, "normalized_kinds": frozenset({"result", "vaccination"})}
        async with booking_env(folder, systems=systems, **options) as (app, hub):
            clinic.system.use_state(FhirState(app.database, app.context, DictionaryCache(), samples=True))
            await app.link(POLICY)
            await app.synchronize()
            await hub.identify(POLICY, Last_Name="Пробина", First_Name="Вера", Birth_Date="1980-04-05")
            assert (await hub.book((await hub.free_times())[0])).booking
            await app.synchronize()
            yield app
        return
    register = Register()

    async def prepare(app) -> None:
        send_documents(app, folder, remd=register.at(folder))
        register.connect(app)
        await load_dictionaries(app)

    options = {"prepare": prepare, "channels": CHANNELS} if channel == "remd" else {}
    async with clinic.synchronized(folder, **options) as app:
        if channel == "remd":
            await sign_all(app, folder)
            await register.work()
            await deliver(app)
        yield app


async def marks(app) -> dict[str, set[str]]:
    found = await marks_by_table(app)
    return {table: {text.removeprefix(mark("")) for text in texts} for table, texts in found.items()}


def columns_of(tx, table: str) -> dict[str, str]:
    """Return the type of each required column, and "" for the others."""
    return {row[1]: row[2] if row[3] else "" for row in tx.execute(f"PRAGMA table_info({table})")}


def count_references(tx, table: str, subject: dict) -> int:
    names = [name for name in columns_of(tx, table) if name in REFERENCES]
    rows = tx.execute(f"SELECT {', '.join(names)} FROM {table}").fetchall()  # noqa: S608  # names from the schema
    return sum(any(value in subject[name] for name, value in zip(names, row, strict=True)) for row in rows)


def fill_empty_tables(tx, subject: dict, now: float) -> None:
    for table in (*tables.END_WITH_ERASURE, *tables.END_WITH_RETENTION):
        is_filled = (
            count_references(tx, table, subject)
            if table in tables.END_WITH_ERASURE
            else plain_rows(tx)[table]
        )
        if not is_filled:
            usual = {"FLOAT": now, "BLOB": b"", "VARCHAR": "emias", "": None}
            row = {
                name: max(subject[name]) if name in REFERENCES else usual.get(type_, 9999)
                for name, type_ in columns_of(tx, table).items()
            }
            row |= {"outcome": "booked"} if table == "booking" else {}  # the sweep ends a call without one
            tx.execute(f"INSERT INTO {table} VALUES ({','.join('?' * len(row))})", [*row.values()])  # noqa: S608  # as above


async def test_every_table_declares_how_its_rows_end(tmp_path) -> None:
    async with memory_env(tmp_path) as app:
        assert (await app.database.read(plain_rows)).keys() == tables.ALL
        for table in tables.NO_PATIENT_DATA:
            columns = await app.database.read(lambda tx, table=table: columns_of(tx, table))
            assert columns.keys().isdisjoint({*REFERENCES, "ref"}), table


@pytest.mark.parametrize("channel", FILLED)
async def test_no_table_keeps_what_must_end(tmp_path, channel: str) -> None:
    clinic = marked_clinic()
    async with filled(clinic, channel, tmp_path) as app:
        database = app.database
        assert await marks(app) == FILLED[channel]
        for table, rows in (await database.read(plain_rows)).items():
            assert "mark-" not in str(rows), table
            assert POLICY not in str(rows), table
            assert not any("the-visit" in str(row) and "slot-of-visit" in str(row) for row in rows), table

        await withdraw_consent(app)
        await app.synchronize()
        kept = {"pair": {"card"}} | ({"document": {"result", "tube"}} if channel == "remd" else {})
        assert await marks(app) == kept

        patient = links.patient_index(app.context.cipher, POLICY)
        ids = {*await database.read(lambda tx: erasure.pairs_of(tx, [patient]))}
        link_ids = {
            id_ for (id_,) in await database.read(lambda tx: tx.execute("SELECT id FROM link").fetchall())
        }
        subject = {
            "pair": ids,
            "other": ids,
            "link": link_ids,
            "patient_index": {patient},
            "policy_index": {patient},
        }
        await database.write(lambda tx: fill_empty_tables(tx, subject, app.context.clock.now()))
        code, _ = await operate(app_of(app, tmp_path), "person.erase", {"policy": POLICY}, lambda *_: None)
        await app.synchronize()
        assert await marks(app) == {}
        assert set((await database.read(lambda tx: erasure.pairs_of(tx, [patient]))).values()) == {"visit"}
        app.context.clock.skipped_seconds += 4 * 86_400  # an upcoming visit has a pair until its day ends
        await database.write(lambda tx: recheck_next_batch(tx, app.context))
        left = await database.read(
            lambda tx: [t for t in tables.END_WITH_ERASURE if count_references(tx, t, subject)]
        )
        assert (code, left, await marks(app)) == (0, [], {})
        rows = await database.read(plain_rows)
        assert [table for table in rows if "the-visit" in str(rows[table])] == []
        assert [table for table in rows if "value-of-report" in str(rows[table])] == ["membership"]

        app.context.clock.skipped_seconds += YEARS_OF_RETENTION * 366 * 86_400
        clinic.server.now += timedelta(days=YEARS_OF_RETENTION * 366)  # nothing expires by one clock alone
        await app.engine.poll_once()
        await run_housekeeping(app.context, database, PermanentLeadership())
        rows = await database.read(plain_rows)
        assert [table for table in tables.END_WITH_RETENTION if rows[table]] == []
        assert [table for table in rows if "slot-" in str(rows[table])] == []
        assert "value-of-report" in str(rows["membership"])
