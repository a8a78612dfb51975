"""The current status of a request (rule: clinic-owns-status).

A history is written as rows `STATUS@MINUTE`, with the current one last. `#ID` is a row's ID, `<ID` its
origin, and `:TEXT` its comment.
"""

import re
from datetime import datetime

import pytest
from msgspec.structs import replace

from medmost.domain import decisions
from medmost.domain.kinds import Field, Kind, Style
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.reads.restores import rewind_side
from medmost.domain.reasons import standing_cause
from medmost.domain.record import Side, SideState
from medmost.domain.requests.current_status import (
    Histories,
    is_in_sync,
    is_repeated_too_often,
    plan_status,
    repetition,
)
from medmost.domain.requests.history import own_origin, row_identifier

KIND = Kind(
    name="request",
    collection="requests",
    title_ru="",
    title_en="",
    key=("key",),
    fields=(Field(name="history", style=Style.GROW),),
)


def moment(minute: int) -> datetime:
    return datetime.fromisoformat(f"2026-11-23T10:{minute:02}:00+03:00")


def log(text: str) -> list[dict]:
    return [
        {
            "id": id_ or None,
            "origin": origin or None,
            "status_id": int(status),
            "at": moment(int(minute)).isoformat(),
            "comment": comment or None,
            "final": status in ("3", "4", "5"),
        }
        for status, minute, id_, origin, comment in re.findall(
            r"(\d+)@(\d+)(?:#(\w+))?(?:<(\w+))?(?::(\w+))?", text
        )
    ]


def codes(rows) -> str:
    return " ".join(str(row["status_id"]) for row in rows)


def outcome(histories: Histories) -> str:
    """Return the status, the rows for each system, `repeat` if the portal shows another, and `task`."""
    plan = plan_status(histories)
    parts = [
        codes([plan.status]),
        plan.unsent and f"portal {codes(plan.unsent)}",
        plan.unseen and f"clinic {codes(plan.unseen)}",
        not (plan.is_shown or plan.unsent) and "repeat",
        plan.replaces_cancellation and "task",
    ]
    return ", ".join(filter(None, parts))


CASES = {
    "a decision": ("2@1#a", "2@1<a 3@5#x", "3, portal 3"),
    "no row at the portal": ("", "3@5#x", "3, portal 3"),
    "an edited status": ("2@1#a 4@5#b<x", "2@1<a 3@5#x", "3, repeat"),
    "an edited comment": ("2@1#a 3@5#b<x:one", "2@1<a 3@5#x:two", "3, repeat"),
    "a cleared comment": ("2@1#a 3@5#b<x:one", "2@1<a 3@5#x", "3, repeat"),
    "an edited earlier row": ("2@1#a 6@4#b<w:one 3@5#c<x", "2@1<a 6@4#w:two 3@5#x", "3"),
    "a deleted decision": ("2@1#a 3@5#b<x", "2@1<a", "2, repeat"),
    "a repeated status": ("2@1#a 3@5#b<x 2@6#c<r", "2@1<a", "2"),
    "the portal's text is not stored": ("2@1#a:text", "2@1<a", "2"),
    "a decision with only a date": ("3@0#b<x 2@1#a", "2@1<a 3@0#x", "3, repeat"),
    "a crossed cancellation": ("2@1#a 9@6#b", "2@1<a 3@5#x", "3, portal 3, clinic 9, task"),
    "a cancellation as a refusal": ("2@1#a 4@6#b", "2@1<a 3@5#x", "3, portal 3, clinic 4, task"),
    "both systems refuse": ("2@1#a 4@6#b", "2@1<a 4@5#x", "4, portal 4, clinic 4"),
    "both systems cancel": ("2@1#a 9@6#b", "2@1<a 10@5#x", "10, portal 10, clinic 9"),
    "another program sent the decision": ("3@5#a 4@6#b", "3@5#x", "3, clinic 4, repeat, task"),
    "an old, answered cancellation": ("9@4#a 3@5#b", "3@5#x", "3, clinic 9"),
    "a receipt after a decision": ("21@1#a 2@6#b", "21@1<a 3@5#x", "3, portal 3, clinic 2"),
    "a receipt after a status": ("21@1#a 2@6#b", "21@1<a 6@5#x", "6, portal 6, clinic 2"),
    "a receipt alone": ("21@1#a 2@6#b", "21@1<a", "2, clinic 2"),
    "a receipt after a cancellation": ("21@1#a 9@2#b 2@6#c", "21@1<a", "9, clinic 9 2, repeat"),
    "a cancellation before a decision": ("2@1#a 9@4#b", "2@1<a 15@5#x", "9, clinic 9"),
    "a crossed row stays unsent": ("2@1#a 9@4#b", "2@1<a 15@5#x 9@4<b", "9"),
    "a clerk reopens": ("2@1#a 9@4#b", "2@1<a 9@4<b 15@5#x", "15, portal 15"),
    "a resubmission": ("17@1#a 15@2#b<x 17@3#c 2@4#d", "17@1<a 15@2#x", "2, clinic 17 2"),
    "a crossed resubmission": ("17@1#a 17@3#c", "17@1<a 15@5#x", "15, portal 15, clinic 17"),
    "the crossing row is sent first": ("17@1#a 17@3#c 15@5#d<x", "17@1<a 15@5#x", "15, clinic 17"),
    "the portal's clock is behind": ("17@1#a 15@5#d<x 17@3#c", "17@1<a 15@5#x", "17, clinic 17"),
    "a resubmission after an error": ("17@1#a 5@2#b<x 17@3#c", "17@1<a 5@2#x", "17, clinic 17"),
    "a resubmission after a cancellation": ("17@1#a 4@2#b 17@3#c", "17@1<a 4@2<b", "17, clinic 17"),
}


