"""A deletion at the portal ends a visit that was taken for deleted only if the citizen asked for that."""

from dataclasses import replace

import pytest

from simulation.documents import STATUS, slot_fields
from simulation.medmost_process import Process
from simulation.restores import RecoveringProcess
from simulation.runner import silent_plan
from simulation.silent_oracle import key_of
from simulation.silent_runs import SilentProcess
from simulation.silent_scenario import UPCOMING, Scenario
from simulation.system_model import Response

CANCELED = {STATUS["gosuslugi"]: "Отменена"}


class RestorableProcess(RecoveringProcess, SilentProcess):
    pass


class HiddenVisits(Scenario):
    """A run whose script starts when all four visits are taken for deleted, and a stop holds their copies."""

    process_class = RestorableProcess

    def _run_workload(self):
        self.run_for(30.0)
        self.copy = self.portal.live_refs("visits")[0]
        self.booking = self.portal.doc("visits", self.copy)
        self.clinic.denied.add("visits")
        self.run_for(UPCOMING)
        self.script(self)
        self.clinic.denied.clear()
        self.run_for(UPCOMING)
        self.release_stops()
        self.run_for(UPCOMING)
        self.booked_visits = self.booked(self.clinic)
        self._workload_running = False

    def release_stops(self):
        Process.review_safety_stops(self.process)
        self.run_for(10.0)

    def delete_copy(self):
        self.portal.user_delete("visits", self.copy)
        self.run_for(10.0)

    def restore(self, backup):
        self._kill("restored from a backup")
        self.path.write_bytes(backup)
        self.run_for(120.0)


def tidy_away(run):
    run.release_stops()
    assert run.portal.doc("visits", run.copy).items() >= CANCELED.items()
    run.delete_copy()


def tidy_away_before_the_response(run):
    """Kill medmost when its cancellation has been applied, so that it reads only the tombstone."""
    Process.review_safety_stops(run.process)
    while run.portal.doc("visits", run.copy) == run.booking:
        run.loop._run_once()
    run._kill("before a response")
    run.delete_copy()


def delete_while_the_cancellation_fails(run):
    handle_record = run.portal._handle_record

    def fail_updates(method, collection, ref, *arguments):
        if (method, ref) == ("PUT", run.copy):
            raise Response(500)
        handle_record(method, collection, ref, *arguments)

    run.portal._handle_record = fail_updates
    run.release_stops()
    run._request(run.booking, "delete")
    run.delete_copy()


def tidy_away_the_clinics_cancellation(run):
    key = key_of("gosuslugi", "visits", run.booking)
    visits = {ref: run.clinic.doc("visits", ref) for ref in run.clinic.live_refs("visits")}
    (ref,) = (ref for ref, visit in visits.items() if key_of("emias", "visits", visit) == key)
    run.clinic.denied.clear()
    run.clinic.user_update("visits", ref, visits[ref] | {"status": "CANCELLED"})
    run.run_for(UPCOMING)
    run.release_stops()
    assert run.portal.doc("visits", run.copy).items() >= CANCELED.items()
    run.clinic.denied.add("visits")
    run.run_for(UPCOMING)
    run.delete_copy()


def tidy_away_before_a_restore(run):
    backup = run.path.read_bytes()
    tidy_away(run)
    run.restore(backup)


def delete_after_a_restore(run):
    run.restore(run.path.read_bytes())
    run.run_for(UPCOMING)
    run._request(run.booking, "delete")
    run.delete_copy()


def cancel_and_delete(run):
    run._request(run.booking, "cancel")
    run.portal.user_update("visits", run.copy, run.booking | CANCELED)
    run.run_for(10.0)
    run._request(run.booking, "delete")
    run.delete_copy()


def withdraw_and_tidy_away(run):
    patient = run.booking["Номер полиса"]
    run.process.withdraw(patient)
    run.run_for(10.0)
    tidy_away(run)
    run.process.link(patient)


def move_and_tidy_away(run):
    moved = run.booking | slot_fields(True, run._new_slot())
    run.portal.user_update("visits", run.copy, moved)
    run.run_for(10.0)
    tidy_away(run)


@pytest.mark.parametrize(
    ("script", "booked"),
    [
        (tidy_away, 4),
        (tidy_away_before_the_response, 4),
        (tidy_away_the_clinics_cancellation, 3),
        (move_and_tidy_away, 4),
        (withdraw_and_tidy_away, 4),
        (tidy_away_before_a_restore, 4),
        (delete_after_a_restore, 3),
        (cancel_and_delete, 3),
        (delete_while_the_cancellation_fails, 3),
    ],
)
@pytest.mark.ci_variants(first=1)
def test_a_visit_that_returns_is_ended_only_at_the_citizens_request(tmp_path, script, booked):
    run = HiddenVisits(replace(silent_plan(0), idle_seconds=0.0), tmp_path)
    run.per_minute = 60_000
    run.log.has_only_short_faults = False
    run.script = script
    assert (run.run().problems, run.booked_visits) == ([], booked)
