"""A clinic on stock Django REST Framework is synchronized in both directions by files alone."""

import asyncio
import os
import shutil
import sqlite3
import sys
from contextlib import asynccontextmanager, closing
from datetime import UTC, datetime, timedelta

import aiohttp
import pytest
from tools.ports import free_port

from support.e2e.processes import command, medmost, simulator_process, until
from support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
CODE = ROOT / "tests" / "support" / "django_clinic"
PASSWORD = "Clinic-pass-1"
OID = "1.2.643.5.1.13.13.12.2.77.99001"
DAY = datetime.now(UTC).date() + timedelta(days=10)
LIMIT_SECONDS = 12


def policy_number(n):
    head = f"7799{n:011d}"
    return head + str(-sum(map(int, str(int(head[::-2]) * 2) + head[-2::-2])) % 10)


def snils(n):
    head = str(200300400 + n)
    return f"{head}{sum(int(digit) * (9 - place) for place, digit in enumerate(head)) % 101 % 100:02d}"


def times(hour):
    return {"start": f"{DAY}T{hour:02}:00:00+03:00", "end": f"{DAY}T{hour:02}:30:00+03:00"}


class DjangoClinic:
    """The clinic's staff, who use its API, and its database."""

    def __init__(self, url, database, session):
        self.url = url
        self.database = database
        self.session = session
        self.headers = {}

    async def call(self, method, path, **body):
        url = f"{self.url}/api/{path}"
        async with self.session.request(method, url, json=body or None, headers=self.headers) as response:
            assert response.ok, await response.text()
            return await response.json(content_type=None)

    async def add(self, collection, **body):
        return (await self.call("POST", f"{collection}/", **body))["id"]

    def sql(self, statement):
        with closing(sqlite3.connect(self.database, timeout=30)) as connection, connection:
            connection.execute(statement)

    async def populate(self):
        """Add two doctors with the same hours, more than a page of patients, and records of the first."""
        await self.add("clinics", name="Пробная поликлиника", oid=OID)
        for doctor, specialty in enumerate(("Терапевт", "Офтальмолог"), 1):
            name = {"last_name": "Лекарев", "first_name": "Пётр"}
            await self.add("doctors", clinic=1, snils=snils(doctor), specialty=specialty, **name)
            for hour in (9, 10, 11):
                await self.add("slots", doctor=doctor, **times(hour))
        for n in range(1, 13):
            person = {"last_name": "Пробина", "first_name": "Вера", "gender": "F", "snils": snils(100 + n)}
            await self.add(
                "patients", birth_date=f"{1950 + n}-04-05", policy_number=policy_number(n), **person
            )
        for name in ("Глюкоза", "Калий", "Чужой анализ"):
            taken = {"status": "final", "collected_at": f"{DAY - timedelta(days=12)}T09:00:00+03:00"}
            result = await self.add("lab-results", patient=1, test_name=name, **taken)
            for row in (name, "Контроль"):
                await self.add("lab-values", result=result, name=row, value="5.1", unit="ммоль/л")
        for slot in (1, 2):
            await self.add("appointments", patient=1, slot=slot)
        for table in ("labresult", "labvalue", "appointment", "slot"):  # older than the polling overlap
            self.sql(f"UPDATE clinic_{table} SET updated_at = datetime('now', '-2 days')")  # noqa: S608  # constants


@asynccontextmanager
async def django_clinic(folder):
    port = free_port()
    database = folder / "clinic.db"
    with (folder / "stand-clinic.log").open("wb") as log:
        environment = os.environ | {"CLINIC_DB": str(database), "PYTHONDONTWRITEBYTECODE": "1"}
        server = await asyncio.create_subprocess_exec(
            sys.executable, CODE / "serve.py", str(port), env=environment, stdout=log, stderr=log
        )
    try:
        async with aiohttp.ClientSession() as session:
            clinic = DjangoClinic(f"http://127.0.0.1:{port}", database, session)

            async def signed_in():
                try:
                    return await clinic.call("POST", "token/", username="staff", password=PASSWORD)
                except aiohttp.ClientConnectionError:
                    return None

            tokens = await until(signed_in, "the clinic's server", within=90)
            clinic.headers = {"Authorization": f"Bearer {tokens['access']}"}
            await clinic.populate()
            yield clinic
    finally:
        server.terminate()
        await server.wait()