@pytest.mark.parametrize(("portal", "clinic", "expected"), CASES.values(), ids=CASES)
def test_each_event_ends_with_the_right_status(portal, clinic, expected) -> None:
    assert outcome(Histories(log(portal), log(clinic))) == expected


def test_two_empty_histories_are_in_sync() -> None:
    assert is_in_sync(Histories([], []))


@pytest.mark.parametrize(
    ("entered", "stored"), [("a" * 3000, "a" * 2048), ("a\r\nb ", "a\nb")], ids=["cut", "spaces"]
)
def test_comment_that_the_channel_alters_is_not_repeated(entered, stored) -> None:
    portal, clinic = log("3@5#b<x"), log("3@5#x")
    portal[0]["comment"], clinic[0]["comment"] = stored, entered
    assert outcome(Histories(portal, clinic)) == "3"


def test_status_dated_in_the_future_does_not_hide_a_resubmission() -> None:
    histories = Histories(log("17@1#a 17@3#c 15@50#b<x"), log("17@1<a 15@50#x"), saved_at=moment(2))
    assert outcome(histories) == "17, clinic 17, repeat"


def sent(text: str, channel: str) -> dict[str, str]:
    return dict.fromkeys(map(row_identifier, log(text)), channel)


@pytest.mark.parametrize("channel", ["smev3", "exchange"])
def test_deleted_row_without_an_origin_does_not_return(channel) -> None:
    assert outcome(Histories(log("2@1#a 3@5#b"), log("2@1<a"), sent("3@5", channel))) == "2, repeat"


def test_portals_row_is_not_mistaken_for_a_sent_one_of_the_same_minute() -> None:
    histories = Histories(log("2@1#a 4@5#b<x 4@5#c"), log("2@1<a"), sent("4@5", "exchange"))
    assert outcome(histories) == "4, clinic 4"


@pytest.mark.parametrize(("channel", "expected"), [("smev3", "3"), ("exchange", "3, portal 99")])
def test_event_that_did_not_arrive_is_skipped_after_a_later_one(channel, expected) -> None:
    assert outcome(Histories(log("2@1#a 3@5#b"), log("2@1<a 99@4#w 3@5#x"), sent("99@4 3@5", channel))) == (
        expected
    )


@pytest.mark.parametrize(
    ("portal", "saved_at", "expected"),
    [("4@5#b", None, "10:05:01"), ("4@5#b", moment(9), "10:09:00"), ("3@5#b", moment(2), "10:06:00")],
)
def test_repetition_is_a_new_row_after_all_others(portal, saved_at, expected) -> None:
    row = repetition(log("3@0#x:text")[0], log(portal), saved_at)
    assert (row["id"], row["comment"], row["at"][11:19]) == (None, "text", expected)


@pytest.mark.parametrize(
    ("portal", "expected"),
    [
        ("3@6#c<r 3@7#d<s 4@5#b", False),
        ("3@6#c<r 3@7#d<s 3@8#e<t 4@5#b", True),
        ("3@6#c<r 2@6#f 3@7#d<s 2@7#g 3@8#e<t 2@8#h", True),
        ("3@6#c<r:cut 3@7#d<s:cut 3@8#e<t:cut", True),
        ("3@6#c<r:one 3@7#d<s:two 3@8#e<t:three", False),
    ],
)
def test_only_identical_repetitions_count_toward_the_limit(portal, expected) -> None:
    clinic = log("3@2#x:text")
    assert is_repeated_too_often(Histories(log(f"3@2#a<x {portal}"), clinic), clinic[-1]) is expected


