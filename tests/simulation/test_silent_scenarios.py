"""Single faults of a clinic that does not announce its changes, on the simulated clock."""

from dataclasses import replace

import pytest

from medmost.store.records.appointments import upcoming
from simulation.documents import STATUS, slot_fields
from simulation.medmost_process import Process
from simulation.runner import silent_plan
from simulation.silent_clinic import ALL
from simulation.silent_oracle import key_of
from simulation.silent_runs import AUDIT
from simulation.silent_scenario import UPCOMING, Scenario


@pytest.fixture
def play(tmp_path):
    def run(script, *, long_faults=False):
        scenario = Scenario(replace(silent_plan(0), idle_seconds=0.0), tmp_path)
        scenario.per_minute = 60_000
        scenario.log.has_only_short_faults = not long_faults
        scenario.script = script
        assert not scenario.run().problems

    return run


@pytest.mark.smoke
def test_a_booking_that_a_replica_never_shows_gets_a_task_and_stays(play):
    def script(run):
        before = run.booked(run.portal)
        run.clinic.freeze_replica()
        run._book()
        run.run_for(UPCOMING * 3 / 4)
        assert run.query("SELECT state FROM pair WHERE kind = 'visit' AND state != 'level'") == [("behind",)]
        run.run_for(UPCOMING * 5 / 4)
        assert run.query("SELECT cause FROM pair_cause") == [("write_not_shown",)]
        assert not run.age("visit", "upcoming").overdue
        assert run.booked(run.portal) == run.booked(run.clinic) == before + 1
        run.clinic.replica = None

    play(script)


@pytest.mark.smoke
def test_lost_permissions_delete_nothing_and_a_booking_waits(play):
    def script(run):
        writes = len(run.portal.effects)
        run.clinic.denied.add(ALL)
        run._book()
        run.run_for(2 * UPCOMING)
        assert len(run.portal.effects) == writes + 1
        assert run.age("visit", "upcoming").seconds >= 2 * UPCOMING
        run.clinic.denied.clear()

    play(script)


@pytest.mark.smoke
def test_a_data_type_that_vanishes_triggers_the_stop_above_three_deletions(play):
    def script(run):
        run.clinic.denied.add("visits")
        run.run_for(UPCOMING)
        assert run.query("SELECT code, kind FROM brake") == [("MM-BRAKE-DELETES", "visit")]
        assert run.booked(run.portal) == 4
        run.clinic.denied.clear()
        run.run_for(UPCOMING)  # the pass over upcoming appointments still reads them
        assert run.query("SELECT DISTINCT state FROM pair WHERE kind = 'visit'") == [("level",)]

    play(script)


@pytest.mark.smoke
def test_a_cancellation_does_not_overwrite_an_unannounced_edit(play):
    def script(run):
        ref = run.clinic.live_refs("visits")[0]
        run.clinic.update_silently("visits", ref, run.clinic.doc("visits", ref) | {"roomNumber": "77"})
        for copy in run.portal.live_refs("visits"):
            doc = run.portal.doc("visits", copy)
            run._request(doc, "cancel")
            run.portal.user_update("visits", copy, doc | {STATUS["gosuslugi"]: "Отменена"})
        run.run_for(10.0)
        assert (run.booked(run.clinic), run.clinic.doc("visits", ref)["roomNumber"]) == (0, "77")

    play(script)


def test_visits_with_a_departed_doctor_stay_and_can_be_canceled(play):
    def script(run):
        run.clinic.departed.update(run.doctors)
        run.run_for(UPCOMING)
        assert (run.booked(run.portal), run.query("SELECT * FROM drift WHERE risk = 'breaking'")) == (4, [])
        doc = run.portal.doc("visits", copy := run.portal.live_refs("visits")[0])
        run._request(doc, "cancel")
        run.portal.user_update("visits", copy, doc | {STATUS["gosuslugi"]: "Отменена"})
        run.run_for(10.0)
        assert run.booked(run.clinic) == 3

    play(script)


@pytest.mark.smoke
def test_the_pass_over_upcoming_appointments_omits_past_visits(play):
    def script(run):
        visit = run._new_visit("emias", run.doctors[0])
        past = {name: visit[name].replace("2026-12", "2026-10") for name in ("startTime", "endTime")}
        ref = run.clinic.user_create("visits", visit | past)
        run.run_for(UPCOMING / 2)
        now = run.process.context.clock.now()
        indexed = run.process.database.read_sync(lambda tx: upcoming.of_kind(tx, "visit", now))
        assert run.booked(run.portal) == 5
        assert indexed.modified_ms.keys() == set(run.clinic.live_refs("visits")) - {ref}

    play(script)


def test_a_release_accepts_the_deletion_of_the_only_visit_although_a_request_waits(play):
    def script(run):
        ref, *others = run.clinic.live_refs("visits")
        for other in others:
            run.clinic.user_delete("visits", other)
        run.run_for(UPCOMING)
        copy = next(
            c
            for c in run.portal.live_refs("visits")
            if key_of("gosuslugi", "visits", run.portal.doc("visits", c))
            == key_of("emias", "visits", run.clinic.doc("visits", ref))
        )
        run.clinic.user_delete("visits", ref)
        doc = run.portal.doc("visits", copy)
        run._request(doc, "cancel")
        run.portal.user_update("visits", copy, doc | {STATUS["gosuslugi"]: "Отменена"})
        run.run_for(2 * UPCOMING)
        assert run.query("SELECT cause FROM pair_cause") == [("write_not_shown",)]
        run.process.accept_clinic_state()
        run.run_for(UPCOMING)
        assert not run.query("SELECT * FROM pair_suspicion")

    play(script, long_faults=True)


