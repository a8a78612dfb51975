"""A restricted record never reaches Gosuslugi, and a later restriction withdraws its copy."""

from pathlib import Path

import pytest

from support.memory.fhir import Resource
from support.memory.fhir_clinic import FhirClinic, immunization, observation, patient, ref, report

pytestmark = pytest.mark.slow


def labeled(code: str, system: str = "") -> Resource:
    return {"security": [{"code": "HTEST"}, {"code": code, "system": system}]}


@pytest.mark.parametrize(
    ("kind", "restricted"),
    [
        ("result", report("Observation/panel", meta=labeled("V"))),
        ("result", report("Observation/panel", meta=labeled("2", "urn:oid:1.2.643.5.1.13.13.99.2.285"))),
        ("result", report("Observation/lost", meta=labeled("NOPAT"), category="malformed")),
        ("result", report("#o", contained=[observation(valueInteger=5, meta=labeled("NOPAT"))])),
        ("result", observation(valueInteger=5, meta=labeled("NOPAT"))),
        ("vaccination", immunization(meta=labeled("V"))),
    ],
)
async def test_copy_follows_the_label(tmp_path: Path, kind: str, restricted: Resource) -> None:
    panel = observation("panel", hasMember=[ref("Observation/o")])
    unrestricted = observation(valueInteger=5), report("Observation/panel", meta=labeled("N")), immunization()
    clinic = FhirClinic(patient(), panel, *unrestricted, restricted)
    async with clinic.synchronized(tmp_path) as app:
        assert (app.gosuslugi.written(kind), await app.states(kind)) == ([], {"withheld": 1})
        clinic.put(*unrestricted)
        await app.synchronize()
        assert len(app.gosuslugi.refs(kind)) == 1
        clinic.put(restricted)
        await app.synchronize()
        assert (app.gosuslugi.refs(kind), await app.states(kind)) == ([], {"withheld": 1})


async def test_unknown_confidentiality_level_holds_the_record() -> None:
    meta = labeled("X", "http://terminology.hl7.org/CodeSystem/v3-Confidentiality")
    clinic = FhirClinic(patient(), report(conclusion="Норма", meta=meta))
    assert await clinic.held_for("result", "r") == ["access_label"]
