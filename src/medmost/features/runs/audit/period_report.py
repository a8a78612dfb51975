"""The audits of a time beside those of the time before, as JSON, a printable page or a workbook."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from medmost.domain.kinds import Kind
from medmost.features.runs.audit.report import check_target, file_of, written
from medmost.features.runs.audit.report_text import Lang, word
from medmost.features.runs.schemas import Period
from medmost.files.reports import Sheet

NUMBERS = ("audits", "healthy_audits", "objects_last", "level_share", "found", "repaired")


def write_period(
    days: int, former: Period, present: Period, path: Path, kinds: Mapping[str, Kind], lang: Lang = "ru"
) -> None:
    """Raises Fatal MM-AUDIT-REPORT where the file cannot be written."""
    titles = {name: kind.title_ru if lang == "ru" else kind.title_en for name, kind in kinds.items()}
    heads = [word(name, lang) for name in ("what", "former_period", "present_period", "change")]
    by_what = [_row(word(name, lang), former.by_what[name], found) for name, found in present.by_what.items()]
    by_kind = [
        _row(titles.get(name, name), former.by_kind[name], found) for name, found in present.by_kind.items()
    ]
    sheets = {
        "period": Sheet(heads, _numbers(former, present, lang)),
        "by_what": Sheet(heads, by_what),
        "by_kind": Sheet(heads, by_kind),
    }
    periods = {"days": days, "present": present, "former": former}
    suffix = check_target(path).suffix.lower()
    written(path, file_of(periods, suffix, "period.html", sheets, lang, days=days))


def _numbers(former: Period, present: Period, lang: Lang) -> list[list[Any]]:
    values = [
        (one.audits, one.healthy, one.objects, one.level_share or 0, one.found, one.repaired)
        for one in (former, present)
    ]
    return [
        _row(word(name, lang), *pair) for name, pair in zip(NUMBERS, zip(*values, strict=True), strict=True)
    ]


def _row(name: str, former: float, present: float) -> list[Any]:
    return [name, former, present, round(present - former, 3)]
