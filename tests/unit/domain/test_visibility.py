"""What the citizen should see, and the retraction that makes the copy agree with it."""

import pytest
from msgspec.structs import replace

from medmost.domain import decisions, pairing
from medmost.domain.appointments.answers import CANCELLED_BY_CLINIC
from medmost.domain.merge import PlannedWrite, merge
from medmost.domain.reads.pair_part import Suspicion
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import BOTH, DOUBTFUL, Observation, Problem, Reading, Side, SideState
from medmost.domain.results.canceled_results import as_shown
from medmost.domain.results.doubts import Doubt, DoubtCause
from medmost.domain.retractions import (
    plan_cancellation_first,
    plan_ending,
    plan_for_display,
    plan_retractions,
)
from medmost.domain.states import Hold, Loss, Presence
from medmost.domain.summaries import apply_summary, summarize, summary_of
from medmost.domain.visibility import (
    Consent,
    Display,
    Visibility,
    is_outdated,
    opens_no_task,
    shows_outdated_copy,
    shows_wrong_copy,
    visibility,
)
from support.corrections import CANCELED_COPY
from support.memory.app import mappings
from support.pair_fields import pair_with

RESULT, VISIT = (mappings()[name].kind for name in ("result", "visit"))
FIELDS = {
    "result": {"status": "final", "conclusion": "4.1"},
    "visit": {"status": "booked", "starts_at": "2027-01-11T09:00:00+03:00"},
}
CANCELLED = {"status": "cancelled"}
MOVED = {"starts_at": "2027-01-11T10:00:00+03:00"}
ENDED = CANCELLED | {"cancel_reason": CANCELLED_BY_CLINIC.ru}
REQUEST = replace(VISIT, releases_key={})  # a two-way record that is not an appointment


def delivered(kind, *, emias=(), gosuslugi=(), stored=True, **flags):
    """Return a pair that was in sync before these changes. If it is not `stored`, it has only summaries."""
    pair = pair_with(id=1, kind=kind.name, **flags)
    fields = FIELDS[kind.name]
    for side, changes in zip(BOTH, (gosuslugi, emias), strict=True):
        state = SideState(
            version=2, presence=Presence.HERE, current=fields | dict(changes or ()), baseline=dict(fields)
        )
        if not stored:
            state.summary = summary_of(kind, state)
            state.current = None
        pair.put(side, SideState(presence=Presence.GONE) if changes is None else state)
    return pair


def outcome(pair, kind):
    visible = visibility(pair, kind, Consent.SUSPENDED)
    assert visible.is_blocked
    writes = plan_retractions(pair, kind, visible, 0)
    return visible.display, {side: write.fields or write.op for side, write in writes.items()}


