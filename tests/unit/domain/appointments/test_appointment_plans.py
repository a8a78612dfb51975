"""The writes for an appointment whose two records have changed (rule: clinic-decides)."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from medmost.config.system_files import with_channels
from medmost.domain import decisions, pairing
from medmost.domain.appointments import answers, notices
from medmost.domain.appointments.pair_part import Decline
from medmost.domain.appointments.plans import answer_blocked, merge_appointment
from medmost.domain.appointments.requests import (
    is_reopened,
    settle,
    settle_stored,
)
from medmost.domain.appointments.table import Action, Flow
from medmost.domain.appointments.values import (
    assess,
    last_agreed,
    retained_baseline,
    stands,
    unknown_sides,
    value_of,
)
from medmost.domain.kinds import Owner, Review
from medmost.domain.merge import AutoResolution, PlannedWrite
from medmost.domain.pair import Rejection
from medmost.domain.patients import erasure
from medmost.domain.patients.pair_part import ErasedCopy
from medmost.domain.reasons import Reason
from medmost.domain.record import BOTH, Observation, Problem, Reading, Side, SideState
from medmost.domain.retractions import plan_retractions
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import summarize
from medmost.domain.visibility import Consent, visibility
from support.memory.app import mappings
from support.pair_fields import pair_with

VISIT = mappings()["visit"].kind
AGREED = {field.name: field.example for field in mappings()["visit"].rule.fields} | {"cancel_reason": None}
BEFORE = 1_795_000_000.0
AFTER = 1_796_000_000.0
NEVER = "never"
DELETED = "deleted"
ELEVEN, NOON = ({"starts_at": f"2026-11-23T{hour}:00:00+03:00"} for hour in (11, 12))
TEN, DOCTOR = ({name: AGREED[name]} for name in ("starts_at", "doctor_snils"))
OTHER_DOCTOR = {"doctor_snils": "11223344595"}
BOOKED, CANCELLED, DONE = ({"status": status} for status in ("booked", "cancelled", "fulfilled"))
ENDED_BY_CLINIC = CANCELLED | {"cancel_reason": answers.CANCELLED_BY_CLINIC.ru}
CLEARED = {"comment": None, "booked_by": None}
DECLINED = Decline(ref=None, version=2, code="X", detail="unique set", meaning="slot_taken")


def rejected(reason):
    return {"status": "rejected", "cancel_reason": reason.ru}


def visit(portal=(), clinic=(), agreed=(), **flags):
    """Return a pair that was in sync, with the values `agreed`, before these changes."""
    pair = pair_with(id=1, kind="visit", **flags)
    baseline = AGREED | dict(agreed)
    for side, change in zip(BOTH, (portal, clinic), strict=True):
        state = SideState(version=2, baseline=None if NEVER in (portal, clinic) else dict(baseline))
        if change != NEVER:
            state.presence = Presence.GONE if change == DELETED else Presence.HERE
            state.current = None if change == DELETED else baseline | dict(change)
        pair.put(side, state)
    return pair


def unstore(pair, side, *problems):
    """Replace the values of a record with its summary."""
    state = pair.side(side)
    if state.current is not None:
        state.summary = summarize(VISIT, state, state.version, Reading(state.current, problems))
        state.current = None
    return pair


def writes_of(writes):
    return {side: write.op if write.op != "put" else write.fields for side, write in writes.items()}


def outcome(pair, kind=VISIT, now=BEFORE):
    merged = merge_appointment(pair, kind, now)
    return writes_of(merged.writes), list(merged.conflicts)


def with_field(name, **changes):
    return replace(VISIT, fields=tuple(replace(f, **changes) if f.name == name else f for f in VISIT.fields))


@pytest.mark.parametrize(
    ("portal", "clinic", "writes"),
    [
        ({}, {}, {}),
        (ELEVEN | {"room": "1"}, {}, {Side.EMIAS: ELEVEN | {"room": "1"}}),
        (ELEVEN, {"comment": "a"}, {Side.EMIAS: ELEVEN, Side.GOSUSLUGI: {"comment": "a"}}),
        ({}, ELEVEN, {Side.GOSUSLUGI: ELEVEN}),
        (ELEVEN, DONE, {Side.GOSUSLUGI: TEN | DONE}),
        (
            {"comment": "a", "room": "1"},
            DONE,
            {Side.GOSUSLUGI: DONE | {name: AGREED[name] for name in ("comment", "room")}},
        ),
        (OTHER_DOCTOR | ELEVEN, NOON, {Side.GOSUSLUGI: DOCTOR | NOON}),
        (ELEVEN, {"room": "1"}, {Side.EMIAS: ELEVEN}),
        (ELEVEN, CANCELLED, {Side.GOSUSLUGI: TEN | CANCELLED}),
        (CANCELLED | ELEVEN, NOON, {Side.EMIAS: CANCELLED}),
        (CANCELLED | ELEVEN, CANCELLED, {Side.GOSUSLUGI: TEN}),
        (CANCELLED, {"status": "noshow"}, {Side.GOSUSLUGI: {"status": "noshow"}}),
        (ENDED_BY_CLINIC, {}, {Side.GOSUSLUGI: BOOKED | {"cancel_reason": None}}),
        (CANCELLED, DELETED, {Side.GOSUSLUGI: CLEARED}),
        ({}, DELETED, {Side.GOSUSLUGI: ENDED_BY_CLINIC | CLEARED}),
        (DONE, DELETED, {Side.GOSUSLUGI: "delete"}),
        (ELEVEN, DELETED, {Side.GOSUSLUGI: ENDED_BY_CLINIC | CLEARED}),
        ({"comment": "a"}, DELETED, {Side.GOSUSLUGI: ENDED_BY_CLINIC | CLEARED}),
        (DELETED, {}, {Side.EMIAS: "delete"}),
        (DELETED, {"room": "1"}, {Side.EMIAS: CANCELLED}),
        (DELETED, CANCELLED, {}),
        ({}, NEVER, {Side.EMIAS: "create"}),
        (NEVER, {}, {Side.GOSUSLUGI: "create"}),
    ],
)
def test_ordinary_events_need_no_operator(portal, clinic, writes):
    assert outcome(visit(portal, clinic)) == (writes, [])


@pytest.mark.parametrize(
    ("pair", "kind", "reason"),
    [
        (visit(ELEVEN, DONE), VISIT, answers.ALREADY_ATTENDED),
        (visit(ELEVEN, NOON), VISIT, answers.CHANGED_BY_CLINIC),
        (visit(ELEVEN, declined=DECLINED), VISIT, answers.SLOT_TAKEN),
        (visit(ELEVEN), replace(VISIT, source=Side.EMIAS), answers.READ_ONLY),
        (visit(ELEVEN), with_field("starts_at", source=Side.EMIAS), answers.READ_ONLY),
    ],
)
def test_declined_move_is_explained(pair, kind, reason):
    writes = merge_appointment(pair, kind, BEFORE).writes
    assert (list(writes), writes[Side.GOSUSLUGI].note) == (
        [Side.GOSUSLUGI],
        f"[Перенос на 23.11.2026 11:00 отклонён: {reason.ru}]",
    )


@pytest.mark.parametrize(
    ("portal", "clinic"), [({}, NOON), (DONE, NOON), ({"status": "rejected"}, CANCELLED)]
)
def test_only_a_request_gets_a_note(portal, clinic):
    assert merge_appointment(visit(portal, clinic), VISIT, BEFORE).writes[Side.GOSUSLUGI].note is None


def test_clinic_edit_that_a_move_replaces_is_recorded():
    move = ELEVEN | {"room": "1", "doctor_name": "Новая А."}
    merged = merge_appointment(visit(move, {"room": "2"}), VISIT, BEFORE)
    assert writes_of(merged.writes) == {Side.EMIAS: move}
    assert merged.decided == [AutoResolution("room", Side.GOSUSLUGI, "2")]


def test_note_replaces_the_previous_one_and_is_not_part_of_the_comment():
    first = answers.with_note("С ребёнком [срочно]", answers.move_note(None, answers.SLOT_TAKEN))
    second = answers.with_note(first, answers.cancellation_note(answers.READ_ONLY))
    assert (second.count("отклон"), answers.without_notes(second)) == (1, "С ребёнком [срочно]")
    assert answers.without_notes(answers.with_note(None, answers.move_note(None, answers.INVALID))) is None


@pytest.mark.parametrize(
    ("pair", "kind", "now", "writes"),
    [
        (visit({}, NEVER, declined=DECLINED), VISIT, AFTER, {Side.GOSUSLUGI: rejected(answers.SLOT_TAKEN)}),
        (visit({}, NEVER, declined=replace(DECLINED, version=1)), VISIT, BEFORE, {Side.EMIAS: "create"}),
        (
            visit({}, NEVER),
            replace(VISIT, source=Side.EMIAS),
            BEFORE,
            {Side.GOSUSLUGI: rejected(answers.READ_ONLY)},
        ),
        (visit({}, NEVER), replace(VISIT, source=Side.EMIAS), AFTER, {}),
        (visit(DELETED, declined=replace(DECLINED, was_delete=True)), VISIT, BEFORE, {Side.EMIAS: CANCELLED}),
        (visit(CANCELLED, declined=DECLINED), VISIT, BEFORE, {Side.GOSUSLUGI: BOOKED}),
        (
            visit({"comment": "a"}, NOON, rejection=Rejection("emias", "X")),
            VISIT,
            BEFORE,
            {Side.GOSUSLUGI: NOON},
        ),
    ],
)
def test_request_that_the_clinic_does_not_accept_is_answered(pair, kind, now, writes):
    assert outcome(pair, kind, now) == (writes, [])


@pytest.mark.parametrize("pair", [visit(DELETED, DONE), visit(DELETED, declined=DECLINED)])
def test_removed_booking_returns_if_it_cannot_be_canceled(pair):
    merged = merge_appointment(pair, VISIT, BEFORE)
    assert (merged.restores_copy, merged.writes, merged.conflicts) == (True, {}, {})
    assert merged.note.startswith("[Отмена отклонена")


@pytest.mark.parametrize(
    ("pair", "now", "writes"),
    [
        (visit(DELETED, agreed=DONE), BEFORE, {}),
        (visit(DELETED), AFTER, {}),
        (visit(DELETED, agreed=CANCELLED), AFTER, {}),
        (
            visit({"comment": "a"}, DELETED, holds={Hold.REASSIGNED}),
            BEFORE,
            {Side.GOSUSLUGI: ENDED_BY_CLINIC},
        ),
        (visit({"comment": "a"}, DELETED, holds={Hold.REASSIGNED}), AFTER, {}),
    ],
)
def test_deleted_history_and_reassignments_are_reviewed(pair, now, writes):
    assert outcome(pair, now=now) == (writes, ["*"])


def test_mapping_can_override_the_table():
    moved_twice = visit(ELEVEN, NOON | OTHER_DOCTOR)
    assert outcome(moved_twice, with_field("starts_at", owner=Owner.GOSUSLUGI)) == (
        {Side.EMIAS: ELEVEN, Side.GOSUSLUGI: OTHER_DOCTOR},
        [],
    )
    assert outcome(visit(ELEVEN, DONE), with_field("starts_at", owner=Owner.GOSUSLUGI)) == (
        {Side.GOSUSLUGI: TEN | DONE},
        [],
    )
    reviewed = replace(VISIT, review={Side.GOSUSLUGI: Review(fields=("starts_at",))})
    assert outcome(visit(ELEVEN | OTHER_DOCTOR), reviewed) == ({}, ["starts_at"])


def test_operators_choice_is_delivered_first():
    pair = visit()
    decisions.decide(pair, "starts_at", NOON["starts_at"])
    pair.gosuslugi.current |= OTHER_DOCTOR
    assert outcome(pair) == ({Side.GOSUSLUGI: NOON, Side.EMIAS: NOON}, [])


@pytest.mark.parametrize(
    ("agreed", "change", "chosen", "writes"),
    [
        ({}, DONE, "portal", {Side.GOSUSLUGI: DONE | {"comment": "clinic"}}),
        ({}, DONE, "clinic", {Side.GOSUSLUGI: DONE | {"comment": "clinic"}}),
        ({}, {}, "portal", {Side.EMIAS: {"comment": "portal"}}),
        (DONE, {}, "portal", {Side.EMIAS: {"comment": "portal"}}),
    ],
)
def test_attendance_ends_an_earlier_decision_against_the_clinic(agreed, change, chosen, writes):
    pair = visit({"comment": "portal"}, {"comment": "clinic"}, agreed)
    decisions.decide(pair, "comment", chosen)
    version = Observation(side=Side.EMIAS, kind="visit", ref="e", version=3, doc={})
    pairing.apply_version(pair, VISIT, version, Reading(pair.emias.current | change, ()))
    assert outcome(pair) == (writes, [])


def test_cancellation_by_the_clinic_does_not_end_a_decision():
    pair = visit({"comment": "portal"}, {"comment": "clinic"})
    decisions.decide(pair, "comment", "portal")
    version = Observation(side=Side.EMIAS, kind="visit", ref="e", version=3, doc={})
    pairing.apply_version(pair, VISIT, version, Reading(pair.emias.current | CANCELLED, ()))
    assert outcome(pair) == ({Side.GOSUSLUGI: CANCELLED, Side.EMIAS: {"comment": "portal"}}, [])


@pytest.mark.parametrize(
    ("agreed", "writes"),
    [({}, {Side.GOSUSLUGI: DONE | {"comment": "clinic"}}), (DONE, {Side.EMIAS: {"comment": "portal"}})],
)
def test_only_new_attendance_ends_a_decision_after_an_unstored_version(agreed, writes):
    pair = visit({"comment": "portal"}, {"comment": "clinic"}, agreed)
    decisions.decide(pair, "comment", "portal")
    attended = Reading(pair.emias.current | DONE, ())
    unstore(pair, Side.EMIAS)
    version = Observation(side=Side.EMIAS, kind="visit", ref="e", version=3, doc={})
    pairing.apply_version(pair, VISIT, version, attended)
    assert outcome(pair) == (writes, [])


def test_attended_visit_has_no_field_under_review():
    pair = visit({"comment": "a"}, agreed=DONE, review_fields=["comment"])
    assert outcome(pair) == ({Side.GOSUSLUGI: {"comment": AGREED["comment"]}}, [])


@pytest.mark.parametrize(
    ("portal", "writes"), [(CANCELLED, {Side.EMIAS: CANCELLED}), (ELEVEN, {Side.GOSUSLUGI: TEN})]
)
def test_first_comparison_grants_only_a_later_status(portal, writes):
    pair = visit(portal)
    pair.gosuslugi.baseline = pair.emias.baseline = None
    assert outcome(pair) == (writes, [])


def record_write(pair, side, op, fields):
    return pairing.record_pending_write(
        pair, side, op=op, fields=fields, doc=None, key="", origin=None, until=0
    )


def test_nothing_is_decided_until_a_write_is_read_back():
    pair = visit(ELEVEN, DONE)
    record_write(pair, Side.EMIAS, "put", ELEVEN)
    assert (outcome(pair), answer_blocked(pair, VISIT, frozenset(), BEFORE)) == (({}, []), {})


def test_copy_that_the_portal_cannot_update_is_deleted_after_its_edits_are_sent():
    pair = visit({"comment": "a"}, NOON)
    pair.gosuslugi.must_recreate = True
    assert outcome(pair) == ({Side.EMIAS: {"comment": "a"}}, [])
    pair.emias.current["comment"] = "a"
    assert outcome(pair) == ({Side.GOSUSLUGI: "delete"}, [])


# ---------------------------------------------------------------- blocked pairs
def blocked(pair, consent=Consent.MISSING, kind=VISIT):
    return writes_of(plan_retractions(pair, kind, visibility(pair, kind, consent), BEFORE))


@pytest.mark.parametrize(
    ("portal", "clinic", "writes"),
    [
        ({}, NEVER, {Side.GOSUSLUGI: rejected(answers.NOT_LINKED)}),
        (DONE, NEVER, {}),
        (CANCELLED, NOON, {Side.EMIAS: CANCELLED}),
        (CANCELLED, DONE, {}),
        (ELEVEN, NOON, {Side.GOSUSLUGI: "delete"}),
        (ELEVEN, DONE, {Side.GOSUSLUGI: {name: AGREED[name] for name in VISIT.slot_fields}}),
    ],
)
def test_request_without_a_link_discloses_nothing_new(portal, clinic, writes):
    assert blocked(unstore(unstore(visit(portal, clinic), Side.GOSUSLUGI), Side.EMIAS)) == writes


def test_move_is_withdrawn_if_the_agreed_slot_is_not_stored():
    pair = unstore(unstore(visit(ELEVEN), Side.GOSUSLUGI), Side.EMIAS)
    pair.gosuslugi.baseline = pair.emias.baseline = None
    assert blocked(pair) == {Side.GOSUSLUGI: "delete"}


def test_cancellation_that_the_clinic_took_back_is_not_sent_again():
    pair = unstore(visit(CANCELLED, CANCELLED), Side.EMIAS)
    settle(pair, VISIT)
    pair.emias.current = AGREED
    assert blocked(unstore(pair, Side.EMIAS)) == {}
    assert is_reopened(pair, VISIT)


@pytest.mark.parametrize(
    ("portal", "clinic", "outcomes"),
    [
        (BOOKED, CANCELLED, [False, False]),
        (NEVER, CANCELLED, [False, False]),
        (ENDED_BY_CLINIC, DELETED, [True, True]),
        (DELETED, CANCELLED, [True, True]),
        (CANCELLED, DONE, [True, True]),
        (DONE, DONE, [True, True]),
        (CANCELLED, DELETED, [False, True]),
        (CANCELLED, BOOKED, [False, True]),
    ],
)
def test_request_is_settled_once_neither_system_has_a_booking(portal, clinic, outcomes):
    for was_settled, expected in zip((False, True), outcomes, strict=True):
        pair = visit(portal, clinic, is_settled=was_settled)
        settle(pair, VISIT)
        assert pair.booking.is_settled is expected


def test_cancellation_note_is_told_from_a_move_note():
    notes = (answers.cancellation_note(answers.READ_ONLY), answers.move_note(None, answers.READ_ONLY), None)
    assert [answers.has_cancellation_note(note) for note in notes] == [True, False, False]


@pytest.mark.parametrize("portal", [CANCELLED, DELETED])
@pytest.mark.parametrize("is_settled", [False, True])
def test_upgrade_neither_repeats_nor_loses_a_cancellation(portal, is_settled):
    pair = unstore(unstore(visit(portal, BOOKED), Side.EMIAS), Side.GOSUSLUGI)
    pair.emias.baseline = None if is_settled else AGREED  # a withdrawal retains only a booking
    holder = pair.emias if pair.gosuslugi.summary is None else pair.gosuslugi
    holder.summary = replace(holder.summary, was_cancelled=is_settled)
    settle_stored(pair, VISIT)
    assert not holder.summary.was_cancelled, "it would settle a later cancellation"
    assert blocked(pair) == ({} if is_settled else {Side.EMIAS: CANCELLED})


@pytest.mark.parametrize("portal", [CANCELLED, DELETED])
def test_upgrade_sends_a_cancellation_that_follows_one_that_staff_took_back(portal):
    pair = unstore(unstore(visit(portal, BOOKED), Side.EMIAS), Side.GOSUSLUGI)
    pair.emias.summary = replace(pair.emias.summary, was_cancelled=True)
    settle_stored(pair, VISIT)
    assert blocked(pair) == {Side.EMIAS: CANCELLED}


def test_upgrade_does_not_send_an_attendance_that_staff_then_undo():
    pair = visit(DONE, DONE)
    settle_stored(pair, VISIT)
    pair.emias.current = AGREED
    assert outcome(pair) == ({Side.GOSUSLUGI: BOOKED}, [])


@pytest.mark.parametrize("clinic", [CANCELLED, DONE, DELETED])
def test_visit_is_not_reopened_without_a_booking_at_the_clinic(clinic):
    assert not is_reopened(visit(DELETED, clinic, is_settled=True), VISIT)


def test_ending_stays_agreed_if_only_the_portal_has_the_booking_again():
    pair = unstore(unstore(visit(BOOKED, CANCELLED, agreed=CANCELLED), Side.EMIAS), Side.GOSUSLUGI)
    settle(pair, VISIT)
    assert [pair.side(side).baseline for side in BOTH] == [AGREED | CANCELLED] * 2


def test_booking_that_returns_in_both_systems_can_be_canceled_again():
    pair = unstore(unstore(visit(BOOKED, BOOKED, agreed=CANCELLED), Side.EMIAS), Side.GOSUSLUGI)
    settle(pair, VISIT)
    pair.gosuslugi.current = AGREED | CANCELLED
    assert blocked(unstore(pair, Side.GOSUSLUGI)) == {Side.EMIAS: CANCELLED}


@pytest.mark.parametrize("clinic", [NEVER, CANCELLED])
def test_false_booking_is_removed_if_the_portal_rejects_its_ending(clinic):
    pair = visit(BOOKED, clinic)
    pair.gosuslugi.must_recreate = True
    assert blocked(pair) == {Side.GOSUSLUGI: "delete"}


def test_visit_stands_only_with_a_readable_status():
    assert [stands(VISIT, fields) for fields in (BOOKED, DONE, CANCELLED, {})] == [True, True, False, False]


@pytest.mark.parametrize(
    ("field", "reason", "writes"),
    [
        ("status", "unknown_code", {Side.GOSUSLUGI: "delete"}),
        ("participant[1].status", "unmapped", {Side.GOSUSLUGI: "delete"}),
        ("booked_by", "unknown_code", {}),
    ],
)
def test_booking_that_the_clinic_no_longer_confirms_is_withdrawn(field, reason, writes):
    pair = unstore(visit(), Side.EMIAS, problem := Problem(field, reason, "text"))
    pair.emias.problems = (problem,)
    assert blocked(pair, Consent.GIVEN) == writes
    assert (Reason.OUTDATED in visibility(pair, VISIT, Consent.GIVEN).reasons) is bool(writes)


@pytest.mark.parametrize(
    ("clinic", "now", "is_retained"), [({}, BEFORE, True), ({}, AFTER, False), (CANCELLED, BEFORE, False)]
)
def test_only_the_slot_of_an_upcoming_booking_survives_a_withdrawal(clinic, now, is_retained):
    pair = visit({}, clinic)
    expected = {*VISIT.slot_fields, "status"} if is_retained else set()
    assert set(retained_baseline(pair, VISIT, pair.gosuslugi, now) or ()) == expected


def test_only_a_record_that_decides_a_booking_is_read_again():
    unknown_visit = visit()
    unknown_booking = visit({}, NEVER)
    unknown_visit.emias.current = unknown_booking.gosuslugi.current = None
    assert unknown_sides(unknown_visit, VISIT, is_linked=False) == [Side.EMIAS]
    assert [unknown_sides(unknown_booking, VISIT, is_linked=linked) for linked in (True, False)] == [
        [Side.GOSUSLUGI],
        [],
    ]


@pytest.mark.parametrize(("clinic", "agreed"), [(ELEVEN, ELEVEN), (NOON, TEN), (None, TEN)])
def test_unconfirmed_move_is_resolved_without_the_clinics_values(clinic, agreed):
    pair = visit(ELEVEN, clinic or {})
    record_write(pair, Side.EMIAS, "put", ELEVEN).expected = 1
    unstore(pair, Side.EMIAS)
    pair.emias.summary = pair.emias.summary if clinic else None
    pairing.resolve_unconfirmed_write(pair, VISIT, Side.EMIAS, in_flight=False, deadline_passed=False)
    assert (pair.emias.sent, pair.gosuslugi.baseline["starts_at"]) == (None, agreed["starts_at"])


@pytest.mark.parametrize(
    ("clinic", "flags", "writes", "note"),
    [
        ({}, {}, {Side.EMIAS: ELEVEN}, None),
        (
            {},
            {"declined": DECLINED},
            {Side.GOSUSLUGI: TEN | BOOKED | {"cancel_reason": None}},
            answers.SLOT_TAKEN,
        ),
        (NOON, {}, {Side.GOSUSLUGI: NOON | BOOKED | {"cancel_reason": None}}, answers.CHANGED_BY_CLINIC),
    ],
)
def test_a_move_is_still_open_if_the_visit_returns_after_its_copy_was_ended(clinic, flags, writes, note):
    merged = merge_appointment(visit(ELEVEN | ENDED_BY_CLINIC, clinic, **flags), VISIT, BEFORE)
    assert writes_of(merged.writes) == writes
    assert [write.note for write in merged.writes.values()] == [
        note and answers.move_note(ELEVEN["starts_at"], note)
    ]


@pytest.mark.parametrize(
    ("sent", "stored", "shown"),
    [
        ({"room": None}, {"room": "12"}, {"room": "12"}),
        ({"doctor_name": "Зверева А. Д."}, {"doctor_name": "Ильина А. Д."}, {"doctor_name": "Ильина А. Д."}),
        ({"visit_form": None}, {"visit_form": "На дому"}, {"visit_form": "На дому"}),
        ({"doctor_name": "Зверева А. Д."}, {"doctor_name": "ЗВЕРЕВА А. Д."}, None),
        ({"room": "12"}, {"room": None}, None),
        ({"comment": "Длинный текст"}, {"comment": "Длинный"}, None),
    ],
)
def test_the_details_with_which_the_clinic_stores_a_booking_are_shown(sent, stored, shown):
    pair = visit(sent, NEVER)
    fields = pair.gosuslugi.current
    pairing.record_pending_write(
        pair, Side.EMIAS, op="create", fields=fields, doc={}, key="k", origin="o", until=1
    )
    response = Observation(side=Side.EMIAS, kind="visit", ref="e1", version=1, doc={})
    pairing.apply_write_response(pair, VISIT, Side.EMIAS, response, Reading(fields | stored))
    assert outcome(pair) == ({Side.GOSUSLUGI: shown} if shown else {}, [])


def test_a_doctor_whom_the_clinic_assigns_declines_a_move():
    writes, _ = outcome(visit(ELEVEN, DOCTOR, agreed={"doctor_snils": None}))
    assert writes == {Side.GOSUSLUGI: TEN | DOCTOR}


def test_a_doctor_who_only_becomes_known_does_not_decline_a_move():
    pair = visit(ELEVEN, DOCTOR, agreed={"doctor_snils": None})
    pair.gosuslugi.gaps = (Problem("doctor_snils", "missing", "missing"),)
    assert outcome(pair) == ({Side.EMIAS: ELEVEN, Side.GOSUSLUGI: DOCTOR}, [])


@pytest.mark.parametrize(
    ("channel", "portal", "clinic", "writes"),
    [
        ("exchange", {}, {}, {Side.GOSUSLUGI: "delete"}),
        ("exchange", DELETED, {}, {}),
        ("fer", {}, {}, {}),
        ("fer", CANCELLED, {}, {Side.EMIAS: CANCELLED}),
        ("fer", {}, CANCELLED, {Side.GOSUSLUGI: ENDED_BY_CLINIC}),
    ],
)
def test_restriction_is_not_a_cancellation(channel, portal, clinic, writes):
    kind = replace(VISIT, channel=channel)
    pair = visit(portal, clinic)
    pair.emias.restricted = True
    assert writes_of(plan_retractions(pair, kind, visibility(pair, kind, Consent.GIVEN), BEFORE)) == writes


@pytest.mark.parametrize(
    ("consent", "writes"), [(Consent.GIVEN, {Side.GOSUSLUGI: "delete"}), (Consent.MISSING, {})]
)
def test_restricted_visit_that_was_never_synchronized_is_withdrawn_only_with_consent(consent, writes):
    pair = visit()
    pair.emias.baseline = None
    pair.gosuslugi.baseline = None
    pair.emias.restricted = True
    assert writes_of(plan_retractions(pair, VISIT, visibility(pair, VISIT, consent), BEFORE)) == writes


UNLINKED = frozenset({Reason.NO_CONSENT})


@pytest.mark.parametrize(
    ("portal", "clinic", "reason"), [({}, NOON, answers.NOT_AT_CLINIC), (NOON, {}, answers.NOT_LINKED)]
)
def test_a_withdrawn_booking_is_replaced_with_a_notice(portal, clinic, reason):
    pair = visit(portal, clinic)
    assert notices.needs_notice(pair, VISIT, UNLINKED, BEFORE)
    assert not notices.needs_notice(pair, VISIT, UNLINKED, AFTER)
    pair.booking.notice = notices.notice_for(pair, VISIT, pair.gosuslugi.current, UNLINKED)
    assert pair.booking.notice.items() >= ((portal or TEN) | rejected(reason)).items()
    assert "comment" not in pair.booking.notice
    notices.update_notice(pair, VISIT, PlannedWrite("delete", {}), retracts=True)
    assert (notices.plan_notice(pair, VISIT, UNLINKED, BEFORE), pair.booking.has_notice) == ({}, False)
    pairing.confirm_delete(pair, Side.GOSUSLUGI, 3)
    planned = notices.plan_notice(pair, VISIT, UNLINKED, BEFORE)[Side.GOSUSLUGI]
    assert (planned.op, planned.fields) == ("create", pair.booking.notice)
    assert notices.plan_notice(pair, VISIT, UNLINKED, AFTER) == {}
    notices.update_notice(pair, VISIT, planned, retracts=True)
    assert pair.booking.has_notice
    notices.update_notice(pair, VISIT, planned, retracts=False)
    assert pair.booking.notice is None


@pytest.mark.parametrize("reason", [Reason.RESTRICTED, Reason.IDENTITY, Reason.QUARANTINED, Reason.DISPUTED])
def test_a_restricted_or_doubtful_booking_gets_no_notice(reason):
    assert not notices.needs_notice(visit({}, NOON), VISIT, UNLINKED | {reason}, BEFORE)


@pytest.mark.parametrize(("shown", "restored"), [("7", "7"), ("8", AGREED["room"])])
def test_a_declined_move_neither_reverts_nor_discloses_the_room_of_the_clinic(shown, restored):
    pair = visit(NOON | {"room": shown}, {"room": "7"})
    writes = answer_blocked(pair, VISIT, frozenset({Reason.QUARANTINED}), BEFORE)
    assert writes[Side.GOSUSLUGI].fields.items() >= (TEN | {"room": restored}).items()


def test_a_mapping_that_cannot_reject_has_no_notice():
    assert notices.notice_for(visit({}, NOON), replace(VISIT, on_rejection={}), AGREED, UNLINKED) == {}


@pytest.mark.parametrize(
    ("portal", "flags"), [(rejected(answers.NOT_AT_CLINIC), {}), (DELETED, {"has_notice": True})]
)
def test_an_ending_by_medmost_is_no_request_without_stored_values(portal, flags):
    pair = unstore(visit(portal, NOON, **flags), Side.GOSUSLUGI)
    assert answer_blocked(pair, VISIT, UNLINKED, BEFORE) == {}


@pytest.mark.parametrize(
    ("portal", "now", "writes"),
    [({}, BEFORE, {Side.GOSUSLUGI: ENDED_BY_CLINIC | CLEARED}), ({}, AFTER, {Side.GOSUSLUGI: "delete"})],
)
def test_only_an_upcoming_booking_outlives_the_clinics_deletion(portal, now, writes):
    assert outcome(visit(portal, DELETED), now=now) == (writes, [])
    ended = visit(portal, DELETED, agreed=ENDED_BY_CLINIC | CLEARED)
    assert outcome(ended, now=now) == ({}, [])
    assert plan_retractions(ended, VISIT, visibility(ended, VISIT, Consent.MISSING), now) == {}


def test_a_late_request_has_its_own_reason():
    assert answers.for_rejection(answers.LATE, is_booking=False) == answers.TIME_PASSED
    assert answers.for_rejection(answers.LATE, is_booking=True) == answers.NOT_AT_CLINIC


def test_reason_is_removed_although_the_baseline_has_it():
    pair = visit(ENDED_BY_CLINIC, BOOKED, CANCELLED)
    pair.gosuslugi.baseline |= ENDED_BY_CLINIC
    assert outcome(pair) == ({Side.GOSUSLUGI: BOOKED | {"cancel_reason": None}}, [])


@pytest.mark.parametrize(("baseline", "conflicts"), [(None, []), (CLEARED, []), (ENDED_BY_CLINIC, ["*"])])
def test_answered_deletion_is_reviewed_only_if_it_was_uncertain(baseline, conflicts):
    pair = visit(ENDED_BY_CLINIC | CLEARED, DELETED)
    pair.gosuslugi.baseline = baseline
    assert outcome(pair) == ({}, conflicts)


@pytest.mark.parametrize(("portal", "has_notice"), [(rejected(answers.NOT_AT_CLINIC), True), (NOON, False)])
def test_a_notice_is_remembered_until_the_booking_returns(portal, has_notice):
    pair = visit(portal, NOON, has_notice=True)
    notices.update_notice(pair, VISIT, None, retracts=False)
    assert pair.booking.has_notice == has_notice


# ---------------------------------------------------------------- what the citizen is told
NOT_ACCEPTED = replace(DECLINED, meaning=None)
START = datetime.fromisoformat(TEN["starts_at"]).timestamp()
HELD = Rejection("emias", "X")
ARRIVED = {"status": "arrived"}


def with_state(pair, side, **values):
    pair.put(side, replace(pair.side(side), **values))
    return pair


def unstored(pair):
    return unstore(unstore(pair, Side.GOSUSLUGI), Side.EMIAS)


def test_unexplained_rejection_says_whether_a_booking_or_a_change_was_declined():
    booking = visit({}, NEVER, declined=NOT_ACCEPTED)
    assert outcome(booking) == ({Side.GOSUSLUGI: rejected(answers.NOT_ACCEPTED)}, [])
    writes = merge_appointment(visit(CANCELLED, declined=NOT_ACCEPTED), VISIT, BEFORE).writes
    assert writes[Side.GOSUSLUGI].note == f"[Отмена отклонена: {answers.CHANGE_NOT_ACCEPTED.ru}]"


def test_move_that_a_block_undoes_is_explained_without_its_time():
    writes = answer_blocked(unstored(visit(ELEVEN)), VISIT, frozenset({Reason.IDENTITY}), BEFORE)
    assert writes[Side.GOSUSLUGI].note == f"[Перенос отклонён: {answers.UNDER_REVIEW.ru}]"


def test_restored_copy_has_the_reason_for_its_return():
    writes = merge_appointment(visit(NEVER, {}, note="[Отмена отклонена]"), VISIT, BEFORE).writes
    assert writes[Side.GOSUSLUGI].note == "[Отмена отклонена]"


@pytest.mark.parametrize(
    "portal", [CANCELLED | {"cancel_reason": answers.SLOT_TAKEN.ru}, {"status": "rejected"}]
)
def test_ending_is_a_request_unless_both_its_status_and_its_reason_are_medmosts(portal):
    assert outcome(visit(portal)) == ({Side.EMIAS: portal}, [])


@pytest.mark.parametrize(
    ("entries", "comment"),
    [(("*", "slot_taken", "X"), "X"), (("*", "slot_taken"), "slot_taken"), (("*",), "*")],
)
def test_most_specific_entry_of_the_mapping_rejects_a_booking(entries, comment):
    kind = replace(
        VISIT,
        on_rejection={name: {"status": "rejected", "comment": name} for name in entries},
        rejecting_sides=dict.fromkeys(entries, Side.EMIAS),
    )
    values = {"status": "rejected", "comment": comment}
    assert outcome(visit({}, NEVER, declined=DECLINED), kind) == ({Side.GOSUSLUGI: values}, [])


def test_mapping_from_before_the_default_entry_still_rejects_a_blocked_booking():
    kind = replace(VISIT, on_rejection={"slot_taken": VISIT.on_rejection["slot_taken"]})
    assert blocked(visit({}, NEVER), kind=kind) == {Side.GOSUSLUGI: rejected(answers.NOT_LINKED)}
    assert notices.notice_for(visit(), kind, AGREED, UNLINKED).items() >= rejected(answers.NOT_LINKED).items()


@pytest.mark.parametrize(
    ("incarnation", "holds", "is_rejected"), [(0, set(), False), (1, set(), True), (0, {Hold.ORPHANED}, True)]
)
def test_copy_is_not_rejected_while_its_source_may_still_be_read(incarnation, holds, is_rejected):
    pair = with_state(visit({}, NEVER, holds=holds), Side.GOSUSLUGI, origin="mm-1")
    pair.emias.incarnation = incarnation
    assert bool(answer_blocked(pair, VISIT, UNLINKED, BEFORE)) == is_rejected


def test_attended_visit_that_the_clinic_declined_is_not_marked_as_rejected():
    assert blocked(visit(DONE, NEVER, declined=DECLINED)) == {}


def test_rejected_booking_at_a_read_only_clinic_needs_no_operator():
    assert not merge_appointment(visit({}, NEVER), replace(VISIT, source=Side.EMIAS), BEFORE).foreign


def test_booking_stops_being_upcoming_at_its_start():
    pair = visit({}, NOON)
    doubtful = visit({"comment": "a"}, DELETED, holds={Hold.REASSIGNED})
    for now, is_upcoming in ((START - 1, True), (START, False)):
        assert notices.needs_notice(pair, VISIT, UNLINKED, now) == is_upcoming
        assert bool(notices.plan_notice(visit(NEVER, NOON, notice=TEN), VISIT, UNLINKED, now)) == is_upcoming
        assert bool(retained_baseline(pair, VISIT, pair.gosuslugi, now)) == is_upcoming
        assert bool(outcome(doubtful, now=now)[0]) == is_upcoming
        assert bool(answer_blocked(visit(DELETED), VISIT, UNLINKED, now)) == is_upcoming


@pytest.mark.parametrize(
    ("pair", "kind"),
    [
        (visit({}, NOON), replace(VISIT, channel="fer")),
        (visit({}, NOON, notice=TEN), VISIT),
        (visit({}, DELETED), VISIT),
    ],
    ids=["the hub has no copy", "already read", "deleted by the clinic"],
)
def test_booking_is_not_read_for_a_notice_that_needs_no_values(pair, kind):
    assert not notices.needs_notice(pair, kind, UNLINKED, BEFORE)


def test_values_of_a_notice_are_erased_if_the_booking_is_updated_instead():
    pair = visit(notice=TEN)
    notices.update_notice(pair, VISIT, PlannedWrite("put", CANCELLED), retracts=True)
    assert pair.booking.notice is None


# ---------------------------------------------------------------- what the journal and the operator get
@pytest.mark.parametrize(
    ("portal", "clinic", "lost"),
    [
        (ELEVEN, NOON | {"room": "2"}, ELEVEN),
        (ENDED_BY_CLINIC, {}, {}),
        (DONE | {"comment": "a"}, DELETED, DONE | {"comment": "a"}),
    ],
)
def test_only_the_citizens_own_edits_are_recorded_as_lost(portal, clinic, lost):
    decided = merge_appointment(visit(portal, clinic), VISIT, BEFORE).decided
    assert decided == [AutoResolution(name, Side.EMIAS, value) for name, value in lost.items()]


def test_reviewed_move_shows_the_operator_both_times():
    reviewed = replace(VISIT, review={Side.GOSUSLUGI: Review(fields=("starts_at",))})
    conflicts = merge_appointment(visit(ELEVEN), reviewed, BEFORE).conflicts
    assert conflicts == {"starts_at": (ELEVEN["starts_at"], TEN["starts_at"])}


@pytest.mark.parametrize("side", BOTH)
def test_later_move_supersedes_the_operators_choice(side):
    pair = visit()
    decisions.decide(pair, "comment", "a")
    decisions.decide(pair, "starts_at", NOON["starts_at"])
    decisions.decide(pair, "room", "1")
    pair.side(side).current |= ELEVEN | {"comment": "b"}
    assert merge_appointment(pair, VISIT, BEFORE).superseded == ["comment", "starts_at"]


@pytest.mark.parametrize(
    ("pair", "kind", "now", "conflicts"),
    [
        (visit(DELETED, CANCELLED), VISIT, AFTER, []),
        (visit(DELETED, CANCELLED | {"room": "1"}, CANCELLED), VISIT, BEFORE, []),
        (visit(DELETED, CANCELLED, holds={Hold.REASSIGNED}), VISIT, BEFORE, ["*"]),
        (visit(DELETED), replace(VISIT, source=Side.EMIAS), BEFORE, []),
    ],
)
def test_citizens_deletion_that_has_nothing_to_cancel_writes_nothing(pair, kind, now, conflicts):
    merged = merge_appointment(pair, kind, now)
    assert (merged.writes, list(merged.conflicts), merged.note) == ({}, conflicts, None)


def test_block_does_not_bypass_the_review_of_deletions():
    reviewed = replace(VISIT, review={Side.GOSUSLUGI: Review(deletes="all")})
    assert answer_blocked(visit(DELETED), reviewed, UNLINKED, BEFORE) == {}
    assert list(answer_blocked(visit(CANCELLED), reviewed, UNLINKED, BEFORE)) == [Side.EMIAS]


def test_clinics_deletion_of_a_past_visit_can_need_a_review():
    reviewed = replace(VISIT, review={Side.EMIAS: Review(deletes="past")})
    pair = with_state(visit({}, DELETED), Side.EMIAS, stamp=datetime.fromtimestamp(AFTER, UTC))
    assert outcome(pair, reviewed, AFTER) == ({}, ["*"])


# ---------------------------------------------------------------- what is left to the ordinary merge
@pytest.mark.parametrize(
    ("portal", "clinic", "writes"),
    [
        (ELEVEN, {}, {}),
        ({}, NEVER, {}),
        (NEVER, {}, {Side.GOSUSLUGI: "create"}),
        (DONE, DELETED, {Side.GOSUSLUGI: "delete"}),
    ],
)
def test_rejection_by_the_clinic_stops_only_the_writes_to_it(portal, clinic, writes):
    assert outcome(visit(portal, clinic, rejection=HELD)) == (writes, [])


@pytest.mark.parametrize(
    ("pair", "writes"),
    [
        (visit({"comment": "a"}, NOON, rejection=HELD), {Side.GOSUSLUGI: "delete"}),
        (visit({}, NOON, rejection=HELD), {Side.GOSUSLUGI: "delete"}),
        (visit({}, DELETED), {Side.GOSUSLUGI: "delete"}),
    ],
)
def test_update_that_the_portal_has_rejected_is_not_repeated(pair, writes):
    assert outcome(with_state(pair, Side.GOSUSLUGI, must_recreate=True)) == (writes, [])


def test_blocked_move_that_cannot_be_undone_is_withdrawn():
    pair = with_state(unstored(visit(ELEVEN)), Side.GOSUSLUGI, must_recreate=True)
    assert blocked(pair) == {Side.GOSUSLUGI: "delete"}


def test_blocked_move_deletes_nothing_at_the_hub_which_has_no_copy():
    assert blocked(unstored(visit(ELEVEN, NOON)), kind=replace(VISIT, channel="fer")) == {}


@pytest.mark.parametrize("side", BOTH)
def test_nothing_is_merged_while_a_record_is_not_stored(side):
    assert outcome(unstore(visit(ELEVEN, NOON), side)) == ({}, [])


def test_details_of_an_unchanged_slot_use_the_ordinary_merge():
    assert outcome(visit({"room": "1"}, CANCELLED)) == (
        {Side.GOSUSLUGI: CANCELLED, Side.EMIAS: {"room": "1"}},
        [],
    )


@pytest.mark.parametrize("reason", ["missing", "format"])
def test_move_by_the_clinic_clears_a_removed_or_unreadable_room(reason):
    pair = with_state(visit({}, NOON | {"room": None}), Side.EMIAS, gaps=(Problem("room", reason, ""),))
    assert outcome(pair) == ({Side.GOSUSLUGI: NOON | {"room": None}}, [])


def test_move_by_the_clinic_does_not_overwrite_a_field_that_only_the_portal_writes():
    kind = with_field("cancel_reason", source=Side.GOSUSLUGI)
    writes, _ = outcome(visit({}, NOON | {"cancel_reason": "a"}), kind)
    assert writes[Side.GOSUSLUGI] == NOON


def test_room_of_a_declined_move_does_not_reach_a_clinic_that_has_none():
    pair = visit(ELEVEN | {"room": "1"}, NOON, {"room": None})
    pair.emias.gaps = (Problem("room", "missing", ""),)
    assert outcome(pair) == ({Side.GOSUSLUGI: NOON | {"room": None}}, [])


def test_citizens_reason_for_a_cancellation_reaches_the_clinic_but_medmosts_does_not():
    reason = {"cancel_reason": "a"}
    assert outcome(visit(reason, agreed=CANCELLED)) == ({Side.EMIAS: reason}, [])
    assert Side.EMIAS not in outcome(visit(ENDED_BY_CLINIC, agreed=CANCELLED))[0]


def test_field_that_only_the_clinic_writes_does_not_decline_a_cancellation():
    assert outcome(visit(CANCELLED), with_field("starts_at", source=Side.EMIAS)) == (
        {Side.EMIAS: CANCELLED},
        [],
    )


@pytest.mark.parametrize(
    ("pair", "writes"),
    [
        (visit(ELEVEN, NOON, declined=DECLINED), {Side.GOSUSLUGI: NOON}),
        (visit(ELEVEN, CANCELLED), {Side.GOSUSLUGI: TEN | CANCELLED}),
        (visit(ELEVEN | CANCELLED, NOON), {Side.EMIAS: CANCELLED}),
    ],
)
def test_owner_in_the_mapping_decides_only_between_two_open_moves(pair, writes):
    assert outcome(pair, with_field("starts_at", owner=Owner.GOSUSLUGI)) == (writes, [])


def test_slot_that_each_system_stores_in_its_own_way_is_not_rewritten():
    pair = visit({}, {"comment": "a"})
    for fields in (pair.gosuslugi.baseline, pair.gosuslugi.current):
        fields.update(ELEVEN)
    assert outcome(pair) == ({Side.GOSUSLUGI: {"comment": "a"}}, [])
    assert answer_blocked(pair, VISIT, UNLINKED, BEFORE) == {}


def test_copy_that_the_portal_stores_in_its_own_way_makes_no_request():
    pair = visit({}, NOON)
    for fields in (pair.gosuslugi.baseline, pair.gosuslugi.current):
        fields.update(ELEVEN)
    assert not assess(pair, VISIT, Flow.OPEN).has_request


def test_clinic_decides_the_attendance():
    pair = visit({"status": "noshow"}, DONE, ARRIVED)
    assert assess(pair, VISIT, Flow.OPEN).action is Action.SHOW


@pytest.mark.parametrize("portal", [TEN, NOON], ids=["not moved", "moved to the same time"])
def test_returning_visit_declines_no_move_unless_another_time_was_requested(portal):
    writes = merge_appointment(visit(portal | ENDED_BY_CLINIC, NOON), VISIT, BEFORE).writes
    assert writes[Side.GOSUSLUGI].note is None


@pytest.mark.parametrize(("agreed", "gaps"), [({"doctor_snils": None}, ()), ({}, ("doctor_snils",))])
def test_other_doctor_declines_a_move_unless_the_copy_could_never_show_one(agreed, gaps):
    pair = visit(ELEVEN, OTHER_DOCTOR, agreed)
    pair.gosuslugi.gaps = tuple(Problem(name, "missing", "missing") for name in gaps)
    assert Side.EMIAS not in outcome(pair)[0]


def test_summaries_recognize_a_cancellation_and_an_agreed_slot_without_baselines():
    pair = unstored(visit(CANCELLED))
    pair.gosuslugi.baseline = pair.emias.baseline = None
    assert blocked(pair) == {Side.EMIAS: CANCELLED}
    assert last_agreed(VISIT, pair.emias) == value_of(VISIT, visit().emias)


@pytest.mark.parametrize(
    ("portal", "op", "fields", "is_read_back"),
    [
        (ELEVEN, "put", {"comment": "a"}, False),
        (ELEVEN, "put", TEN, True),
        (ELEVEN, "delete", {}, True),
        (DELETED, "put", {"comment": "a"}, True),
    ],
)
def test_unconfirmed_comment_delays_a_request_only_if_it_may_explain_a_deletion(
    portal, op, fields, is_read_back
):
    pair = visit(portal)
    record_write(pair, Side.GOSUSLUGI, op, fields)
    assert (assess(pair, VISIT, Flow.OPEN).action is Action.READ_BACK) == is_read_back


def test_clinics_record_is_not_read_again_if_it_is_known_or_the_booking_has_ended():
    assert unknown_sides(visit(), VISIT, is_linked=True) == []
    assert unknown_sides(with_state(visit(CANCELLED), Side.EMIAS, current=None), VISIT, is_linked=True) == []


@pytest.mark.parametrize("clinic", [OTHER_DOCTOR, {"organization_oid": "1.2.3"}])
def test_a_notice_does_not_deny_a_visit_with_the_same_start(clinic):
    notice = notices.notice_for(unstore(visit({}, clinic), Side.EMIAS), VISIT, AGREED, UNLINKED)
    assert notice["cancel_reason"] == answers.UNDER_REVIEW.ru


@pytest.mark.parametrize(
    ("side", "reason"), [(Side.EMIAS, answers.UNDER_REVIEW), (Side.GOSUSLUGI, answers.INVALID)]
)
def test_a_booking_is_called_invalid_only_if_it_is(side, reason):
    pair = visit()
    pair.side(side).problems = (Problem("status", "code", "X"),)
    assert notices.notice_for(pair, VISIT, AGREED, frozenset({Reason.INVALID}))["cancel_reason"] == reason.ru


@pytest.mark.parametrize(
    ("changes", "is_cleared"),
    [({"owner": Owner.EMIAS}, True), ({"required": True}, False), ({"source": Side.GOSUSLUGI}, False)],
)
def test_the_mapping_decides_what_a_deleted_booking_can_lose(changes, is_cleared):
    writes, _ = outcome(visit({}, DELETED), with_field("comment", **changes))
    assert ("comment" in writes[Side.GOSUSLUGI]) == is_cleared


def test_clearing_records_the_citizens_undelivered_comment():
    merged = merge_appointment(visit({"comment": "a"}, DELETED), VISIT, BEFORE)
    assert merged.decided == [AutoResolution("comment", Side.EMIAS, "a")]


def test_a_copy_whose_details_the_portal_does_not_clear_is_deleted():
    assert outcome(visit(ENDED_BY_CLINIC, DELETED, review_fields=["comment"])) == (
        {Side.GOSUSLUGI: "delete"},
        [],
    )


@pytest.mark.parametrize(
    ("portal", "is_cleared"), [({}, True), (ENDED_BY_CLINIC, True), (ENDED_BY_CLINIC | CLEARED, False)]
)
def test_details_are_cleared_without_stored_values(portal, is_cleared):
    pair = unstore(visit(portal, DELETED), Side.GOSUSLUGI)
    writes = writes_of(answer_blocked(pair, VISIT, UNLINKED, BEFORE))
    assert (writes.get(Side.GOSUSLUGI, {}).items() >= CLEARED.items()) == is_cleared


@pytest.mark.parametrize("move", [{}, NOON])
def test_cleared_details_never_reach_the_clinic(move):
    writes, _ = outcome(visit(ENDED_BY_CLINIC | CLEARED | move))
    restored = {name: AGREED[name] for name in (*CLEARED, *ENDED_BY_CLINIC)}
    assert writes == ({Side.EMIAS: NOON} if move else {Side.GOSUSLUGI: restored})


def test_a_notice_does_not_deny_a_visit_whose_start_is_unreadable():
    pair = unstore(visit(), Side.EMIAS, Problem("starts_at", "format", "X"))
    assert notices.notice_for(pair, VISIT, AGREED, UNLINKED)["cancel_reason"] == answers.UNDER_REVIEW.ru


# ---------------------------------------------------------------- the patient was erased
HUB_VISIT = with_channels(mappings(), {"visit": "fer"})["visit"].kind


def erased_writes(pair, kind=VISIT):
    pair = erasure.visit_without_values(pair, kind)
    visible = visibility(pair, kind, Consent.MISSING)
    writes = plan_retractions(pair, kind, visible, BEFORE)
    return writes_of(notices.plan_without_notice(pair, kind, writes, visible.reasons, BEFORE))


@pytest.mark.parametrize(
    ("portal", "clinic", "writes", "at_hub"),
    [
        ({}, {}, {}, {}),
        (CANCELLED, {}, {Side.EMIAS: CANCELLED}, {Side.EMIAS: CANCELLED}),
        (ELEVEN, {}, {Side.GOSUSLUGI: rejected(answers.NOT_LINKED)}, {Side.GOSUSLUGI: "delete"}),
        ({}, ELEVEN, {Side.GOSUSLUGI: rejected(answers.NOT_AT_CLINIC)}, {Side.GOSUSLUGI: "delete"}),
        ({}, CANCELLED, {Side.GOSUSLUGI: ENDED_BY_CLINIC}, {Side.GOSUSLUGI: "delete"}),
    ],
)
def test_erased_patients_visit_is_decided_without_values(portal, clinic, writes, at_hub):
    pair = visit(portal, clinic)
    assert erasure.is_upcoming_visit(pair, VISIT, BEFORE)
    assert (erased_writes(pair), erased_writes(pair, HUB_VISIT)) == (writes, at_hub)


def test_erasure_does_not_settle_whose_visit_it_is():
    assert Side.EMIAS not in erased_writes(visit(CANCELLED, owner_unclear=True))


def test_only_a_wrong_copy_outlasts_an_erasure_besides_upcoming_visits():
    def fate(pair, now=BEFORE):
        return erasure.is_upcoming_visit(pair, VISIT, now), erasure.has_wrong_copy(
            pair, VISIT, "level", "", now
        )

    assert fate(visit(), AFTER) == fate(visit(NEVER), AFTER) == (False, False)
    assert fate(visit(disputed=True)) == fate(visit({}, CANCELLED), AFTER) == (False, True)
    removal = erasure.removal_of(2, VISIT, ErasedCopy("visit", "g1", 3, ""))
    visible = visibility(removal, VISIT, Consent.MISSING)
    assert writes_of(plan_retractions(removal, VISIT, visible, BEFORE)) == {Side.GOSUSLUGI: "delete"}


REJECTED_BOOKING = ENDED_BY_CLINIC | {"status": "rejected"}


@pytest.mark.parametrize(
    ("portal", "clinic", "flags", "behind", "expected"),
    [
        (REJECTED_BOOKING, NEVER, {}, "", True),
        (REJECTED_BOOKING, NEVER, {}, "E", False),  # a read-back is pending
        (REJECTED_BOOKING, NEVER, {"holds": {Hold.ORPHANED}}, "", False),
        (REJECTED_BOOKING, {}, {}, "", False),
        ({}, NEVER, {}, "", False),  # it has no answer yet
    ],
)
def test_erasure_leaves_only_an_answered_booking_to_an_operator(portal, clinic, flags, behind, expected):
    pair = visit(portal, clinic, misplaced=True, **flags)
    assert erasure.has_wrong_copy(pair, VISIT, "ambiguous", behind, BEFORE)
    assert erasure.needs_operator(pair, VISIT, "ambiguous", behind, BEFORE) is expected
    pair.gosuslugi.origin = "mm-1"
    assert not erasure.needs_operator(pair, VISIT, "ambiguous", behind, BEFORE)
