"""The reasons that follow from a pair's flags, and what they mean to operators and citizens."""

import pytest

from medmost.domain.appointments.pair_part import Move
from medmost.domain.pair import Rejection
from medmost.domain.reasons import (
    RULES,
    UNDER_REVIEW,
    Reason,
    blocked_state,
    is_held,
    rejection_of,
    review_reason,
    review_reasons,
    similar_linked_policy,
    standing_cause,
    untracked_reason,
)
from medmost.domain.record import Observation, Reading, Side, SideState
from medmost.domain.results.pair_part import CardCheck
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import apply_summary, summarize
from medmost.domain.visibility import may_show_wrong_copy
from support.memory.app import mappings
from support.pair_fields import pair_with

REJECTION = Rejection("emias", "MM-TWIN")


def pair(**flags):
    return pair_with(id=1, kind="result", **flags)


@pytest.mark.parametrize(
    ("flags", "state", "without_consent", "reason"),
    [
        ({}, None, "no_consent", None),
        (
            {"holds": {Hold.QUARANTINED}, "retraction": "failed"},
            "quarantined",
            "quarantined",
            "not_withdrawn",
        ),
        ({"retraction": "failed", "misplaced": True}, "refused", "refused", "not_withdrawn"),
        ({"misplaced": True, "owner_unclear": True}, "ambiguous", "ambiguous", "misplaced"),
        ({"misplaced": True, "rejection": REJECTION, "retraction": "confirmed"}, None, "no_consent", None),
        ({"owner_unclear": True}, "ambiguous", "no_consent", "identity"),
        ({"disputed": True}, "ambiguous", "no_consent", "disputed"),
        ({"disputed": True, "disowned": True}, "ambiguous", "no_consent", "disowned"),
        ({"may_follow": 7}, "ambiguous", "no_consent", "new_policy"),
        ({"holds": {Hold.REASSIGNED}}, None, "no_consent", "reassigned"),
        ({"superseded": True, "rejection": REJECTION}, "refused", "no_consent", "correction_held"),
        (
            {"superseded": True, "rejection": Rejection("gosuslugi", "dropped")},
            "refused",
            "no_consent",
            "discarded",
        ),
        ({"emias": SideState(restricted=True)}, "withheld", "no_consent", None),
        ({"awaits_clinic": True, "holds": {Hold.DUPLICATE}}, "withheld", "no_consent", None),
        ({"awaits_clinic": True, "disputed": True}, "ambiguous", "no_consent", "disputed"),
        ({"awaits_clinic": True, "gosuslugi": SideState(presence=Presence.HERE)}, None, "no_consent", None),
    ],
)
def test_flags_determine_the_state_and_the_reason_for_review(flags, state, without_consent, reason):
    assert blocked_state(pair(**flags), has_consent=True) == state
    assert blocked_state(pair(**flags), has_consent=False) == without_consent
    assert review_reason(pair(**flags)) == reason


def test_reasons_for_review_are_ordered_by_urgency():
    held = pair(holds={Hold.DUPLICATE, Hold.QUARANTINED}, disputed=True)
    assert review_reasons(held) == ["quarantined", "duplicate", "disputed"]


def test_every_hold_is_listed_for_review_in_both_languages():
    for hold in Hold:
        assert Reason(hold) in UNDER_REVIEW
        assert is_held(pair(holds={hold}))
    assert not is_held(pair(disputed=True))
    assert all(RULES[reason].label.ru != RULES[reason].label.en for reason in UNDER_REVIEW)


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        ({"holds": {Hold.ORPHANED}, "gosuslugi": SideState(presence=Presence.HERE)}, "orphaned"),
        ({"holds": {Hold.ORPHANED}, "emias": SideState(presence=Presence.HERE)}, None),
        ({"holds": {Hold.DUPLICATE}, "gosuslugi": SideState(presence=Presence.HERE)}, None),
        ({"lost_booking_until": 1.0}, "lost_booking"),
    ],
)
def test_only_a_record_that_the_citizen_sees_is_untracked(flags, reason):
    assert untracked_reason(pair(**flags)) == reason


def test_lost_booking_is_reviewed_but_blocks_nothing():
    lost = pair(lost_booking_until=1.0)
    assert (review_reason(lost), blocked_state(lost, has_consent=True)) == ("lost_booking", None)


def test_details_of_reasons():
    assert rejection_of(pair(rejection=REJECTION)) == REJECTION
    assert similar_linked_policy(pair(may_follow=7)) == 7


def test_copy_of_a_restricted_record_is_wrong_even_before_its_withdrawal_is_queued():
    restricted = pair(emias=SideState(restricted=True), gosuslugi=SideState(presence=Presence.HERE))
    assert may_show_wrong_copy(restricted, "behind", "")
    assert blocked_state(restricted, has_consent=True) is None


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("emias MM-TWIN", ("emias", "MM-TWIN", "")),
        ("gosuslugi HTTP 400: name: too long", ("gosuslugi", "HTTP 400", "name: too long")),
        ("emias", ("emias", "", "")),
    ],
)
def test_rejection_is_stored_as_the_text_of_earlier_releases(text, parts):
    assert Rejection.parse(text) == Rejection(*parts)
    assert str(Rejection(*parts)) == text


def test_new_read_replaces_the_stored_version_with_its_summary():
    kind = mappings()["result"].kind
    state = SideState(version=1, origin="ours", presence=Presence.HERE, current={"status": "final"})
    read = Observation(side=Side.EMIAS, kind="result", ref="1", version=2, doc={})
    reading = Reading({"status": "cancelled"}, restricted=True)
    apply_summary(state, read, reading, summarize(kind, state, 2, reading))
    assert (state.current, state.origin, state.restricted) == (None, "ours", True)
    assert (state.summary.version, state.summary.is_cancelled) == (2, True)
    apply_summary(state, read, None, None)
    assert state.presence == Presence.GONE


def test_unserved_file_outranks_an_unseen_note_but_not_a_lost_booking():
    flags = {"has_unseen_note": True, "has_unserved_file": True}
    assert standing_cause(pair(has_unseen_note=True)) == "unseen_note"
    assert standing_cause(pair(**flags)) == "unserved_file"
    assert standing_cause(pair(**flags, lost_booking_until=1.0)) == Reason.LOST_BOOKING


@pytest.mark.parametrize(("is_told", "cause"), [(False, "moved_booking"), (True, None)])
def test_moved_booking_has_a_task_until_the_patient_is_told(is_told, cause):
    assert standing_cause(pair(move=Move(1.0, 2.0, is_told=is_told))) == cause


def test_document_under_another_snils_is_reviewed_only_while_it_is_held():
    assert review_reason(pair(card_check=CardCheck.HELD)) == Reason.OTHER_SNILS
    assert review_reason(pair(card_check=CardCheck.DUE)) is None
