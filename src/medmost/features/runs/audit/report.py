"""An audit report as a file: JSON, a printable HTML page, or an XLSX workbook, by the name's suffix.

No personal values: kinds, references, masked keys and names of fields only. Texts stay texts in a
spreadsheet, whatever they begin with (OWASP, *CSV injection*).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.features.runs.audit.period import level_share
from medmost.features.runs.audit.report_text import WORDS, Lang, Words, word
from medmost.features.runs.audit.schemas import AuditReport, Finding, KindCounts
from medmost.features.runs.store import Run
from medmost.files.access import reason
from medmost.files.reports import Sheet, page, workbook

SUFFIXES = (".json", ".html", ".xlsx")
ACCOUNTS = tuple(name for name, made in KindCounts.__annotations__.items() if made == "int")
COLUMNS = ("kind", "what", "key", "fields", "ref_gosuslugi", "ref_emias", "plan")
BESIDE = ("kind", "system", "said", "read", "held")


def check_target(path: Path) -> Path:
    """To be asked before an audit begins. Raises Fatal MM-AUDIT-REPORT for a name that says no known form."""
    if path.suffix.lower() not in SUFFIXES:
        allowed = ", ".join(SUFFIXES)
        raise Fatal(
            "MM-AUDIT-REPORT",
            f"Имя отчёта {path.name} должно оканчиваться на одно из: {allowed}",
            f"the report's name {path.name} must end in one of {allowed}",
        )
    return path


def write_report(
    report: AuditReport, path: Path, kinds: Mapping[str, Kind], lang: Lang = "ru", trend: Sequence[Run] = ()
) -> None:
    """Writes the file; `trend`: the last audits, the oldest first.

    Raises Fatal MM-AUDIT-REPORT where it cannot.
    """
    written(path, report_file(report, check_target(path).suffix.lower(), kinds, lang, trend))


def report_file(
    report: AuditReport, suffix: str, kinds: Mapping[str, Kind], lang: Lang = "ru", trend: Sequence[Run] = ()
) -> bytes:
    """Returns what the file holds; `suffix` is one of `SUFFIXES`."""
    titles, sheets = _titles(kinds, lang), _sheets(report, kinds, lang)
    shown: dict[str, Any] = {
        "report": report,
        "titles": titles,
        "accounts": ACCOUNTS,
        "bars": bars(report),
        "line": line(trend),
    }
    return file_of(report.as_json(), suffix, "audit.html", sheets, lang, **shown)


def file_of(
    told: Any,
    suffix: str,
    template: str,
    sheets: Mapping[str, Sheet],
    lang: Lang,
    *,
    package: str = "medmost.features.runs.audit",
    words: Words = WORDS,
    **shown: Any,
) -> bytes:
    """Returns a report as JSON, as a page or as a workbook.

    `told`: what programs read. `template` gets the sheets by their titles, `shown`, and its words by `w`.
    """
    if suffix == ".json":
        return msgspec.json.format(msgspec.json.encode(told)) + b"\n"
    titled = {words[name][lang == "en"]: sheet for name, sheet in sheets.items()}
    if suffix == ".xlsx":
        return workbook(titled)
    return page(
        template, package, lang=lang, w=lambda name: words[name][lang == "en"], sheets=titled, **shown
    ).encode()


def written(path: Path, raw: bytes) -> None:
    """Only its owner may read it. Raises Fatal MM-AUDIT-REPORT where it cannot be written."""
    try:
        path.touch(mode=0o600)
        path.write_bytes(raw)
    except OSError as error:
        ru, en = reason(path, error)
        raise Fatal(
            "MM-AUDIT-REPORT",
            f"Отчёт не записан: {ru}",
            f"the report was not written: {en}",
        ) from error


def _titles(kinds: Mapping[str, Kind], lang: Lang) -> dict[str, str]:
    return {name: kind.title_ru if lang == "ru" else kind.title_en for name, kind in kinds.items()}


def _sheets(report: AuditReport, kinds: Mapping[str, Kind], lang: Lang) -> dict[str, Sheet]:
    """Objects by kind, findings, their fields, counts beside the systems' own, foreign, known."""
    titles = _titles(kinds, lang)

    def heads(*names: str) -> list[str]:
        return [word(name, lang) for name in names]

    def listed(findings: list[Finding], number: int, *above: str) -> Sheet:
        notes = [*above, "more"] if number > len(findings) else above
        return Sheet(heads(*COLUMNS), finding_rows(findings, kinds, lang), ". ".join(heads(*notes)))

    counts = report.kinds.values()
    return {
        "objects": Sheet(
            heads("kind", *ACCOUNTS),
            [
                [titles[kind], *(getattr(one, name) for name in ACCOUNTS)]
                for kind, one in report.kinds.items()
            ],
        ),
        "listed": listed(report.findings, sum(one.findings for one in counts)),
        "by_field": Sheet(heads("kind", "fields", "number"), _fields(report, kinds, lang)),
        "beside": Sheet(heads(*BESIDE), _beside(report, titles, lang)),
        "foreign": listed(report.foreign, sum(one.foreign for one in counts), "foreign_list"),
        "known": Sheet(heads("kind", "state", "number"), _known(report, titles, lang)),
    }


