"""Export of a finished migration's result as a printable page or a workbook.

The file contains only the stored report, which is the content that a manager signs off.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from medmost.domain.kinds import Kind
from medmost.features.reconciliation.audit.report import COLUMNS, finding_rows, local_time, render_report
from medmost.features.reconciliation.audit.report_text import LABELS as AUDIT_LABELS
from medmost.features.reconciliation.audit.report_text import Lang
from medmost.features.reconciliation.migration.schemas import ComparedKinds
from medmost.features.reconciliation.runs.schemas import ReportedRun
from medmost.files.reports import ReportTable
from medmost.translation import Message
from medmost.translation import gettext as _

_LABELS: Final[dict[str, Message]] = {
    "title": _("Migration"),
    "result": _("Result"),
    "value": _("Value"),
    "records_read": _("Records read"),
    "read_error": _("Reading failed"),
    "final_audit": _("Final audit"),
    "not_audited": _("No final audit was run"),
    "compared": _("Objects compared"),
}
_FIRST_COUNTS: Final = ("objects", "level", "findings")


class _StoredResult(msgspec.Struct):
    read: int = 0
    errors: dict[str, str] = {}
    skipped: dict[str, int] = {}
    compared: ComparedKinds | None = None


def result_file(run: ReportedRun, suffix: str, kinds: Mapping[str, Kind], lang: Lang) -> bytes:
    """Return the contents of the file for a migration that has a stored report."""
    result = msgspec.convert(run.report, _StoredResult)
    labels = {**AUDIT_LABELS, **_LABELS}

    def label(name: str) -> str:
        return labels[name].text(lang)

    compared = result.compared
    verdict = "not_audited" if compared is None else "healthy" if compared.healthy else "unhealthy"
    rows: list[list[Any]] = [
        [label("title"), run.id],
        [label("started"), local_time(run.started_at, lang)],
        [label("finished"), local_time(run.finished_at, lang)],
        [label("records_read"), result.read],
        *([label("read_error"), f"{source} {code}"] for source, code in result.errors.items()),
        *([label("skipped"), f"{kind} {count}"] for kind, count in result.skipped.items()),
        [label("final_audit"), label(verdict)],
    ]
    if run.signed_by:
        rows.append([label("signed"), f"{run.signed_by}, {local_time(run.signed_at, lang)}"])
    sheets = {"result": ReportTable([label("result"), label("value")], rows)}
    if compared is not None:
        counts = compared.kinds
        names = list(dict.fromkeys([*_FIRST_COUNTS, *(name for row in counts.values() for name in row)]))
        sheets["objects"] = ReportTable(
            [label("kind"), label("compared"), *map(label, names[1:])],
            [
                [kinds[kind].title.text(lang) if kind in kinds else kind, *(row.get(n, 0) for n in names)]
                for kind, row in counts.items()
            ],
        )
        findings = [finding for finding in compared.findings if finding.kind in kinds]
        is_truncated = sum(row.get("findings", 0) for row in counts.values()) > len(findings)
        sheets["listed"] = ReportTable(
            [label(name) for name in COLUMNS],
            finding_rows(findings, kinds, lang),
            label("more") if is_truncated else "",
        )
    return render_report(
        run.report,
        suffix,
        "migration_result.html",
        sheets,
        lang,
        package="medmost.features.reconciliation.migration",
        labels=labels,
        number=run.id,
        verdict=verdict,
    )
