"""Promotion criteria for double entry: when a kind is promoted, blocked or rolled back."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.rollout.criteria import (
    PROFILES,
    ComparisonVerdict,
    Condition,
    Count,
    Profile,
    TrialStatistics,
    days_until_open,
    gate,
    is_gate_open,
    rollback_reason,
)

PRODUCTION = replace(PROFILES["production"], covered=("create g->e", "update e->g"), critical=("birth_date",))
FIELDS = ("birth_date", *(f"field{number}" for number in range(14)))


def clean(total: int = 200_000, **other: Any) -> TrialStatistics:
    """Return trial statistics that meet every criterion and contain no medmost errors."""
    overall = {
        "whole": Count(total),
        "fields": {name: Count(total) for name in FIELDS},
        "cover": {"create g->e": 59, "update e->g": 100},
        "patients": total,
        "days": 28.0,
        "outages": {"gosuslugi": 1, "emias": 1},
        "fresh_p95": 300.0,
        "fresh_p99": 900.0,
        "differences": 0,
    }
    return TrialStatistics(**{**overall, **other})


def unmet_criteria(statistics: TrialStatistics, profile: Profile = PRODUCTION) -> set[tuple[str, str]]:
    return {
        (condition.name, condition.subject) for condition in gate(statistics, profile) if not condition.holds
    }


def criterion(name: str, total: int) -> Condition:
    statistics = TrialStatistics(whole=Count(total), patients=total)
    return next(condition for condition in gate(statistics, PRODUCTION) if condition.name == name)


def test_clean_trial_opens_gate() -> None:
    assert unmet_criteria(clean()) == set()
    assert is_gate_open(gate(clean(), PRODUCTION))
    assert rollback_reason(clean(), PRODUCTION) is None


@pytest.mark.parametrize(("name", "total"), [("fidelity", 5115), ("never", 46_050)])
def test_criteria_are_met_at_exact_sample_size(name: str, total: int) -> None:
    assert criterion(name, total).holds
    before = criterion(name, total - 1)
    assert (before.holds, before.lacking) == (False, 1)


def test_user_errors_do_not_block_gate() -> None:
    """Only errors that medmost would have made count. Here users enter 1% of the records incorrectly."""
    overall = Count()
    for number in range(200_000):
        overall.add(
            ComparisonVerdict.GOSUSLUGI
            if number % 200 == 7
            else ComparisonVerdict.EMIAS
            if number % 200 == 9
            else ComparisonVerdict.EQUAL
        )
    assert (overall.of, overall.medmost_errors, overall.people) == (200_000, 0, 2000)
    assert unmet_criteria(clean(whole=overall)) == set()


def test_unreviewed_mismatch_counts_as_medmost_error() -> None:
    overall = Count()
    for verdict in (
        ComparisonVerdict.UNDECIDED,
        ComparisonVerdict.MEDMOST,
        ComparisonVerdict.BOTH_FINE,
        ComparisonVerdict.EQUAL,
    ):
        overall.add(verdict)
    assert (overall.of, overall.medmost_errors, overall.people) == (4, 2, 0)


@pytest.mark.parametrize(
    ("overrides", "blocking"),
    [
        ({"never": 1}, {("never", "")}),
        ({"whole": Count(200_000, medmost_errors=100, people=2000)}, {("fidelity", "")}),
        ({"whole": Count(200_000, medmost_errors=5, people=5)}, {("people", "")}),
        (
            {"fields": {name: Count(200_000, medmost_errors=20) for name in FIELDS}},
            {("fields", "birth_date")},
        ),
        ({"cover": {"create g->e": 58, "update e->g": 59}}, {("cover", "create g->e")}),
        ({"cover": {"create g->e": 59}}, {("cover", "update e->g")}),
        ({"days": 27.9}, {("duration", "")}),
        ({"step": 2.9}, {("step", "")}),
        ({"outages": {"emias": 1}}, {("outages", "gosuslugi")}),
        ({"fresh_p95": 901.0}, {("freshness", "p95")}),
        ({"fresh_p99": None}, {("freshness", "p99")}),
        ({"conflicts": 1}, {("conflicts", "")}),
        ({"differences": 3}, {("audit", "")}),
        ({"differences": None}, {("audit", "")}),
        ({"patients": 1000}, {("never", ""), ("fields", "birth_date")}),
    ],
)
def test_each_criterion_blocks_gate_independently(
    overrides: dict[str, Any], blocking: set[tuple[str, str]]
) -> None:
    assert unmet_criteria(clean(**overrides)) == blocking


def test_empty_trial_does_not_open_gate() -> None:
    conditions = gate(TrialStatistics(fields={"status": Count()}), PROFILES["demo"])
    assert {condition.name for condition in conditions if not condition.holds} >= {
        "never",
        "fidelity",
        "fields",
        "freshness",
        "audit",
    }


def test_never_event_or_high_error_rate_triggers_rollback() -> None:
    assert rollback_reason(clean(never=1), PRODUCTION) == "never"
    assert rollback_reason(clean(whole=Count(200, medmost_errors=2)), PRODUCTION) == "fidelity"
    assert rollback_reason(clean(whole=Count(200, medmost_errors=1)), PRODUCTION) is None


def test_forecast_uses_slowest_criterion() -> None:
    early = clean(total=6050, days=10.0)
    early.fields = {"status": Count(6050)}
    assert days_until_open(gate(early, PRODUCTION), per_day=1000.0) == 40.0  # 46,050 minus 6,050
    assert days_until_open(gate(early, PRODUCTION), per_day=0.0) is None
    late = clean(days=10.0)
    assert days_until_open(gate(late, PRODUCTION), per_day=1000.0) == 18.0
    assert days_until_open(gate(clean(), PRODUCTION), per_day=0.0) == 0.0
    with_conflict = clean(conflicts=1)
    assert days_until_open(gate(with_conflict, PRODUCTION), per_day=1000.0) is None


def test_demo_profile_opens_within_an_hour_on_simulator() -> None:
    too_few = TrialStatistics(
        whole=Count(150),
        fields={"status": Count(150)},
        patients=150,
        fresh_p95=5.0,
        fresh_p99=9.0,
        differences=0,
    )
    assert unmet_criteria(too_few, PROFILES["demo"]) == set()
    too_few.whole.medmost_errors = too_few.fields["status"].medmost_errors = 15
    assert ("fidelity", "") in unmet_criteria(too_few, PROFILES["demo"])
