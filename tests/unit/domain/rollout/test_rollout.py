"""Promotion criteria for double entry: when a kind is promoted, blocked or rolled back."""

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
    rare_fields,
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
        ({"unreviewed": 1}, {("review", "")}),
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


def test_tolerated_differences_may_be_unreviewed() -> None:
    tolerant = replace(PRODUCTION, differences=5)
    assert is_gate_open(gate(clean(unreviewed=5), tolerant))
    assert not is_gate_open(gate(clean(unreviewed=6), tolerant))


def test_empty_trial_does_not_open_gate() -> None:
    conditions = gate(TrialStatistics(fields={"birth_date": Count()}), PRODUCTION)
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
    early = clean(total=6050, days=6.05, fields={})
    assert days_until_open(gate(early, PRODUCTION)) == pytest.approx(40.0)  # 46,050 minus 6,050
    assert days_until_open(gate(clean(total=0), PRODUCTION)) is None
    assert days_until_open(gate(clean(days=10.0), PRODUCTION)) == 18.0
    assert days_until_open(gate(clean(), PRODUCTION)) == 0.0
    assert days_until_open(gate(clean(conflicts=1), PRODUCTION)) is None


def test_each_criterion_is_forecast_from_its_own_rate() -> None:
    statistics = clean(fields={"birth_date": Count(28)}, cover={"create g->e": 14, "update e->g": 59})
    field, cover = (condition for condition in gate(statistics, PRODUCTION) if not condition.holds)
    assert field.days == field.lacking
    assert (cover.lacking, cover.days) == (45, 90)


def test_forecast_accounts_for_the_number_of_patients() -> None:
    def never(total: int, population: int) -> Condition:
        return gate(clean(total, patients=min(total, population), population=population), PRODUCTION)[0]

    needed = 1000 + never(1000, 3000).lacking
    assert never(needed, 3000).holds
    assert not never(needed - 1, 3000).holds
    assert (never(1000, 2302).lacking, never(1000, 2302).days) == (None, float("inf"))


def test_field_needs_a_sample_only_if_it_is_critical_or_has_errors() -> None:
    fields = {"birth_date": Count(2), "wrong": Count(2, 1), "rare": Count(2), "common": Count(200_000)}
    assert unmet_criteria(clean(fields=fields)) == {("fields", "birth_date"), ("fields", "wrong")}
    assert rare_fields(clean(fields=fields), PRODUCTION) == ["rare"]


def test_shadow_mode_ignores_the_recorded_criteria_of_manual_entries() -> None:
    one_way = {"cover": {}, "fresh_p95": 3e6, "fresh_p99": None, "whole": Count(200_000, 1)}
    assert {name for name, _ in unmet_criteria(clean(**one_way))} == {"cover", "freshness", "people"}
    assert unmet_criteria(clean(is_shadow=True, **one_way)) == set()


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
