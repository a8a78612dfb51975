"""Check that every invariant of the whole-engine simulation can fail."""

import pytest

from simulation.federal.planted import FederalFault
from simulation.planted import PlantedFault
from simulation.planted_runner import ALL_FAULTS, detect


@pytest.mark.full
@pytest.mark.release
@pytest.mark.parametrize("fault", ALL_FAULTS, ids=[fault.name for fault in ALL_FAULTS])
def test_planted_fault_violates_its_invariant(fault: PlantedFault | FederalFault) -> None:
    assert detect(fault, first_seed=0, max_seeds=16)