@pytest.mark.parametrize("stored", [True, False])
@pytest.mark.parametrize(
    ("kind", "changes", "display", "writes"),
    [
        (RESULT, {}, "current", {}),
        (RESULT, {"emias": {"doctor_name": "Иванова"}}, "current", {}),
        (RESULT, {"emias": {"conclusion": "6.9"}}, "correcting", {Side.GOSUSLUGI: "delete"}),
        (RESULT, {"gosuslugi": None, "superseded": True}, "correcting", {}),
        (RESULT, {"gosuslugi": None}, "nothing", {}),
        (RESULT, {"emias": None}, "nothing", {Side.GOSUSLUGI: "delete"}),
        (RESULT, {"disowned": True}, "nothing", {Side.GOSUSLUGI: "delete"}),
        (RESULT, {"emias": CANCELLED}, "cancelled", {Side.GOSUSLUGI: CANCELED_COPY}),
        (RESULT, {"emias": CANCELLED, "holds": {Hold.QUARANTINED}}, "cancelled", {}),
        (replace(RESULT, channel="remd"), {"emias": CANCELLED}, "cancelled", {Side.GOSUSLUGI: "delete"}),
        (REQUEST, {"emias": CANCELLED}, "cancelled", {Side.GOSUSLUGI: CANCELLED}),
        (REQUEST, {"gosuslugi": CANCELLED}, "current", {}),
        (REQUEST, {"emias": MOVED}, "correcting", {Side.GOSUSLUGI: "delete"}),
        (replace(VISIT, source=Side.GOSUSLUGI), {"emias": CANCELLED}, "cancelled", {}),
        (VISIT, {}, "current", {}),
        (
            VISIT,
            {"emias": CANCELLED, "gosuslugi": {"status": "fulfilled"}},
            "cancelled",
            {Side.GOSUSLUGI: "delete"},
        ),
        (VISIT, {"misplaced": True}, "nothing", {Side.GOSUSLUGI: "delete"}),
        (VISIT, {"emias": CANCELLED}, "cancelled", {Side.GOSUSLUGI: ENDED}),
        (VISIT, {"emias": CANCELLED, "gosuslugi": CANCELLED}, "cancelled", {}),
        (VISIT, {"gosuslugi": CANCELLED}, "current", {Side.EMIAS: CANCELLED}),
        (VISIT, {"gosuslugi": CANCELLED, "owner_unclear": True}, "current", {}),
        (VISIT, {"emias": MOVED}, "correcting", {Side.GOSUSLUGI: "delete"}),
        (replace(VISIT, channel="fer"), {"emias": MOVED}, "correcting", {}),
    ],
)
def test_blocked_record(kind, changes, display, writes, stored):
    assert outcome(delivered(kind, stored=stored, **changes), kind) == (display, writes)


def test_copy_without_a_baseline_is_compared_with_its_source():
    pair = delivered(RESULT, emias={"conclusion": "6.9"})
    pair.emias.baseline = pair.gosuslugi.baseline = None
    assert outcome(pair, RESULT) == ("correcting", {}), "medmost did not make this copy"
    pair.gosuslugi.origin = "own"
    assert outcome(pair, RESULT) == ("correcting", {Side.GOSUSLUGI: "delete"})


@pytest.mark.parametrize(
    ("change", "writes"),
    [((), {}), (CANCELLED, {Side.GOSUSLUGI: ENDED}), (MOVED, {Side.GOSUSLUGI: "delete"})],
)
def test_appointment_that_users_entered_twice_follows_the_clinic_despite_doubts(change, writes):
    pair = delivered(VISIT, emias=change, misplaced=True, owner_unclear=True)
    pair.emias.baseline = pair.gosuslugi.baseline = None
    assert outcome(pair, VISIT)[1] == writes


def test_copy_that_never_stored_the_doctor_is_not_taken_for_a_move():
    pair = delivered(VISIT, emias={"doctor_snils": "11223344595"})
    pair.emias.baseline = pair.emias.current
    assert outcome(pair, VISIT) == ("current", {})


def test_blocked_move_is_reverted():
    assert outcome(delivered(VISIT, gosuslugi=MOVED), VISIT)[1] == {
        Side.GOSUSLUGI: {"starts_at": FIELDS["visit"]["starts_at"]}
    }


@pytest.mark.parametrize(("shown", "baseline"), [(CANCELLED, "cancelled"), (MOVED, "booked")])
def test_retraction_is_resolved_without_the_values_of_the_record(shown, baseline):
    pair = delivered(VISIT, emias=CANCELLED, gosuslugi=shown, stored=False)
    sent = pairing.record_pending_write(
        pair, Side.GOSUSLUGI, op="put", fields=CANCELLED, doc=None, key="", origin=None, until=0
    )
    sent.for_retraction = True
    sent.expected = 1
    pairing.resolve_unconfirmed_write(pair, VISIT, Side.GOSUSLUGI, in_flight=False, deadline_passed=False)
    assert (pair.gosuslugi.sent, pair.emias.baseline["status"]) == (None, baseline)


