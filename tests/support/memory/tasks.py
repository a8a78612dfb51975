"""A clinic whose records cause tasks."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.dispatch import run
from medmost.features.citizen.schemas import DecideReport
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import citizen_reports
from medmost.store.records import pairs
from support.console.server import app_of
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic

NEXT_WEEK = "2026-11-25"


@pytest.fixture
async def clinic(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    database = None
    if getattr(request, "param", "") == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with memory_env(tmp_path, clock=clock, patient_keys=True, database=database) as env:
        clinic = Clinic(env, clock)
        clinic.app = app_of(env, tmp_path)
        for number, person in ((FIRST, ANNA), (SECOND, ZOYA)):
            await clinic.register(number, person)
            await clinic.link(number, account=number[-9:])
        yield clinic


async def edit_result(clinic: Clinic, ref: str, **changes: Any) -> None:
    clinic.clock.at += 60
    clinic.env.emias.edit("result", ref, **changes)
    await clinic.sync()


async def confirm_report(clinic: Clinic, topic: str, text: str = "") -> None:
    cipher = clinic.env.context.cipher

    def add(tx: Any) -> int:
        (row,) = pairs.by_ids(tx, cipher, pairs.latest_ids(tx, "result", 1)).values()
        about: Any = {"pair": row.pair.id, "link": 1, "kind": "result", "patient": row.patient_index}
        contents = citizen_reports.ReportContents("1", text)
        return citizen_reports.add(
            tx, cipher, contents, topic=citizen_reports.Topic(topic), author="1", at=clinic.clock.at, **about
        )

    await run(clinic.app, DecideReport(id=await clinic.env.database.write(add), confirmed=True, reply="Да"))