def finding_rows(findings: list[Finding], kinds: Mapping[str, Kind], lang: Lang) -> list[list[Any]]:
    """Kind, what is wrong, masked key, fields, both references and what a repair would do, in words."""
    titles = _titles(kinds, lang)
    return [
        [
            titles[one.kind],
            word(one.what, lang),
            one.key,
            ", ".join(kinds[one.kind].title_of(name, lang) for name in one.fields),
            _refs(one, "gosuslugi"),
            _refs(one, "emias"),
            in_words(one.plan, kinds[one.kind], lang),
        ]
        for one in findings
    ]


def _refs(finding: Finding, side: str) -> str:
    ref = finding.refs.get(side)
    return ", ".join([ref, *finding.others]) if ref else ""


def _known(report: AuditReport, titles: Mapping[str, str], lang: Lang) -> list[list[Any]]:
    return [
        [titles[kind], word(state, lang), number]
        for kind, counts in report.kinds.items()
        for state, number in counts.known.items()
    ]


def _fields(report: AuditReport, kinds: Mapping[str, Kind], lang: Lang) -> list[list[Any]]:
    """Which fields the differences are in, the most frequent first."""
    titles = _titles(kinds, lang)
    return [
        [titles[kind], kinds[kind].title_of(field, lang), number]
        for kind, counts in report.kinds.items()
        for field, number in sorted(counts.by_field.items(), key=lambda one: -one[1])
    ]


def _beside(report: AuditReport, titles: Mapping[str, str], lang: Lang) -> list[list[Any]]:
    """What each system says it has, what it showed, and what medmost knows there."""
    return [
        [titles[kind], word(f"at_{side}", lang), "–" if (said := counts.said.get(side)) is None else said,
         counts.listed.get(side, 0), counts.held.get(side, 0)]
        for kind, counts in report.kinds.items()
        for side in counts.held
    ]  # fmt: skip


def in_words(plan: str, kind: Kind, lang: Lang) -> str:
    """A foretold repair (`audit.repair.plan`) as a person reads it."""
    parts = []
    for part in filter(None, plan.split("; ")):
        who, _, what = part.partition(" ")
        if who == "person":
            parts.append(word("by_person", lang) + (f": {word(what, lang)}" if what else ""))
        else:
            operation, _, names = what.partition(" ")
            fields = ", ".join(kind.title_of(name, lang) for name in names.split(", ") if name)
            parts.append(f"{word(f'at_{who}', lang)}: {word(f'to_{operation}', lang)} {fields}".strip())
    return "; ".join(parts)


# ---------------------------------------------------------------- charts
WIDTH, HEIGHT = 600, 120


class Bar(msgspec.Struct, frozen=True):
    """One kind: per cent that are level, known to a person, found now."""

    kind: str
    objects: int
    level: float
    known: float
    found: float


class Line(msgspec.Struct, frozen=True):
    """Findings per audit, and the share of level objects, over the last audits: points of two SVG lines."""

    findings: str
    level: str
    most: int
    least_level: float
    first: str
    last: str


def bars(report: AuditReport) -> list[Bar]:
    made = []
    for kind, counts in report.kinds.items():
        known = sum(counts.known.values())
        whole = max(counts.level + counts.rejected + known + counts.findings, 1)
        parts = (100 * part / whole for part in (counts.level + counts.rejected, known, counts.findings))
        made.append(Bar(kind, counts.objects, *(round(part, 2) for part in parts)))
    return made


def line(runs: Sequence[Run]) -> Line | None:
    """None where there are fewer than two audits to draw."""
    done = [run for run in runs if run.state == "done" and level_share(run.summary) is not None]
    if len(done) < 2:
        return None
    findings = [run.summary["findings"] for run in done]
    shares = [level_share(run.summary) or 0.0 for run in done]
    least = min(99.0, *shares)
    return Line(
        findings=_points([number / max(*findings, 1) for number in findings]),
        level=_points([(share - least) / (100 - least) for share in shares]),
        most=max(findings),
        least_level=round(least, 1),
        first=_day(done[0]),
        last=_day(done[-1]),
    )


def _points(heights: Sequence[float]) -> str:
    step = WIDTH / (len(heights) - 1)
    return " ".join(f"{at * step:.1f},{HEIGHT * (1 - height):.1f}" for at, height in enumerate(heights))


def _day(run: Run) -> str:
    return datetime.fromtimestamp(run.finished_at or 0, UTC).strftime("%d.%m.%Y")
