"""Tests for the page on which a doctor reads documents and uploads their signatures."""

import hashlib
import re
import zipfile
from collections.abc import AsyncIterator
from io import BytesIO
from pathlib import Path

import msgspec
import pytest
from lxml import html

from medmost.domain.limits import MAX_SIGNATURE_BYTES
from medmost.domain.states import DocumentState
from medmost.features.federal.documents import doctor_service
from medmost.features.federal.documents.doctor_service import RECENT_SECONDS
from medmost.store.channels import documents
from medmost.store.channels.documents import ReturnReason
from medmost.sync.rereads.patient_links import close_link
from support.console.server import Client, ConsoleEnv
from support.documents.clinic import deliver, sign_all, signature
from support.documents.doctors_console import (
    add_results,
    change,
    doctors_console,
    result,
    set_snils,
    unsigned,
    upload,
)
from support.fakes.remd import Register
from support.stored_links import all_links

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with doctors_console(tmp_path) as server:
        yield server


@pytest.fixture
async def doctor(env: ConsoleEnv) -> AsyncIterator[Client]:
    async with env.browser("doctor") as client:
        yield client


async def page_of(doctor: Client) -> html.HtmlElement:
    status, page = await doctor.request("GET", "/signing?lang=en")
    assert status == 200
    return html.fromstring(page.decode())


def texts(element: html.HtmlElement, path: str) -> list[str]:
    return [" ".join(match.text_content().split()) for match in element.xpath(path)]


def zipped(files: dict[str, bytes], method: int = zipfile.ZIP_DEFLATED) -> bytes:
    content = BytesIO()
    with zipfile.ZipFile(content, "w", method) as archive:
        for name, file in files.items():
            archive.writestr(name, file)
    return content.getvalue()


async def signatures(env: ConsoleEnv, folder: Path) -> dict[str, bytes]:
    return {f"{item.id}.xml.sig": await signature(folder, item.contents.file) for item in await unsigned(env)}


async def test_statements_do_not_grow_with_the_number_of_documents(tmp_path: Path) -> None:
    async def first_view(count: int) -> tuple[int, int, int]:
        """Return the statements of the page and of the archive, and the page's journal entries."""
        folder = tmp_path / str(count)
        folder.mkdir()
        async with doctors_console(folder) as env, env.browser("doctor") as doctor:
            await add_results(env, *(result(f"r{number}") for number in range(count)))
            statements: list[str] = []
            for run in (env.backend.database.read, env.backend.database.write):
                await run(lambda tx: tx.set_trace_callback(statements.append))  # type: ignore[attr-defined]
            ids = (await page_of(doctor)).xpath("//@data-document")
            assert len(ids) == count
            # SQLite traces each row of the journal's index, which a single `executemany` writes.
            page = [text for text in statements if not text.startswith("INSERT INTO journal_way")]
            statements.clear()
            status, _ = await doctor.request("GET", "/signing/archive", params=[("id", id_) for id_ in ids])
            assert status == 200
            entries = [text for text in page if text.startswith("INSERT INTO journal ")]
            return len(page), len(statements), len(entries)

    few, many = await first_view(41), await first_view(100)
    assert 0 < many[0] <= 1.1 * few[0]
    assert 0 < many[1] <= 1.1 * few[1]
    assert many[2] == 1


async def test_abnormal_and_corrected_values_come_first_and_are_open(env, doctor, tmp_path) -> None:
    (corrected,) = await add_results(env, result("corrected", "135"))
    (first,) = await unsigned(env)
    await change(env, first, state=DocumentState.REGISTERED)
    await add_results(env, result("normal"), result("low", "90", "low"))
    env.backend.emias.edit("result", corrected, **result("corrected", "140"))
    await deliver(env.backend)
    page = await page_of(doctor)
    lines = [
        (texts(row, ".//*[@data-study]")[0].split()[0], *texts(row, ".//*[@class='signing-values']"))
        for row in page.xpath("//*[@data-document]/details[@open]")
    ]
    assert sorted(lines) == [
        ("corrected", "Correction Гемоглобин общий: 140 г/л, референсный интервал 120–160, норма"),
        ("low", "Гемоглобин общий: 90 г/л ↓"),
    ]
    *_, last = page.xpath("//*[@data-document]")
    assert (last.xpath("details/@open"), texts(last, ".//mark")) == ([], [])
    assert "Гемоглобин общий: 135 г/л" in last.text_content()


