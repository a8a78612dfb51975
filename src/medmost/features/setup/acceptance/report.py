"""Write the test report as printable HTML, JUnit XML and JSON."""

from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.files.reports import page
from medmost.i18n.labels import Label, translate_label
from medmost.i18n.names import Lang
from medmost.translation import gettext as _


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
        raise Fatal("MM-CLI-FILE", _(t"the test report could not be written: {message}")) from error
    return list(files)


def _page(protocol: Mapping[str, Any], facts: Mapping[str, str], lang: Lang) -> str:
    return page(
        "protocol.html",
        "medmost.features.setup.acceptance",
        protocol=protocol,
        facts=facts,
        _=partial(translate_label, Label.domain, lang),
        pgettext=lambda context, message: translate_label(Label.domain, lang, message, context),
        lang=lang,
        lang_index=0 if lang == "ru" else 1,
    )


def _junit(protocol: Mapping[str, Any]) -> bytes:
    results = protocol["tried"]
    inapplicable = protocol.get("not_applicable", [])
    suite = ElementTree.Element(
        "testsuite",
        name="medmost accept",
        tests=str(len(results) + len(inapplicable)),
        timestamp=protocol["started"],
        failures=str(sum(bool(result["troubles"]) for result in results)),
        errors="0",
        skipped=str(len(inapplicable)),
    )
    for result in results:
        name = f"{result['id']} {result['en'][0]}"
        case = ElementTree.SubElement(
            suite, "testcase", classname="accept", name=name, time=str(result["seconds"])
        )
        if result["troubles"]:
            messages = [en for __, en in result["troubles"]]
            ElementTree.SubElement(case, "failure", message=messages[0]).text = "\n".join(messages)
    for requirement in inapplicable:
        name = f"{requirement['id']} {requirement['en'][0]}"
        case = ElementTree.SubElement(suite, "testcase", classname="accept", name=name, time="0")
        __, reason = requirement["reason"]
        ElementTree.SubElement(case, "skipped", message=f"not applicable: {reason}")
    return bytes(ElementTree.tostring(suite, encoding="utf-8", xml_declaration=True))
