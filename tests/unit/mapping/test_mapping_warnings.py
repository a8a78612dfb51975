"""Tests that a suspect identifier causes a warning but is never rejected."""

import pytest

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.preview import field_warnings, try_record

MAPPINGS = load_mappings()


@pytest.mark.parametrize(
    ("kind", "changed", "field", "message"),
    [
        ("policy", {}, None, ""),
        ("policy", {"policyNumber": "7756410834123458"}, "policy_number", "check digit"),
        ("policy", {"policyNumber": "7700123456150385"}, "policy_number", "check digit"),
        ("policy", {"policyNumber": "012345678"}, "policy_number", "not an ENP"),
        ("policy", {"birthDate": "1985-03-16"}, "policy_number", "birth date"),
        ("policy", {"sex": "F"}, "policy_number", "sex"),
        ("organization", {}, None, ""),
        ("organization", {"inn": "7707083894"}, "inn", "check digit"),
        ("organization", {"ogrn": "1027700132196"}, "ogrn", "check digit"),
    ],
)
def test_suspect_value_warns_without_rejection(
    kind: str, changed: dict[str, str], field: str | None, message: str
) -> None:
    mapping = MAPPINGS[kind]
    doc = mapping.rule.sample.emias | changed
    warnings = field_warnings(mapping, Side.EMIAS, mapping.read(Side.EMIAS, doc).fields)
    assert list(warnings) == ([field] if field else [])
    trial = try_record(mapping, Side.EMIAS, doc)
    assert trial.is_valid
    notes = [step.note_en for step in trial.steps if step.field == field]
    assert all(message in note for note in notes)
