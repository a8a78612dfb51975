"""The oracle's exemptions cover their own cases and no others."""

from __future__ import annotations

import copy
from types import SimpleNamespace

import pytest

from simulation.documents import DOCTORS, new_document
from simulation.faults import SYSTEM_RESTORE
from simulation.restores import RestoreSimulation
from simulation.runner import Plan, Simulation

LABEL = "метка 1"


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