def connect(systems, clinic, name):
    secret = systems.folder / "secrets" / "clinic"
    settings = systems.folder / "systems.toml"
    secret.write_text(PASSWORD)
    secret.chmod(0o600)
    table = f'[emias]\nsystem = "{name}"\nbase_url = "{clinic.url}"\nenvironment = "stand"\n'
    table += 'client_id = "medmost"\nclient_secret = "file:secrets/clinic"\n'
    settings.write_text(settings.read_text().partition("[emias]\n")[0] + table)


async def succeed(systems, *arguments):
    result = await command(systems, *arguments, within=180, MEDMOST_LANG="en")
    assert result.code == 0, str(result)
    return result


async def test_unannounced_changes_reach_the_portal_without_an_operator(tmp_path):
    async with django_clinic(tmp_path) as clinic, simulator_process(tmp_path, people=10) as systems:
        connect(systems, clinic, "clinic")
        shutil.copytree(CODE / "systems", systems.folder / "systems")
        with (systems.folder / "medmost.toml").open("a") as settings:
            settings.write(f"\n[audit]\nverify_upcoming = {LIMIT_SECONDS}\nverify_recent = {LIMIT_SECONDS}\n")
        await succeed(systems, "sync", "--kind", "policy")
        (tmp_path / "links.csv").write_text(
            f"oid,policy_number,consent\n1000990001,{policy_number(1)},на бумаге\n"
        )
        await succeed(systems, "link", "import", str(tmp_path / "links.csv"))

        async def shown(collection):
            records = (await systems.export("gosuslugi", collection)).values()
            return [
                row
                for row in records
                if row.get("Номер полиса") == policy_number(1) and not row.get("удалено")
            ]

        async def portal():
            results = {
                row["Наименование"]: [value["Значение"] for value in row["Показатели"]]
                for row in await shown("results")
            }
            booked = [row for row in await shown("visits") if row["Статус записи"] == "Записан"]
            return results, sorted((row["Начало приёма"][11:16], row["Расписание"]) for row in booked)

        async def becomes(results, visits, within):
            async def is_current():
                return await portal() == (results, visits)

            try:
                await until(is_current, "the portal's records", within=within)
            except AssertionError:
                assert await portal() == (results, visits)

        async def book(doctor, hour):
            number = snils(doctor)
            visit = {
                "Номер полиса": policy_number(1),
                "OID организации": OID,
                "СНИЛС врача": f"{number[:3]}-{number[3:6]}-{number[6:9]} {number[9:]}",
                "Начало приёма": f"{DAY:%d.%m.%Y} {hour}:00",
                "Окончание приёма": f"{DAY:%d.%m.%Y} {hour}:30",
                "Расписание": str(doctor),
                "Статус записи": "Записан",
            }
            await systems.as_user("gosuslugi", "POST", "visits", visit)

        async with medmost(systems, poll=(1, 1)) as service:
            normal = ["5,100", "5,100"]
            results = {"Глюкоза": normal, "Калий": normal, "Чужой анализ": normal}
            await becomes(results, [("09:00", "1"), ("10:00", "1")], within=90)

            # Polling sees these through `depends`. The booking is for the second doctor's slot.
            await clinic.call("PATCH", "lab-values/1/", value="24.8")
            await clinic.call("PATCH", "slots/1/", **times(13))
            await book(2, 11)
            results["Глюкоза"] = ["24,800", "5,100"]
            await becomes(
                results, [("10:00", "1"), ("11:00", "2"), ("13:00", "1")], within=LIMIT_SECONDS + 30
            )

            async def booked_slots_now():
                return [row["slot"] for row in (await clinic.call("GET", "appointments/"))["results"]]

            async def booked_slots():
                slots = await booked_slots_now()
                return slots if len(slots) > 2 else None

            assert await until(booked_slots, "the booking at the clinic", within=30) == [1, 2, 6]

            # No list shows these.
            await clinic.call("DELETE", "lab-results/3/")
            await clinic.call("DELETE", "lab-values/4/")
            await clinic.call("DELETE", "appointments/2/")
            later = ", ".join(f"{column} = datetime({column}, '+1 hour')" for column in ("start", "end"))
            clinic.sql(f"UPDATE clinic_slot SET {later} WHERE id = 1")  # noqa: S608  # constants
            results = {"Глюкоза": results["Глюкоза"], "Калий": ["5,100"]}
            await becomes(results, [("11:00", "2"), ("14:00", "1")], within=LIMIT_SECONDS + 30)

            # The account loses its permissions for longer than the stated time, while a citizen books.
            clinic.sql("UPDATE auth_user SET last_name = 'no role' WHERE username = 'medmost'")
            await book(2, 10)
            visits = [("10:00", "2"), ("11:00", "2"), ("14:00", "1")]
            for _ in range(2 * LIMIT_SECONDS):
                assert await portal() == (results, visits)
                await asyncio.sleep(1)
            clinic.sql("UPDATE auth_user SET last_name = '' WHERE username = 'medmost'")

            async def has_second_booking():
                return 5 in await booked_slots_now()

            await until(has_second_booking, "the booking that waited", within=120)

            # A long transaction commits with an earlier timestamp, and files a result to another patient.
            clinic.sql(
                "UPDATE clinic_labresult SET patient_id = 2, updated_at = datetime(updated_at, '-1 minute') "
                "WHERE id = 2"
            )
            await becomes({"Глюкоза": results["Глюкоза"]}, visits, within=LIMIT_SECONDS + 30)
            metrics = await service.metrics()
            assert metrics['medmost_unverified_limit_seconds{group="upcoming",kind="visit"}'] == LIMIT_SECONDS
            findings = (await command(systems, "check", "--json", within=120)).json()["findings"]
        stated = {
            finding["kind"]: finding["en"] for finding in findings if finding["code"] == "MM-CHECK-UNNOTICED"
        }
        assert "deleted rows of values, deletions" in stated["result"]
        assert f"{LIMIT_SECONDS} s for upcoming appointments" in stated["visit"]


