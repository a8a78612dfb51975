"""A task offers to map an unknown code only if that would release its records."""

import pytest

from medmost.features.records.pairs.invalid_records_service import list_causes
from medmost.features.records.pairs.schemas import ListCauses
from support.memory.citizen import operator_app
from support.memory.fhir_clinic import FhirClinic, appointment, directory, patient, slot

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("status", "is_offered"), [("pending", False), ("confirmed", True)])
async def test_unconfirmed_appointment_cannot_be_mapped(tmp_path, status, is_offered):
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment(status=status))
    async with clinic.synchronized(tmp_path) as env:
        causes = await list_causes(operator_app(env, tmp_path), ListCauses("visit"))
        assert [(cause.code, bool(cause.codes)) for cause in causes if cause.code] == [(status, is_offered)]