# ---------------------------------------------------------------- the merge
def pair_of(portal: str, clinic: str, *, is_changed: bool = True) -> Pair:
    def side(text: str) -> SideState:
        baseline = {"history": log(text)[:1] if is_changed else log(text)}
        return SideState(
            ref="r", version=1, presence="here", current={"history": log(text)}, baseline=baseline
        )

    return Pair(id=1, kind="request", gosuslugi=side(portal), emias=side(clinic))


def writes(pair: Pair) -> dict[str, str]:
    return {side.value: codes(write.fields["history"]) for side, write in merge(pair, KIND).writes.items()}


def test_status_is_repeated_only_after_a_change() -> None:
    assert writes(pair_of("2@1#a 4@5#b<x", "2@1<a 3@5#x")) == {"gosuslugi": "2 4 3"}
    assert writes(pair_of("2@1#a 4@5#b<x", "2@1<a 3@5#x", is_changed=False)) == {}


def test_row_that_an_operator_left_is_not_sent_again() -> None:
    pair = pair_of("2@1#a", "2@1<a 3@5#x", is_changed=False)
    assert writes(pair) == {"gosuslugi": "2 3"}
    pair.request.row_channels = sent("3@5", "exchange")
    assert writes(pair) == {}


def test_authoritative_portal_gets_no_status() -> None:
    assert not merge(pair_of("2@1#a", "2@1<a 3@5#x"), replace(KIND, source=Side.GOSUSLUGI)).writes


def test_replaced_cancellation_has_a_task() -> None:
    pair = pair_of("2@1#a 9@6#b", "2@1<a 3@5#x")
    pair.request.has_replaced_cancellation = merge(pair, KIND).replaces_cancellation
    assert standing_cause(pair) == "replaced_cancellation"


STUCK = ("3@2#a<x 3@6#c<r 3@7#d<s 3@8#e<t 4@5#b", "4@5<b 3@2#x")


def test_repetitions_without_effect_become_a_conflict() -> None:
    merged = merge(pair_of(*STUCK), KIND)
    assert (list(merged.conflicts), merged.writes) == (["history"], {})


@pytest.mark.parametrize(
    ("histories", "take", "expected"),
    [
        (STUCK, Side.EMIAS, {"gosuslugi": "3 3 3 3 4 3"}),
        (STUCK, Side.GOSUSLUGI, {"emias": "4 3 4"}),
        (("2@1#a", "2@1<a 3@5#x"), Side.EMIAS, {"gosuslugi": "2 3"}),
        (("", "3@5#x"), Side.EMIAS, {"gosuslugi": "3"}),
    ],
)
def test_operator_chooses_the_current_status(histories, take, expected) -> None:
    pair = pair_of(*histories)
    decisions.decide(pair, "history", pair.side(take).current["history"])
    assert writes(pair) == expected


def test_status_that_an_operator_chose_for_the_clinic_ends_the_delivery() -> None:
    chosen = log("4@9")[0]
    clinic = [*log("4@5<b 3@6#x"), chosen | {"origin": own_origin(chosen)}]
    assert outcome(Histories(log("4@5#b"), clinic)) == "4"
    assert outcome(Histories(log("4@5#b"), [*clinic, *log("15@10#y")])) == "15, portal 3 15"


@pytest.mark.parametrize(
    ("portal", "before", "restored", "expected"),
    [
        ("2@1#a 3@5#b<x", "2@1<a 3@5#x", "2@1<a", {"emias": "2 3"}),
        ("2@1#a 4@5#b<x 3@6#c<r", "2@1<a 3@5#x", "2@1<a 4@5#x", {"emias": "2 4 3"}),
        ("2@1#a 3@5#b<x 2@6#c<r", "2@1<a", "2@1<a 3@5#x", {"emias": "2 3 2"}),
        ("2@1#a 4@2#b<w 2@3#c<r 3@5#d<x", "2@1<a 3@5#x", "2@1<a", {"emias": "2 3"}),
        ("2@1#a 4@5#b<x", "2@1<a 4@5#x", "2@1<a 3@7#y", {"emias": "2 4 3", "gosuslugi": "2 4 3"}),
    ],
    ids=["a decision", "a correction", "a deletion", "not an earlier deletion", "a new decision stands"],
)
def test_restored_clinic_gets_back_its_lost_changes(portal, before, restored, expected) -> None:
    pair = pair_of(portal, before, is_changed=False)
    for rows in (log("2@1<a 6@2#z"), log(restored)):  # the first backup is replaced at once
        rewind_side(pair, KIND, Side.EMIAS, 1, {"history": rows}, edited=False)
        pair.emias.current = {"history": rows}
    assert writes(pair) == expected
