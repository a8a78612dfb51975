"""Tests for comparing the two entries of one record during double entry."""

import msgspec

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.record import Side
from medmost.domain.rollout.double_entry import (
    changed_fields,
    differing,
    direction_label,
    non_empty,
    organization,
    shared_fields,
    similarity,
    typo_distance,
    with_current_status,
)

KIND = Kind(
    name="thing",
    collection="things",
    title_ru="",
    title_en="",
    key=("name",),
    fields=(
        Field(name="name"),
        Field(name="phone"),
        Field(name="own", only=Side.EMIAS),
        Field(name="history", style=Style.GROW),
        Field(name="born", owner=Owner.PERSON),
    ),
)
ROW = {"id": "r1", "status_id": 2, "at": "2026-11-23T10:07:00"}


def test_field_of_only_one_side_is_never_compared() -> None:
    assert shared_fields(KIND) == ["name", "phone", "history", "born"]


def test_fields_empty_on_both_sides_are_ignored() -> None:
    assert non_empty(
        shared_fields(KIND), {"name": "a", "phone": ""}, {"phone": None, "history": []}, None
    ) == ["name"]


def test_entry_consists_of_the_changed_fields() -> None:
    now = {"name": "a", "phone": "2", "history": None}
    assert changed_fields(KIND, None, now) == shared_fields(KIND)
    assert changed_fields(KIND, {"name": "a", "phone": "1", "history": []}, now) == ["phone"]


def test_histories_with_the_same_rows_are_equal() -> None:
    # The other system assigns its own IDs, and times are compared to the minute.
    other = {"id": "17", "status_id": 2, "at": "2026-11-23T10:07:30"}
    assert differing(KIND, ["history"], {"history": [ROW]}, {"history": [other]}) == []
    assert differing(KIND, ["history"], {"history": [ROW]}, {"history": None}) == ["history"]


def test_histories_with_another_current_status_differ() -> None:
    granted = {"id": "r2", "status_id": 3, "at": ROW["at"]}
    assert differing(KIND, ["history"], {"history": [ROW, granted]}, {"history": [granted, ROW]}) == [
        "history"
    ]


def test_field_left_empty_is_a_difference() -> None:
    assert differing(KIND, ["name", "phone"], {"name": "a", "phone": "1"}, {"name": "b"}) == ["name", "phone"]


def test_similarity_is_the_share_of_equal_values() -> None:
    names = ["a", "b", "c", "d"]
    assert similarity({"a": 1, "b": 2, "c": 3}, {"a": 1, "b": 2, "c": 4, "d": 5}, names) == 2 / 3
    assert similarity({"a": 1}, {"b": 1}, names) == 0.0


def test_organization_is_read_from_the_record() -> None:
    assert organization({"clinic_oid": "1.2.643", "organization_oid": None}) == "1.2.643"
    assert organization({"name": "a"}) == organization(None) == ""


def test_typo_distance_accepts_only_small_key_differences() -> None:
    assert typo_distance(KIND, {"name": "7756"}, {"name": "7765"}) == 2  # two digits are transposed
    assert typo_distance(KIND, {"name": "7756"}, {"name": "1765"}) is None
    assert typo_distance(KIND, {"name": "7756"}, {"name": "77567"}) is None
    assert typo_distance(KIND, {"name": "7756"}, {"name": "7756"}) is None
    # A different birth date means a different person.
    assert typo_distance(KIND, {"name": "7756", "born": 1}, {"name": "7757", "born": 2}) is None
    assert typo_distance(KIND, {"name": "7756", "born": 1}, {"name": "7757", "born": None}) == 1


def test_trailing_zeros_do_not_change_an_amount() -> None:
    """The amounts 5 and 5.0 are equal. "<5" and «не обнаружено» (not detected) do not equal a number."""
    kind = msgspec.structs.replace(KIND, fields=(Field(name="value", amounts=("value",)), Field(name="code")))
    assert differing(kind, ["value"], {"value": "5.0"}, {"value": "5"}) == []
    assert differing(kind, ["value"], {"value": "<5"}, {"value": "5"}) == ["value"]
    assert differing(kind, ["value"], {"value": "не обнаружено"}, {"value": "0"}) == ["value"]
    assert differing(kind, ["code"], {"code": "5.0"}, {"code": "5"}) == ["code"]


def test_direction_is_described_in_words():
    assert direction_label("update e->g").en == "changed in EMIAS"
    assert direction_label("unknown").en == "unknown"


def test_entered_current_status_is_expected_if_the_rows_are_the_same() -> None:
    granted = {"id": "r2", "status_id": 3, "at": ROW["at"]}
    written = {"name": "A", "history": [granted, ROW]}
    entered = {"name": "a", "history": [ROW, granted]}
    assert with_current_status(KIND, written, entered) == written | {"history": [ROW, granted]}
    assert with_current_status(KIND, written, {"history": [ROW]}) == written
