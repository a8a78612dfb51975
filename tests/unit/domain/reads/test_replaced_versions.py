"""The pure rules for a record that returns to a version which the clinic had replaced."""

from datetime import timedelta

import pytest
from msgspec.structs import replace

from medmost.domain.pair import Pair
from medmost.domain.pairing import apply_version
from medmost.domain.patients.pair_part import Filing
from medmost.domain.reads.pair_part import Suspicion
from medmost.domain.reads.rereads import next_wait
from medmost.domain.reads.restores import has_gone_back, was_entered_since
from medmost.domain.reasons import WITHHOLDING, Reason, blocked_state, loss_of, reasons_of
from medmost.domain.record import Observation, Reading, Side, SideState
from medmost.domain.states import Loss, PairState
from support.memory.records import START
from support.pair_fields import pair_with
from support.restored_pairs import KIND

PERSONAL = replace(KIND, personal=True, patient="patient")
SUSPICION = Suspicion(version=1, digest=b"1", read_at=0, due_at=0, opened_at=0, stated_seconds=3600)


def read(version, minutes, doc=(), side=Side.EMIAS):
    stamp = START + timedelta(minutes=minutes)
    return Observation(
        side=side, kind=KIND.name, ref="1", version=version, doc=None if doc is None else {}, stamp=stamp
    )


def after(*versions, kind=PERSONAL, side=Side.EMIAS):
    pair = Pair(id=1, kind=kind.name)
    for version in versions:
        apply_version(pair, kind, read(version, version, side=side), Reading({}))
    return pair


def test_the_last_eight_versions_of_the_clinics_personal_records_are_remembered():
    assert after(*range(1, 12)).emias.earlier_versions == tuple(range(3, 11))
    assert after(1, 2, side=Side.GOSUSLUGI).gosuslugi.earlier_versions == ()
    assert after(1, 2, kind=replace(KIND, personal=False)).emias.earlier_versions == ()


def test_an_accepted_older_version_ends_the_history_after_it():
    pair = after(10, 20, 30)
    pair.emias.version = 19
    apply_version(pair, PERSONAL, read(20, 20), Reading({}))
    assert max(pair.emias.earlier_versions) < 20


@pytest.mark.parametrize(
    ("observation", "expected"),
    [
        pytest.param(read(10, 10), True, id="restored"),
        pytest.param(read(15, 15), False, id="late commit"),
        pytest.param(read(10, 20), False, id="unreadable part"),
        pytest.param(read(10, 30), False, id="edit after a restore"),
        pytest.param(read(10, 10, doc=None), False, id="deletion"),
    ],
)
def test_only_a_known_version_with_an_earlier_time_has_gone_back(observation, expected):
    assert has_gone_back(after(10, 20).emias, observation) == expected


@pytest.mark.parametrize(
    ("observation", "is_restricted", "expected"),
    [
        pytest.param(read(10, 20), False, True, id="restored part"),
        pytest.param(read(10, 20), True, False, id="still restricted"),
        pytest.param(read(15, 20), False, False, id="unknown version"),
        pytest.param(read(10, 30), False, False, id="lifted after a restore"),
    ],
)
def test_a_known_version_that_lifts_a_restriction_needs_no_earlier_time(observation, is_restricted, expected):
    state = after(10, 20).emias
    state.restricted = True
    assert has_gone_back(state, observation, Reading({}, restricted=is_restricted)) == expected


def test_a_record_that_was_deleted_stays_so_until_it_is_saved():
    pair = after(10)
    pair.emias.was_deleted = True
    assert [has_gone_back(pair.emias, read(*at)) for at in ((10, 10), (10, 30), (11, 10))] == [
        True,
        False,
        False,
    ]
    pair.reads.suspicion = SUSPICION
    assert reasons_of(pair) == {Reason.WAS_DELETED} <= WITHHOLDING
    apply_version(pair, PERSONAL, read(11, 11), Reading({}))
    assert not pair.emias.was_deleted


def test_a_lost_restriction_is_listed_although_the_record_is_withheld():
    pair = Pair(id=1, kind="result", emias=SideState(restricted=True))
    pair.reads.suspicion = replace(SUSPICION, lost=Loss.RESTRICTION)
    assert (loss_of(pair), blocked_state(pair, has_consent=True)) == (None, PairState.WITHHELD)
    pair.reads.suspicion = replace(pair.reads.suspicion, is_listed=True)
    assert (loss_of(pair), blocked_state(pair, has_consent=True)) == (Loss.RESTRICTION, PairState.AMBIGUOUS)
    assert reasons_of(pair) == {Reason.WENT_BACK, Reason.RESTRICTED}


def test_a_write_that_was_never_shown_is_no_lost_change():
    suspicion = replace(SUSPICION, lost=Loss.CHANGE, is_listed=True)
    assert reasons_of(pair_with(id=1, kind="visit", suspicion=suspicion, written_at=1.0)) == {
        Reason.WRITE_NOT_SHOWN
    }


def test_only_the_reads_of_a_listed_suspicion_back_off():
    listed = replace(SUSPICION, is_listed=True)
    assert next_wait(SUSPICION, 86_400) == 300
    assert [next_wait(listed, now) for now in (900, 8_000, 86_400)] == [300, 1_000, 1_800]


@pytest.mark.parametrize(
    ("filing", "sent_at", "expected"),
    [
        (None, 9, False),
        (Filing(Side.EMIAS, 0, 5_000), 0, True),
        (Filing(Side.EMIAS, 0, 4_000), 9, False),
        (Filing(Side.GOSUSLUGI, 0, 4_000), 4, False),
        (Filing(Side.GOSUSLUGI, 0, 4_000), 5, True),
    ],
)
def test_a_booking_counts_from_its_delivery(filing, sent_at, expected):
    pair = pair_with(id=1, kind="visit", filing=filing, emias=SideState(sent_at=sent_at))
    assert was_entered_since(pair, 5_000) == expected


def test_the_patients_number_is_masked():
    assert PERSONAL.masked_patient({"patient": "7756410834100013"}) == "77******0013"
