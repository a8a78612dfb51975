"""The merge and retraction rules that protect the clinic's records and keep the portal's copies true."""

import pytest
from msgspec.structs import replace

from medmost.domain.appointments.plans import merge_appointment
from medmost.domain.kinds import Owner
from medmost.domain.merge import merge
from medmost.domain.record import Side, SideState
from medmost.domain.retractions import plan_retractions
from medmost.domain.rollout.wrong_copies import plan_withdrawal
from medmost.domain.states import Hold, Presence
from medmost.domain.visibility import Consent, visibility
from support.memory.app import mappings
from support.pair_fields import pair_with

BEFORE_VISIT = 1_795_000_000.0
AFTER_VISIT = 1_796_000_000.0


def edited(name, portal, clinic, **options):
    """Return a pair that was in sync before these changes, and its kind. None is a deletion."""
    mapping = mappings()[name]
    base = {field.name: field.example for field in mapping.rule.fields}
    g, e = (
        SideState(presence=Presence.GONE)
        if change is None
        else SideState(presence=Presence.HERE, current=base | change, baseline=dict(base))
        for change in (portal, clinic)
    )
    return pair_with(id=1, kind=name, gosuslugi=g, emias=e, **options), mapping.kind


def outcome(pair, kind, now=BEFORE_VISIT):
    merged = (merge_appointment if kind.is_appointment else merge)(pair, kind, now)
    return {side: write.fields or write.op for side, write in merged.writes.items()}, list(merged.conflicts)


@pytest.mark.parametrize(
    ("name", "portal", "clinic", "writes", "conflicts"),
    [
        ("policy", None, {}, {}, ["*"]),
        ("policy", {"policy_number": "1"}, {}, {}, ["policy_number"]),
        ("policy", {}, {"policy_number": "1"}, {Side.GOSUSLUGI: {"policy_number": "1"}}, []),
        ("visit", None, {}, {Side.EMIAS: "delete"}, []),
        ("visit", {"doctor_snils": "1"}, {"doctor_snils": "2"}, {Side.GOSUSLUGI: {"doctor_snils": "2"}}, []),
    ],
)
def test_changes_before_the_visit(name, portal, clinic, writes, conflicts):
    assert outcome(*edited(name, portal, clinic)) == (writes, conflicts)


def test_past_visit_is_not_deleted():
    assert outcome(*edited("visit", None, {}), AFTER_VISIT) == ({}, ["*"])


def test_reviewed_field_does_not_block_the_fields_before_it():
    pair, kind = edited("policy", {"policy_number": "1", "phone": "2"}, {})
    assert outcome(pair, replace(kind, fields=kind.fields[::-1])) == (
        {Side.EMIAS: {"phone": "2"}},
        ["policy_number"],
    )


def test_cancellation_passes_an_open_conflict():
    pair, kind = edited("visit", {"comment": "a"}, {"status": "cancelled"}, review_fields=["comment"])
    assert outcome(pair, kind) == ({Side.GOSUSLUGI: {"status": "cancelled"}}, ["comment"])


def test_correction_ends_a_conflict():
    pair, kind = edited("result", {"title": "a"}, {"title": "b"}, review_fields=["title"])
    assert outcome(pair, kind) == ({Side.GOSUSLUGI: {"title": "b"}}, [])


def test_correction_leaves_the_conflict_on_a_field_that_the_clinic_does_not_own():
    pair, kind = edited("result", {"conclusion": "a"}, {"title": "b"}, review_fields=["conclusion"])
    fields = tuple(replace(f, owner=Owner.PERSON) if f.name == "conclusion" else f for f in kind.fields)
    assert outcome(pair, replace(kind, fields=fields)) == ({Side.GOSUSLUGI: {"title": "b"}}, ["conclusion"])


def test_two_numbers_of_a_patient_match_on_the_first_comparison():
    pair, kind = edited("visit", {"policy_number": "1"}, {})
    pair.gosuslugi.baseline = pair.emias.baseline = None
    assert outcome(pair, kind) == ({}, [])


@pytest.mark.parametrize(("reread", "operations"), [("expected", []), ("suspect", []), ("other", ["delete"])])
def test_quarantined_copy_is_deleted_once_another_patient_is_confirmed(reread, operations):
    pair, kind = edited("result", {}, {}, holds={Hold.QUARANTINED})
    pair.gosuslugi.reread = "expected"
    pair.emias.reread = reread
    writes = plan_retractions(pair, kind, visibility(pair, kind, Consent.GIVEN), BEFORE_VISIT)
    assert [write.op for write in writes.values()] == operations


@pytest.mark.parametrize("is_written", [True, False])
def test_trial_withdraws_a_quarantined_copy_that_medmost_has_updated(is_written):
    pair, kind = edited("result", {}, {}, holds={Hold.QUARANTINED})
    pair.gosuslugi.reread = "expected"
    pair.emias.reread = "other"
    if is_written:
        pair.gosuslugi.sent_at = 1
    visible = visibility(pair, kind, Consent.GIVEN)
    planned = plan_retractions(pair, kind, visible, BEFORE_VISIT)[Side.GOSUSLUGI]
    withdrawal = plan_withdrawal(pair, kind, visible, planned, lambda _: False)
    assert withdrawal == (planned if is_written else None)
