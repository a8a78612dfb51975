"""Safety stop thresholds: which changes pass and which require an operator's review."""

import pytest

from medmost.domain import safety_stops
from medmost.domain.safety_stops import CHURN_WINDOW_SECONDS, PASSED, FieldFlip, SafetyStopVerdict

DAY = 24 * 3600.0


@pytest.mark.parametrize(
    ("observed", "known", "stops"),
    [
        (20, 0, False),
        (21, 0, True),
        (20, 400, False),
        (21, 400, True),
        (21, 420, False),
        (50, 1000, False),
        (51, 1000, True),
        (500, 10_000, False),
        (500, 2_000_000, False),
        (501, 2_000_000, True),
        (0, 0, False),
    ],
)
def test_mass_delete_triggers_stop(observed: int, known: int, stops: bool) -> None:
    verdict = safety_stops.deletes(observed, known)
    assert verdict.stops is stops
    assert verdict.code == ("MM-BRAKE-DELETES" if stops else "")


def test_verdict_reports_count_and_threshold() -> None:
    assert safety_stops.deletes(51, 1000) == SafetyStopVerdict("MM-BRAKE-DELETES", "deletes:51/50")
    assert safety_stops.mass_change(301, 1000) == SafetyStopVerdict("MM-BRAKE-CHANGES", "changes:301/300")
    assert safety_stops.emptied(0, 7) == SafetyStopVerdict("MM-BRAKE-EMPTY", "listed:0/7")


@pytest.mark.parametrize(
    ("changed", "known", "stops"),
    [(200, 10, False), (201, 10, True), (300, 1000, False), (301, 1000, True), (600_000, 2_000_000, False)],
)
def test_mass_change_triggers_stop(changed: int, known: int, stops: bool) -> None:
    assert safety_stops.mass_change(changed, known).stops is stops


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
def test_emptied_list_triggers_stop(listed: int, known: int, stops: bool) -> None:
    assert safety_stops.emptied(listed, known).stops is stops


def test_missing_or_changed_canary_triggers_stop() -> None:
    assert safety_stops.canary(b"song", b"song") is PASSED
    assert safety_stops.canary(b"song", None) == SafetyStopVerdict("MM-BRAKE-CANARY", "canary:gone")
    assert safety_stops.canary(b"song", b"other") == SafetyStopVerdict("MM-BRAKE-CANARY", "canary:changed")


# ---------------------------------------------------------------- alternating values
def flip_history(values: str, interval: float = 60.0) -> tuple[FieldFlip, ...]:
    flips: tuple[FieldFlip, ...] = ()
    for number, value in enumerate(values):
        flips = safety_stops.add_flip(flips, value.encode(), number * interval)
    return flips


@pytest.mark.parametrize(
    ("values", "stops"),
    [
        ("", False),
        ("a", False),
        ("ab", False),
        ("aba", False),
        ("abab", True),
        ("aabbab", True),
        ("aabba", False),
        ("aabbaabb", True),
        ("abcabc", False),
        ("cabab", True),
        ("abcbc", True),
        ("abcb", False),
        ("ababc", False),
        ("babcbcb", True),
    ],
)
def test_three_flips_between_two_values_trigger_stop(values: str, stops: bool) -> None:
    assert safety_stops.too_many_flips(flip_history(values)).stops is stops


def test_flips_are_counted_within_one_day() -> None:
    assert safety_stops.too_many_flips(flip_history("abab", CHURN_WINDOW_SECONDS / 3)) == SafetyStopVerdict(
        "MM-BRAKE-CHURN", "flips:3"
    )
    assert safety_stops.too_many_flips(flip_history("abab", CHURN_WINDOW_SECONDS / 3 + 1)) is PASSED


def test_flip_history_is_bounded() -> None:
    assert [flip.value for flip in flip_history("abcdefghij")] == [letter.encode() for letter in "cdefghij"]


# ---------------------------------------------------------------- environment and rule changes
@pytest.mark.parametrize(
    ("configured", "stored", "gosuslugi", "emias", "reason"),
    [
        ("stand", None, "stand", "stand", ""),
        ("stand", "stand", "stand", "stand", ""),
        ("production", "production", "production", "production", ""),
        ("production", None, None, None, ""),  # a real system reports no environment
        ("production", "production", None, "stand", "emias:stand configured:production"),
        ("stand", None, None, "stand", "gosuslugi:unmarked configured:stand"),
        ("stand", "stand", "stand", "production", "emias:production configured:stand"),
        ("production", "stand", None, None, "state:stand configured:production"),
        ("stand", "production", "stand", "stand", "state:production configured:stand"),
    ],
)
def test_environment_mismatch_triggers_stop(
    configured: str, stored: str | None, gosuslugi: str | None, emias: str | None, reason: str
) -> None:
    verdict = safety_stops.environment(configured, stored, {"gosuslugi": gosuslugi, "emias": emias})
    assert verdict == (SafetyStopVerdict("MM-BRAKE-ENVIRONMENT", reason) if reason else PASSED)


def test_unapproved_rule_changes_are_listed() -> None:
    current = {
        "visit.yaml": safety_stops.fingerprint("kind: visit\n"),
        "policy.yaml": safety_stops.fingerprint(b"kind: policy\n"),
    }
    assert safety_stops.changed_rules({}, current) is PASSED
    assert safety_stops.changed_rules(current, dict(current)) is PASSED
    edited = {**current, "visit.yaml": safety_stops.fingerprint("kind: visit # edited\n"), "slot.yaml": "new"}
    assert safety_stops.changed_rules(current, edited) == SafetyStopVerdict(
        "MM-BRAKE-RULES", "changed:slot.yaml,visit.yaml"
    )
    assert safety_stops.changed_rules(current, {}).stops


def test_fingerprint_ignores_only_line_ending_style() -> None:
    assert safety_stops.fingerprint("a\r\nb\n") == safety_stops.fingerprint(b"a\nb\n")
    assert safety_stops.fingerprint("a\nb\n") != safety_stops.fingerprint("a\nb")
    assert len(safety_stops.fingerprint("")) == 32


@pytest.mark.parametrize(
    ("counts", "held", "suspects"),
    [
        ({"a": 25}, [], ["a"]),
        ({"a": 15, "b": 3, "c": 3}, [], ["a"]),
        ({"a": 9, "b": 8, "c": 7, "d": 2}, [], ["a", "b", "c"]),
        ({"b": 30}, ["a"], ["a", "b"]),
        ({"a": 7, "b": 6, "c": 6, "d": 6}, [], []),
        (dict.fromkeys("abcd", 30), [], []),
        (dict.fromkeys("abcdefg", 3), [], []),
        ({"a": 100} | dict.fromkeys("bcdefgh", 3), ["a"], []),
        ({"a": 12, "b": 6, "c": 6}, [], ["a"]),
        ({"": 25}, [], []),
        ({"a": 16, "": 8}, [], ["a"]),
    ],
)
def test_only_a_concentrated_excess_has_clinics_to_hold(counts, held, suspects) -> None:
    assert safety_stops.clinics_to_hold(counts, 20, held) == suspects


def test_trigger_names_the_system_and_the_change() -> None:
    assert safety_stops.ChangeType.DELETES.at("emias") == "emias:deletes"


def test_clinic_that_has_used_exactly_a_third_of_the_limit_is_not_suspect() -> None:
    assert safety_stops.clinics_to_hold({"a": 20, "b": 7}, 21) == ["a"]


def test_flip_records_the_side_that_was_written() -> None:
    history = safety_stops.add_flip(flip_history("a"), b"b", 1.0, "emias")
    assert [flip.to for flip in history] == ["", "emias"]
