"""Which successes excuse a failing write."""

import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.states import SendResult
from medmost.features.daily_work.status.collect import stalled_routes
from medmost.store import settings
from medmost.store.history import streaks
from medmost.sync.outbound.route_progress import record_outcomes
from medmost.sync.outbound.send import Outcome
from medmost.systems.error_mapping import ServiceUnavailable
from medmost.translation import verbatim
from support.engine.requests import put_request
from support.memory.app import ManualClock, mappings
from support.memory.database import empty_database

STATUS_500 = Transient("MM-SYS-DOWN", verbatim("500"))
STATUS_503 = ServiceUnavailable("MM-SYS-DOWN", verbatim("503"))
STATUS_429 = Transient("MM-SYS-LIMIT", verbatim("429"))


@pytest.fixture
def tx():
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.deserialize(empty_database())
        yield connection


def write(description, pair=99, error=None, side=Side.GOSUSLUGI):
    op, kind = description.split()
    request = replace(put_request(pair, kind), side=side)
    request = replace(request, retracts=True) if op == "retract" else replace(request, op=op)
    return Outcome(request=request, result=SendResult.WAIT if error else SendResult.OK, error=error)


def failing_after(tx, *outcomes):
    """Record a batch of results, and return the pairs that count toward an incident."""
    context = SimpleNamespace(
        clock=ManualClock(), mappings=mappings(), declared_kind=lambda name: mappings()[name].kind
    )
    record_outcomes(tx, context, outcomes, streaks.load(tx))
    return [pair for streak in streaks.load(tx).values() for pair in streak.pairs]


@pytest.mark.parametrize(
    ("count", "failure", "error", "success", "is_excused"),
    [
        (2, "put policy", STATUS_500, "create result", True),
        (1, "put policy", STATUS_503, "create result", False),
        (3, "put result", STATUS_500, "create result", False),
        (3, "delete result", STATUS_500, "put result", False),
        (4, "put result", STATUS_500, "put result", True),
        (4, "put result", STATUS_429, "create slot", True),
        (1, "delete slot", STATUS_500, "create result", True),
        (1, "delete result", STATUS_500, "create result", True),
        (1, "delete result", STATUS_500, "delete slot", False),
        (1, "delete policy", STATUS_500, "create result", False),
        (1, "retract result", STATUS_500, "put slot", False),
        (1, "retract result", STATUS_429, "put slot", False),
    ],
)
def test_success_excuses_failures(tx, count, failure, error, success, is_excused):
    pairs = failing_after(tx, *(write(failure, pair, error) for pair in range(count)))
    assert len(pairs) == count
    assert failing_after(tx, write(success)) == ([] if is_excused else pairs)


@pytest.mark.parametrize("side", list(Side))
@pytest.mark.parametrize("op", ["create", "put"])
def test_only_another_visit_excuses_a_failing_visit(tx, side, op):
    failing_after(tx, write(f"{op} visit", 1, STATUS_500, side))
    assert failing_after(tx, write("put policy", side=side)) == [1]
    assert failing_after(tx, write("delete visit", side=side)) == []


@pytest.mark.parametrize(("error", "failing"), [(STATUS_500, []), (STATUS_503, [1])])
def test_open_breaker_does_not_change_whether_a_record_can_be_the_cause(tx, error, failing):
    failing_after(tx, write("put result", 1, error))
    failing_after(tx, write("put result", 1, Transient("MM-SYS-BREAKER", verbatim("open"))))
    assert failing_after(tx, write("create slot")) == failing


def test_third_bad_record_counts_even_in_the_batch_of_a_success(tx):
    failing_after(tx, write("put result", 1, STATUS_500))
    assert failing_after(tx, write("put result", 2, STATUS_500), write("create result")) == []
    assert failing_after(tx, write("put result", 3, STATUS_500), write("create result")) == [3]


def test_only_bad_records_since_the_last_good_correction_add_up(tx):
    for pair in range(3):
        failing_after(tx, write("put result", pair, STATUS_500))
        assert failing_after(tx, write("create result")) == []
        failing_after(tx, write("put result"))
    for pair, failing in ((3, []), (4, []), (5, [5])):
        assert failing_after(tx, write("put result", pair, STATUS_500), write("create result")) == failing


def test_excused_correction_counts_again_as_a_retraction(tx):
    failing_after(tx, write("put result", 1, STATUS_500))
    assert failing_after(tx, write("create slot")) == []
    assert failing_after(tx, write("retract result", 1, STATUS_500)) == [1]


def test_isolated_record_leaves_the_streak_of_its_earlier_operation(tx):
    failing_after(tx, write("put result", 1, STATUS_503))
    failing_after(tx, write("delete result", 1, STATUS_500), write("delete result"))
    assert failing_after(tx, write("delete result", 1, STATUS_500)) == []


@pytest.mark.parametrize("op", ["create", "put", "delete"])
def test_any_operation_ends_a_streak_of_release_0_9_0(tx, op):
    stored = (
        '{"route":{"name":"writes","system":"gosuslugi","kind":"result","address":"","is_confirmation":false},'
        '"failures":3,"code":"MM-SYS-DOWN","pairs":[1,2,3],'
        '"cause":{"name":"writes","system":"gosuslugi","code":"MM-SYS-DOWN"}}'
    )
    settings.set_setting(tx, "route.writes.gosuslugi.result..0", stored)
    assert failing_after(tx, write(f"{op} slot")) == [1, 2, 3]
    assert failing_after(tx, write(f"{op} result")) == streaks.stalled(tx) == []


def test_status_lists_each_data_type_once(tx):
    failures = ("create result", "put result", "put visit")
    failing_after(tx, *(write(failure, pair, STATUS_503) for pair, failure in enumerate(failures)))
    for streak in streaks.load(tx).values():
        streaks.update(tx, streak, lambda current: current.stalled([]))
    assert [entry.kind for entry in stalled_routes(tx)] == ["result", "visit"]
