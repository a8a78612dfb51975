"""Property tests for every field: writes read back, rewriting changes nothing, and reads never raise."""

import copy
import json
from datetime import date, datetime
from functools import cache
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Side
from medmost.domain.requests import history
from medmost.domain.values import normalize
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.dates import read_instant_iso, read_time_iso
from medmost.mapping.language import FieldRule, RowField
from support.unmarked import read_unmarked

pytestmark = pytest.mark.slow

MAPPINGS = load_mappings()
KIND_SIDES = [(kind, side) for kind in MAPPINGS for side in BOTH]
few_examples = settings(deadline=None, max_examples=15, suppress_health_check=[HealthCheck.too_slow])

letters = st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=12)
digits = st.text("0123456789", min_size=16, max_size=16)
dates = st.dates(date(1800, 1, 1)).map(date.isoformat)
moments = st.datetimes(
    datetime(1931, 1, 1),  # noqa: DTZ001  # a wall time, as systems show it
    datetime(9990, 1, 1),  # noqa: DTZ001  # the same
).map(datetime.isoformat)


def make_snils(number: int) -> str:
    body = f"{number:09d}"
    return next(snils for check in range(101) if normalize.snils_check(snils := f"{body}{check:02d}"))


CANON: dict[str, st.SearchStrategy[Any]] = {
    "text": letters.map(normalize.text),
    "name": letters.map(normalize.name).filter(
        lambda name: "**" not in (name or "")
    ),  # masked names are invalid
    "policy": digits | st.sampled_from(["012345678", "АА123456"]),
    "snils": st.integers(1, 999_999_999).map(make_snils),
    "phone": st.integers(10**9, 10**10 - 1).map(lambda number: f"+7{number}"),
    "email": st.sampled_from(["a@b.ru", "alena.v@mail.example.ru"]),
    "inn": st.sampled_from(["7707083893", "500100732259"]),
    "ogrn": st.sampled_from(["1027700132195", "304500116000157"]),
    "kpp": st.sampled_from(["773601001", "7736AB001"]),
    "oid": st.lists(st.integers(0, 10**9), min_size=2, max_size=9).map(
        lambda parts: ".".join(["1", *map(str, parts)])
    ),
    "date": dates,
    "time": moments.map(lambda at: read_time_iso(at[:16])),
    "instant": moments.map(lambda at: read_instant_iso(at[:19])),
    "moment": moments.map(lambda at: read_time_iso(at[:16])) | dates,
    "whole": st.integers(-(10**15) + 1, 10**15 - 1),
    "decimal": st.decimals(-(10**6), 10**6, places=4).map(
        lambda number: "0" if not number else f"{number:f}".rstrip("0").rstrip(".")
    ),
    "boolean": st.booleans(),
}


def canonical(field: RowField) -> st.SearchStrategy[Any]:
    """Return a strategy for the field's canonical values, including None if it is optional."""
    if isinstance(field, FieldRule) and field.rows:
        row = st.fixed_dictionaries({inner.name: canonical(inner) for inner in field.rows})
        return st.lists(row.map(dict), max_size=3)
    lens = lens_of(field, Side.EMIAS) or lens_of(field, Side.GOSUSLUGI)
    assert lens is not None
    drawn = st.sampled_from(sorted(field.codes)) if field.codes else CANON[lens.canon]
    non_null = drawn.filter(lambda value: value is not None)
    return non_null if field.required else st.none() | non_null


def writable(mapping: KindMapping, side: Side) -> list[FieldRule]:
    """Return the writable fields, except append-only lists (see test_mapping_history.py)."""
    return [
        field
        for field in mapping.rule.fields
        if (location := field.location(side)) is not None
        and location.writes
        and field.style is not Style.GROW
    ]


@cache
def records(kind: str, side: Side) -> st.SearchStrategy[dict[str, Any]]:
    return st.fixed_dictionaries({field.name: canonical(field) for field in writable(MAPPINGS[kind], side)})


@pytest.mark.parametrize(("kind", "side"), KIND_SIDES)
@few_examples
@given(data=st.data())
def test_written_value_reads_back(kind: str, side: Side, data: st.DataObject) -> None:
    mapping = MAPPINGS[kind]
    onto = mapping.write(side, data.draw(records(kind, side)), {"ownField": {"kept": [1]}})
    before = read_unmarked(mapping, side, onto).fields
    original = copy.deepcopy(onto)
    for name, value in data.draw(records(kind, side)).items():
        after = mapping.write(side, {name: value}, onto)
        assert read_unmarked(mapping, side, after).fields == {**before, name: value}
        assert after["ownField"] == {"kept": [1]}
    assert onto == original


