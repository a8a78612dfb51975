"""Export of the audit statistics for two consecutive periods as JSON, a printable page or a workbook."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from medmost.domain.kinds import Kind
from medmost.features.reconciliation.audit.report import check_target, render_report, write_report_file
from medmost.features.reconciliation.audit.report_text import Lang, label
from medmost.features.reconciliation.audit.schemas import Period
from medmost.files.reports import ReportTable

NUMBERS = ("audits", "healthy_audits", "objects_last", "level_share", "found", "repaired")


def write_period(
    days: int, previous: Period, current: Period, path: Path, kinds: Mapping[str, Kind], *, lang: Lang = "ru"
) -> None:
    """Write the comparison in the format that the suffix of `path` selects.

    Raises:
        Fatal: MM-AUDIT-REPORT if the suffix is unsupported or the file cannot be written.
    """
    titles = {name: kind.title.text(lang) for name, kind in kinds.items()}
    headers = [label(name, lang) for name in ("what", "former_period", "present_period", "change")]
    by_what = [
        _row(label(name, lang), previous.by_what[name], count) for name, count in current.by_what.items()
    ]
    by_kind = [
        _row(titles.get(name, name), previous.by_kind[name], count) for name, count in current.by_kind.items()
    ]
    sheets = {
        "period": ReportTable(headers, _total_rows(previous, current, lang)),
        "by_what": ReportTable(headers, by_what),
        "by_kind": ReportTable(headers, by_kind),
    }
    periods = {"days": days, "present": current, "former": previous}
    suffix = check_target(path).suffix.lower()
    write_report_file(path, render_report(periods, suffix, "period.html", sheets, lang, days=days))


def _total_rows(previous: Period, current: Period, lang: Lang) -> list[list[Any]]:
    values = [
        (
            period.audits,
            period.healthy,
            period.objects,
            period.level_share or 0,
            period.found,
            period.repaired,
        )
        for period in (previous, current)
    ]
    return [
        _row(label(name, lang), *pair) for name, pair in zip(NUMBERS, zip(*values, strict=True), strict=True)
    ]


def _row(name: str, previous: float, current: float) -> list[Any]:
    return [name, previous, current, round(current - previous, 3)]
