"""Tests for downloading a document from the console and uploading its signature."""

import json
from io import BytesIO
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import pytest
from asn1crypto import cms

from medmost.domain.limits import MAX_SIGNATURE_BYTES
from medmost.domain.states import DocumentState
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.dry_run import SETTING_PREFIX
from medmost.features.federal.documents.schemas import CheckDocuments
from medmost.features.federal.documents.service import check_documents
from medmost.store.channels import documents
from medmost.store.controls import stages
from medmost.store.settings import set_setting
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.signing.signer import make_signer
from support.console.server import Client, console_env
from support.documents.waiting import DOCTOR, waiting_document
from support.signing_keys import ecdsa_files
from support.stored_links import all_links

pytestmark = pytest.mark.slow


async def upload_signature(client: Client, id_: int, signature: bytes) -> tuple[int, str]:
    form = aiohttp.FormData()
    form.add_field("_csrf", client.csrf_token)
    form.add_field("signature", BytesIO(signature), filename="1.sig")
    async with client.session.post(f"/documents/{id_}/sign", data=form, allow_redirects=False) as response:
        return response.status, await response.text()


async def test_signature_is_uploaded_through_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signing_queue, "_is_current", lambda *_: True)  # the stored file is made up
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        id_ = await waiting_document(env)
        assert f'data-document="{id_}"' in (await client.request("GET", "/documents"))[1].decode()
        status, file = await client.request("GET", f"/documents/{id_}/file")
        assert status == 200
        signer = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path, DOCTOR)))
        for invalid_signature in (
            b"",
            b"hello",
            b"0" * (MAX_SIGNATURE_BYTES + 1),
            await signer.sign_cms(file + b" "),
        ):
            status, page = await upload_signature(client, id_, invalid_signature)
            assert (status, "MM-DOC-SIGNATURE" in page) == (400, True)
        assert (await upload_signature(client, id_, await signer.sign_cms(file)))[0] == 303
        assert "data-document" not in (await client.request("GET", "/documents"))[1].decode()
        async with env.browser("viewer") as viewer:
            assert (await viewer.request("GET", "/documents"))[0] == 200
            assert (await viewer.request("GET", f"/documents/{id_}/file"))[0] == 403


@pytest.mark.parametrize("has_time", [True, False])
async def test_signature_without_a_time_is_accepted_with_a_warning(tmp_path, monkeypatch, has_time) -> None:
    monkeypatch.setattr(signing_queue, "_is_current", lambda *_: True)  # the stored file is made up
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        id_ = await waiting_document(env)
        _, file = await client.request("GET", f"/documents/{id_}/file")
        signer = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path, DOCTOR)))
        signature = cms.ContentInfo.load(await signer.sign_cms(file))
        (info,) = signature["content"]["signer_infos"]
        info["signed_attrs"] = [
            item for item in info["signed_attrs"] if has_time or item["type"].native != "signing_time"
        ]
        form = aiohttp.FormData({"_csrf": client.csrf_token})
        form.add_field("signature", BytesIO(signature.dump(force=True)), filename="1.sig")
        async with client.session.post(f"/documents/{id_}/sign", data=form) as response:
            assert response.url.query["said"].endswith("without_time") != has_time
            assert ("нет времени подписания" in await response.text()) != has_time
        assert await env.backend.database.read(documents.count) == {"signed": 1}


async def test_withdrawn_consent_blocks_access_to_registered_file(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        id_ = await waiting_document(env)
        cipher = env.backend.context.cipher

        def register(tx: Any) -> None:
            document = documents.by_id(tx, cipher, id_)
            assert document is not None
            documents.save(tx, cipher, msgspec.structs.replace(document, state=DocumentState.REGISTERED))

        await env.backend.database.write(register)
        assert (await client.request("GET", f"/documents/{id_}/file"))[0] == 200
        (link,) = await env.backend.database.read(lambda tx: all_links(tx, cipher))
        await env.backend.database.write(lambda tx: close_link(tx, env.backend.context, link.id, "anna"))
        for address in (f"/documents/{id_}/file", f"/api/v1/documents/{id_}"):
            status, response = await client.request("GET", address)
            assert (status, response["code"], "file" in response) == (403, "MM-DOC-CONSENT", False)
        assert 'data-withheld="1"' in (await client.request("GET", "/documents"))[1].decode()


async def test_records_are_checked_before_documents_exist(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await waiting_document(env)
        checked = await check_documents(env.app, CheckDocuments())
        assert (checked.whole, checked.lacking) == (0, 1)
        assert {missing.kind for missing in checked.lacks} == {"result"}
        assert all(missing.records == 1 and missing.why["ru"] for missing in checked.lacks)


async def test_shadow_stage_page_lists_missing_document_fields(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("viewer") as client:

        def plan(tx: Any) -> None:
            stages.set_stage(tx, "result", "shadow")
            missing_fields = [{"ru": "Врач, СНИЛС: нет значения", "en": "Doctor, SNILS: none", "records": 3}]
            summary = {"at": 0.0, "whole": 5, "lacking": 3, "lacks": missing_fields}
            set_setting(tx, f"{SETTING_PREFIX}.result", json.dumps(summary))

        await env.backend.database.write(plan)
        status, page = await client.request("GET", "/gates/result")
        assert (status, "Врач, СНИЛС: нет значения" in page.decode()) == (200, True)