def test_a_booking_shows_the_name_that_the_clinic_has_for_its_doctor(play):
    def script(run):
        doc = run._new_visit("gosuslugi", run.doctors[0]) | {"Врач": "Прежняя Ф."}
        run._request(doc, "book")
        copy = run.portal.user_create("visits", doc)
        run.run_for(10.0)
        assert run.portal.doc("visits", copy)["Врач"] == run.clinic.doc("doctors", run.doctors[0])["name"]

    play(script)


def test_a_move_is_sent_when_a_visit_that_was_taken_for_deleted_returns(play):
    def script(run):
        run.clinic.denied.add("visits")
        run.run_for(UPCOMING)
        copy = run.portal.live_refs("visits")[0]
        doc = run.portal.doc("visits", copy) | slot_fields(True, run._new_slot())
        key = run._request(doc, "move")
        run.portal.user_update("visits", copy, doc)
        run.run_for(10.0)
        Process.review_safety_stops(run.process)
        run.run_for(10.0)
        assert run.booked(run.portal) == 0
        run.clinic.denied.clear()
        run.run_for(UPCOMING)
        visits = [run.clinic.doc("visits", ref) for ref in run.clinic.live_refs("visits")]
        assert key in [key_of("emias", "visits", visit) for visit in visits]

    play(script, long_faults=True)


def test_an_error_with_status_200_does_not_remove_a_doctor(play, monkeypatch):
    def script(run):
        writes = len(run.portal.effects)
        serialize = run.clinic.serialize
        with monkeypatch.context() as patch:
            error = {"message": "internal error"}
            patch.setattr(
                run.clinic,
                "serialize",
                lambda name, row: error if name == "doctors" else serialize(name, row),
            )
            run.run_for(UPCOMING)
        assert len(run.portal.effects) == writes

    play(script)


def test_a_cancellation_does_not_undo_an_unannounced_move_while_doctors_are_unreadable(play):
    def script(run):
        run.clinic.denied.add("doctors")
        run.run_for(UPCOMING)
        for ref in run.clinic.live_refs("visits"):
            doc = run.clinic.doc("visits", ref) | slot_fields(False, run._new_slot())
            run.clinic.update_silently("visits", ref, doc)
        for copy in run.portal.live_refs("visits"):
            doc = run.portal.doc("visits", copy)
            run._request(doc, "cancel")
            run.portal.user_update("visits", copy, doc | {STATUS["gosuslugi"]: "Отменена"})
        run.run_for(10.0)
        assert run.booked(run.clinic) == 0
        run.clinic.denied.clear()

    play(script)


def test_a_canceled_visit_that_no_poll_lists_is_awaited_and_shown(play):
    def script(run):
        run._enter_visit()
        ref = run.clinic.live_refs("visits")[-1]
        doc = run.clinic.doc("visits", ref) | {"status": "CANCELLED"}
        run.clinic.update_silently("visits", ref, doc, seconds_earlier=600.0)
        run.run_for(UPCOMING / 4)
        assert [problem for problem in run._check_invariants() if "canceled visit" in problem]
        run.run_for(AUDIT.verify_all)
        assert len(run.portal.live_refs("visits")) == 5

    play(script)


def test_a_deletion_is_sent_when_a_visit_that_was_taken_for_deleted_returns(play):
    def script(run):
        before = set(run.portal.live_refs("visits"))
        run.clinic.freeze_replica()
        replica = run.clinic.replica
        run.clinic.replica = None
        run._enter_visit()
        run.run_for(UPCOMING / 2)
        run.clinic.replica = replica
        (copy,) = set(run.portal.live_refs("visits")) - before
        run._request(run.portal.doc("visits", copy), "delete")
        run.portal.user_delete("visits", copy)
        run.run_for(UPCOMING)
        assert run.query("SELECT COUNT(*) FROM pair WHERE kind = 'visit' AND state = 'closed'") == [(1,)]
        run.clinic.replica = None
        run.run_for(UPCOMING)
        assert run.booked(run.clinic) == run.booked(run.portal) == len(before)

    play(script, long_faults=True)


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("name", ["cancel", "delete"])
@pytest.mark.ci_variants(every=3)
def test_a_booking_that_ends_while_it_is_taken_for_deleted_ends_at_the_clinic(play, name, is_released):
    def script(run):
        run.clinic.denied.add("visits")
        run.run_for(UPCOMING)
        copy = run.portal.live_refs("visits")[0]
        doc = run.portal.doc("visits", copy)
        run._request(doc, name)
        if name == "cancel":
            run.portal.user_update("visits", copy, doc | {STATUS["gosuslugi"]: "Отменена"})
        else:
            run.portal.user_delete("visits", copy)
        run.run_for(10.0)
        if is_released:
            Process.review_safety_stops(run.process)
            run.run_for(10.0)
        run.clinic.denied.clear()
        run.run_for(UPCOMING)
        assert run.booked(run.clinic) == run.booked(run.portal) == 3

    play(script, long_faults=True)
