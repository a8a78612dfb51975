"""Each role starts at its own work, and exports and histories name what their reader needs."""

from __future__ import annotations

import csv
import io
import zipfile
from pathlib import Path

from medmost.i18n.journal_entries import record_history
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from support.console.server import console_env, policy
from support.console.users import PASSWORD


async def test_sign_in_opens_the_start_page_unless_another_was_requested(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for role, requested, expected in (
            ("link-officer", "/", "/links"),
            ("auditor", "/", "/journal"),
            ("auditor", "/runs", "/runs"),
            ("operator", "/", "/"),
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
            assert b"state=insurance" not in (await client.request("GET", "/waiting"))[1]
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
        emias, context = env.backend.emias, env.backend.context
        ref = emias.put("policy", policy(1))
        await env.backend.synchronize()
        emias.put("policy", policy(1) | {"lastName": "Стрижова"}, ref)
        record = context.map_observation(await emias.read("policy", ref))
        await env.backend.database.write(lambda tx: ingest_mapped(tx, context, [record], action=WEBHOOK))
        (entry,) = (await env.operate("journal.page", act=WEBHOOK))[1]["rows"]
    (step,) = record_history([entry], int(next(iter(entry["pairs"]))), "en")
    assert {text for _, text in step.more} == {"EMIAS", "last_name"}
