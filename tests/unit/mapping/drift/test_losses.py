"""Tests for detecting the values that a record has lost and the paths to which they have moved."""

import copy
from collections.abc import Callable
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.mapping import load_mappings
from medmost.mapping.drift.lost_values import losses, lost_member
from medmost.mapping.drift.profile import typed_paths

MAPPINGS = load_mappings()


def lost(
    kind: str, side: Side, change: Callable[[Doc], Any], *, known_paths: bool = False
) -> list[tuple[Any, ...]]:
    """Change the kind's sample and return (field, path, new path, cleared) for each loss."""
    mapping = MAPPINGS[kind]
    assert mapping.rule.sample is not None
    previous = mapping.rule.sample.wire_value(side)
    doc = copy.deepcopy(previous)
    change(doc)
    unknown = frozenset(typed_paths(doc)) - frozenset(typed_paths(previous))
    detected = losses(
        mapping.rule,
        side,
        mapping.read(side, previous).fields,
        current=mapping.read(side, doc).fields,
        previous_doc=previous,
        doc=doc,
        unknown=() if known_paths else unknown,
        recent=unknown,
    )
    return [(loss.field.name, loss.at, loss.to, loss.emptied) for loss in detected]


def rename(old: str, new: str, value: Any = None) -> Callable[[Doc], None]:
    def change(doc: Doc) -> None:
        doc[new] = doc.pop(old)
        if value is not None:
            doc[new] = value

    return change


def in_rows(at: str, change: Callable[[Doc], Any]) -> Callable[[Doc], None]:
    return lambda doc: [change(row) for row in doc[at]] and None


@pytest.mark.parametrize("known_paths", [False, True])
@pytest.mark.parametrize(
    ("kind", "side", "change", "expected"),
    [
        ("policy", Side.EMIAS, rename("validTo", "validUntil"), ("valid_to", "validTo", "validUntil")),
        (
            "policy",
            Side.EMIAS,
            rename("validTo", "validUntil", "2031-01-01"),
            ("valid_to", "validTo", "validUntil"),
        ),
        ("policy", Side.EMIAS, rename("validTo", "end", "31.12.2030"), ("valid_to", "validTo", "end")),
        ("policy", Side.EMIAS, rename("email", "contact"), ("email", "email", "contact")),
        (
            "policy",
            Side.GOSUSLUGI,
            rename("Электронная почта", "Почта"),
            ("email", "Электронная почта", "Почта"),
        ),
        (
            "policy",
            Side.EMIAS,
            lambda doc: doc.update(period={"end": doc.pop("validTo")}),
            ("valid_to", "validTo", "period.end"),
        ),
        (
            "policy",
            Side.EMIAS,
            lambda doc: doc["insurer"].update(title=doc["insurer"].pop("name")),
            ("insurer_name", "insurer.name", "insurer.title"),
        ),
        (
            "policy",
            Side.EMIAS,
            rename("validTo", "expiryDate", 1924905600),
            ("valid_to", "validTo", "expiryDate"),
        ),
        (
            "policy",
            Side.EMIAS,
            lambda doc: doc.update(emails=["b@example.ru", doc.pop("email")]),
            ("email", "email", "emails[]"),
        ),
        (
            "policy",
            Side.EMIAS,
            lambda doc: doc.update(contacts=[{"value": "1"}, {"type": "mobile", "value": doc.pop("phone")}]),
            ("phone", "phone", "contacts[].value"),
        ),
        (
            "result",
            Side.EMIAS,
            in_rows("observations", rename("unit", "units")),
            ("observations", "observations[].unit", "observations[].units"),
        ),
        (
            "result",
            Side.EMIAS,
            rename("observations", "measurements"),
            ("observations", "observations", "measurements"),
        ),
    ],
)
def test_value_is_found_under_new_name(
    kind: str, side: Side, change: Callable[[Doc], Any], expected: tuple[str, str, str], known_paths: bool
) -> None:
    assert lost(kind, side, change, known_paths=known_paths) == [(*expected, False)]


@pytest.mark.parametrize(
    ("change", "emptied"),
    [
        (lambda doc: doc.update(validTo=None), True),
        (lambda doc: doc.update(validTo=""), True),
        (lambda doc: doc.update(validTo=" "), True),
        (lambda doc: doc.pop("validTo"), False),
        (lambda doc: (doc.pop("validTo"), doc.update(note="left")), False),
    ],
)
def test_cleared_and_omitted_values_are_distinguished(change: Callable[[Doc], Any], emptied: bool) -> None:
    assert lost("policy", Side.EMIAS, change) == [("valid_to", "validTo", "", emptied)]


def test_cleared_section_loses_all_its_fields() -> None:
    detected = lost("policy", Side.EMIAS, lambda doc: doc.update(insurer=None))
    assert detected == [
        ("insurer_code", "insurer.code", "", True),
        ("insurer_name", "insurer.name", "", True),
    ]


def test_known_path_must_match_by_value_or_name() -> None:
    """A user clears one date and enters a different one at an unmapped path."""
    change = rename("validTo", "nextVisit", "2027-02-03")
    assert lost("policy", Side.EMIAS, change, known_paths=True) == [("valid_to", "validTo", "", False)]


@pytest.mark.parametrize(
    ("change", "to"),
    [
        (rename("validTo", "validUntil"), "validUntil"),
        (rename("validTo", "validUntil", "2031-01-01"), ""),
        (rename("validTo", "end"), ""),
        (lambda doc: doc.update(validFrom=doc.pop("validTo")), ""),  # a mapped path, so a user's edit
    ],
)
def test_path_seen_in_other_records_must_match_by_value_and_name(
    change: Callable[[Doc], Any], to: str
) -> None:
    mapping = MAPPINGS["policy"]
    assert mapping.rule.sample is not None
    previous = mapping.rule.sample.wire_value(Side.EMIAS)
    previous.pop("validFrom", None)
    doc = copy.deepcopy(previous)
    change(doc)
    known, current = (mapping.read(Side.EMIAS, version).fields for version in (previous, doc))
    (loss,) = losses(
        mapping.rule,
        Side.EMIAS,
        known,
        current=current,
        previous_doc=previous,
        doc=doc,
        unknown=(),
        recent=(),
    )
    assert (loss.field.name, loss.to) == ("valid_to", to)


def test_rename_is_detected_if_old_path_remains_empty() -> None:
    detected = lost("policy", Side.EMIAS, lambda doc: doc.update(validUntil=doc["validTo"], validTo=None))
    assert detected == [("valid_to", "validTo", "validUntil", False)]


@pytest.mark.parametrize(
    ("known", "remote_value", "member"),
    [
        (None, None, None),
        ("", None, None),
        ([], None, None),
        ("a", "b", None),
        (0, None, ""),
        (False, None, ""),
        ("a", None, ""),
        ([{"a": 1}], [], ""),
        ([{"a": 1}], [{"a": 2}], None),
        ([{"a": 1, "b": 2}], [{"a": 1}], "b"),
        ([{"a": 1}, {"a": None}], [{"a": None}, {"a": 3}], None),
    ],
)
def test_lost_member_identifies_missing_part(known: Any, remote_value: Any, member: str | None) -> None:
    assert lost_member(known, remote_value) == member
