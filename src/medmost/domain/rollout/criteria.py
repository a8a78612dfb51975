"""Statistics for double entry: the promotion criteria (gate) for the next stage, and the rollback criteria.

A comparison starts with a record that a user entered in one system. It compares the record that medmost would
have written to the other system with the record that a user entered there. The gate only permits a promotion,
and an operator performs it. All functions are pure.
"""

import math
from collections.abc import Iterable
from enum import StrEnum
from typing import Literal

import msgspec
from msgspec.structs import replace

# ---------------------------------------------------------------- confidence in an error rate
# `errors` is the number of failures among `total` independent comparisons. An e-value stays valid no matter
# how often it is checked (Ville's inequality). Bounds are exact (Clopper–Pearson), because the Wilson
# interval is too optimistic if there are few errors.
GOOD = 1e-4
BAD = 1e-3
"""The two error rates that the test distinguishes: acceptable and unacceptable for going live."""


def log_evidence(total: float, errors: int, good: float = GOOD, bad: float = BAD) -> float:
    """Return the natural logarithm of the e-value for `good` against `bad` (Wald's ratio, inverted).

    If the true error rate is at least `bad`, the probability that the e-value ever reaches 1/alpha is at most
    alpha.
    """
    log_ratio_per_success = math.log1p(-good) - math.log1p(-bad)
    return (total - errors) * log_ratio_per_success - errors * math.log(bad / good)


def clean_needed(evidence: float, errors: int = 0, good: float = GOOD, bad: float = BAD) -> int:
    """Return the minimum number of correct comparisons for an e-value of `evidence`, given `errors`."""
    log_ratio_per_success = math.log1p(-good) - math.log1p(-bad)
    needed = math.ceil((math.log(evidence) + errors * math.log(bad / good)) / log_ratio_per_success)
    return max(needed, 0)


def error_bound(total: int, errors: int, alpha: float) -> float:
    """Return the exact one-sided upper bound of the error rate at level `alpha` (Clopper–Pearson 1934)."""
    if errors >= total:
        return 1.0
    if errors == 0:
        return -math.expm1(math.log(alpha) / total)
    low = errors / total
    high = 1.0
    target = math.log(alpha)
    while low < (middle := (low + high) / 2) < high:  # bisect to floating-point precision
        if _log_binomial_cdf(total, errors, middle) > target:
            low = middle
        else:
            high = middle
    return high


def sample_size(rate: float, alpha: float, errors: int = 0) -> int:
    """Return the minimum sample size whose error bound at `alpha` is at most `rate`, given `errors`."""
    low = errors
    high = errors + 1
    while error_bound(high, errors, alpha) > rate:
        low = high
        high = 2 * high
    while high - low > 1:
        middle = (low + high) // 2
        if error_bound(middle, errors, alpha) > rate:
            low = middle
        else:
            high = middle
    return high


def mcnemar_p(medmost_errors: int, user_errors: int) -> float:
    """Return the p-value of the exact one-sided McNemar test.

    This is the probability that, by chance alone, at most `medmost_errors` of the discordant cases are errors
    by medmost.
    """
    return math.exp(_log_binomial_cdf(medmost_errors + user_errors, medmost_errors, 0.5))


def effective_sample(total: int, patients: int, correlation: float) -> float:
    """Return the effective sample size (n_eff), given that comparisons for one patient are correlated."""
    if not total or not patients:
        return 0.0
    return total / (1 + (total / patients - 1) * correlation)


def _log_binomial_cdf(trials: int, max_errors: int, rate: float) -> float:
    """Return the log of the binomial CDF, summing upward from zero and rescaling to avoid overflow."""
    log_scale = trials * math.log1p(-rate)
    total = 1.0
    term = 1.0
    odds = rate / (1 - rate)
    for k in range(max_errors):
        term *= (trials - k) / (k + 1) * odds
        total += term
        if total > 1e250:
            log_scale += math.log(total)
            term = term / total
            total = 1.0
    return log_scale + math.log(total)


CriterionName = Literal[
    "never",
    "fidelity",
    "fields",
    "people",
    "cover",
    "duration",
    "step",
    "outages",
    "freshness",
    "conflicts",
    "review",
    "audit",
]


class ComparisonVerdict(StrEnum):
    """The verdict on a comparison.

    A clerk assigns the last four values. An unreviewed difference blocks a promotion, but causes no rollback.
    """

    EQUAL = "equal"
    UNDECIDED = "undecided"
    MEDMOST = "medmost"  # medmost would have written an incorrect value
    GOSUSLUGI = "gosuslugi"  # data entry error in Gosuslugi
    EMIAS = "emias"  # data entry error in EMIAS
    BOTH_FINE = "both-fine"  # the two values are equivalent