@pytest.mark.parametrize(("at_clinic", "writes"), [("4.1", {}), ("6.9", {Side.GOSUSLUGI: "delete"})])
def test_edit_of_a_copy_before_its_create_is_confirmed_is_not_the_clinics_correction(at_clinic, writes):
    pair = delivered(RESULT, gosuslugi={"conclusion": "edited on the portal"})
    pair.emias.baseline = pair.gosuslugi.baseline = None
    pair.gosuslugi.origin = "own"
    pairing.record_pending_write(
        pair, Side.GOSUSLUGI, op="create", fields=FIELDS["result"], doc=None, key="", origin="own", until=0
    )
    pair.emias.current["conclusion"] = at_clinic
    pairing.resolve_unconfirmed_write(pair, RESULT, Side.GOSUSLUGI, in_flight=False, deadline_passed=False)
    assert outcome(pair, RESULT)[1] == writes


@pytest.mark.parametrize("stored", ["4.1", "4,10"], ids=["as sent", "normalized"])
def test_copy_from_an_earlier_create_attempt_is_withdrawn(stored):
    pair = delivered(RESULT, emias={"conclusion": "6.9"}, gosuslugi={"conclusion": stored})
    pair.emias.baseline = pair.gosuslugi.baseline = None
    pair.gosuslugi.origin = "own"
    pairing.record_late_values(pair.gosuslugi, FIELDS["result"])
    pairing.record_pending_write(
        pair, Side.GOSUSLUGI, op="create", fields=pair.emias.current, doc=None, key="", origin="own", until=0
    )
    pairing.resolve_unconfirmed_write(pair, RESULT, Side.GOSUSLUGI, in_flight=False, deadline_passed=False)
    assert outcome(pair, RESULT) == (Display.CORRECTING, {Side.GOSUSLUGI: "delete"})


def test_a_wrong_copy_counts_until_it_is_withdrawn():
    assert shows_wrong_copy(delivered(RESULT, disowned=True), RESULT, "no_consent", "")
    assert shows_wrong_copy(delivered(RESULT, retraction="failed"), RESULT, "refused", "")
    assert shows_wrong_copy(delivered(RESULT), RESULT, "invalid", "G")
    assert not shows_wrong_copy(delivered(RESULT), RESULT, "behind", "G")
    assert not shows_wrong_copy(delivered(RESULT, disowned=True, gosuslugi=None), RESULT, "ambiguous", "")
    assert not shows_wrong_copy(
        delivered(RESULT, disowned=True, retraction="confirmed"), RESULT, "ambiguous", ""
    )


@pytest.mark.parametrize(
    ("changes", "now", "writes"),
    [({}, 0, [Side.EMIAS]), ({}, 2e9, []), ({"emias": MOVED}, 0, [Side.EMIAS]), ({"misplaced": True}, 0, [])],
)
def test_removal_cancels_only_the_citizens_upcoming_visit(changes, now, writes):
    pair = delivered(VISIT, gosuslugi=None, **changes)
    assert list(plan_retractions(pair, VISIT, visibility(pair, VISIT, Consent.SUSPENDED), now)) == writes


def test_appointment_is_left_alone_while_the_clinics_version_is_unknown():
    pair = delivered(VISIT, gosuslugi=MOVED, stored=False)
    pair.emias.summary = None
    assert outcome(pair, VISIT) == ("current", {})


@pytest.mark.parametrize("makes_way", [False, True])
def test_existing_source_outdates_a_delete_unless_it_makes_way(makes_way):
    pair = delivered(VISIT)
    pair.gosuslugi.must_recreate = makes_way
    sent = pairing.record_pending_write(
        pair, Side.GOSUSLUGI, op="delete", fields={}, doc=None, key="", origin=None, until=0
    )
    assert decisions.source_has_changed(pair, Side.EMIAS, sent) is not makes_way


