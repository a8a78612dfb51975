"""A document has the position that its doctor holds at the record's clinic."""

from __future__ import annotations

import pytest

from medmost.store.records import pairs
from support.documents.clinic import CHANNELS, DRAFTS, load_dictionaries, send_documents
from support.documents.fhir_laboratory import NSI, laboratory, signed_report
from support.documents.samples import codes_in
from support.memory.fhir_clinic import CLINIC, CLINICS, coded, ref


@pytest.mark.parametrize(
    ("employer", "expected"), [(CLINIC + "1", {"35"}), (f"{CLINIC}.0.7", {"35"}), (CLINIC, None)]
)
async def test_second_position_counts_only_at_the_same_clinic(tmp_path, employer, expected) -> None:
    clinic = laboratory()
    if employer != CLINIC:
        identifier = [{"system": CLINICS, "value": employer}]
        clinic.put({"resourceType": "Organization", "id": "other", "identifier": identifier, "name": "ГП 2"})
    role = {
        "resourceType": "PractitionerRole",
        "id": "second",
        "practitioner": ref("Practitioner/doctor"),
        "organization": ref("Organization/clinic" if employer == CLINIC else "Organization/other"),
        "code": [coded("110", NSI + "11.1002")],
    }
    clinic.put(role)
    clinic.put(signed_report("Observation/o", resultsInterpreter=[ref("Practitioner/doctor")]))

    async def prepare(app) -> None:
        send_documents(app, tmp_path)
        await load_dictionaries(app)

    async with clinic.synchronized(tmp_path, prepare, channels=CHANNELS) as app:
        drafts = DRAFTS[app.engine]
        (draft,) = (
            await app.database.read(lambda tx: drafts.previews(tx, pairs.latest_ids(tx, "result", 1)))
        ).values()
    if expected:
        assert codes_in(draft.body, "11.1002") == expected
    else:
        assert ["several positions" in problem.en for problem in draft.problems] == [True]
