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
from medmost.translation import gettext as _

LABELS = {
    "title": _("medmost test report"),
    "passed": _("The tests passed"),
    "failed": _("The tests failed"),
    "when": _("Performed"),
    "where": _("Environment"),
    "version": _("medmost version"),
    "mapping": _("Mapping hash"),
    "tag": _("Run tag"),
    "id": _("No."),
    "requirement": _("Requirement"),
    "method": _("Method"),
    "expected": _("Expected"),
    "result": _("Result"),
    "seconds": _("s"),
    "holds": _("met"),
    "fails": _("not met"),
    "scope": _("Scope"),
    "all": _("all tests"),
    "read": _("read-only"),
    "signed": _("Performed by (position, signature, date)"),
    "accepted": _("Accepted by (position, signature, date)"),
    "address": _("Address"),
    "stage": _("Stage of testing (GOST R 59792-2021)"),
    "trial": _("preliminary"),
    "final": _("acceptance"),
    "object": _("Test object"),
    "purpose": _("Test objective"),
    "requirements": _("Requirements"),
    "documents": _("Documentation requirements"),
    "means": _("Test tools and procedure"),
    "methods": _("Test methods and results"),
    "object_text": _("medmost, a service that synchronizes records between Gosuslugi and EMIAS."),
    "purpose_text": _("To verify that records are transferred intact, exactly once and only with consent."),
    "requirements_text": _("The requirements are listed by number in section 6. Total:"),
    "documents_text": _("The manual and field mappings match the tested version (medmost mapping docs)."),
    "means_text": _(
        "The command medmost accept is run against the addresses listed. Test records are created in the "
        "order of the requirements and removed afterwards. A failed requirement does not stop the remaining "
        "tests."
    ),
}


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
        message = reason(folder, error)
        raise Fatal(
            "MM-CLI-FILE", _("the test report could not be written: {reason}").format(reason=message)
        ) from error
    return list(files)


def _page(protocol: Mapping[str, Any], facts: Mapping[str, str], lang: str) -> str:
    return page(
        "protocol.html",
        "medmost.features.acceptance",
        protocol=protocol,
        facts=facts,
        labels=TitledTexts({name: label.text(lang) for name, label in LABELS.items()}),
        lang=lang,
        lang_index=0 if lang == "ru" else 1,
    )


def _junit(protocol: Mapping[str, Any]) -> bytes:
    results = protocol["tried"]
    suite = ElementTree.Element(
        "testsuite",
        name="medmost accept",
        tests=str(len(results)),
        timestamp=protocol["started"],
        failures=str(sum(bool(result["troubles"]) for result in results)),
        errors="0",
    )
    for result in results:
        name = f"{result['id']} {result['en'][0]}"
        case = ElementTree.SubElement(
            suite, "testcase", classname="accept", name=name, time=str(result["seconds"])
        )
        if result["troubles"]:
            messages = [en for __, en in result["troubles"]]
            ElementTree.SubElement(case, "failure", message=messages[0]).text = "\n".join(messages)
    return bytes(ElementTree.tostring(suite, encoding="utf-8", xml_declaration=True))
