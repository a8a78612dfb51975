"""Tests for the rules of a kind: write-backs after a rejection, value equality and field titles."""

import msgspec
import pytest

from medmost.domain.kinds import Field, Kind
from medmost.domain.record import Side
from medmost.translation import Message

VISIT = Kind(
    name="visit",
    collection="visits",
    title_ru="",
    title_en="",
    fields=(),
    key=("key",),
    on_rejection={"slot_taken": {"status": "rejected"}, "CODE-7": {"status": "cancelled"}},
    rejecting_sides={"slot_taken": Side.EMIAS},
)


@pytest.mark.parametrize(
    ("side", "code", "meaning", "status"),
    [
        (Side.EMIAS, "OTHER", "slot_taken", "rejected"),
        (Side.GOSUSLUGI, "OTHER", "slot_taken", None),  # applies only to rejections by EMIAS
        (Side.EMIAS, "CODE-7", "slot_taken", "cancelled"),  # the system's code takes precedence
        (Side.GOSUSLUGI, "CODE-7", None, "cancelled"),
        (Side.EMIAS, "OTHER", None, None),
    ],
)
def test_rejection_writes_back_configured_fields(
    side: Side, code: str, meaning: str | None, status: str | None
) -> None:
    write_back = VISIT.write_back_fields(side, code, meaning)
    assert write_back == (None if status is None else {"status": status})


def test_number_comparison_ignores_trailing_zeros() -> None:
    value = Field(name="value", amounts=("value",))
    rows = Field(name="rows", amounts=("value",))
    assert value.same("5.0", "5")
    assert not value.same("5.0", "не обнаружено")
    assert rows.same([{"value": "5.0", "unit": "1.0"}], [{"value": "5", "unit": "1.0"}])
    assert not rows.same([{"value": "5.0", "unit": "1.0"}], [{"value": "5", "unit": "1"}])


def test_text_comparison_is_exact() -> None:
    text = Field(name="document")
    assert text.same("5", "5")
    assert not text.same("5.0", "5")
    assert text.comparable("5.0") == "5.0"


def test_title_has_both_languages() -> None:
    kind = msgspec.structs.replace(VISIT, title_ru="Приём", title_en="Visit")
    assert (kind.title.text("ru"), kind.title.text("en")) == ("Приём", "Visit")


def test_field_paths_resolve_to_titles() -> None:
    titles = {"history": Message("История", "History"), "history.at": Message("Время", "Time")}
    kind = msgspec.structs.replace(VISIT, titles=titles)
    assert [kind.title_of(path, "en") for path in ("history", "history[0].at", "room")] == [
        "History",
        "History: Time",
        "room",
    ]
    assert kind.title_of("history[2].at", "ru") == "История: Время"
