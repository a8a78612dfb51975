"""Tests for errors, kinds, sides, safety stop texts, and edge cases of the circuit breaker and values."""

from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient, Unusable
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.pair import Pair
from medmost.domain.record import Observation, Side
from medmost.domain.traffic.rate_limits import Breaker
from medmost.domain.values import normalize
from medmost.i18n import safety_stops


# ---------------------------------------------------------------- errors
def test_error_has_both_languages() -> None:
    error = Stale("MM-X", "по-русски", "in English")
    assert (error.text(), error.text("en"), str(error)) == (
        "MM-X: по-русски",
        "MM-X: in English",
        "MM-X: in English",
    )


def test_errors_contain_the_details_needed_for_recovery() -> None:
    lost = Transient("MM-X", "", "", retry_after=2.0)
    assert (lost.retry_after, lost.arrived) == (2.0, True)
    assert Transient("MM-X", "", "", arrived=False).arrived is False
    rejection = Refused("MM-X", "", "", said="SIM_TAKEN", reason="занято", field="starts_at")
    assert (rejection.said, rejection.reason, rejection.field) == ("SIM_TAKEN", "занято", "starts_at")
    assert issubclass(Unusable, Fatal)
    assert all(issubclass(error_type, MedmostError) for error_type in (Transient, Stale, Refused, Fatal))


# ---------------------------------------------------------------- kinds and sides
VISIT = Kind(
    name="visit",
    collection="visits",
    title_ru="",
    title_en="",
    key=("policy", "at"),
    fields=(
        Field(name="policy"),
        Field(name="at", owner=Owner.LATEST),
        Field(name="status", style=Style.FORWARD, order={"booked": ("arrived",), "arrived": ("done",)}),
    ),
    releases_key={"status": ("cancelled",)},
    final={"status": ("cancelled", "done")},
)
PLAIN = Kind(
    name="thing", collection="things", title_ru="", title_en="", key=("f",), fields=(Field(name="f"),)
)


def test_key_requires_all_its_parts() -> None:
    assert VISIT.key_of({"policy": "1", "at": "10:00"}) == "1\x1f10:00"
    assert VISIT.key_of({"policy": "1", "at": ""}) is None
    assert VISIT.key_of({"policy": "1"}) is None
    assert PLAIN.key_of({"f": 0}) == "0"


def test_slot_key_excludes_the_patient() -> None:
    visit = msgspec.structs.replace(VISIT, patient="policy")
    slot = {name: "1" for name in VISIT.key if name != "policy"}
    assert visit.slot_key_of({**slot, "policy": "7"}) == visit.slot_key_of(slot) == "\x1f".join(slot.values())
    assert visit.slot_key_of({}) is None
    assert PLAIN.slot_key_of({"f": "1"}) is None


def test_key_that_identifies_a_patient_is_masked() -> None:
    policy, visit = (
        msgspec.structs.replace(PLAIN, **changes) for changes in ({"name": "policy"}, {"personal": True})
    )
    assert [kind.masked_key({"f": "7752700898000013"}) for kind in (policy, visit)] == ["77******0013"] * 2
    assert policy.masked_key({"f": "12345678"}) == "********"
    assert msgspec.structs.replace(PLAIN, key=("f", "g", "h")).masked_key({"f": "oid", "h": 7}) == "oid 7"


def test_kind_identifies_initial_and_key_releasing_statuses() -> None:
    assert [VISIT.key_released({"status": s}) for s in ("booked", "cancelled", "done")] == [
        False,
        True,
        False,
    ]
    assert [VISIT.has_initial_status({"status": s}) for s in ("booked", "arrived", "done")] == [
        True,
        False,
        False,
    ]
    assert PLAIN.has_initial_status({"f": "whatever"})
    assert (VISIT.uses_latest_wins, PLAIN.uses_latest_wins) == (True, False)
    assert VISIT.field("at").owner is Owner.LATEST


def test_sides_are_opposites() -> None:
    assert [side.other for side in Side] == [Side.EMIAS, Side.GOSUSLUGI]
    pair = Pair(id=1, kind="thing")
    assert (pair.side(Side.GOSUSLUGI) is pair.gosuslugi, pair.side(Side.EMIAS) is pair.emias) == (True, True)


@pytest.mark.parametrize(("doc", "deleted"), [(None, True), ({}, False)])
def test_tombstone_has_no_body(doc: Any, deleted: bool) -> None:
    assert Observation(side=Side.EMIAS, kind="thing", ref="r", version=1, doc=doc).gone is deleted


# ---------------------------------------------------------------- safety stops
def test_every_safety_stop_has_a_reason_and_advice_in_both_languages() -> None:
    for reason in safety_stops.REASONS.values():
        texts = {reason.text(), reason.text("en"), reason.advice(), reason.advice("en")}
        assert len(texts) == 4
        assert all(texts)


# ---------------------------------------------------------------- circuit breaker and values
def test_breaker_reports_the_remaining_pause() -> None:
    breaker = Breaker()
    assert breaker.pause_left(0.0) == 0.0
    for _ in range(breaker.rules.consecutive_failures):
        breaker.record(False, 0.0)
    assert breaker.pause_left(1.0) == breaker.rules.first_pause - 1.0
    assert breaker.allow(5.0)
    assert (breaker.pause_left(5.0), breaker.state(5.0)) == (1.0, "half-open")
    breaker.record_canceled()
    assert breaker.pause_left(5.0) == 0.0


def test_recovery_elsewhere_allows_an_immediate_probe() -> None:
    breaker = Breaker()
    breaker.allow_probe(0.0)
    assert breaker.state(0.0) == "closed"
    for _ in range(breaker.rules.consecutive_failures):
        breaker.record(False, 0.0)
    breaker.allow_probe(1.0)
    assert (breaker.state(1.0), breaker.allow(1.0)) == ("half-open", True)


def test_enp_is_checked_against_the_known_fields() -> None:
    assert normalize.enp_warning("7756410834123459") is None
    assert normalize.enp_warning("7756410834123459", sex="female") == "sex"
    assert normalize.enp_warning("7756410834123459", birth_date="1985-03-16") == "birth_date"
    assert normalize.enp_warning("7756410834123459", birth_date="1985-03-15", sex="male") is None
    assert normalize.enp_warning("123456789") == "length"


def test_invalid_text_normalizes_to_none() -> None:
    assert normalize.policy_number("7756 4108 3412 3459") == "7756410834123459"
    assert normalize.policy_number("7756410834123459") == "7756410834123459"
    assert normalize.policy_number("1234567") is None
    assert normalize.email("a\ud800@b.ru") is None
    assert normalize.email("Alena@Example.RU") == "alena@example.ru"
