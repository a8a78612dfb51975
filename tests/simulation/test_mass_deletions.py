"""Mass deletions are stopped, whether they affect one clinic or are spread evenly over many."""

from dataclasses import replace
from pathlib import Path

import pytest

from medmost.domain import safety_stops
from simulation import documents
from simulation.planted_runner import ALL_FAULTS
from simulation.runner import run_plan

(PLANTED,) = (fault for fault in ALL_FAULTS if fault.invariant == "deletes")


@pytest.mark.full
@pytest.mark.parametrize(("clinics", "held"), [(1, [f"{documents.CLINIC}0"]), (12, [])])
@pytest.mark.ci_variants(first=1)
def test_mass_deletion_is_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clinics: int, held: list[str]
) -> None:
    build = documents._BUILDERS["results"]
    clinics_to_hold = safety_stops.clinics_to_hold
    scopes = []

    def result_of_a_clinic(is_gosuslugi: bool, patient: str, key: str) -> dict[str, object]:
        clinic = f"{documents.CLINIC}{int(key.removeprefix('d-')) % clinics}"
        return build(is_gosuslugi, patient, key) | {"OID организации" if is_gosuslugi else "lpuOid": clinic}

    def record_scope(*arguments: object) -> list[str]:
        scopes.append(clinics_to_hold(*arguments))
        return scopes[-1]

    monkeypatch.setitem(documents._BUILDERS, "results", result_of_a_clinic)
    monkeypatch.setattr(safety_stops, "clinics_to_hold", record_scope)
    for seed in range(3):
        plan = replace(PLANTED.plan, seed=seed, collections=("policies", "results"))
        assert run_plan(plan, tmp_path).problems == []
    assert scopes
    assert all(scope == held for scope in scopes)