async def test_the_draft_of_the_specification_reads_every_type(tmp_path):
    """Its name is `emias`, and the settings have neither an API key nor a webhook secret."""
    async with django_clinic(tmp_path) as clinic, simulator_process(tmp_path, people=10) as systems:
        async with clinic.session.get(f"{clinic.url}/api/schema/") as response:
            (tmp_path / "api.yaml").write_bytes(await response.read())
        await succeed(systems, "system", "draft", str(tmp_path / "api.yaml"))
        connect(systems, clinic, "emias")
        draft = (systems.folder / "systems" / "emias.yaml").read_text()
        assert [draft.count(text) for text in ("gone: [404]", "total: count", "DELETE", "depends")] == [
            1,
            1,
            1,
            2,
        ]
        tried = (await command(systems, "system", "try", "emias", "--json", within=180)).json()
        assert [
            (step["kind"], step["why"]) for step in tried["steps"] if step["promised"] and not step["kept"]
        ] == []
        paging = {step["kind"]: step["kept"] for step in tried["steps"] if "paging" in step["en"]}
        assert (paging["policy"], paging["result"]) == (True, False)
        fields = [field for coverage in tried["coverage"].values() for field in coverage["fields"]]
        assert [field for field in fields if field["absent"] or field["valid"] < field["present"]] == []

        overlay = systems.folder / "systems" / "emias" / "kinds" / "result.yaml"
        text = overlay.read_text().replace("{at: conclusion}", "null")
        overlay.write_text(text.replace("{at: status}", "{at: wrong}"))
        await succeed(systems, "mapping", "apply")
        failed = await command(systems, "system", "try", "emias", "--json", within=180)
        reasons = [step["why"] for step in failed.json()["steps"] if step["promised"] and not step["kept"]]
        invalid = "status: the member is not mapped × 3; status: a required field is missing × 3"
        assert (failed.code, reasons) == (1, ["no record has status", invalid])
