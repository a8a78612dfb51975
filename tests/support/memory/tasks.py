"""A clinic whose records cause tasks."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Transient
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.features.daily_work.tasks.schemas import RefGroup, ShowLetter, ShowTask, WriteLetter
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import citizen_reports
from medmost.store.records import pairs
from medmost.sync.pairs.indexes.clinics import index_clinics
from support.console.server import app_of
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import result

NEXT_WEEK = "2026-11-25"
NORTH = "1.2.643.5.1.13.13.12.2.77.1"
SOUTH = "1.2.643.5.1.13.13.12.2.77.2"
BAD_TIME = {"issuedAt": "вчера"}
BAD_CODE = {"status": "ODD"}
both_databases = pytest.mark.parametrize("clinic", ["sqlite", "postgresql"], indirect=True)


@pytest.fixture
async def clinic(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    database = None
    address = ""
    if getattr(request, "param", "") == "postgresql":
        address = request.getfixturevalue("fresh_postgresql")()
        database = await PostgresqlDatabase(address).open()
    async with memory_env(tmp_path, clock=clock, patient_keys=True, database=database) as env:
        clinic = Clinic(env, clock)
        clinic.postgresql_address = address
        clinic.app = app_of(env, tmp_path)
        for number, person in ((FIRST, ANNA), (SECOND, ZOYA)):
            await clinic.register(number, person)
            await clinic.link(number, account=number[-9:])
        yield clinic


async def edit_result(clinic: Clinic, ref: str, **changes: Any) -> None:
    clinic.clock.at += 60
    clinic.env.emias.edit("result", ref, **changes)
    await clinic.sync()


async def hold(clinic: Clinic, ref: str, oid: str, error: dict[str, str], number: str = FIRST) -> None:
    clinic.clock.at += 60
    clinic.env.emias.put("result", result(number, ref, title=f"Проба {ref}") | {"lpuOid": oid} | error, ref)
    await clinic.sync()


async def deliver(clinic: Clinic, ref: str, oid: str, number: str = FIRST) -> None:
    await hold(clinic, ref, oid, {}, number)
    assert clinic.has_sent(ref)


def fail_results(clinic: Clinic, text: str) -> None:
    """Make Gosuslugi respond with status 500 to the writes of the results that contain a text."""

    def fail(doc: Any) -> bool:
        if text not in str(doc):
            return False
        error = Transient("MM-SYS-DOWN", "статус 500", "status 500")
        error.explanation = ("500", "Internal error")
        raise error

    clinic.env.gosuslugi.reject_writes("result", when=fail)


async def letter(clinic: Clinic, task: str, recipient: str = "") -> list[RefGroup]:
    recipient = recipient or (await run(clinic.app, ShowTask(task))).recipients[0].id
    await run(clinic.app, WriteLetter(task, recipient))
    return await run(clinic.app, ShowLetter(task, recipient, "en"))


async def add_report(clinic: Clinic, topic: str, text: str = "", *, is_indexed: bool = True) -> int:
    cipher = clinic.env.context.cipher

    def add(tx: Any) -> int:
        (row,) = pairs.by_ids(tx, cipher, pairs.latest_ids(tx, "result", 1)).values()
        about: Any = {"pair": row.pair.id, "link": 1, "kind": "result", "patient": row.patient_index}
        index_clinics(tx, [row] if is_indexed else [])
        contents = citizen_reports.ReportContents("1", text)
        return citizen_reports.add(
            tx, cipher, contents, topic=citizen_reports.Topic(topic), author="1", at=clinic.clock.at, **about
        )

    return await clinic.env.database.write(add)


async def confirm_report(clinic: Clinic, topic: str, text: str = "") -> None:
    report = await add_report(clinic, topic, text, is_indexed=False)  # the decision must find the clinic
    await run(clinic.app, DecideReport(id=report, confirmed=True, reply="Да"))