async def test_documents_that_need_attention_come_before_a_full_batch(env, doctor, monkeypatch) -> None:
    monkeypatch.setattr(doctor_service, "MAX_BATCH", 4)
    (corrected,) = await add_results(env, result("corrected"))
    await change(env, *await unsigned(env), state=DocumentState.REGISTERED)
    await add_results(env, *(result(f"normal{number}") for number in range(4)))
    await add_results(env, result("returned"))
    *_, returned = await unsigned(env)
    contents = msgspec.structs.replace(returned.contents, return_reason=ReturnReason(True))
    await change(env, returned, contents=contents)
    env.backend.emias.edit("result", corrected, **result("corrected", "140"))
    await add_results(env, result("low", "90", "low"))
    page = await page_of(doctor)
    *first, last = (text.split()[0] for text in texts(page, "//*[@data-study]"))
    assert (sorted(first), last) == (["corrected", "low", "returned"], "normal0")
    assert texts(page, "//h1") == ["My documents 7"]


@pytest.mark.parametrize(
    ("reason", "sentence"),
    [
        (ReturnReason(True, "её ЭП <не> верна"), "REMD has rejected your signature. Её ЭП <не> верна"),
        (
            ReturnReason(True, "подпишите действующим сертификатом. РЭМД: ЭП МО не верна"),  # from 0.11.0
            "REMD has rejected the organization's signature, and yours was not kept.",
        ),
        (ReturnReason(False), "The document has changed since you signed it."),
    ],
)
async def test_returned_document_comes_first_with_its_reason(env, doctor, reason, sentence) -> None:
    await add_results(env, result("new"), result("returned"))
    _, returned = await unsigned(env)
    await change(env, returned, contents=msgspec.structs.replace(returned.contents, return_reason=reason))
    first, second = (await page_of(doctor)).xpath("//*[@data-document]")
    assert texts(first, "details[@open]//*[@data-returned]") == [sentence]
    assert texts(second, ".//*[@data-returned]") == []


async def test_signed_documents_are_listed_for_a_week_while_the_patient_consents(
    env, doctor, tmp_path
) -> None:
    await add_results(env, result("old"), result("recent"))
    ids = [document.id for document in await unsigned(env)]
    await sign_all(env.backend, tmp_path)
    context = env.backend.context
    old = await env.backend.database.read(lambda tx: documents.by_id(tx, context.cipher, ids[0]))
    await change(env, old, changed_at=context.clock.now() - RECENT_SECONDS - 1)
    await add_results(env, result("unsigned"))
    page = await page_of(doctor)
    assert page.xpath("//@data-signed") == [str(ids[1])]
    assert re.search(r"Воробьёва.*recent.* signed", texts(page, "//*[@data-signed]")[0])
    (link,) = await env.backend.database.read(lambda tx: all_links(tx, context.cipher))
    await env.backend.database.write(lambda tx: close_link(tx, context, link.id, "anna"))
    assert (await page_of(doctor)).xpath("//@data-signed | //@data-document") == []


async def test_withdrawn_document_is_neither_listed_nor_served(tmp_path: Path) -> None:
    register = Register()
    async with doctors_console(tmp_path, register) as env, env.browser("doctor") as doctor:
        _, deleted, moved = await add_results(env, *map(result, ("current", "deleted", "moved")))
        ids = [document.id for document in await unsigned(env)]
        await sign_all(env.backend, tmp_path)
        await register.work()
        env.backend.emias.remove("result", deleted)
        env.backend.emias.edit("result", moved, policyNumber="7756410834100027")
        await add_results(env, result("unsigned"))
        (waiting,) = [document for document in await unsigned(env) if document.version == 1]
        assert (await page_of(doctor)).xpath("//@data-signed") == [str(ids[0])]
        query = [("ids", id_) for id_ in (*ids, waiting.id)]
        _, files = await doctor.request("GET", "/api/v1/documents/own/files", params=query)
        assert [file["id"] for file in files] == [waiting.id]
        assert b"MM-DOC-CHANGED" in (await doctor.request("GET", f"/signing/archive?id={ids[1]}"))[1]


async def test_documents_of_a_suspended_link_are_neither_listed_nor_served(env, doctor) -> None:
    await add_results(env, result("first"))
    (document,) = await unsigned(env)
    (policy,) = env.backend.emias.refs("policy")
    env.backend.emias.edit("policy", policy, firstName="Зоя", birthDate="1944-01-01", snils="20000000119")
    await deliver(env.backend)
    assert (await page_of(doctor)).xpath("//@data-document") == []
    assert (await doctor.request("GET", f"/signing/file?id={document.id}"))[1]["code"] == "MM-DOC-CONSENT"


async def test_another_doctor_gets_nothing(env, doctor, tmp_path) -> None:
    await add_results(env, result("signed"))
    await sign_all(env.backend, tmp_path)
    await add_results(env, result("unsigned"))
    (document,) = await unsigned(env)
    paths = [f"/signing/file?id={document.id}", f"/api/v1/documents/own/files?ids={document.id}"]
    assert [(await doctor.request("GET", path))[0] for path in paths] == [200, 200]
    for snils in ("11223344595", ""):
        await set_snils(env, snils)
        async with env.browser("doctor") as other:
            assert (await page_of(other)).xpath("//@data-signed | //@data-document") == []
            assert (await other.request("GET", "/api/v1/documents/own"))[1]["rows"] == []
            for path in paths:
                assert (await other.request("GET", path))[1]["code"] in ("MM-DOC-GONE", "MM-USER-SNILS")


