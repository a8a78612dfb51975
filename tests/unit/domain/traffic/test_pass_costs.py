"""The estimate that `medmost check` and the sizing script share."""

import pytest

from medmost.domain.traffic.pass_costs import PassCost, ReportShape, cost_of_reports, cost_of_standalone


@pytest.mark.parametrize(("per_minute", "seconds"), [(6000, 4), (60, 90)])
def test_latency_or_the_rate_limit_determines_the_estimate(per_minute, seconds):
    cost = PassCost(10, 0).plus(PassCost(0, 0, searches=80))
    assert cost.seconds(per_minute, 0.2, 8) == pytest.approx(seconds)


@pytest.mark.parametrize(("lists_values", "pages"), [(False, 2), (True, 20)])
def test_only_a_full_pass_lists_the_values(lists_values, pages):
    cost = cost_of_reports(100, 50, ReportShape(9), 50, lists_values=lists_values)
    assert (cost.requests, cost.searches) == (pages, 14 + 12)


def test_standalone_results_need_no_list():
    cost = cost_of_standalone(100, ReportShape(4))
    assert (cost.requests, cost.searches) == (0, 12 + 4)
