"""Derive the findings of a report from its source, so that no wording or dictionary affects them."""

import re
from collections.abc import Iterable
from typing import Any, Final

from medmost.domain.record import Doc
from medmost.domain.results.findings import digest, line_digests
from medmost.domain.results.pair_part import Findings
from medmost.domain.values.normalize import amount
from medmost.systems.fhir.datatypes import codes, element, elements, instant, string
from medmost.systems.fhir.normalize.context import time_of
from medmost.systems.fhir.normalize.observations import ResultRow, Specimen
from medmost.systems.fhir.normalize.vocabulary import INTERPRETATION_SYSTEM, stated_name

_STATED: Final = ("referenceRange", "dataAbsentReason")
_NOT_STATED: Final = frozenset({"id", "extension", "system"})


def findings_of(
    report: Doc, rows: list[ResultRow], specimens: list[Specimen], attached_texts: Iterable[str]
) -> Findings:
    """Return the findings of a report as the server has sent it."""
    by_id = {row.id: row for row in rows if row.id}
    stated: list[Any] = [[*finding, _context(row, by_id)] for row in rows if (finding := _finding(row))]
    stated += {specimen.stated for specimen in specimens if any(specimen.stated)}
    stated += map(stated_name, elements(report, "conclusionCode"))
    lines = line_digests([string(report, "conclusion"), *attached_texts])
    return Findings(tuple(sorted(map(digest, stated))), lines)


def facts_of(report: Doc, rows: list[ResultRow], specimens: list[Specimen]) -> list[bytes]:
    """Return the digests for `Statement.facts`. They are stored, so their form must not change."""
    by_id = {row.id: row for row in rows if row.id}
    listed = {specimen.stated for specimen in specimens if any(specimen.stated)}
    used = set()
    facts: list[Any] = [*map(stated_name, elements(report, "conclusionCode"))]
    title = stated_name(element(report, "code")).casefold()
    facts += {("title", word) for word in re.findall(r"\w+", title)}
    series: dict[bytes, list[tuple[float | str, Any]]] = {}
    for row in rows:
        if (finding := _finding(row)) is None:
            continue
        test, members, flags, notes, is_canceled = finding
        specimen, groups = _context(row, by_id)
        used.add(specimen)
        subject = [test, specimen, groups]
        facts += [[subject, detail] for detail in (*notes, members.get("referenceRange")) if detail]
        if _is_awaited(row.source):
            members.pop("dataAbsentReason", None)
        if not (flags or is_canceled or members.keys() - {"referenceRange"}):
            continue  # the value is pending
        outcome = [subject, members, flags, is_canceled]
        facts += [outcome, *([outcome, note] for note in notes)]
        if not specimen and (flags or "valueQuantity" in members):
            facts += [[outcome, stated] for stated in listed]
        moment = instant(time_of(row))
        series.setdefault(digest(subject), []).append(
            (moment.timestamp() if moment else time_of(row), outcome)
        )
    for points in series.values():
        if len({time for time, _ in points}) > 1:  # only the time tells these rows apart
            facts += [point for point in points if point[0]]
    facts += filter(any, listed | used)
    return sorted(map(digest, facts))


def _is_awaited(observation: Doc) -> bool:
    reasons = {code for _, code in codes(element(observation, "dataAbsentReason"))}
    return observation.get("status") == "registered" or bool(reasons & {"temp-unknown", "NAV"})


def _finding(row: ResultRow) -> list[Any] | None:
    """Return a row's test with everything that it states, or None if it is only a name."""
    source = row.source
    members = {
        name: _plain(value)
        for name, value in source.items()
        if name in _STATED or (name.startswith("value") and name != "valueAttachment")
    }
    flags = sorted(flag for concept in elements(source, "interpretation") for flag in _flags(concept))
    notes = [string(note, "text") for note in elements(source, "note")]
    is_canceled = source.get("status") == "cancelled"
    return (
        [_test(row), members, flags, notes, is_canceled] if members or flags or notes or is_canceled else None
    )


def _test(row: ResultRow) -> list[str]:
    return [stated_name(element(row.source, name)) for name in ("code", "bodySite")]


def _context(row: ResultRow, by_id: dict[str, ResultRow]) -> list[Any]:
    """Return the specimen, the groups and the rows that a row refers to."""
    chain = (row, *row.ancestors)
    sources = [by_id[id_] for entry in chain for id_ in entry.derived_from if id_ in by_id]
    specimen = next((entry.specimen.stated for entry in chain if entry.specimen), ())
    return [specimen, [[*_test(other), _plain_value(other)] for other in (*row.ancestors, *sources)]]


def _plain_value(row: ResultRow) -> list[Any]:
    return [_plain(value) for name, value in row.source.items() if name.startswith("value")]


def _flags(concept: Doc) -> list[str]:
    standard = [code for system, code in codes(concept) if INTERPRETATION_SYSTEM.fullmatch(system)]
    return standard or [stated_name(concept)]


def _plain(value: Any) -> Any:
    """Return a value without the codes that only repeat its text or unit."""
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if not isinstance(value, dict):
        return amount(value)
    if "coding" in value or value.keys() == {"text"}:
        return stated_name(value)
    members = {
        name: _plain(item) for name, item in value.items() if name not in _NOT_STATED and name[:1] != "_"
    }
    if code := members.pop("code", None):
        members.setdefault("unit", code)
    return members
