"""The oracle's exemptions cover their own cases and no others."""

import copy
from dataclasses import replace
from types import SimpleNamespace

import pytest

from simulation.documents import DOCTORS, new_document
from simulation.faults import SYSTEM_RESTORE
from simulation.outcome_invariants import Outcome
from simulation.reason_invariants import _leaves_twin
from simulation.restores import RestoreSimulation
from simulation.runner import Plan, Simulation

LABEL = "метка 1"
EIGHT, NINE, TEN = ((1, hour, 0, DOCTORS[0]) for hour in (8, 9, 10))


@pytest.fixture
def simulation(request, tmp_path):
    """Return a simulation in which medmost has not started."""
    plan = Plan(1, fault_free=True, forced_faults=(SYSTEM_RESTORE,))
    simulation = getattr(request, "param", RestoreSimulation)(plan, tmp_path)
    yield simulation
    simulation.loop.close()


@pytest.mark.parametrize(
    ("shown", "held", "entered_later", "is_outdated"),
    [
        ("3", {LABEL}, None, False),
        ("3", set(), None, True),
        ("2", {LABEL}, None, True),
        ("3", {LABEL}, "4", True),
    ],
)
def test_only_the_last_correction_of_a_held_result_survives_a_restore(
    simulation, shown, held, entered_later, is_outdated
):
    def result(side, conclusion):
        values = {"title": LABEL, "conclusion": conclusion}
        return new_document(side, "results", simulation.patients[0], "d-1", values)

    emias = simulation.systems["emias"]
    ref = emias.user_create("results", result("emias", "1"))
    backup = copy.deepcopy((emias.records, emias._order))
    for conclusion in ("2", "3"):
        emias.user_update("results", ref, result("emias", conclusion))
    simulation.systems["gosuslugi"].user_create("results", result("gosuslugi", shown))
    emias.records, emias._order = backup
    simulation.log.system_restored(simulation.systems, "emias")
    if entered_later:
        emias.user_update("results", ref, result("emias", entered_later))
    problems = simulation.log.check_final_state(simulation.systems, held)
    assert [problem.partition(":")[0] for problem in problems] == ["outdated"] * is_outdated


@pytest.mark.parametrize("simulation", [Simulation], indirect=True)
@pytest.mark.parametrize("verdict", ["accepted", "later"])
def test_record_in_a_webhook_is_served_when_the_webhook_is_accepted(simulation, verdict):
    emias = simulation.systems["emias"]
    emias.rules.id_only_webhooks = False
    values = {"comment": "1", "room": "1", "doctor_name": LABEL}
    visit = new_document("emias", "visits", simulation.patients[0], (1, 8, 0, DOCTORS[0]), values)
    ref = emias.user_create("visits", visit)
    bodies = [simulation._webhook_body(emias, emias.effects[-1]) for _ in range(10)]
    body = next(body for body in bodies if b'"record"' in body)
    simulation.loop.jump(30.0)
    simulation.process = SimpleNamespace(ready=True, owner=1, receive_webhook=lambda *call: call[-1](verdict))
    simulation._send_webhook("emias", "emias-1", body, 0, "")
    assert emias.first_served == ({ref: 30.0} if verdict == "accepted" else {})


def booking(simulation, side, slot, patient=0):
    values = {"comment": "1", "room": "1", "doctor_name": LABEL}
    return new_document(side, "visits", simulation.patients[patient], slot, values)


@pytest.mark.parametrize("simulation", [Simulation], indirect=True)
@pytest.mark.parametrize(
    ("slot", "patient", "is_twin"), [(NINE, 0, True), (EIGHT, 0, False), (TEN, 0, False), (NINE, 1, False)]
)
def test_only_a_booking_of_the_successor_excuses_the_removal_of_a_moved_copy(
    simulation, slot, patient, is_twin
):
    emias, portal = simulation.systems["emias"], simulation.systems["gosuslugi"]
    original = emias.user_create("visits", booking(simulation, "emias", EIGHT))
    stale = portal.user_create("visits", booking(simulation, "gosuslugi", EIGHT))
    successor = emias.user_create("visits", booking(simulation, "emias", NINE) | {"movedFrom": original})
    moved = emias.doc("visits", original) | {"status": "CANCELLED", "movedTo": successor}
    emias.user_update("visits", original, moved)
    portal.user_create("visits", booking(simulation, "gosuslugi", slot, patient))
    portal.user_delete("visits", stale)
    assert _leaves_twin(simulation.log, portal.effects[-1], portal.effects) == is_twin


@pytest.mark.parametrize("simulation", [Simulation], indirect=True)
def test_reopened_visit_excuses_only_the_cancellation_of_its_own_copy(simulation):
    emias, portal = simulation.systems["emias"], simulation.systems["gosuslugi"]
    original = emias.user_create("visits", booking(simulation, "emias", EIGHT))
    own = portal.user_create("visits", booking(simulation, "gosuslugi", EIGHT))
    other = portal.user_create("visits", booking(simulation, "gosuslugi", TEN))
    successor = emias.user_create("visits", booking(simulation, "emias", NINE) | {"movedFrom": original})
    moved = emias.doc("visits", original) | {"status": "CANCELLED", "movedTo": successor}
    emias.user_update("visits", original, moved)
    for system, ref in ((portal, own), (portal, other), (emias, successor)):
        simulation.users.set_status(system, "visits", ref, "cancelled")
    simulation.users.reopen()
    assert emias.doc("visits", successor)["status"] == "BOOKED"
    assert set(simulation.log.statuses) == {("gosuslugi", other)}


@pytest.mark.parametrize("simulation", [Simulation], indirect=True)
@pytest.mark.parametrize("had_copy", [True, False])
@pytest.mark.parametrize("shown", [{}, {"Заключение": "1"}, {"Ссылка": "2"}, {"Показатели": [{"Код": "3"}]}])
def test_only_an_empty_copy_that_is_not_the_first_may_be_canceled(simulation, had_copy, shown):
    portal = simulation.systems["gosuslugi"]
    values = {"title": LABEL, "conclusion": ""}
    final = new_document("gosuslugi", "results", simulation.patients[0], "d-1", values)
    if had_copy:
        portal.user_delete("results", portal.user_create("results", final))
    ref = portal.user_create("results", final | {"Статус": "Отменён"} | shown)
    versions = simulation.log.history.versions["gosuslugi", "results", ref]
    versions[0] = replace(versions[0], by="medmost", at=versions[0].at + 1)
    problems = Outcome(simulation.log, simulation.systems, ("results",)).check_canceled_writes()
    assert len(list(problems)) == bool(shown) + (not had_copy)
