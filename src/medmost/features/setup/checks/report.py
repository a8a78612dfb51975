"""Write the check results as a report that can be attached to an access application.

The report contains the findings and the recommended actions. It contains no secrets.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.files.reports import page
from medmost.translation import gettext as _

SUFFIXES = (".html", ".json")
_LABELS = {
    "title": _("medmost connection check"),
    "good": _("All checks passed"),
    "bad": _("Problems were found"),
    "when": _("Date"),
    "where": _("Environment"),
    "version": _("medmost version"),
    "address": _("Address"),
    "finding": _("Finding"),
    "code": _("Code"),
    "todo": _("What to do"),
    "ok": _("OK"),
    "warning": _("warning"),
    "problem": _("problem"),
    "signed": _("Checked by (signature, date)"),
}


def check_report_target(path: Path) -> Path:
    """Validate the report's file name. Call this before running the check.

    Raises:
        Fatal: MM-CLI-FILE if the extension is not supported.
    """
    if path.suffix.lower() not in SUFFIXES:
        raise Fatal("MM-CLI-FILE", _(t"{path.name}: the report's name must end in .html or .json"))
    return path


def write_check_report(result: Mapping[str, Any], facts: Mapping[str, str], path: Path, lang: str) -> None:
    """Write the report as JSON or HTML, depending on the extension of `path`.

    `facts` contains the time, the environment, the medmost version and the URL of each system.

    Raises:
        Fatal: MM-CLI-FILE if the file cannot be written.
    """
    # A report leaves the organization, and these lines quote its records.
    findings = [
        finding | {"lines": []} if finding["code"] == "MM-CHECK-DOCUMENTS" else finding
        for finding in result["findings"]
    ]
    report = {**facts, **result, "findings": findings}
    try:
        if path.suffix.lower() == ".json":
            path.write_bytes(orjson.dumps(report, option=orjson.OPT_INDENT_2) + b"\n")
        else:
            text = page(
                "check.html",
                "medmost.features.setup.checks",
                report=report,
                labels={name: label.text(lang) for name, label in _LABELS.items()},
                lang=lang,
            )
            path.write_text(text, encoding="utf-8")
    except OSError as error:
        message = reason(path, error)
        raise Fatal("MM-CLI-FILE", _(t"the report could not be written: {message}")) from error
