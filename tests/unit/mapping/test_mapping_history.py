"""Tests for the append-only history of a request, whose last row EMIAS repeats in top-level fields."""

import copy
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.requests import history
from medmost.mapping import load_mappings

REQUEST = load_mappings()["request"]
DAY = "2026-11-20T"


def portal(*rows: dict[str, Any]) -> dict[str, Any]:
    order: dict[str, Any] = {"id": 7, "statuses": list(rows)}
    order["orderAttributes"] = [{"name": "policyNumber", "value": "7756410834123459"}]
    return {"order": order}


def portal_row(number: int, status: int, at: str, **overrides: Any) -> dict[str, Any]:
    return {
        "id": number,
        "statusId": status,
        "title": f"t{status}",
        "date": f"{DAY}{at}.000+0300",
        **overrides,
    }


def clinic(*rows: dict[str, Any], **head: Any) -> dict[str, Any]:
    return {"orderId": 7, "policyNumber": "7756410834123459", "history": list(rows), **head}


def clinic_row(number: str, status: int, at: str, **overrides: Any) -> dict[str, Any]:
    return {"id": number, "statusId": status, "title": f"t{status}", "at": f"{DAY}{at}+03:00", **overrides}


def history_rows(side: Side, doc: dict[str, Any]) -> list[dict[str, Any]]:
    reading = REQUEST.read(side, doc)
    assert reading.problems == ()
    rows: list[dict[str, Any]] = reading.fields["history"]
    return rows


def test_rows_are_ordered_by_time_alone() -> None:
    doc = portal(portal_row(3, 2, "10:00:03"), portal_row(1, 17, "10:00:01"), portal_row(2, 21, "10:00:02"))
    assert [row["status_id"] for row in history_rows(Side.GOSUSLUGI, doc)] == [17, 21, 2]


def test_missing_row_is_appended_to_portal() -> None:
    doc = portal(portal_row(1, 17, "10:00:01"))
    before = copy.deepcopy(doc)
    rows = history_rows(
        Side.EMIAS, clinic(clinic_row("a", 17, "10:00:30"), clinic_row("b", 3, "12:00:00", comment="Готово"))
    )
    written = REQUEST.write(Side.GOSUSLUGI, {"history": rows}, doc)
    assert doc == before
    assert written["order"]["statuses"] == [
        doc["order"]["statuses"][0],
        {
            "statusId": 3,
            "title": "t3",
            "date": f"{DAY}12:00:00.000+0300",
            "comment": "Готово",
            "finalStatus": True,
            "originRowId": "b",
        },
    ]
    assert history.in_sync(history_rows(Side.GOSUSLUGI, written), rows)
    assert REQUEST.write(Side.GOSUSLUGI, {"history": rows}, written) == written


def test_new_request_at_emias_shows_last_status() -> None:
    rows = history_rows(
        Side.GOSUSLUGI,
        portal(portal_row(1, 17, "10:00:01"), portal_row(2, 2, "10:00:09", comment="Получено")),
    )
    written = REQUEST.write(Side.EMIAS, {"order_id": "7", "history": rows}, None)
    assert written == {
        "orderId": 7,
        "statusId": 2,
        "statusName": "t2",
        "statusAt": f"{DAY}10:00:09+03:00",
        "final": False,
        "history": [
            {
                "statusId": 17,
                "title": "t17",
                "at": f"{DAY}10:00:01+03:00",
                "originRowId": "1",
                "final": False,
            },
            {
                "statusId": 2,
                "title": "t2",
                "at": f"{DAY}10:00:09+03:00",
                "comment": "Получено",
                "originRowId": "2",
                "final": False,
            },
        ],
    }


