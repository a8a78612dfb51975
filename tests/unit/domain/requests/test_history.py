"""Request histories: matching rows, finding missing rows and merging."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.requests.history import in_sync, merge_rows, missing_rows, row_identifier, same_row


def row(
    id_: str | None = None, origin: str | None = None, status: int = 2, at: str = "10:00:00"
) -> dict[str, Any]:
    return {"id": id_, "origin": origin, "status_id": status, "at": f"2026-11-23T{at}+03:00"}


def test_rows_match_by_origin_regardless_of_content() -> None:
    assert same_row(row("7", at="10:00:00"), row("900", origin="7", status=3, at="11:00:00"))


def test_one_matching_identifier_is_sufficient() -> None:
    assert same_row(row("7", origin="9"), row("9", origin="8"))


def test_rows_match_by_status_and_minute() -> None:
    assert same_row(row("1", at="10:00:01"), row("9", at="10:00:59"))
    assert not same_row(row("1", at="10:00:59"), row("9", at="10:01:00"))
    assert same_row(row("1", at="10:00"), row("9", at="10:00:59"))
    assert not same_row(row("1", status=2), row("9", status=3))


def test_row_without_id_matches_by_status_and_minute() -> None:
    assert same_row(row(None), row("900", origin="7"))
    assert not same_row(row(None, status=3), row("900", origin="7"))


def test_missing_time_equals_empty_time() -> None:
    assert same_row({"status_id": 2}, {"status_id": 2, "at": ""})


def test_status_repeated_within_a_minute_is_a_separate_row() -> None:
    copied = row("900", origin="7", at="10:00:00")
    assert missing_rows([copied], [row("7", at="10:00:00"), row("8", at="10:00:30")]) == [
        row("8", at="10:00:30")
    ]
    assert not same_row(row("8", at="10:00:30"), copied)


def test_empty_origins_do_not_match() -> None:
    assert not same_row(row(None, None, 2), row(None, None, 3))
    assert not same_row(row("", "", 2), row("", "", 3))


def test_row_identifier_is_equal_in_both_systems() -> None:
    assert row_identifier(row("7", at="10:00:05")) == row_identifier(row("900", origin="7", at="10:00:40"))
    assert row_identifier(row("7", status=2)) != row_identifier(row("7", status=3))
    # These identifiers are stored in the database.
    assert row_identifier({"status_id": 2, "at": "2026-11-23T10:07:05"}) == "2 2026-11-23T10:07"


def test_missing_rows_preserve_order() -> None:
    assert missing_rows(
        [row("1", at="10:00:00")], [row("3", at="12:00:00"), row("1"), row("2", at="11:00:00")]
    ) == [
        row("3", at="12:00:00"),
        row("2", at="11:00:00"),
    ]


def test_simultaneous_rows_are_sorted_by_id() -> None:
    rows = [row("2", status=2), row("1", status=3), row(None, status=4)]
    assert [entry["id"] for entry in merge_rows(rows, [])] == [None, "1", "2"]


def test_row_without_time_sorts_first() -> None:
    timeless = row("9") | {"at": None}
    assert merge_rows([row("1")], [timeless]) == [timeless, row("1")]


def test_none_and_empty_history_are_in_sync() -> None:
    assert in_sync(None, [])
    assert not in_sync(None, [row("1")])


def test_shared_row_is_taken_from_first_history() -> None:
    first = row("1") | {"title": "mine"}
    second = row("9", origin="1") | {"title": "theirs"}
    assert [entry["title"] for entry in merge_rows([first], [second])] == ["mine"]


ROWS = st.lists(
    st.builds(
        row,
        st.sampled_from(["1", "2", "3", None]),
        st.sampled_from(["1", "2", None]),
        st.integers(1, 3),
        st.sampled_from(["10:00:00", "10:00:30", "11:00:00"]),
    ),
    max_size=4,
)


@given(ROWS, ROWS)
def test_merged_history_contains_both_inputs(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    merged = merge_rows(a, b)
    assert not missing_rows(merged, a)
    assert not missing_rows(merged, b)
    assert all(entry in a or entry in b for entry in merged)


@given(ROWS, ROWS)
def test_merge_is_idempotent(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    merged = merge_rows(a, b)
    assert merge_rows(merged, b) == merged
    assert [entry["at"] for entry in merged] == sorted(entry["at"] for entry in merged)


@given(ROWS, ROWS)
def test_in_sync_is_symmetric(a: list[dict[str, Any]], b: list[dict[str, Any]]) -> None:
    assert in_sync(a, b) == in_sync(b, a)
    assert in_sync(a, a)
