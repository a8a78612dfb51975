"""The pure rules for restored systems, reversed statuses, swaps and fields that are left empty."""

from typing import Any

import msgspec
import pytest

from medmost.domain import decisions, pairing
from medmost.domain.kinds import Field, Owner, Style
from medmost.domain.merge import merge
from medmost.domain.reads.restores import compare_times, rewind_side
from medmost.domain.record import ListedVersions, Observation, Side, SideState, epoch_ms
from medmost.domain.states import Presence
from support.memory.records import START
from support.pair_fields import pair_with
from support.restored_pairs import KIND, STORED, in_sync, outcome


@pytest.mark.parametrize(
    ("stored", "observed", "order"),
    [
        (5_250, 5_000, 0),
        (5_250, 6_000, 0),
        (5_250, 5_251, 0),
        (5_250, 5_300, 1),
        (5_000, 4_000, -1),
        (None, 1, 0),
    ],
)
def test_times_are_compared_at_the_lower_precision(stored: int | None, observed: int, order: int) -> None:
    assert compare_times(stored, observed) == order


def test_modification_time_is_independent_of_skew_correction() -> None:
    observation = Observation(
        side=Side.EMIAS, kind="visit", ref="r", version=1, doc={}, stamp=START, skew_ms=250
    )
    listed = ListedVersions()
    listed.add("r", 1, observation.modified_ms)
    assert listed.modified_ms["r"] == SideState(stamp=START, skew_ms=250).modified_ms == epoch_ms(START, 250)
    assert epoch_ms(START, 250) == START.timestamp() * 1000 + 250
    assert KIND.is_remote(Side.GOSUSLUGI)


@pytest.mark.parametrize(
    ("change", "edited", "expected"),
    [
        ({"room": "2"}, False, ({"emias": {"room": "1"}}, [])),
        ({"room": "2"}, True, ({"gosuslugi": {"room": "2"}}, [])),
        ({"phone": "2"}, True, ({}, ["phone"])),
        ({"phone": None}, True, ({"emias": {"phone": "1"}}, [])),
        ({"status": "booked"}, True, ({"emias": {"status": "cancelled"}}, [])),
    ],
)
def test_restored_record_is_merged(change: dict[str, Any], edited: bool, expected: Any) -> None:
    pair = in_sync()
    rewind_side(pair, KIND, Side.EMIAS, 2, STORED | change, edited=edited)
    pair.emias.current = STORED | change
    assert (pair.emias.version, outcome(pair)) == (1, expected)


def test_restore_discards_unconfirmed_update() -> None:
    pair = in_sync()
    pairing.record_pending_write(
        pair, Side.EMIAS, op="put", fields={"room": "2"}, doc={}, key="k", origin=None, until=0
    )
    rewind_side(pair, KIND, Side.EMIAS, 3, None, edited=True)
    assert (pair.emias.sent, pair.emias.late_values) == (None, {"room": ["2"]})


@pytest.mark.parametrize(
    ("side", "expected"),
    [(Side.EMIAS, ({}, ["status"])), (Side.GOSUSLUGI, ({"gosuslugi": {"status": "cancelled"}}, []))],
)
def test_only_owner_can_reverse_status(side: Any, expected: Any) -> None:
    pair = in_sync()
    pair.side(side).current = STORED | {"status": "booked"}
    assert outcome(pair, msgspec.structs.replace(KIND, releases_key={"status": ("cancelled",)})) == expected


def test_copy_with_unsent_changes_is_not_recreated() -> None:
    pair = in_sync()
    pair.emias.current = STORED | {"room": "2"}
    pair.gosuslugi.must_recreate = True
    assert outcome(pair) == ({"gosuslugi": "delete"}, [])
    pair.gosuslugi.current = STORED | {"phone": "2"}
    # Gosuslugi has rejected the update, so nothing is sent there until the copy can be replaced.
    assert outcome(pair) == ({"emias": {"phone": "2"}}, [])


def test_field_left_empty_is_not_a_lost_write() -> None:
    pair = in_sync()
    pair.emias.current = STORED | {"phone": None}
    decisions.accept_difference(pair, "phone")
    assert pairing.was_never_stored(pair, Side.EMIAS, "phone") is False
    pairing.set_baseline(pair.emias, "phone", None)  # a later write was not stored
    assert pairing.was_never_stored(pair, Side.EMIAS, "phone")


def test_accepted_difference_marks_only_the_empty_side() -> None:
    pair = in_sync()
    pair.emias.current = STORED | {"phone": None}
    pair.emias.dropped_fields = ("room", "phone")
    decisions.accept_difference(pair, "phone")
    assert (pair.gosuslugi.left_empty, pair.emias.left_empty) == ((), ("phone",))
    assert pair.emias.dropped_fields == ("room",)


def test_copy_is_recreated_only_for_an_update_without_obstacles() -> None:
    pair = in_sync()
    pair.gosuslugi.must_recreate = True
    assert outcome(pair) == ({}, [])
    pair.emias.current = STORED | {"room": "2"}
    pair.gosuslugi.current = STORED | {"phone": "2"}
    pair.review_fields = ["phone"]
    assert outcome(pair) == ({"gosuslugi": {"room": "2"}}, ["phone"])
    pair.review_fields = []
    pairing.record_pending_write(
        pair, Side.EMIAS, op="put", fields={"phone": "2"}, doc={}, key="k", origin=None, until=0
    )
    assert outcome(pair) == ({}, [])


def test_disputed_pair_without_records_is_closed() -> None:
    pair = pair_with(id=1, kind="visit", gosuslugi=SideState(ref="r", presence=Presence.GONE), disputed=True)
    assert merge(pair, KIND).finished


@pytest.mark.parametrize(
    ("emias_status", "has_baseline", "expected"),
    [
        ("arrived", True, ({"emias": {"status": "booked"}}, [])),
        ("fulfilled", True, ({"gosuslugi": {"status": "fulfilled"}}, [])),
        ("arrived", False, ({"gosuslugi": {"status": "arrived"}}, [])),
    ],
)
def test_reversed_status_is_followed_only_if_it_is_the_only_change(
    emias_status: str, has_baseline: bool, expected: Any
) -> None:
    order = {"booked": ("arrived", "fulfilled"), "arrived": ("fulfilled",)}
    status = Field(name="status", owner=Owner.GOSUSLUGI, style=Style.FORWARD, order=order)
    pair = in_sync()
    pair.gosuslugi.current = {"status": "booked"}
    pair.emias.current = {"status": emias_status}
    pair.gosuslugi.baseline = {"status": "arrived"} if has_baseline else None
    pair.emias.baseline = {"status": "arrived"}
    assert outcome(pair, msgspec.structs.replace(KIND, fields=(status,))) == expected


def test_field_of_one_system_is_never_reported_as_in_sync() -> None:
    fields = (Field(name="room", owner=Owner.EMIAS), Field(name="phone", owner=Owner.EMIAS, only=Side.EMIAS))
    assert merge(in_sync(), msgspec.structs.replace(KIND, fields=fields)).in_sync == ["room"]
