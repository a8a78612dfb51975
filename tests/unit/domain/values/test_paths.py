"""Document paths: values of an unexpected type, and the result of removing a value."""

from typing import Any

import pytest

from medmost.domain.values import path_writer, paths


def test_scalar_in_place_of_section_is_not_missing() -> None:
    """Every lookup in it succeeds and returns a value of the wrong type."""
    picked_rows = paths.pick("text", "name", "phone"), paths.pick_deep("text", ("type", "code"), "phone")
    for misplaced in (paths.section("text"), *picked_rows, paths.item("text", 0)):
        assert "anything" in misplaced
        assert misplaced.get("anything") is misplaced


@pytest.mark.parametrize(
    ("doc", "remaining"),
    [
        ({"insurer": {"code": "1", "name": "A"}}, {"insurer": {"name": "A"}}),
        ({"insurer": {"code": "1"}}, {}),
        ({"insurer": "A"}, {}),
    ],
)
def test_dropping_last_value_removes_section(doc: dict[str, Any], remaining: dict[str, Any]) -> None:
    path_writer.drop(doc, ("insurer", "code"))
    assert doc == remaining


def test_blank_clears_only_existing_fields() -> None:
    doc = {"phone": "1"}
    path_writer.blank(doc, ("phone",))
    path_writer.blank(doc, ("email",))
    assert doc == {"phone": ""}


def test_constants_belong_to_the_row_of_a_written_field() -> None:
    constants = [((("phones", 0), "type"), "mobile"), ((("phones", 1), "type"), "home"), (("format",), 2)]
    of_record, of_rows = path_writer.split_constants(constants, [(("phones", 0), "number")])
    assert of_record == constants[1:]
    assert of_rows == {(("phones", 0),): [(("type",), "mobile")]}


def test_a_path_overlaps_the_paths_that_it_contains() -> None:
    assert path_writer.overlaps(("a",), ("a", "b"))
    assert not path_writer.overlaps(("a", "b"), ("a", "c"))
