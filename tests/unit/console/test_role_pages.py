"""Each role starts at its own work, and exports and histories name what their reader needs."""

import csv
import html
import io
import re
import zipfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.features.citizens.citizen import reports_service
from medmost.features.daily_work.notifications.state import Event
from medmost.i18n.journal_entries import record_history
from medmost.store.channels.citizen_reports import Topic
from medmost.sync.inbound.ingest import ingest_mapped
from support.console.server import Client, console_env, policy
from support.console.users import PASSWORD
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import result

pytestmark = pytest.mark.slow


async def read_page(client: Client, path: str) -> str:
    status, body = await client.request("GET", path, params={"lang": "en"})
    assert status == 200, path
    return html.unescape(body.decode())


async def follow_link(client: Client, page: str, prefix: str) -> str:
    return await read_page(client, re.findall(f'href="({re.escape(prefix)}[^"]*)"', page)[0])


async def test_sign_in_opens_the_start_page_unless_another_was_requested(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for role, requested, expected in (
            ("link-officer", "/", "/links"),
            ("auditor", "/", "/journal"),
            ("auditor", "/runs", "/runs"),
            ("operator", "/", "/tasks"),
            ("senior", "/", "/"),
            ("viewer", "/", "/"),
            ("admin", "/", "/systems"),
            ("security", "/", "/journal"),
            ("doctor", "/", "/"),  # no documents are signed in this deployment
        ):
            async with env.browser(role) as client:
                form = {"name": role, "password": PASSWORD, "next": requested, "_csrf": client.csrf_token}
                async with client.session.post("/sign-in", data=form, allow_redirects=False) as response:
                    assert response.headers["Location"] == expected


async def test_review_export_names_the_record_field_reason_and_clinic(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        ref = env.backend.emias.put(
            "policy",
            policy(1) | {"birthDate": "1980-02-31", "attachment": {"lpuOid": "1.2.643.5.1.13.13.12.2.77.1"}},
        )
        await env.backend.synchronize()
        async with env.browser("viewer") as client:
            text = (await client.request("POST", "/api/v1/exports/waiting", {}))[1].decode("utf-8-sig")
            form = {"_csrf": client.csrf_token, "format": "xlsx"}
            async with client.session.post("/exports/waiting", data=form) as response:
                book = zipfile.ZipFile(io.BytesIO(await response.read()))
            assert b'value="insurance"' not in (await client.request("GET", "/tasks?cause=held"))[1]
        (row,) = csv.DictReader(io.StringIO(text))
        assert list(row)[:6] == ["pair", "kind", "key", "state", "hold", "refused"]
        assert (row["emias_id"], row["field"]) == (ref, "Дата рождения")
        assert row["reason"].startswith("ЕМИАС, Дата рождения: ")
        assert row["clinic_oid"].startswith("1.2.643")
        assert "1980-02-31" not in text
        assert "Идентификатор в ЕМИАС".encode() in b"".join(map(book.read, book.namelist()))
        async with env.browser("auditor") as client:
            assert (
                "Данные выгружены: Требует проверки" in (await client.request("GET", "/journal"))[1].decode()
            )


async def test_history_names_the_system_and_fields_of_a_webhook(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        emias = env.backend.emias
        context = env.backend.context
        ref = emias.put("policy", policy(1))
        await env.backend.synchronize()
        emias.put("policy", policy(1) | {"lastName": "Стрижова"}, ref)
        record = context.map_observation(await emias.read("policy", ref))
        await env.backend.database.write(lambda tx: ingest_mapped(tx, context, [record], purpose=WEBHOOK))
        (entry,) = (await env.operate("journal.page", act=WEBHOOK.action))[1]["rows"]
    (step,) = record_history([entry], int(next(iter(entry["pairs"]))), "en")
    assert {text for _, text in step.more} == {"EMIAS", "last_name"}


async def test_security_officer_follows_an_incident_to_its_record_and_report(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("security") as client:
        clinic = Clinic(env.backend, ManualClock())
        card = await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        assert await clinic.sends(FIRST, "Ферритин")
        (pair,) = (await env.operate("patients.find", text="Ферритин"))[1]
        choice = await clinic.choice(ANNA, FIRST)
        for topic, text in ((Topic.ERROR, "Неверный диагноз"), (Topic.NOT_MINE, "Я не сдавала")):
            await env.backend.database.write(
                lambda tx, topic=topic, text=text: reports_service.submit(
                    tx, env.backend.context, choice, author="1", pair=pair, topic=topic, text=text
                )
            )
        await env.app.notifier.event(
            Event(
                kind="disputed",
                at=datetime.now(UTC) - timedelta(minutes=1),
                system="",
                object_kind="result",
                code=reports_service.NOT_MINE,
            )
        )
        await env.app.notifier.tick()
        incidents = await read_page(client, "/notices")
        task = await follow_link(client, await follow_link(client, incidents, "/tasks?"), "/tasks/")
        for page in (task, await follow_link(client, incidents, "/journal?")):
            record = await follow_link(client, page, "/pairs/")
            assert "Я не сдавала" in record
            assert not [text for text in (FIRST, "Ольхова", "Ферритин", "диагноз") if text in page + record]
        await clinic.edit(card, **ZOYA)
        assert (await read_page(client, "/journal?act=incidents")).count('href="/pairs/') == 2


async def test_letter_has_every_error_of_one_clinic_and_no_other_records(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        clinic = Clinic(env.backend, ManualClock())
        oid = "1.2.643.5.1.13.13.12.2.77.1"
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        for ref, fields in {
            "one-error": {"status": "ODD", "lpuOid": oid},
            "two-errors": {"status": "EVEN", "lpuOid": oid, "issuedAt": "вчера"},
            "elsewhere": {"status": "ODD"},
        }.items():
            env.backend.emias.put("result", result(FIRST, ref) | fields, ref)
        await clinic.sync()
        (pair,) = (await env.operate("patients.find", text=FIRST))[1]
        task = await follow_link(client, await read_page(client, f"/patients/{pair}"), "/tasks/")
        assert f'<option value="{oid}"' in task
        (action,) = re.findall(r'action="(/tasks/\w+/letter)"', task)
        _, page = await client.request("POST", action, data={"recipient": oid})
        (letter,) = re.findall(r"(?s)readonly rows.*?</textarea>", html.unescape(page.decode()))
    assert re.search(r'Ольхова А.*no. one-error\n.*"ODD"; allowed: FINAL.*\n.*: one-error\n', letter)
    assert re.search(r'no. two-errors\n.*"EVEN".*\nIssued.*"вчера".*\n.*: two-errors\n', letter)
    assert "elsewhere" not in letter
    assert FIRST in letter


async def test_search_does_not_choose_between_two_patients(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        clinic = Clinic(env.backend, ManualClock())
        for number, person, document, ref in ((FIRST, ANNA, "4711", "17"), (SECOND, ZOYA, "LAB-2", "4711")):
            await clinic.register(number, person)
            env.backend.emias.put("result", result(number, document), ref)
            await clinic.link(number, account=number[-9:])
        async with env.browser("viewer") as client:
            _, page = await client.request("POST", "/search", data={"text": "4711"})
    assert len(set(re.findall(rb'href="/patients/\d+"', page))) == 2
