"""Values of another type than a place had are told of, unless the mapping allows words among its numbers."""

from __future__ import annotations

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import look_at_types
from medmost.mapping.drift.profile import Profile, places


def test_words_among_numbers_are_no_change_of_format() -> None:
    rule = load_mappings()["vaccination"].rule
    profile = Profile()
    profile.meet([rule.sample.emias] * 60, ())
    profile.settle()
    profile.shape.sample(places(rule.sample.emias))
    doc = {**rule.sample.emias, "doseNumber": "V1"}
    assert look_at_types(rule, Side.EMIAS, profile.shape, doc, places(doc)) == []
    doc = {**rule.sample.emias, "doseNumber": True}
    assert [one.risk for one in look_at_types(rule, Side.EMIAS, profile.shape, doc, places(doc))] == [
        "breaking"
    ]