MEDMOST_ERRORS = (ComparisonVerdict.MEDMOST, ComparisonVerdict.UNDECIDED)
USER_ERRORS = (ComparisonVerdict.GOSUSLUGI, ComparisonVerdict.EMIAS)


class Count(msgspec.Struct):
    """The numbers of comparisons (`of`), errors by medmost (`ours`) and errors by users (`people`)."""

    of: int = 0
    medmost_errors: int = 0
    people: int = 0

    def add(self, judged: ComparisonVerdict) -> None:
        self.of += 1
        self.medmost_errors += judged in MEDMOST_ERRORS
        self.people += judged in USER_ERRORS


class TrialStatistics(msgspec.Struct):
    """The double-entry statistics of one kind since its counters were last reset."""

    whole: Count = msgspec.field(default_factory=Count)
    fields: dict[str, Count] = msgspec.field(default_factory=dict)
    # Comparisons by operation, e.g. "create g->e".
    cover: dict[str, int] = msgspec.field(default_factory=dict)
    patients: int = 0
    population: float = math.inf  # the patients whose records can be compared
    is_shadow: bool = False
    unreviewed: int = 0  # differences and overdue second entries
    never: int = 0  # never events: patient mix-ups, lost or duplicate records, writes without consent
    days: float = 0.0
    step: float | None = None  # days at the current share; None before the rollout
    outages: dict[str, int] = msgspec.field(default_factory=dict)  # completed planned outages by side
    sides: tuple[str, ...] = ("gosuslugi", "emias")  # those that medmost calls during the trial
    fresh_p95: float | None = None  # seconds from data entry to ingestion
    fresh_p99: float | None = None
    conflicts: int = 0  # conflicts that have been open for longer than allowed
    differences: int | None = None  # unexplained differences in the last audit; None if none has run