def test_missing_consent_withholds_a_record_but_an_invalid_value_does_not():
    pair = delivered(RESULT)
    pair.emias.problems = (Problem("title", "format", "number"),)
    withheld = [visibility(pair, RESULT, consent).is_withheld for consent in (Consent.MISSING, Consent.GIVEN)]
    assert withheld == [True, False]


@pytest.mark.parametrize(
    ("reading", "writes"), [(None, ENDED), (Reading(FIELDS["visit"] | CANCELLED), ENDED)]
)
def test_new_read_replaces_the_stored_version_with_its_summary(reading, writes):
    pair = delivered(VISIT)
    observation = Observation(side=Side.EMIAS, kind="visit", ref="e", version=3, doc=None)
    apply_summary(pair.emias, observation, reading, reading and summarize(VISIT, pair.emias, 3, reading))
    assert (pair.emias.current, outcome(pair, VISIT)[1]) == (None, {Side.GOSUSLUGI: writes})


@pytest.mark.parametrize(
    ("changes", "state", "behind", "outdated"),
    [
        ({}, "level", "", False),
        ({}, "behind", "G", True),
        ({}, "refused", "", False),
        ({"emias": {"conclusion": "Исправлено"}}, "refused", "", True),
        ({"closed": True}, "behind", "G", False),
    ],
)
def test_a_copy_is_outdated_if_it_is_displayed_and_lacks_a_change(changes, state, behind, outdated):
    kind = mappings()["result"].kind
    assert shows_outdated_copy(delivered(kind, **changes), kind, state, behind) == outdated


@pytest.mark.parametrize(
    ("reasons", "concealed", "disclosed", "answered"),
    [
        ({Reason.CHANNEL, Reason.HORIZON}, False, True, True),
        ({Reason.DELETED}, False, True, True),
        ({Reason.DELETED, Reason.WITHDRAWN_BY_HAND}, True, False, False),
        ({Reason.DISPUTED}, False, False, False),
        ({Reason.RESTRICTED}, True, False, True),
        ({Reason.RESTRICTED, Reason.REASSIGNED}, True, False, False),
    ],
)
def test_reasons_decide_what_medmost_serves_itself(reasons, concealed, disclosed, answered):
    visible = Visibility(Display.NOTHING, frozenset(reasons))
    assert (visible.is_concealed, visible.may_disclose, visible.may_answer_requests) == (
        concealed,
        disclosed,
        answered,
    )


def test_only_a_canceled_result_is_shown_without_values():
    assert as_shown("result", FIELDS["result"]) == FIELDS["result"]
    assert as_shown("result", FIELDS["result"] | CANCELLED) == CANCELLED | {"conclusion": None}


def test_value_that_the_portal_did_not_clear_is_a_conflict_and_is_not_written_again():
    pair = delivered(RESULT, emias=CANCELLED, gosuslugi=CANCELLED)
    assert merge(pair, RESULT).writes[Side.GOSUSLUGI].fields == {"conclusion": None}
    pair.review_fields = ["conclusion"]
    merged = merge(pair, RESULT)
    assert (merged.conflicts, merged.writes) == ({"conclusion": ("4.1", None)}, {})


def test_copy_of_a_visit_is_canceled_once_by_its_status_alone():
    writes = plan_for_display(delivered(VISIT), VISIT, Display.CANCELLED)
    assert writes == {Side.GOSUSLUGI: PlannedWrite("put", CANCELLED)}
    assert plan_for_display(delivered(VISIT, gosuslugi=CANCELLED), VISIT, Display.CANCELLED) == {}


def test_cancellation_of_a_restricted_visit_is_sent_first_unless_the_clinic_has_it():
    reasons = frozenset({Reason.RESTRICTED})
    unsent = delivered(VISIT, gosuslugi=CANCELLED)
    assert plan_cancellation_first(unsent, VISIT, reasons, 0) == {Side.EMIAS: PlannedWrite("put", CANCELLED)}
    known = delivered(VISIT, gosuslugi=CANCELLED, emias=CANCELLED)
    assert plan_cancellation_first(known, VISIT, reasons, 0) == {}


