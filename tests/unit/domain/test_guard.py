"""Brakes as tables: what is let through, and what waits for a person."""

from __future__ import annotations

import pytest

from medmost.domain import brakes
from medmost.domain.brakes import CHURN_WINDOW_SECONDS, PASSED, BrakeVerdict, FieldFlip

DAY = 24 * 3600.0


@pytest.mark.parametrize(
    ("seen", "known", "stops"),
    [(20, 0, False), (21, 0, True), (20, 400, False), (21, 400, True), (21, 420, False), (50, 1000, False),
     (51, 1000, True), (500, 10_000, False), (500, 2_000_000, False), (501, 2_000_000, True), (0, 0, False)],
)  # fmt: skip
def test_many_deletes_in_a_pass_wait(seen: int, known: int, stops: bool) -> None:
    verdict = brakes.deletes(seen, known)
    assert verdict.stops is stops
    assert verdict.code == ("MM-BRAKE-DELETES" if stops else "")


def test_a_verdict_tells_how_many_of_how_many() -> None:
    assert brakes.deletes(51, 1000) == BrakeVerdict("MM-BRAKE-DELETES", "deletes:51/50")
    assert brakes.mass_change(301, 1000) == BrakeVerdict("MM-BRAKE-CHANGES", "changes:301/300")
    assert brakes.emptied(0, 7) == BrakeVerdict("MM-BRAKE-EMPTY", "listed:0/7")


@pytest.mark.parametrize(
    ("changed", "known", "stops"),
    [(200, 10, False), (201, 10, True), (300, 1000, False), (301, 1000, True), (600_000, 2_000_000, False)],
)
def test_a_mass_change_waits(changed: int, known: int, stops: bool) -> None:
    assert brakes.mass_change(changed, known).stops is stops


@pytest.mark.parametrize(
    ("listed", "known", "stops"),
    [
        (0, 0, False),
        (0, 1, True),
        (1, 19, False),
        (9, 20, True),
        (10, 20, False),
        (10, 21, True),
        (5, 5, False),
    ],
)
def test_a_side_that_empties_waits(listed: int, known: int, stops: bool) -> None:
    assert brakes.emptied(listed, known).stops is stops


def test_a_canary_is_there_and_untouched() -> None:
    assert brakes.canary(b"song", b"song") is PASSED
    assert brakes.canary(b"song", None) == BrakeVerdict("MM-BRAKE-CANARY", "canary:gone")
    assert brakes.canary(b"song", b"other") == BrakeVerdict("MM-BRAKE-CANARY", "canary:changed")


# ---------------------------------------------------------------- back and forth
def turns(values: str, every: float = 60.0) -> tuple[FieldFlip, ...]:
    kept: tuple[FieldFlip, ...] = ()
    for number, value in enumerate(values):
        kept = brakes.add_flip(kept, value.encode(), number * every)
    return kept


@pytest.mark.parametrize(
    ("values", "stops"),
    [("", False), ("a", False), ("ab", False), ("aba", False), ("abab", True), ("aabbab", True), ("aabba",
    False),
     ("aabbaabb", True), ("abcabc", False), ("cabab", True), ("abcbc", True), ("abcb", False),
     ("ababc", False), ("babcbcb", True)],
)  # fmt: skip
def test_three_flips_between_two_values_wait(values: str, stops: bool) -> None:
    assert brakes.too_many_flips(turns(values)).stops is stops


def test_flips_are_counted_within_a_day() -> None:
    assert brakes.too_many_flips(turns("abab", CHURN_WINDOW_SECONDS / 3)) == BrakeVerdict(
        "MM-BRAKE-CHURN", "flips:3"
    )
    assert brakes.too_many_flips(turns("abab", CHURN_WINDOW_SECONDS / 3 + 1)) is PASSED


def test_turns_are_kept_in_small_number() -> None:
    assert [turn.value for turn in turns("abcdefghij")] == [one.encode() for one in "cdefghij"]


# ---------------------------------------------------------------- where we are, and by which rules
@pytest.mark.parametrize(
    ("configured", "remembered", "gosuslugi", "emias", "why"),
    [
        ("stand", None, "stand", "stand", ""),
        ("stand", "stand", "stand", "stand", ""),
        ("production", "production", "production", "production", ""),
        ("production", None, None, None, ""),  # a real system tells nothing
        ("production", "production", None, "stand", "emias:stand configured:production"),
        ("stand", None, None, "stand", "gosuslugi:unmarked configured:stand"),
        ("stand", "stand", "stand", "production", "emias:production configured:stand"),
        ("production", "stand", None, None, "state:stand configured:production"),
        ("stand", "production", "stand", "stand", "state:production configured:stand"),
    ],
)
def test_a_stand_and_production_never_meet(
    configured: str, remembered: str | None, gosuslugi: str | None, emias: str | None, why: str
) -> None:
    verdict = brakes.environment(configured, remembered, {"gosuslugi": gosuslugi, "emias": emias})
    assert verdict == (BrakeVerdict("MM-BRAKE-ENVIRONMENT", why) if why else PASSED)


def test_rules_changed_unseen_are_named() -> None:
    present = {
        "visit.yaml": brakes.fingerprint("kind: visit\n"),
        "policy.yaml": brakes.fingerprint(b"kind: policy\n"),
    }
    assert brakes.changed_rules({}, present) is PASSED
    assert brakes.changed_rules(present, dict(present)) is PASSED
    edited = {**present, "visit.yaml": brakes.fingerprint("kind: visit # edited\n"), "slot.yaml": "new"}
    assert brakes.changed_rules(present, edited) == BrakeVerdict(
        "MM-BRAKE-RULES", "changed:slot.yaml,visit.yaml"
    )
    assert brakes.changed_rules(present, {}).stops


def test_a_fingerprint_ignores_line_ends_only() -> None:
    assert brakes.fingerprint("a\r\nb\n") == brakes.fingerprint(b"a\nb\n")
    assert brakes.fingerprint("a\nb\n") != brakes.fingerprint("a\nb")
    assert len(brakes.fingerprint("")) == 32