@pytest.mark.parametrize(("kind", "side"), KIND_SIDES)
@few_examples
@given(data=st.data())
def test_writing_read_values_changes_nothing(kind: str, side: Side, data: st.DataObject) -> None:
    mapping = MAPPINGS[kind]
    doc = mapping.write(side, data.draw(records(kind, side)), {"ownField": 1})
    assert mapping.write(side, read_unmarked(mapping, side, doc).fields, doc) == doc


rows = st.fixed_dictionaries(
    {
        "id": st.integers(1, 99).map(str),
        "origin": st.none(),
        "status_id": st.sampled_from([0, 17, 21, 2, 3]),
        "at": st.integers(10, 59).map(lambda minute: f"2026-11-23T10:{minute}:07+03:00"),
        "title": st.none() | st.just("Принято"),
        "comment": st.none(),
        "sender": st.none(),
        "final": st.booleans(),
    }
)


@pytest.mark.parametrize("side", BOTH)
@few_examples
@given(first=st.lists(rows, max_size=4), second=st.lists(rows, max_size=4))
def test_history_gains_missing_rows(side: Side, first: list[Any], second: list[Any]) -> None:
    mapping = MAPPINGS["request"]
    doc = mapping.write(side, {"history": first}, None)
    stored_rows = mapping.read(side, doc).fields["history"]
    assert history.in_sync(stored_rows, first)
    extended = mapping.write(side, {"history": second}, doc)
    after = mapping.read(side, extended).fields["history"]
    assert not history.missing_rows(after, second)
    assert not history.missing_rows(after, first)
    assert mapping.write(side, {"history": after}, extended) == extended


anything = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(st.characters(), max_size=20)
    | st.sampled_from(["31.02.2026", "2026-02-31", "2026-11-23T25:00:00+03:00", "Да", "9" * 400]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.parametrize(("kind", "side"), KIND_SIDES)
@few_examples
@given(data=st.data())
def test_reading_arbitrary_input_never_raises(kind: str, side: Side, data: st.DataObject) -> None:
    mapping = MAPPINGS[kind]
    keys = {location.at.split(".")[0] for field in mapping.rule.fields if (location := field.location(side))}
    doc = {key: data.draw(anything) for key in keys}
    if kind == "request" and side is Side.GOSUSLUGI and data.draw(st.booleans()):
        order_keys = ("id", "eserviceId", "orderDate", "orderAttributes", "orderAttachmentFiles", "statuses")
        doc["order"] = {key: data.draw(anything) for key in order_keys}
    reading = mapping.read(side, doc)
    assert set(reading.fields) == {field.name for field in mapping.kind.fields}
    fields = {name: value for name, value in reading.fields.items() if value is not None}
    mapping.write(side.other, fields, None)
    round_trip = mapping.read(side, mapping.write(side, fields, doc))
    assert {name: round_trip.fields[name] for name in fields} == fields or reading.problems


@pytest.mark.parametrize(("kind", "side"), KIND_SIDES)
@pytest.mark.parametrize("doc", [None, [], "text", 5, True])
def test_non_object_document_is_type_problem(kind: str, side: Side, doc: Any) -> None:
    assert [problem.reason for problem in MAPPINGS[kind].read(side, doc).problems] == ["type"]


def test_deep_nesting_is_reported_as_problem() -> None:
    deep: Any = json.loads("[" * 900 + "]" * 900)
    doc = {"policyNumber": deep, "insurer": deep, "own": deep}
    reading = MAPPINGS["policy"].read(Side.EMIAS, doc)
    assert {problem.field for problem in reading.errors} >= {"policy_number", "insurer_code"}
    assert MAPPINGS["policy"].write(Side.EMIAS, {"insurer_code": "1"}, doc)["own"] is deep


@pytest.mark.parametrize(("kind", "side"), KIND_SIDES)
def test_every_field_reports_wrong_type_without_value(kind: str, side: Side) -> None:
    mapping = MAPPINGS[kind]
    secret = "Тайна-7756410834123459"
    for field in mapping.rule.fields:
        location = field.location(side)
        if location is None or "[" in location.at:
            continue
        doc: Any = [secret]
        for key in reversed(location.at.split(".")):
            doc = {key: doc}
        reported = [problem for problem in mapping.read(side, doc).errors if problem.reason != "missing"]
        assert [problem.field.split("[")[0] for problem in reported] == [field.name]
        assert reported[0].reason == "type"
        assert secret not in str(reported)
