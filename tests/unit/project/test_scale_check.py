"""The rules of `make scale`, and the completeness of its table of operations."""

import msgspec
import pytest
from benchmarks.scale import limits, operations, verdict
from benchmarks.scale.verdict import Measurement, Statement

from medmost.dispatch import REQUESTS

pytestmark = pytest.mark.slow


def costing(buffers: int, name: str = "page /", text: str = "SELECT 1") -> dict[str, Measurement]:
    return {name: Measurement({hash(text): Statement(buffers, text)})}


@pytest.mark.parametrize(
    ("before", "after", "fails"),
    [(5_000, 15_001, True), (100, 15_000, False), (20_000, 60_000, False), (20_000, 60_001, True)],
)
def test_a_statement_fails_if_it_is_expensive_and_has_grown(before: int, after: int, fails: bool) -> None:
    assert bool(verdict.failures(costing(before), costing(after))) is fails


def test_an_expensive_statement_fails_if_only_the_large_state_runs_it() -> None:
    assert verdict.failures(costing(50_000, text="SELECT 2"), costing(50_000)) == [
        "page /: buffers grow from 0 to 50,000: SELECT 1"
    ]


def test_an_exemption_covers_only_its_statement_in_its_case() -> None:
    def fails(name: str, text: str) -> bool:
        results = {name: Measurement(locked={text: 1_000})}
        return bool(verdict.failures(results, results))

    assert not fails("operation key.rotate", "UPDATE pair SET key_index = ?")
    assert fails("operation key.rotate", "DELETE FROM pair")
    assert fails("operation sync", "UPDATE pair SET key_index = ?")


def test_a_case_that_fails_to_run_on_either_state_fails_the_check() -> None:
    broken = {"page /": Measurement(error="status 500")}
    expected = ["page /: failed to run: status 500"]
    assert verdict.failures(broken, costing(1)) == verdict.failures(costing(1), broken) == expected


@pytest.mark.parametrize(("name", "limit"), [("page /", 100), ("procedure purge of 1,000 slots", 50)])
def test_the_statements_under_the_global_lock_are_limited(name: str, limit: int) -> None:
    allowed = {name: Measurement(locked={"DELETE": limit})}
    assert not verdict.failures(allowed, allowed)
    assert verdict.failures(allowed, {name: Measurement(locked={"DELETE": limit, "UPDATE": 1})})


def test_a_target_fails_without_any_growth() -> None:
    results = costing(6_001, "query count_at_side")
    assert verdict.failures(results, results) == [
        "a count, buffers per statement: 6,001 in query count_at_side, but the target is 6,000"
    ]


def test_the_slowest_statement_is_chosen_by_time() -> None:
    results = costing(9_000) | {"job": Measurement({2: Statement(10, "SELECT 2", 70.0)})}
    assert verdict.slowest(results) == "70 ms and 10 buffers in job: SELECT 2"


def test_every_operation_has_a_case_with_its_required_arguments() -> None:
    calls = list(operations.calls())
    assert {call.operation for call in calls} == REQUESTS.keys()
    assert len({call.title for call in calls}) == len(calls)
    for call in calls:
        if f"operation {call.title}" not in limits.NOT_RUN:
            fields = msgspec.structs.fields(call.request)
            required = {field.encode_name for field in fields if field.required}
            assert required <= call.arguments.keys() <= {field.encode_name for field in fields}, call.title