class Profile(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Gate thresholds, which are fixed before the stage starts. The defaults are for production."""

    never_rate: float = 1e-4
    never_alpha: float = 0.01
    good: float = GOOD
    bad: float = BAD
    evidence: float = 100.0
    back: float = 20.0  # e-value against the kind that triggers a rollback
    field_rate: float = 1e-3
    critical_rate: float = 1e-4
    critical: tuple[str, ...] = ()  # fields that use `critical_rate`, such as doses and dates
    family_alpha: float = 0.05
    people_alpha: float = 0.01
    cover: int = 59
    set_aside: tuple[str, ...] = ()  # fields that are not compared
    covered: tuple[str, ...] = ()  # operations that need at least `cover` comparisons
    days: float = 28.0
    step: float = 3.0  # minimum number of days at each rollout share
    outages: int = 1  # per side
    fresh_p95: float = 900.0
    fresh_p99: float = 1800.0
    conflicts: int = 0
    conflict_days: float = 3.0  # maximum time that a conflict may wait for review
    differences: int = 0
    correlation: float = 0.05  # correlation between the records of one patient


_CLINIC = Profile(
    never_rate=0.01,
    good=1e-3,
    bad=1e-2,
    evidence=20.0,
    field_rate=0.05,
    critical_rate=0.02,
    cover=10,
    days=7.0,
    step=1.0,
    outages=0,
)
PROFILES = {
    "production": Profile(),
    "clinic": _CLINIC,
    "clinic-shadow": replace(_CLINIC, never_alpha=0.05, cover=0),
    "demo": Profile(
        never_rate=0.05,
        never_alpha=0.1,
        good=0.005,
        bad=0.05,
        evidence=10.0,
        field_rate=0.1,
        critical_rate=0.1,
        family_alpha=0.1,
        cover=0,
        days=0.0,
        step=0.0,
        outages=0,
        correlation=0.0,
    ),
    "production-shadow": Profile(
        never_rate=0.01,
        never_alpha=0.05,
        good=1e-3,
        bad=1e-2,
        evidence=20.0,
        field_rate=0.02,
        critical_rate=0.02,
        cover=0,
    ),
    "demo-shadow": Profile(
        never_rate=0.25,
        never_alpha=0.1,
        good=0.05,
        bad=0.5,
        evidence=5.0,
        field_rate=0.5,
        critical_rate=0.5,
        family_alpha=0.1,
        cover=0,
        days=0.0,
        step=0.0,
        outages=0,
        correlation=0.0,
    ),
}
"""Built-in profiles. `demo` passes within minutes on the simulator and proves nothing about real systems.

In the shadow stage, a user reviews every case, so samples are small. The production profile for that stage
requires 99% accuracy at 95% confidence, and users continue to review samples afterward.
"""

THRESHOLDS = tuple(
    name for name in Profile.__struct_fields__ if name not in ("critical", "covered", "set_aside")
)
"""Names of the numeric thresholds that an installation can override."""


class Condition(msgspec.Struct, frozen=True):
    """A single promotion criterion and its current value.

    `lacking` is the number of additional correct comparisons needed to meet it, or None if more comparisons
    alone cannot meet it. `days` is the estimated time left: None if it is unknown or waiting does not help,
    and infinite if the comparisons will never be enough.
    """

    name: CriterionName
    subject: str  # a field, operation or side; empty if the criterion applies to the entire kind
    threshold: float
    present: float
    holds: bool
    lacking: int | None = None
    days: float | None = None


# ---------------------------------------------------------------- the gate
def gate(program: TrialStatistics, profile: Profile) -> list[Condition]:
    """Evaluate all promotion criteria. The gate is open if every one of them is met."""
    return [
        _never(program, profile),
        _fidelity(program, profile),
        *_fields(program, profile),
        *(() if program.is_shadow else _double_entry_criteria(program, profile)),
        _elapsed("duration", profile.days, program.days),
        *(() if program.step is None else (_elapsed("step", profile.step, program.step),)),
        *(
            _at_least("outages", side, profile.outages, program.outages.get(side, 0))
            for side in program.sides
        ),
        _at_most("conflicts", "", profile.conflicts, program.conflicts),
        _at_most("audit", "", profile.differences, program.differences),
    ]


def _double_entry_criteria(program: TrialStatistics, profile: Profile) -> list[Condition]:
    """Evaluate the criteria about manual entries. Shadow mode has none, and samples records of any age."""
    return [
        _accuracy_against_users(program, profile),
        *(_cover(program, profile, operation) for operation in profile.covered),
        _at_most("freshness", "p95", profile.fresh_p95, program.fresh_p95),
        _at_most("freshness", "p99", profile.fresh_p99, program.fresh_p99),
        _at_most("review", "", profile.differences, program.unreviewed),
    ]


def is_gate_open(conditions: Iterable[Condition]) -> bool:
    return all(condition.holds for condition in conditions)


def rollback_reason(program: TrialStatistics, profile: Profile) -> CriterionName | None:
    """Return the criterion that requires an immediate rollback to double entry, or None.

    `program.whole` must count only from the start of the current share, so that earlier correct comparisons
    cannot mask a new error.
    """
    if program.never:
        return "never"
    overall = program.whole
    log_evidence_against = -log_evidence(overall.of, overall.medmost_errors, profile.good, profile.bad)
    return "fidelity" if log_evidence_against >= math.log(profile.back) else None


def rare_fields(program: TrialStatistics, profile: Profile) -> list[str]:
    """Return the fields that need no sample of their own, and have too few comparisons for `field_rate`."""
    needed = sample_size(profile.field_rate, _field_alpha(program, profile))
    return [
        name
        for name, count in sorted(program.fields.items())
        if count.of < needed and not _needs_sample(name, count, profile)
    ]


# ---------------------------------------------------------------- forecast
MIN_FORECAST_DAYS = 1 / 1440
WEEK_DAYS = 7


def days_until_open(conditions: Iterable[Condition]) -> float | None:
    """Estimate the days until the gate opens. Return None if waiting alone is not enough."""
    unmet = (condition for condition in conditions if not condition.holds)
    days = max((math.inf if condition.days is None else condition.days for condition in unmet), default=0.0)
    return days if math.isfinite(days) else None


def _forecast(
    effective_target: int, count: Count, program: TrialStatistics, profile: Profile
) -> tuple[int | None, float | None]:
    """Return the additional comparisons and days after which `count` has this effective size.

    The comparisons per patient are assumed to stay constant until every patient has been compared.
    """
    effective_size = _effective_size(count, program, profile)
    if effective_size >= effective_target:
        return 0, 0.0
    # 1 / n_eff = (1 - correlation) / n + correlation / patients
    saturation = effective_target * profile.correlation / max(program.population, program.patients)
    if saturation >= 1:
        return None, math.inf
    with_all_patients = effective_target * (1 - profile.correlation) / (1 - saturation)
    with_new_patients = effective_target * count.of / effective_size if effective_size else effective_target
    lacking = math.ceil(max(with_all_patients, with_new_patients)) - count.of
    return lacking, _days_for(lacking, count.of, program)


def _days_for(lacking: int, present: int, program: TrialStatistics) -> float | None:
    """Return the days for more comparisons at their rate so far. A rate of 0 is known only after a week."""
    if not present:
        return math.inf if program.days >= WEEK_DAYS else None
    return lacking * max(program.days, MIN_FORECAST_DAYS) / present


# ---------------------------------------------------------------- promotion criteria
def _never(program: TrialStatistics, profile: Profile) -> Condition:
    """Check for never events. One closes the gate until its cause is found and the counters are reset."""
    needed = sample_size(profile.never_rate, profile.never_alpha)
    effective_size = math.floor(_effective_size(program.whole, program, profile))
    if program.never:
        return Condition("never", "", 0, program.never, holds=False)
    forecast = _forecast(needed, program.whole, program, profile)
    return Condition("never", "", needed, effective_size, effective_size >= needed, *forecast)


def _fidelity(program: TrialStatistics, profile: Profile) -> Condition:
    overall = program.whole
    effective_size = _effective_size(overall, program, profile)
    log_e_value = log_evidence(effective_size, overall.medmost_errors, profile.good, profile.bad)
    needed = clean_needed(profile.evidence, overall.medmost_errors, profile.good, profile.bad)
    holds = effective_size - overall.medmost_errors >= needed
    present = math.exp(min(log_e_value, 700.0))  # the cap exceeds any threshold and avoids overflow
    forecast = _forecast(needed + overall.medmost_errors, overall, program, profile)
    return Condition("fidelity", "", profile.evidence, present, holds, *forecast)


def _needs_sample(name: str, count: Count, profile: Profile) -> bool:
    """Return whether a field has its own criterion. The criteria for whole records cover the others."""
    return count.medmost_errors > 0 or name in profile.critical


def _field_alpha(program: TrialStatistics, profile: Profile) -> float:
    """Return the level of each field's bound, with a Bonferroni correction."""
    return profile.family_alpha / max(len(program.fields), 1)


def _fields(program: TrialStatistics, profile: Profile) -> list[Condition]:
    """Check the exact error bound of each field that is critical or has errors."""
    alpha = _field_alpha(program, profile)
    conditions = []
    for name, count in sorted(program.fields.items()):
        if not _needs_sample(name, count, profile):
            continue
        rate = profile.critical_rate if name in profile.critical else profile.field_rate
        effective_size = max(math.floor(_effective_size(count, program, profile)), count.medmost_errors)
        present = error_bound(effective_size, count.medmost_errors, alpha) if effective_size else 1.0
        forecast = _forecast(sample_size(rate, alpha, count.medmost_errors), count, program, profile)
        conditions.append(Condition("fields", name, rate, present, present <= rate, *forecast))
    return conditions


def _accuracy_against_users(program: TrialStatistics, profile: Profile) -> Condition:
    """Check that medmost is no less accurate than the users who enter the same records manually."""
    medmost_errors = program.whole.medmost_errors
    user_errors = program.whole.people
    present = mcnemar_p(medmost_errors, user_errors) if medmost_errors else 0.0
    return Condition("people", "", profile.people_alpha, present, present < profile.people_alpha)


def _cover(program: TrialStatistics, profile: Profile, operation: str) -> Condition:
    present = program.cover.get(operation, 0)
    lacking = max(profile.cover - present, 0)
    condition = _at_least("cover", operation, profile.cover, present)
    return replace(condition, lacking=lacking, days=_days_for(lacking, present, program))


def _elapsed(name: CriterionName, threshold: float, present: float) -> Condition:
    return replace(_at_least(name, "", threshold, present), days=max(threshold - present, 0.0))


def _at_least(name: CriterionName, subject: str, threshold: float, present: float) -> Condition:
    return Condition(name, subject, threshold, present, present >= threshold)


def _at_most(name: CriterionName, subject: str, threshold: float, present: float | None) -> Condition:
    """Check an upper limit. A value that has never been measured fails the check."""
    present = math.inf if present is None else present
    return Condition(name, subject, threshold, present, present <= threshold)


def _effective_size(count: Count, program: TrialStatistics, profile: Profile) -> float:
    return effective_sample(count.of, min(program.patients, count.of), profile.correlation)
