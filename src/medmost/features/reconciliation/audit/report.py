"""Export of an audit report as JSON, a printable HTML page or an XLSX workbook.

The file name's suffix selects the format. A report contains kinds, references, masked keys and field names,
and no personal data. Spreadsheet cells are written as text regardless of their first character, to prevent
CSV injection (OWASP).
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.values.moscow_time import MOSCOW, moscow_time
from medmost.features.reconciliation.audit.period import in_sync_share
from medmost.features.reconciliation.audit.report_text import LABELS, Labels, Lang, label
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditReport, KindCounts
from medmost.features.reconciliation.runs.store import RunRow
from medmost.files.access import reason
from medmost.files.reports import ReportTable, page, workbook
from medmost.translation import gettext as _

SUFFIXES = (".json", ".html", ".xlsx")
CATEGORIES = tuple(name for name, annotation in KindCounts.__annotations__.items() if annotation is int)
COLUMNS = ("kind", "what", "key", "fields", "ref_gosuslugi", "ref_emias", "plan")
SLICE_COLUMNS = ("kind", "system", "modified_since", "modified_until", "verified_at")
RECORD_COUNT_COLUMNS = ("kind", "system", "said", "read", "held")


def check_target(path: Path) -> Path:
    """Validate the suffix of a report path and return the path. Call this before starting an audit.

    Raises:
        Fatal: MM-AUDIT-REPORT if the suffix is unsupported.
    """
    if path.suffix.lower() not in SUFFIXES:
        allowed = ", ".join(SUFFIXES)
        raise Fatal("MM-AUDIT-REPORT", _(t"the report file name {path.name} must end in one of {allowed}"))
    return path


def write_report(
    report: AuditReport,
    path: Path,
    kinds: Mapping[str, Kind],
    lang: Lang = "ru",
    trend: Sequence[RunRow] = (),
) -> None:
    """Write the report to `path`. `trend` contains the recent audits, oldest first.

    Raises:
        Fatal: MM-AUDIT-REPORT if the suffix is unsupported or the file cannot be written.
    """
    write_report_file(path, report_file(report, check_target(path).suffix.lower(), kinds, lang, trend))


def report_file(
    report: AuditReport,
    suffix: str,
    kinds: Mapping[str, Kind],
    lang: Lang = "ru",
    trend: Sequence[RunRow] = (),
    *,
    signed: tuple[str, str] | None = None,
) -> bytes:
    """Return the contents of a report file.

    `suffix` must be one of `SUFFIXES`. `signed` contains the approver and the time of the sign-off.
    """
    titles = _titles(kinds, lang)
    sheets = _sheets(report, kinds, lang)
    if signed:
        header = [label("approver", lang), label("signed_at", lang)]
        sheets["signed"] = ReportTable(header, [[signed[0], local_time(signed[1], lang)]])
    variables: dict[str, Any] = {
        "report": report,
        "started": local_time(report.started, lang),
        "finished": local_time(report.finished, lang),
        "titles": titles,
        "categories": CATEGORIES,
        "bars": bars(report),
        "trend": line(trend),
    }
    return render_report(report.as_json(), suffix, "audit.html", sheets, lang, **variables)


def render_report(
    data: Any,
    suffix: str,
    template: str,
    sheets: Mapping[str, ReportTable],
    lang: Lang,
    *,
    package: str = "medmost.features.reconciliation.audit",
    labels: Labels = LABELS,
    **variables: Any,
) -> bytes:
    """Render a report as JSON, an HTML page or a workbook.

    `data` is the content of the JSON format. The HTML `template` receives `variables`, the sheets keyed by
    title, and a function `label` that returns a label from `labels`.
    """
    if suffix == ".json":
        return msgspec.json.format(msgspec.json.encode(data)) + b"\n"
    titled = {labels[name].text(lang): sheet for name, sheet in sheets.items()}
    if suffix == ".xlsx":
        return workbook(titled)
    return page(
        template, package, lang=lang, label=lambda name: labels[name].text(lang), sheets=titled, **variables
    ).encode()


def write_report_file(path: Path, content: bytes) -> None:
    """Write a report file. A new file is readable only by its owner.

    Raises:
        Fatal: MM-AUDIT-REPORT if the file cannot be written.
    """
    try:
        path.touch(mode=0o600)
        path.write_bytes(content)
    except OSError as error:
        message = reason(path, error)
        raise Fatal("MM-AUDIT-REPORT", _(t"could not write the report: {message}")) from error


def local_time(timestamp: str | None, lang: Lang) -> str:
    """Convert a time in ISO 8601 format to Moscow time. A missing time becomes an empty string."""
    if not timestamp:
        return ""
    return f"{moscow_time(datetime.fromisoformat(timestamp).timestamp(), lang)} ({label('moscow', lang)})"


def _titles(kinds: Mapping[str, Kind], lang: Lang) -> dict[str, str]:
    return {name: kind.title.text(lang) for name, kind in kinds.items()}


def _sheets(report: AuditReport, kinds: Mapping[str, Kind], lang: Lang) -> dict[str, ReportTable]:
    """Build the sheets: objects, findings, fields, record counts, foreign records and known differences."""
    titles = _titles(kinds, lang)

    def labels(*names: str) -> list[str]:
        return [label(name, lang) for name in names]

    def findings_sheet(findings: list[AuditFinding], total: int, *note_names: str) -> ReportTable:
        notes = [*note_names, "more"] if total > len(findings) else note_names
        return ReportTable(labels(*COLUMNS), finding_rows(findings, kinds, lang), ". ".join(labels(*notes)))

    counts = report.kinds.values()
    return {
        "objects": ReportTable(
            labels("kind", *CATEGORIES),
            [
                [titles[kind], *(getattr(kind_counts, name) for name in CATEGORIES)]
                for kind, kind_counts in report.kinds.items()
            ],
        ),
        "listed": findings_sheet(report.findings, sum(kind_counts.findings for kind_counts in counts)),
        "by_field": ReportTable(labels("kind", "fields", "number"), _field_rows(report, kinds, lang)),
        "beside": ReportTable(labels(*RECORD_COUNT_COLUMNS), _record_count_rows(report, titles, lang)),
        "foreign": findings_sheet(
            report.foreign, sum(kind_counts.foreign for kind_counts in counts), "foreign_list"
        ),
        "known": ReportTable(labels("kind", "state", "number"), _known_rows(report, titles, lang)),
    } | (
        {"slices": ReportTable(labels(*SLICE_COLUMNS), _slice_rows(report, titles, lang))}
        if report.slices
        else {}
    )


def _slice_rows(report: AuditReport, titles: Mapping[str, str], lang: Lang) -> list[list[Any]]:
    return [
        [
            titles[part.kind],
            label(f"at_{part.system}", lang),
            local_time(part.since, lang) or "–",
            local_time(part.until, lang),
            local_time(part.verified_at, lang) or label("not_verified", lang),
        ]
        for part in report.slices
    ]


def finding_rows(findings: list[AuditFinding], kinds: Mapping[str, Kind], lang: Lang) -> list[list[Any]]:
    """Return a localized row for each finding: kind, problem, masked key, fields, references and repair."""
    titles = _titles(kinds, lang)
    return [
        [
            titles[finding.kind],
            label(finding.what, lang),
            finding.key,
            ", ".join(kinds[finding.kind].title_of(name, lang) for name in finding.fields),
            _format_refs(finding, "gosuslugi"),
            _format_refs(finding, "emias"),
            describe_repair(finding.plan, kinds[finding.kind], lang),
        ]
        for finding in findings
    ]


def _format_refs(finding: AuditFinding, side: str) -> str:
    ref = finding.refs.get(side)
    return ", ".join([ref, *finding.others]) if ref else ""


def _known_rows(report: AuditReport, titles: Mapping[str, str], lang: Lang) -> list[list[Any]]:
    return [
        [titles[kind], label(state, lang), count]
        for kind, counts in report.kinds.items()
        for state, count in counts.known.items()
    ]


def _field_rows(report: AuditReport, kinds: Mapping[str, Kind], lang: Lang) -> list[list[Any]]:
    """Return the number of differences in each field of each kind, most frequent first."""
    titles = _titles(kinds, lang)
    return [
        [titles[kind], kinds[kind].title_of(field, lang), count]
        for kind, counts in report.kinds.items()
        for field, count in sorted(counts.by_field.items(), key=lambda item: -item[1])
    ]


def _record_count_rows(report: AuditReport, titles: Mapping[str, str], lang: Lang) -> list[list[Any]]:
    """Return the record counts for each system: its reported total, the number read and the number stored."""
    return [
        [
            titles[kind],
            label(f"at_{side}", lang),
            "–" if (reported := counts.said.get(side)) is None else reported,
            counts.listed.get(side, 0),
            counts.held.get(side, 0),
        ]
        for kind, counts in report.kinds.items()
        for side in counts.held
    ]


def describe_repair(plan: str, kind: Kind, lang: Lang) -> str:
    """Return a localized description of a planned repair (see `audit.repair.plan`)."""
    parts = []
    for part in filter(None, plan.split("; ")):
        target, __, action = part.partition(" ")
        if target == "repaired":
            parts.append(label("was_repaired", lang))
        elif action.startswith("lost_"):  # the clinic must act
            parts.append(label(action, lang))
        elif target == "person":
            parts.append(label("by_person", lang) + (f": {label(action, lang)}" if action else ""))
        else:
            operation, __, names = action.partition(" ")
            fields = ", ".join(kind.title_of(name, lang) for name in names.split(", ") if name)
            parts.append(f"{label(f'at_{target}', lang)}: {label(f'to_{operation}', lang)} {fields}".strip())
    return "; ".join(parts)


# ---------------------------------------------------------------- charts
WIDTH = 600
HEIGHT = 120


class Bar(msgspec.Struct, frozen=True):
    """A chart bar for one kind: the percentages of objects in sync, known differences and new findings."""

    kind: str
    objects: int
    in_sync: float
    known: float
    found: float


class TrendChart(msgspec.Struct, frozen=True):
    """The trend chart: SVG points for the number of findings and the share of objects in sync per audit."""

    findings: str
    in_sync: str
    most: int
    min_share: float
    first: str
    last: str


def bars(report: AuditReport) -> list[Bar]:
    """Return a chart bar for each kind in the report."""
    result = []
    for kind, counts in report.kinds.items():
        known = sum(counts.known.values())
        total = max(counts.level + counts.rejected + known + counts.findings, 1)
        percentages = (
            100 * part / total for part in (counts.level + counts.rejected, known, counts.findings)
        )
        result.append(Bar(kind, counts.objects, *(round(part, 2) for part in percentages)))
    return result


def line(runs: Sequence[RunRow]) -> TrendChart | None:
    """Return the trend chart, or None if there are fewer than two audits to plot."""
    completed = [run for run in runs if run.state == "done" and in_sync_share(run.summary) is not None]
    if len(completed) < 2:
        return None
    findings = [run.summary["findings"] for run in completed]
    shares = [in_sync_share(run.summary) or 0.0 for run in completed]
    min_share = min(99.0, *shares)
    return TrendChart(
        findings=_points([count / max(*findings, 1) for count in findings]),
        in_sync=_points([(share - min_share) / (100 - min_share) for share in shares]),
        most=max(findings),
        min_share=round(min_share, 1),
        first=_format_date(completed[0]),
        last=_format_date(completed[-1]),
    )


def _points(heights: Sequence[float]) -> str:
    step = WIDTH / (len(heights) - 1)
    return " ".join(f"{index * step:.1f},{HEIGHT * (1 - height):.1f}" for index, height in enumerate(heights))


def _format_date(run: RunRow) -> str:
    return datetime.fromtimestamp(run.finished_at or 0, MOSCOW).strftime("%d.%m.%Y")
