"""Histories of requests: which rows are the same, who lacks which, and both together."""

from __future__ import annotations

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.history import in_sync, merge_rows, missing_rows, row_identifier, same_row


def row(
    id_: str | None = None, origin: str | None = None, status: int = 2, at: str = "10:00:00"
) -> dict[str, Any]:
    return {"id": id_, "origin": origin, "status_id": status, "at": f"2026-11-23T{at}+03:00"}


def test_rows_are_one_by_origin_whatever_they_show() -> None:
    assert same_row(row("7", at="10:00:00"), row("900", origin="7", status=3, at="11:00:00"))


def test_one_name_that_fits_is_enough() -> None:
    assert same_row(row("7", origin="9"), row("9", origin="8"))


def test_rows_are_one_by_status_and_minute() -> None:
    assert same_row(row("1", at="10:00:01"), row("9", at="10:00:59"))
    assert not same_row(row("1", at="10:00:59"), row("9", at="10:01:00"))
    assert same_row(row("1", at="10:00"), row("9", at="10:00:59"))
    assert not same_row(row("1", status=2), row("9", status=3))


def test_a_row_without_a_number_is_known_by_status_and_minute() -> None:
    assert same_row(row(None), row("900", origin="7"))
    assert not same_row(row(None, status=3), row("900", origin="7"))


def test_no_time_is_like_an_empty_one() -> None:
    assert same_row({"status_id": 2}, {"status_id": 2, "at": ""})


def test_a_state_repeated_within_a_minute_is_a_row_of_its_own() -> None:
    copied = row("900", origin="7", at="10:00:00")
    assert missing_rows([copied], [row("7", at="10:00:00"), row("8", at="10:00:30")]) == [
        row("8", at="10:00:30")
    ]
    assert not same_row(row("8", at="10:00:30"), copied)


def test_empty_origins_make_no_rows_the_same() -> None:
    assert not same_row(row(None, None, 2), row(None, None, 3))
    assert not same_row(row("", "", 2), row("", "", 3))


def test_a_row_has_one_name_at_both_systems() -> None:
    assert row_identifier(row("7", at="10:00:05")) == row_identifier(row("900", origin="7", at="10:00:40"))
    assert row_identifier(row("7", status=2)) != row_identifier(row("7", status=3))
    # the state holds such names
    assert row_identifier({"status_id": 2, "at": "2026-11-23T10:07:05"}) == "2 2026-11-23T10:07"


def test_what_is_lacking_keeps_its_order() -> None:
    assert missing_rows(
        [row("1", at="10:00:00")], [row("3", at="12:00:00"), row("1"), row("2", at="11:00:00")]
    ) == [
        row("3", at="12:00:00"),
        row("2", at="11:00:00"),
    ]


def test_rows_of_one_moment_stand_by_their_number() -> None:
    rows = [row("2", status=2), row("1", status=3), row(None, status=4)]
    assert [one["id"] for one in merge_rows(rows, [])] == [None, "1", "2"]


def test_a_row_without_a_time_stands_first() -> None:
    timeless = row("9") | {"at": None}
    assert merge_rows([row("1")], [timeless]) == [timeless, row("1")]


def test_nothing_and_no_history_are_level() -> None:
    assert in_sync(None, [])
    assert not in_sync(None, [row("1")])


def test_a_shared_row_is_kept_as_the_first_shows_it() -> None:
    mine, theirs = row("1") | {"title": "mine"}, row("9", origin="1") | {"title": "theirs"}
    assert [one["title"] for one in merge_rows([mine], [theirs])] == ["mine"]


ROWS = st.lists(
    st.builds(row, st.sampled_from(["1", "2", "3", None]), st.sampled_from(["1", "2", None]),
              st.integers(1, 3), st.sampled_from(["10:00:00", "10:00:30", "11:00:00"])),
    max_size=4,
)  # fmt: skip


@given(ROWS, ROWS)
def test_together_both_lack_nothing(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    both = merge_rows(a, b)
    assert not missing_rows(both, a)
    assert not missing_rows(both, b)
    assert all(one in a or one in b for one in both)


@given(ROWS, ROWS)
def test_growing_twice_adds_nothing(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    both = merge_rows(a, b)
    assert merge_rows(both, b) == both
    assert [one["at"] for one in both] == sorted(one["at"] for one in both)


@given(ROWS, ROWS)
def test_level_does_not_depend_on_the_order(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    assert in_sync(a, b) == in_sync(b, a)
    assert in_sync(a, a)