async def test_file_has_the_pages_digest_until_its_record_changes(env, doctor) -> None:
    (ref,) = await add_results(env, result("first"))
    (row,) = (await page_of(doctor)).xpath("//*[@data-document]")
    path = f"/signing/file?id={row.get('data-document')}"
    assert hashlib.sha256((await doctor.request("GET", path))[1]).hexdigest() == row.get("data-digest")
    env.backend.emias.edit("result", ref, **result("first", "140"))
    await env.backend.engine.poll_once()
    assert (await doctor.request("GET", path))[1]["code"] == "MM-DOC-CHANGED"


async def test_only_this_page_allows_the_extensions_and_only_with_the_script(env, doctor, tmp_path) -> None:
    async def policy(path: str) -> str:
        async with doctor.session.get(path) as response:
            (header,) = response.headers.getall("content-security-policy")
            return header

    await add_results(env, result("first"))
    usual = await policy("/own")
    assert await policy("/signing") == usual
    assert (await doctor.request("GET", "/signing/cadesplugin_api.js"))[0] == 404
    assert (await page_of(doctor)).xpath("//*[@id='sign']") == []
    script = "// плагин".encode("cp1251")
    (tmp_path / "cadesplugin_api.js").write_bytes(script)
    assert await doctor.request("GET", "/signing/cadesplugin_api.js") == (200, script)
    assert await policy("/own") == usual
    assert re.subn(r" (chrome-extension://[a-p]{32}|moz-extension:)", "", await policy("/signing")) == (
        usual,
        4,
    )


@pytest.mark.parametrize(
    ("folder", "others"),
    [
        ("", []),
        ("Подписи/", ["Подписи/", "Подписи/1.xml", "Подписи/Thumbs.db", "Подписи/desktop.ini"]),
        ("documents\\", ["documents\\", "documents\\1.XML"]),
        ("documents/", ["documents/.DS_Store", "__MACOSX/", "__MACOSX/documents/._1.xml.sig"]),
    ],
    ids=["plain", "Explorer", "PowerShell", "Finder"],
)
async def test_archive_of_signatures_is_accepted(env, doctor, tmp_path, folder, others) -> None:
    await add_results(env, result("a"), result("b"), result("c"))
    (name, loose), *packed = (await signatures(env, tmp_path)).items()
    archive = zipped(dict.fromkeys(others, b"") | {folder + name: file for name, file in packed})
    accepted, errors, _ = await upload(doctor, {"signatures.ZIP": archive, name: loose})
    assert (accepted, errors, await unsigned(env)) == (3, [], [])


async def test_unusable_archive_is_explained_and_affects_no_other_file(env, doctor, tmp_path) -> None:
    await add_results(env, result("a"))
    good = await signatures(env, tmp_path)
    encrypted = bytearray(zipped(good))
    encrypted[encrypted.rindex(b"PK\x01\x02") + 8] |= 1
    archives = {
        "is damaged": zipped(good)[:-30],
        "is not a ZIP file": zipped(good, zipfile.ZIP_STORED).replace(b"TEST", b"test"),
        "no signatures": zipped({"1.xml": b"<a/>"}),
        "password": bytes(encrypted),
        "compression method": zipped(good, zipfile.ZIP_BZIP2),
        "the file is larger than": zipped({"1.xml.sig": bytes(MAX_SIGNATURE_BYTES + 1)}),
        "must start with": zipped({"inner.zip": zipped(good)}),
    }
    files = {f"{number}.zip": archive for number, archive in enumerate(archives.values())}
    accepted, errors, _ = await upload(doctor, files | good)
    assert accepted == 1
    assert [cause for cause, error in zip(archives, errors, strict=True) if cause not in error] == []


async def test_archives_count_toward_the_limit_of_a_batch(env, doctor, tmp_path) -> None:
    await add_results(env, result("a"))
    filler = zipped({f"{number}.sig": b"0" for number in range(1000, 1100)})
    accepted, errors, page = await upload(doctor, await signatures(env, tmp_path) | {"more.zip": filler})
    assert (accepted, errors, "MM-DOC-BATCH" in page) == (0, [], True)


async def test_repeated_or_outdated_signature_names_no_command(env, doctor, tmp_path) -> None:
    _, changed = await add_results(env, result("a"), result("b"))
    files = await signatures(env, tmp_path)
    env.backend.emias.edit("result", changed, **result("b", "140"))
    await deliver(env.backend)
    assert (await upload(doctor, files))[0] == 1
    _, errors, _ = await upload(doctor, files)
    assert sorted("already signed" in error for error in errors) == [False, True]
    assert not any("medmost" in error for error in errors)
