"""Tests for comparing the audits of two periods, and for the charts in a report."""

from pathlib import Path
from typing import Any

import orjson

from medmost.features.reconciliation.audit.period import compared_periods
from medmost.features.reconciliation.audit.period_report import write_period
from medmost.features.reconciliation.audit.report import bars, describe_repair, line, write_report
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditReport, KindCounts
from medmost.features.reconciliation.runs.store import RunRow
from medmost.mapping import load_mappings

KINDS = {name: mapping.kind for name, mapping in load_mappings().items()}


def audit_run(id_: int, kind: str, in_sync: int, **findings: int) -> RunRow:
    report = AuditReport(started="", kinds={kind: KindCounts(level=in_sync)})
    for finding_type, count in findings.items():
        for _ in range(count):
            # `finding_type` is always a valid `What` value.
            report.find(AuditFinding(kind=kind, what=finding_type, refs={}))  # type: ignore[arg-type]
    return RunRow(id=id_, what="audit", state="done", summary=report.summary(), finished_at=id_ * 86400.0)


def test_period_is_compared_with_the_previous_period(tmp_path: Path) -> None:
    previous = [audit_run(1, "policy", 97, differing=3)]
    current = [audit_run(2, "policy", 99, differing=1), audit_run(3, "visit", 10)]
    before, now = compared_periods(previous, current)
    assert (before.found, now.found, now.audits, now.healthy) == (3, 1, 2, 1)
    assert (before.by_what, now.by_what) == ({"differing": 3}, {"differing": 1})
    assert (before.by_kind, now.by_kind) == ({"policy": 3, "visit": 0}, {"policy": 1, "visit": 0})
    assert (before.level_share, now.level_share) == (97.0, 99.5)
    for suffix in ("json", "html", "xlsx"):
        write_period(30, before, now, tmp_path / f"a.{suffix}", KINDS)
    assert orjson.loads((tmp_path / "a.json").read_bytes())["former"]["found"] == 3
    assert "Найдено расхождений" in (tmp_path / "a.html").read_text(encoding="utf-8")


def test_period_without_audits_is_empty() -> None:
    before, now = compared_periods([], [])
    assert (before.audits, now.level_share, now.by_what) == (0, None, {})


def test_report_draws_shares_and_trend(tmp_path: Path) -> None:
    runs = [audit_run(1, "policy", 90, differing=10), audit_run(2, "policy", 100)]
    report = AuditReport(started="", kinds={"policy": KindCounts(level=75)})
    report.kinds["policy"].enter_known("differing", "conflict")
    (bar,) = bars(report)
    assert (bar.in_sync, bar.known, bar.found) == (98.68, 1.32, 0.0)
    trend: Any = line(runs)
    assert (trend.findings, trend.in_sync, trend.most, trend.min_share) == (
        "0.0,0.0 600.0,120.0",
        "0.0,120.0 600.0,0.0",
        10,
        90.0,
    )
    write_report(report, tmp_path / "a.html", KINDS, "ru", runs)
    page = (tmp_path / "a.html").read_text(encoding="utf-8")
    assert "width:98.68%" in page
    assert "<polyline" in page
    assert line(runs[:1]) is None


def test_repair_plan_is_rendered_as_readable_text() -> None:
    assert (
        describe_repair("gosuslugi put phone; emias create", KINDS["policy"], "ru")
        == "Госуслуги: записать Телефон; ЕМИАС: создать"
    )
    assert describe_repair("person conflict", KINDS["policy"], "en") == "an operator decides: conflict"
    assert describe_repair("", KINDS["policy"], "ru") == ""
