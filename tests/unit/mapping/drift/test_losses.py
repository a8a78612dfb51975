"""What one record has lost since it was seen last, and where its value stands now."""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.mapping import load_mappings
from medmost.mapping.drift.lost_values import losses, lost_member
from medmost.mapping.drift.profile import places

MAPPINGS = load_mappings()


def lost(
    kind: str, side: Side, change: Callable[[Doc], Any], *, known_places: bool = False
) -> list[tuple[Any, ...]]:
    """Field, place, new place and whether it was emptied, of the kind's sample after a change."""
    mapping = MAPPINGS[kind]
    assert mapping.rule.sample is not None
    former = mapping.rule.sample.shown(side)
    doc = copy.deepcopy(former)
    change(doc)
    unknown = frozenset(places(doc)) - frozenset(places(former))
    found = losses(
        mapping.rule, side, mapping.read(side, former).fields, mapping.read(side, doc).fields, former, doc,
        () if known_places else unknown, unknown,
    )  # fmt: skip
    return [(one.field.name, one.at, one.to, one.emptied) for one in found]


def rename(old: str, new: str, value: Any = None) -> Callable[[Doc], None]:
    def change(doc: Doc) -> None:
        doc[new] = doc.pop(old)
        if value is not None:
            doc[new] = value

    return change


def in_rows(at: str, change: Callable[[Doc], Any]) -> Callable[[Doc], None]:
    return lambda doc: [change(row) for row in doc[at]] and None


@pytest.mark.parametrize("known_places", [False, True])
@pytest.mark.parametrize(
    ("kind", "side", "change", "expected"),
    [
        ("policy", Side.EMIAS, rename("validTo", "validUntil"), ("valid_to", "validTo", "validUntil")),
        ("policy", Side.EMIAS, rename("validTo", "validUntil", "2031-01-01"), ("valid_to", "validTo",
        "validUntil")),
        ("policy", Side.EMIAS, rename("validTo", "end", "31.12.2030"), ("valid_to", "validTo", "end")),
        ("policy", Side.EMIAS, rename("email", "contact"), ("email", "email", "contact")),
        ("policy", Side.GOSUSLUGI, rename("Электронная почта", "Почта"), ("email", "Электронная почта",
        "Почта")),
        ("policy", Side.EMIAS, lambda doc: doc.update(period={"end": doc.pop("validTo")}),
         ("valid_to", "validTo", "period.end")),
        ("policy", Side.EMIAS, lambda doc: doc["insurer"].update(title=doc["insurer"].pop("name")),
         ("insurer_name", "insurer.name", "insurer.title")),
        ("policy", Side.EMIAS, rename("validTo", "expiryDate", 1924905600),
         ("valid_to", "validTo", "expiryDate")),
        ("policy", Side.EMIAS, lambda doc: doc.update(emails=["b@example.ru", doc.pop("email")]),
         ("email", "email", "emails[]")),
        ("policy", Side.EMIAS,
         lambda doc: doc.update(contacts=[{"value": "1"}, {"type": "mobile", "value": doc.pop("phone")}]),
         ("phone", "phone", "contacts[].value")),
        ("result", Side.EMIAS, in_rows("observations", rename("unit", "units")),
         ("observations", "observations[].unit", "observations[].units")),
        ("result", Side.EMIAS, rename("observations", "measurements"),
         ("observations", "observations", "measurements")),
    ],
)  # fmt: skip
def test_value_under_another_name(
    kind: str, side: Side, change: Callable[[Doc], Any], expected: tuple[str, str, str], known_places: bool
) -> None:
    assert lost(kind, side, change, known_places=known_places) == [(*expected, False)]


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
def test_emptied_or_left_out(change: Callable[[Doc], Any], emptied: bool) -> None:
    assert lost("policy", Side.EMIAS, change) == [("valid_to", "validTo", "", emptied)]


def test_emptied_section() -> None:
    found = lost("policy", Side.EMIAS, lambda doc: doc.update(insurer=None))
    assert found == [("insurer_code", "insurer.code", "", True), ("insurer_name", "insurer.name", "", True)]


def test_place_known_for_a_while_needs_the_value_or_the_name() -> None:
    """Somebody empties a date and enters another one at a place that the mapping does not read."""
    change = rename("validTo", "nextVisit", "2027-02-03")
    assert lost("policy", Side.EMIAS, change, known_places=True) == [("valid_to", "validTo", "", False)]


@pytest.mark.parametrize(
    ("change", "to"),
    [
        (rename("validTo", "validUntil"), "validUntil"),
        (rename("validTo", "validUntil", "2031-01-01"), ""),
        (rename("validTo", "end"), ""),
        (lambda doc: doc.update(validFrom=doc.pop("validTo")), ""),  # the mapping reads it: a person's edit
    ],
)
def test_place_that_other_records_had_needs_the_value_and_the_name(
    change: Callable[[Doc], Any], to: str
) -> None:
    mapping = MAPPINGS["policy"]
    assert mapping.rule.sample is not None
    former = mapping.rule.sample.shown(Side.EMIAS)
    former.pop("validFrom", None)
    doc = copy.deepcopy(former)
    change(doc)
    known, shown = (mapping.read(Side.EMIAS, one).fields for one in (former, doc))
    (loss,) = losses(mapping.rule, Side.EMIAS, known, shown, former, doc, (), ())
    assert (loss.field.name, loss.to) == ("valid_to", to)


def test_old_place_left_empty_beside_the_new_one() -> None:
    found = lost("policy", Side.EMIAS, lambda doc: doc.update(validUntil=doc["validTo"], validTo=None))
    assert found == [("valid_to", "validTo", "validUntil", False)]


@pytest.mark.parametrize(
    ("known", "shown", "member"),
    [
        (None, None, None), ("", None, None), ([], None, None), ("a", "b", None), (0, None, ""), (False, None,
        ""),
        ("a", None, ""), ([{"a": 1}], [], ""), ([{"a": 1}], [{"a": 2}], None), ([{"a": 1, "b": 2}],
        [{"a": 1}], "b"),
        ([{"a": 1}, {"a": None}], [{"a": None}, {"a": 3}], None),
    ],
)  # fmt: skip
def test_what_is_gone_of_a_value(known: Any, shown: Any, member: str | None) -> None:
    assert lost_member(known, shown) == member
