"""Write the test report as printable HTML, JUnit XML and JSON."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.files.reports import page
from medmost.i18n.system_titles import TitledTexts

WORDS = {
    "ru": {
        "title": "Протокол испытаний medmost", "passed": "Испытания пройдены",
        "failed": "Испытания не пройдены",
        "when": "Проведены", "where": "Среда", "version": "Версия medmost",
        "mapping": "Хеш сопоставления полей",
        "tag": "Метка прогона", "id": "№", "requirement": "Требование", "method": "Метод",
        "expected": "Ожидается",
        "result": "Результат", "seconds": "с", "holds": "выполнено", "fails": "не выполнено",
        "scope": "Состав",
        "all": "вся программа", "read": "только чтение", "signed": "Провёл (должность, подпись, дата)",
        "accepted": "Принял (должность, подпись, дата)", "address": "Адрес",
        "stage": "Вид испытаний (ГОСТ Р 59792-2021)", "trial": "предварительные", "final": "приёмочные",
        "object": "Объект испытаний", "purpose": "Цель испытаний", "requirements": "Требования к программе",
        "documents": "Требования к программной документации", "means": "Средства и порядок испытаний",
        "methods": "Методы испытаний и результаты",
        "object_text": "medmost — обмен записями между Госуслугами и ЕМИАС.",
        "purpose_text": "Убедиться, что записи передаются между системами без искажений, "
                        "по одному разу и только с согласия.",
        "requirements_text": "Перечислены под своими номерами в разделе 6; всего:",
        "documents_text": "Руководство и сопоставление полей соответствуют испытанной версии "
                          "(medmost mapping docs).",
        "means_text": "Команда medmost accept на указанных адресах. "
                      "Испытательные записи вносятся по порядку номеров и "
                      "затем удаляются; невыполненное требование не останавливает следующих.",
    },
    "en": {
        "title": "medmost test protocol", "passed": "The tests are passed",
        "failed": "The tests are not passed",
        "when": "Carried out", "where": "Environment", "version": "Version of medmost",
        "mapping": "Mapping hash",
        "tag": "Tag of the run", "id": "No.", "requirement": "Requirement", "method": "Method",
        "expected": "Expected",
        "result": "Result", "seconds": "s", "holds": "holds", "fails": "does not hold", "scope": "Scope",
        "all": "the whole programme", "read": "reading only",
        "signed": "Carried out by (position, signature, date)",
        "accepted": "Accepted by (position, signature, date)", "address": "Address",
        "stage": "Stage of testing (GOST R 59792-2021)", "trial": "preliminary", "final": "acceptance",
        "object": "Object of the tests", "purpose": "Purpose of the tests", "requirements": "Requirements",
        "documents": "Requirements for the documentation", "means": "Means and order of the tests",
        "methods": "Methods of the tests and results",
        "object_text": "medmost: the exchange of records between Gosuslugi and EMIAS.",
        "purpose_text": "To verify that records are transferred intact, exactly once "
                        "and only with consent.",
        "requirements_text": "Listed under their numbers in section 6; in all:",
        "documents_text": "The manual and field mappings match the tested version (medmost "
                          "mapping docs).",
        "means_text": "The command medmost accept at the addresses named. "
                      "Test records are entered in the order of "
                      "numbers and removed afterwards; a requirement that fails does not stop "
                      "those after it.",
    },
}  # fmt: skip


def write_protocol(protocol: Mapping[str, Any], facts: Mapping[str, str], folder: Path) -> list[str]:
    """Write protocol.html (Russian), protocol.en.html, junit.xml and protocol.json, and return their names.

    Raises:
        Fatal: MM-CLI-FILE if a file cannot be written.
    """
    files = {
        "protocol.html": _page(protocol, facts, "ru").encode(),
        "protocol.en.html": _page(protocol, facts, "en").encode(),
        "junit.xml": _junit(protocol),
        "protocol.json": orjson.dumps({**facts, **protocol}, option=orjson.OPT_INDENT_2) + b"\n",
    }
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, raw in files.items():
            (folder / name).write_bytes(raw)
    except OSError as error:
        ru, en = reason(folder, error)
        raise Fatal(
            "MM-CLI-FILE", f"протокол не записан: {ru}", f"the protocol was not written: {en}"
        ) from error
    return list(files)


def _page(protocol: Mapping[str, Any], facts: Mapping[str, str], lang: str) -> str:
    return page(
        "protocol.html",
        "medmost.features.acceptance",
        told=protocol,
        facts=facts,
        words=TitledTexts(WORDS[lang]),
        lang=lang,
        place=0 if lang == "ru" else 1,
    )


def _junit(protocol: Mapping[str, Any]) -> bytes:
    results = protocol["tried"]
    suite = ElementTree.Element("testsuite", name="medmost accept", tests=str(len(results)),
        timestamp=protocol["started"],
                                failures=str(sum(bool(result["troubles"]) for result in results)),
                                errors="0")  # fmt: skip
    for result in results:
        name = f"{result['id']} {result['en'][0]}"
        case = ElementTree.SubElement(
            suite, "testcase", classname="accept", name=name, time=str(result["seconds"])
        )
        if result["troubles"]:
            messages = [en for _, en in result["troubles"]]
            ElementTree.SubElement(case, "failure", message=messages[0]).text = "\n".join(messages)
    return bytes(ElementTree.tostring(suite, encoding="utf-8", xml_declaration=True))
