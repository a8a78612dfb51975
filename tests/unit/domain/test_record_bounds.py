"""The pure rules for oversized records, the history horizon and pair IDs."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from medmost.domain import placeholders
from medmost.domain.horizon import DAY_SECONDS, Horizon, end_of_life
from medmost.domain.kinds import Kind
from medmost.domain.limits import MAX_DEPTH, MAX_RECORD_BYTES, MB, InputLimit, is_too_deep
from medmost.domain.placeholders import HELD
from medmost.domain.record import Observation, Side
from medmost.domain.values.pair_ids import format_pair_id, parse_pair_id
from medmost.translation import EMPTY

KIND = Kind(name="visit", collection="visits", title_ru="", title_en="", key=(), fields=())
MARCH_15 = datetime(2030, 3, 15, tzinfo=UTC).timestamp()


def nested(depth: int) -> dict:
    value: dict = {}
    for _ in range(depth - 1):
        value = {"a": value}
    return value


@pytest.mark.parametrize(
    ("member", "reason", "code"),
    [
        (lambda: "x" * MAX_RECORD_BYTES, "too_large", "MM-RECORD-SIZE, "),
        (lambda: {HELD: ["too_large", 1]}, "too_large", "MM-RECORD-SIZE"),
        (lambda: nested(MAX_DEPTH), "too_deep", "MM-RECORD-DEPTH"),
        (lambda: nested(200_000), "too_deep", "MM-RECORD-DEPTH"),
        (object, "malformed", "MM-RECORD-JSON"),
    ],
)
def test_placeholder_retains_only_the_usable_members(member, reason: str, code: str) -> None:
    doc = placeholders.within_limits({"id": "1", "extra": member()})
    assert (doc.keys(), doc["id"]) == ({"id", HELD}, "1")
    problem = placeholders.problem_of(doc[HELD])
    assert problem.reason == reason
    assert problem.value_class.startswith(code)
    assert placeholders.within_limits(doc) is doc


def test_record_within_the_limits_is_unchanged() -> None:
    doc = {"deep": nested(MAX_DEPTH - 1), "wide": [[] for _ in range(MAX_DEPTH)]}
    assert placeholders.within_limits(doc) is doc
    assert not is_too_deep("text")


@pytest.mark.parametrize(("doc", "members"), [({"id": "1"}, [{"id", HELD}, {HELD}]), (None, [{HELD}])])
def test_failed_record_is_tried_with_fewer_members(doc, members) -> None:
    forms = placeholders.failed_forms(Observation(side=Side.EMIAS, kind="visit", ref="1", version=1, doc=doc))
    assert [set(form.doc) for form in forms] == members
    assert placeholders.problem_of(forms[0].doc[HELD]).value_class == placeholders.RECORD_FAILED


@pytest.mark.parametrize(
    ("value", "unit", "expected"),
    [(3 * MB // 2, "bytes", ("1.5 MB", "1,5 МБ")), (10_000, "count", ("10,000", "10\u00a0000"))],
)
def test_limit_is_formatted_for_each_language(value: int, unit, expected) -> None:
    limit = InputLimit(value=value, unit=unit, subject=EMPTY, effect=EMPTY)
    assert (limit.amount("en"), limit.amount("ru")) == expected


def test_horizon_counts_from_the_latest_date() -> None:
    horizon = Horizon(10, ("starts_at", "ends_at"), (("history", "at"),))
    record = {"starts_at": "2030-03-01", "ends_at": "soon", "history": [{"at": "2030-03-15T12:00:00+03:00"}]}
    ends_at = end_of_life(KIND, horizon, record)
    assert ends_at == MARCH_15 + 11 * DAY_SECONDS
    assert horizon.first_day(ends_at - 1) == horizon.day_of(record) == horizon.first_day(ends_at) - 1
    assert end_of_life(KIND, horizon, {}) is None
    assert end_of_life(KIND, None, record) is None
    assert end_of_life(replace(KIND, expires="starts_at"), horizon, {"starts_at": "2030-03-15"}) == MARCH_15


@pytest.mark.parametrize(
    ("text", "expected"), [(format_pair_id(17), 17), (" 17 ", 17), ("р-17", 17), ("№ 17", 17), ("P-", None)]
)
def test_pair_id_is_accepted_with_or_without_a_prefix(text: str, expected) -> None:
    assert parse_pair_id(text) == expected


def test_unreadable_record_has_its_own_error() -> None:
    doc = placeholders.unreadable_record(Side.EMIAS, "result", "7").doc
    assert placeholders.is_unreadable(doc)
    assert placeholders.problem_of(doc[HELD]).value_class == "MM-RECORD-READ"
