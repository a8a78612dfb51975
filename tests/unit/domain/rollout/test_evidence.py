"""Statistics of the promotion criteria: agreement with SciPy, sample sizes and validity under daily
checks.
"""

import math
from types import ModuleType

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.rollout import criteria

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def stats() -> ModuleType:
    """Import SciPy lazily because the import is slow and only these tests need it."""
    from scipy import stats

    return stats


ALPHAS = st.sampled_from([0.05, 0.01, 0.05 / 20, 1e-4])


@given(st.integers(1, 1_000_000), st.integers(0, 60), ALPHAS)
@pytest.mark.slow
def test_error_bound_matches_scipy(stats: ModuleType, of: int, wrong: int, alpha: float) -> None:
    wrong = min(of, wrong)
    exact = 1.0 if wrong == of else stats.beta.ppf(1 - alpha, wrong + 1, of - wrong)
    assert criteria.error_bound(of, wrong, alpha) == pytest.approx(exact, rel=1e-9)


@given(st.integers(0, 400), st.integers(0, 400))
@pytest.mark.slow
def test_mcnemar_p_value_matches_scipy(stats: ModuleType, medmost_errors: int, user_errors: int) -> None:
    assert criteria.mcnemar_p(medmost_errors, user_errors) == pytest.approx(
        stats.binom.cdf(medmost_errors, medmost_errors + user_errors, 0.5), rel=1e-9
    )


@given(st.integers(0, 100_000), st.integers(0, 50))
def test_evidence_matches_scipy_likelihood_ratio(stats: ModuleType, of: int, wrong: int) -> None:
    wrong = min(of, wrong)
    exact = stats.binom.logpmf(wrong, of, criteria.GOOD) - stats.binom.logpmf(wrong, of, criteria.BAD)
    assert criteria.log_evidence(of, wrong) == pytest.approx(exact, rel=1e-9, abs=1e-9)


def test_error_bound_is_accurate_for_many_errors(stats: ModuleType) -> None:
    exact = stats.beta.ppf(0.95, 2_001, 2_000)
    assert criteria.error_bound(4_000, 2_000, 0.05) == pytest.approx(exact, rel=1e-9)


@pytest.mark.parametrize(
    ("rate", "alpha", "errors", "total"),
    [(1e-3, 0.05, 0, 2995), (1e-3, 0.05, 1, 4742), (0.01, 0.05, 0, 299), (1e-4, 0.01, 0, 46_050)],
)
def test_sample_size_matches_reference_values(rate: float, alpha: float, errors: int, total: int) -> None:
    """The expected values are the exact minimum sample sizes."""
    assert criteria.sample_size(rate, alpha, errors) == total
    assert criteria.error_bound(total, errors, alpha) <= rate < criteria.error_bound(total - 1, errors, alpha)


def test_evidence_of_100_requires_5115_clean_cases() -> None:
    assert criteria.clean_needed(100) == 5115
    assert math.exp(criteria.log_evidence(5115, 0)) >= 100 > math.exp(criteria.log_evidence(5114, 0))
    assert 2550 < criteria.clean_needed(100, 1) - 5115 < 2565  # extra cases for each mismatch


def test_evidence_of_1_requires_no_cases() -> None:
    assert criteria.clean_needed(1.0) == 0


def test_daily_checks_stay_within_false_positive_rate() -> None:
    """Simulate 20,000 trials of 90 days, with 500 comparisons a day, at exactly the unacceptable error
    rate.
    """
    rng = np.random.default_rng(20261123)
    errors = rng.binomial(500, criteria.BAD, size=(20_000, 90)).cumsum(axis=1)
    needed = np.array([criteria.clean_needed(100, number) for number in range(int(errors.max()) + 1)])
    clean = 500 * np.arange(1, 91) - errors
    opened = (clean >= needed[errors]).any(axis=1).mean()
    assert 0 < opened <= 0.01


def test_cases_of_same_patient_reduce_effective_sample() -> None:
    assert criteria.effective_sample(1000, 1000, 0.2) == 1000
    assert criteria.effective_sample(1000, 100, 0.05) == pytest.approx(1000 / 1.45)  # ten in each group
    assert criteria.effective_sample(0, 0, 0.05) == criteria.effective_sample(5, 0, 0.05) == 0


def test_error_rate_is_unbounded_if_every_case_is_wrong() -> None:
    assert criteria.error_bound(3, 3, 0.05) == 1.0


def test_error_bound_for_many_errors_is_close_to_normal_approximation() -> None:
    assert criteria.error_bound(4_000, 2_000, 0.05) == pytest.approx(0.5 + 1.645 * 0.5 / 4_000**0.5, abs=1e-3)
