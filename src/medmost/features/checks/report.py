"""Write the check results as a report that can be attached to an access application.

The report contains the findings and the recommended actions. It contains no secrets.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.files.reports import page

SUFFIXES = (".html", ".json")
_LABELS = {
    "ru": {
        "title": "Проверка связи medmost",
        "good": "Всё в порядке",
        "bad": "Есть препятствия",
        "when": "Когда",
        "where": "Среда",
        "version": "Версия medmost",
        "address": "Адрес",
        "finding": "Что видно",
        "code": "Код",
        "todo": "Что делать",
        "ok": "хорошо",
        "warning": "внимание",
        "problem": "препятствие",
        "signed": "Проверил (подпись, дата)",
    },
    "en": {
        "title": "medmost connection check",
        "good": "All checks passed",
        "bad": "Problems were found",
        "when": "When",
        "where": "Environment",
        "version": "medmost version",
        "address": "Address",
        "finding": "Finding",
        "code": "Code",
        "todo": "What to do",
        "ok": "OK",
        "warning": "warning",
        "problem": "problem",
        "signed": "Checked by (signature, date)",
    },
}


def check_report_target(path: Path) -> Path:
    """Validate the report's file name. Call this before running the check.

    Raises:
        Fatal: MM-CLI-FILE if the extension is not supported.
    """
    if path.suffix.lower() not in SUFFIXES:
        raise Fatal(
            "MM-CLI-FILE",
            f"{path.name}: имя отчёта должно оканчиваться на .html или .json",
            f"{path.name}: the report's name must end in .html or .json",
        )
    return path


def write_check_report(result: Mapping[str, Any], facts: Mapping[str, str], path: Path, lang: str) -> None:
    """Write the report as JSON or HTML, depending on the extension of `path`.

    `facts` contains the time, the environment, the medmost version and the URL of each system.

    Raises:
        Fatal: MM-CLI-FILE if the file cannot be written.
    """
    report = {**facts, **result}
    try:
        if path.suffix.lower() == ".json":
            path.write_bytes(orjson.dumps(report, option=orjson.OPT_INDENT_2) + b"\n")
        else:
            text = page("check.html", "medmost.features.checks", told=report, words=_LABELS[lang], lang=lang)
            path.write_text(text, encoding="utf-8")
    except OSError as error:
        ru, en = reason(path, error)
        raise Fatal("MM-CLI-FILE", f"отчёт не записан: {ru}", f"the report was not written: {en}") from error