@pytest.mark.parametrize("keeps_copy", [True, False])
def test_kept_copy_is_not_outdated_by_a_footer(keeps_copy):
    pair = delivered(RESULT, emias={"conclusion": "4.1\nЭто не диагноз."}, keeps_copy=keeps_copy)
    assert is_outdated(pair, RESULT) is not keeps_copy


def lost(change):
    return Suspicion(
        version=1, digest=b"", read_at=0, due_at=0, opened_at=0, stated_seconds=0, lost=change, is_listed=True
    )


@pytest.mark.parametrize(
    ("flags", "has_task"),
    [
        ({"holds": {Hold.DUPLICATE}}, False),
        ({"suspicion": lost(Loss.CORRECTION)}, False),
        ({"suspicion": lost(Loss.PATIENT)}, True),
        ({"holds": {Hold.QUARANTINED}}, True),
        ({"owner_unclear": True}, True),
        ({"disputed": True}, True),
        ({"disputed": True, "disowned": True}, True),
        ({"lost_booking_until": 1.0}, True),
        ({"requested": True}, True),
    ],
)
def test_unsent_record_has_a_task_only_if_a_citizen_is_concerned(flags, has_task):
    through_fer = replace(VISIT, channel="fer", on_demand_sides=(Side.GOSUSLUGI,))
    pair = delivered(VISIT, **flags)
    assert not opens_no_task(pair, through_fer)
    pair.put(Side.GOSUSLUGI, SideState())
    assert not opens_no_task(pair, VISIT)
    assert opens_no_task(pair, through_fer) != has_task


DOCUMENT, BOOKING = replace(RESULT, channel="remd"), replace(VISIT, channel="fer")
DELETION = {Side.GOSUSLUGI: PlannedWrite("delete", {})}


@pytest.mark.parametrize(
    ("kind", "changes", "write"),
    [
        (RESULT, {}, "delete"),
        (DOCUMENT, {}, CANCELED_COPY),
        (DOCUMENT, {"holds": {Hold.REASSIGNED}}, "delete"),
        (DOCUMENT, {"gosuslugi": CANCELLED}, None),
    ],
)
def test_only_a_patients_own_document_ends_with_a_canceling_version(kind, changes, write):
    planned = plan_ending(delivered(kind, emias=None, **changes), kind, DELETION).get(Side.GOSUSLUGI)
    assert (planned and (planned.fields or planned.op)) == write


@pytest.mark.parametrize("stored", [True, False])
@pytest.mark.parametrize("disowned", [False, True])
def test_canceling_version_is_wrong_only_if_it_is_another_persons(stored, disowned):
    pair = delivered(DOCUMENT, emias=CANCELLED, gosuslugi=CANCELLED, stored=stored, disowned=disowned)
    pair.emias.restricted = True
    assert shows_wrong_copy(pair, DOCUMENT, "in_sync", "") is disowned
    assert bool(outcome(pair, DOCUMENT)[1]) is disowned


def test_restriction_makes_no_booking_through_fer_wrong():
    pair = delivered(VISIT)
    pair.emias.restricted = True
    assert [shows_wrong_copy(pair, kind, "in_sync", "") for kind in (VISIT, BOOKING)] == [True, False]


def test_doubt_restricts_a_record_until_it_is_released_but_can_keep_its_copy():
    pair = delivered(DOCUMENT)
    pair.emias.set_strictness(Reading({}, doubts=(Doubt(DoubtCause.MENTION, "ВИЧ"),)).strictness)
    assert (pair.emias.strictness, reasons_of(pair)) == (DOUBTFUL, {Reason.RESTRICTED})
    pair.result.keeps_copy = True
    assert (reasons_of(pair), is_outdated(pair, DOCUMENT)) == ({Reason.KEPT}, False)
    pair.result.is_released = True
    assert reasons_of(pair) == set()
