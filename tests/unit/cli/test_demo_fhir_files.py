"""`--fhir-data` reads bundles and NDJSON files as generators and servers export them."""

import json
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost_demo.fhir_data import FhirData
from medmost_demo.fhir_files import add_fictional_identifiers, batches, read_directory
from support.memory.fhir_clinic import FhirClinic, observation, patient, ref, report


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_export_is_loaded_and_other_files_are_named(tmp_path: Path, encoding: str) -> None:
    clinic = {"resourceType": "Organization", "id": "7", "identifier": [{"system": "urn:s", "value": "1"}]}
    links = {"encounter": ref("urn:uuid:absent"), "performer": [ref("Organization?identifier=urn:s|1")]}
    entries = [
        {"resource": report("urn:uuid:b", subject=ref("urn:uuid:a"), **links)},
        {"fullUrl": "urn:uuid:a", "resource": patient(identifier=None)},
        {"fullUrl": "urn:uuid:b", "resource": observation(valueInteger=5)},
        {"resource": observation("unused", valueInteger=6)},
    ]
    files = {
        "a.json": json.dumps({"resourceType": "Bundle", "entry": entries}, indent=1, ensure_ascii=False),
        "b.ndjson": f"{json.dumps(clinic)}\r\n\r\n{json.dumps({'resourceType': 'Claim'})}\r\n",
        "broken.ndjson": f"{json.dumps(patient('lost'))}\n{{",
        "notes.txt": "not FHIR",
        "package.json": '{"name": "x"}',
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding=encoding)
    dataset = read_directory(tmp_path)
    assert list(dataset.rejected) == ["broken.ndjson", "notes.txt", "package.json"]
    assert dataset.rejected["broken.ndjson"][1] == "not JSON (line 2)"
    (number,) = add_fictional_identifiers(dataset.resources)
    (batch,) = batches(dataset.resources)
    assert [r["resourceType"] for r in batch] == [
        "Patient",
        "Observation",
        "Organization",
        "DiagnosticReport",
    ]
    fields = await FhirClinic(*batch).fields("result", "r")
    assert (fields["policy_number"], fields["observations"][0]["value"]) == (number, "5")
    assert fields["organization_oid"] == batch[2]["identifier"][-1]["value"]


def test_directory_without_fhir_data_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match="MM-DEMO-FOLDER"):
        FhirData(tmp_path / "absent")
