"""Tests that a changed value type is reported unless the mapping allows text in a numeric field."""

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import classify_types
from medmost.mapping.drift.profile import SchemaLearner, typed_paths


def test_allowed_text_in_numeric_field_is_not_drift() -> None:
    rule = load_mappings()["vaccination"].rule
    profile = SchemaLearner()
    profile.observe([rule.sample.emias] * 60, ())
    profile.flush()
    profile.schema.sample(typed_paths(rule.sample.emias))
    doc = {**rule.sample.emias, "doseNumber": "V1"}
    assert classify_types(rule, Side.EMIAS, profile.schema, doc, typed_paths(doc)) == []
    doc = {**rule.sample.emias, "doseNumber": True}
    assert [
        finding.risk for finding in classify_types(rule, Side.EMIAS, profile.schema, doc, typed_paths(doc))
    ] == ["breaking"]
