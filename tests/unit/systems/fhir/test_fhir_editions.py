"""A report that keeps its earlier editions in `presentedForm`."""

import base64

import pytest

from medmost.domain.record import Side
from medmost.systems.fhir.normalize import attachments
from support.memory.fhir_clinic import FhirClinic, patient, report
from support.memory.fhir_upgrade import verify
from support.memory.patients import records

FIRST, SOON, LATER = "2026-11-03T09:00:00+03:00", "2026-11-03T09:00:05+03:00", "2026-11-10T09:00:00+03:00"


def file(name, creation, title="Заключение", query=""):
    return {"url": f"https://lab.example/{name}{query}", "creation": creation, "title": title}


def text(content, creation, title):
    data = base64.b64encode(content.encode()).decode()
    return {"contentType": "text/plain", "data": data, "creation": creation, "title": title}


TEXTS = [text("Роста нет.", FIRST, "Заключение"), text("Аденокарцинома.", LATER, "Исправленное заключение")]


@pytest.mark.parametrize(
    ("status", "forms", "linked"),
    [
        ("corrected", [file("old", FIRST), file("new", LATER)], "new"),
        ("corrected", [file("new", LATER), file("old", FIRST)], "new"),
        ("amended", [file("old", FIRST[:10]), file("new", LATER[:10])], "new"),
        ("final", [file("old", FIRST), file("new", SOON, "Исправленное заключение")], "new"),
        ("corrected", [file("old", FIRST), file("more", LATER, "Дополнение"), file("new", LATER)], "new"),
        ("corrected", [file("old", FIRST), file("new", LATER, query="?sig=s")], None),
        ("corrected", [file("main", FIRST), file("more", LATER, "Дополнение")], "main"),
        ("corrected", [file("main", FIRST), file("chart", SOON, "График")], "main"),
        ("corrected", [file("main", None), file("chart", LATER, "График")], "main"),
        ("amended", [file("main", FIRST), file("more", LATER, "ИГХ")], "main"),
        ("corrected", [file("old", FIRST), file("new", LATER, "Заключение № 2")], "new"),
        ("corrected", [file("old", FIRST), file("new", LATER, "Исправленное и дополненное")], "new"),
        ("appended", [file("main", FIRST), file("more", LATER, "ИГХ")], "main"),
        ("final", [file("main", FIRST), file("more", LATER, "ИГХ")], "main"),
    ],
)
async def test_link_leads_to_the_current_main_report(status, forms, linked):
    fields = await FhirClinic(patient(), report(status=status, presentedForm=forms)).fields("result", "r")
    assert fields["document_url"] == (linked and f"https://lab.example/{linked}")


@pytest.mark.parametrize(("file_at", "text_at"), [(FIRST, SOON), (SOON, FIRST)])
async def test_formats_of_one_correction_are_all_current(file_at, text_at):
    forms = [file("new", file_at, "Исправленное заключение"), TEXTS[1] | {"creation": text_at}]
    fields = await FhirClinic(patient(), report(status="corrected", presentedForm=forms)).fields(
        "result", "r"
    )
    assert (fields["document_url"], "редакция" in fields["conclusion"]) == (forms[0]["url"], False)


async def test_each_text_names_its_edition():
    clinic = FhirClinic(patient(), report(status="corrected", presentedForm=TEXTS))
    assert (await clinic.fields("result", "r"))["conclusion"].splitlines()[1:5] == [
        "Прежняя редакция (03.11.2026 09:00): Заключение",
        "Роста нет.",
        "Последняя редакция (10.11.2026 09:00): Исправленное заключение",
        "Аденокарцинома.",
    ]


async def test_existing_copy_is_updated_without_a_second_correction(tmp_path):
    forms = [file("old", FIRST), file("new", LATER), *TEXTS]
    clinic = FhirClinic(patient(), report(status="corrected", presentedForm=forms))
    with pytest.MonkeyPatch.context() as released:
        released.setattr(attachments, "_edition_headings", lambda *_, **__: {})
        async with clinic.synchronized(tmp_path) as app:
            (before,) = records(app, Side.GOSUSLUGI, "result")
            released.undo()
            assert await verify(clinic, app, "result") == 0
            (after,) = records(app, Side.GOSUSLUGI, "result")
    assert (before["document_url"], after["document_url"]) == tuple(form["url"] for form in forms[:2])
    added = set(after["conclusion"].splitlines()) - set(before["conclusion"].splitlines())
    assert {line.split(" (")[0] for line in added} == {"Прежняя редакция", "Последняя редакция"}