def test_top_level_status_counts_as_row() -> None:
    doc = clinic(
        clinic_row("a", 17, "10:00:01"), statusId=3, statusName="t3", statusAt=f"{DAY}12:00:00+03:00"
    )
    assert [row["status_id"] for row in history_rows(Side.EMIAS, doc)] == [17, 3]
    assert history_rows(Side.EMIAS, doc)[1]["final"] is True
    later = [
        *history_rows(Side.EMIAS, doc),
        *history_rows(Side.GOSUSLUGI, portal(portal_row(9, 4, "13:00:00"))),
    ]
    written = REQUEST.write(Side.EMIAS, {"history": later}, doc)
    assert [row["statusId"] for row in written["history"]] == [17, 3, 4]
    assert (written["statusId"], written["statusName"]) == (4, "t4")


def test_top_level_status_already_in_history_adds_no_row() -> None:
    doc = clinic(clinic_row("a", 17, "10:00:01"), statusId=17, statusAt=f"{DAY}10:00:59+03:00")
    assert len(history_rows(Side.EMIAS, doc)) == 1


def test_earlier_row_leaves_top_level_status_unchanged() -> None:
    doc = clinic(clinic_row("a", 3, "12:00:00"), statusId=3, statusAt=f"{DAY}12:00:00+03:00")
    rows = history_rows(Side.GOSUSLUGI, portal(portal_row(1, 17, "10:00:01")))
    written = REQUEST.write(Side.EMIAS, {"history": rows}, doc)
    assert (written["statusId"], written["statusAt"]) == (3, f"{DAY}12:00:00+03:00")


def test_request_without_any_status_is_invalid() -> None:
    for doc in (clinic(), clinic(statusId=17)):
        problems = REQUEST.read(Side.EMIAS, doc).problems
        assert [(problem.reason, problem.field.split(".")[0]) for problem in problems] == [
            ("missing", "history")
        ]


def test_invalid_row_is_reported_by_index() -> None:
    doc = portal(portal_row(1, 17, "10:00:01"), {"id": 2, "statusId": "?", "date": "вчера"})
    problems = REQUEST.read(Side.GOSUSLUGI, doc).problems
    assert [(problem.field, problem.reason) for problem in problems] == [
        ("history[1].status_id", "format"),
        ("history[1].at", "format"),
    ]


def test_portal_names_its_current_row() -> None:
    doc = portal(portal_row(1, 3, "10:00:01"), portal_row(2, 2, "10:00:02"))
    doc["order"]["currentStatusHistoryId"] = 1
    assert [row["status_id"] for row in history_rows(Side.GOSUSLUGI, doc)] == [2, 3]


RECEIVED = clinic_row("a", 2, "10:00:00", originRowId="1")
GRANTED = clinic_row("b", 3, "11:00:00", comment="Готово")
HEADERS = {
    "an equal time": ([clinic_row("99", 6, "11:00:00"), GRANTED | {"id": "100"}], 3, "11:00:00", "Готово"),
    "an early time": ([RECEIVED, GRANTED | {"at": f"{DAY}00:00:00+03:00"}], 3, "00:00:00", "Готово"),
    "no time": ([RECEIVED], 3, None, None),
    "its own time": ([RECEIVED, GRANTED], 3, "10:30:00", "Готово"),
    "the clinic's later row": ([RECEIVED, GRANTED], 2, "10:00:00", "Готово"),
    "the portal's later row": ([GRANTED, clinic_row("c", 4, "12:00:00", originRowId="2")], 3, None, "Готово"),
    "no origin IDs": ([GRANTED, clinic_row("c", 9, "12:00:00")], 3, "11:00:00", "Готово"),
}


@pytest.mark.parametrize(("rows", "status", "at", "comment"), HEADERS.values(), ids=HEADERS)
def test_header_is_current_unless_the_clinic_adds_a_later_row(rows, status, at, comment) -> None:
    doc = clinic(*rows, statusId=status, statusAt=at and f"{DAY}{at}+03:00")
    current = history_rows(Side.EMIAS, doc)[-1]
    assert (current["status_id"], current["comment"]) == (3, comment)
