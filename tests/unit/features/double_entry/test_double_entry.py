"""What counts as a difference between two entries of one record."""

from __future__ import annotations

import msgspec

from medmost.domain.double_entry import (
    changed_fields,
    differing,
    non_empty,
    organization,
    shared_fields,
    similarity,
    typo_distance,
)
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.record import Side

KIND = Kind(
    name="thing", collection="things", title_ru="", title_en="", key=("name",),
    fields=(Field(name="name"), Field(name="phone"), Field(name="own", only=Side.EMIAS),
            Field(name="history", style=Style.GROW), Field(name="born", owner=Owner.PERSON)),
)  # fmt: skip
ROW = {"id": "r1", "status_id": 2, "at": "2026-11-23T10:07:00"}


def test_a_field_of_one_side_is_never_compared() -> None:
    assert shared_fields(KIND) == ["name", "phone", "history", "born"]


def test_nothing_against_nothing_proves_nothing() -> None:
    assert non_empty(
        shared_fields(KIND), {"name": "a", "phone": ""}, {"phone": None, "history": []}, None
    ) == ["name"]


def test_an_entry_is_what_has_changed() -> None:
    now = {"name": "a", "phone": "2", "history": None}
    assert changed_fields(KIND, None, now) == shared_fields(KIND)
    assert changed_fields(KIND, {"name": "a", "phone": "1", "history": []}, now) == ["phone"]


def test_histories_with_the_same_rows_are_equal() -> None:
    # numbered by the other system, to the minute
    other = {"id": "17", "status_id": 2, "at": "2026-11-23T10:07:30"}
    assert differing(KIND, ["history"], {"history": [ROW]}, {"history": [other]}) == []
    assert differing(KIND, ["history"], {"history": [ROW]}, {"history": None}) == ["history"]


def test_left_empty_is_a_difference() -> None:
    assert differing(KIND, ["name", "phone"], {"name": "a", "phone": "1"}, {"name": "b"}) == ["name", "phone"]


def test_alike_are_records_that_share_most_values() -> None:
    names = ["a", "b", "c", "d"]
    assert similarity({"a": 1, "b": 2, "c": 3}, {"a": 1, "b": 2, "c": 4, "d": 5}, names) == 2 / 3
    assert similarity({"a": 1}, {"b": 1}, names) == 0.0


def test_a_record_names_its_organization() -> None:
    assert organization({"clinic_oid": "1.2.643", "organization_oid": None}) == "1.2.643"
    assert organization({"name": "a"}) == organization(None) == ""


def test_a_key_is_mistyped_by_little() -> None:
    assert typo_distance(KIND, {"name": "7756"}, {"name": "7765"}) == 2  # two digits changed places
    assert typo_distance(KIND, {"name": "7756"}, {"name": "1765"}) is None
    assert typo_distance(KIND, {"name": "7756"}, {"name": "77567"}) is None
    assert typo_distance(KIND, {"name": "7756"}, {"name": "7756"}) is None
    # somebody else
    assert typo_distance(KIND, {"name": "7756", "born": 1}, {"name": "7757", "born": 2}) is None
    assert typo_distance(KIND, {"name": "7756", "born": 1}, {"name": "7757", "born": None}) == 1


def test_a_number_is_the_same_with_and_without_zeros() -> None:
    """A citizen reads 5, 5.0 and 5,0 as one amount; «<5» and «не обнаружено» are others."""
    kind = msgspec.structs.replace(KIND, fields=(Field(name="value", amounts=("value",)), Field(name="code")))
    assert differing(kind, ["value"], {"value": "5.0"}, {"value": "5"}) == []
    assert differing(kind, ["value"], {"value": "<5"}, {"value": "5"}) == ["value"]
    assert differing(kind, ["value"], {"value": "не обнаружено"}, {"value": "0"}) == ["value"]
    assert differing(kind, ["code"], {"code": "5.0"}, {"code": "5"}) == ["code"]
