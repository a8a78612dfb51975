"""Tests that a changed value type is reported unless the mapping allows text in a numeric field."""

from __future__ import annotations

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import classify_types
from medmost.mapping.drift.profile import Profile, places


def test_allowed_text_in_numeric_field_is_not_drift() -> None:
    rule = load_mappings()["vaccination"].rule
    profile = Profile()
    profile.meet([rule.sample.emias] * 60, ())
    profile.settle()
    profile.shape.sample(places(rule.sample.emias))
    doc = {**rule.sample.emias, "doseNumber": "V1"}
    assert classify_types(rule, Side.EMIAS, profile.shape, doc, places(doc)) == []
    doc = {**rule.sample.emias, "doseNumber": True}
    assert [
        finding.risk for finding in classify_types(rule, Side.EMIAS, profile.shape, doc, places(doc))
    ] == ["breaking"]
