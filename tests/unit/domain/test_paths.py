"""Places inside a document where something else stands than was expected,
and what is left when a value goes.
"""

from __future__ import annotations

from typing import Any

import pytest

from medmost.domain.values import path_writer, paths


def test_a_value_in_place_of_a_section_is_no_missing_one() -> None:
    """Whatever is asked of it is there, and of a wrong type."""
    picked_rows = paths.pick("text", "name", "phone"), paths.pick_deep("text", ("type", "code"), "phone")
    for misplaced in (paths.section("text"), *picked_rows, paths.item("text", 0)):
        assert "anything" in misplaced
        assert misplaced.get("anything") is misplaced


@pytest.mark.parametrize(
    ("doc", "left"),
    [
        ({"insurer": {"code": "1", "name": "A"}}, {"insurer": {"name": "A"}}),
        ({"insurer": {"code": "1"}}, {}),
        ({"insurer": "A"}, {}),
    ],
)
def test_a_dropped_value_takes_an_empty_section_along(doc: dict[str, Any], left: dict[str, Any]) -> None:
    path_writer.drop(doc, ("insurer", "code"))
    assert doc == left


def test_a_form_empties_only_what_is_there() -> None:
    doc = {"phone": "1"}
    path_writer.blank(doc, ("phone",))
    path_writer.blank(doc, ("email",))
    assert doc == {"phone": ""}
