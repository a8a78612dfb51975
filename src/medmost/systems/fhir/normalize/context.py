"""Attach to each row what is needed to read its value: the organism, headings, specimen and date.

Context comes only from the source's references and nesting. What all measured rows share is stated once, as a
line of the conclusion. The rest is added to the rows' names.
"""

import re
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from datetime import date
from typing import NamedTuple

from medmost.domain.record import Doc
from medmost.domain.results.marks import HEADING, SPECIMEN, STUDY_DATE, SUSCEPTIBILITIES, mentions
from medmost.systems.fhir.datatypes import (
    UnreadableError,
    amount_text,
    codes,
    date_text,
    day_of,
    element,
    instant,
    is_partial,
    label,
    string,
)
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.normalize.notes import specimen_notes
from medmost.systems.fhir.normalize.observations import ResultRow, Specimen
from medmost.systems.fhir.normalize.specimen_conditions import warnings_of
from medmost.systems.fhir.normalize.vocabulary import specimen_type, stated_name
from medmost.systems.fhir.terminology import SNOMED, is_hl7, system_name

_ASKS_FOR_ORGANISM = re.compile(
    r"identifi|culture|organism|isolate|pathogen|посев|микроорганизм|возбудител|изолят|культур|идентифи",
    re.IGNORECASE,
)
_AMOUNT_WORD = re.compile(
    r"growth|detected|positive|present|isolated|heavy|moderate|scanty?|light|many|few|rare|cfu|colonies|out|not"
    r"|рост|кое|колони\w+|обнаруж\w+|выдел\w+|положительн\w+|(?:обильн|умеренн|скудн|единичн)\w+|много|мало|степен\w+",
    re.IGNORECASE,
)
_LATIN_SPECIES = re.compile(r"\b[A-Z][a-z]*[. ] ?[a-z]{3,}\b")
_COMMENT_NAME = re.compile(
    r"\b(comments?|notes?|remarks?|annotation|interpretation|комментари\w+|примечани\w+|заключение)\b",
    re.IGNORECASE,
)
_SUSCEPTIBILITY_NAME = re.compile(r"susceptib|antibiogram|\bMIC\b|чувствительност|\bМПК\b", re.IGNORECASE)
_COUNT_WORD = re.compile(
    r"colony|count|количеств\w+|титр|концентрация|обсемен\w+|роста|микроорганизмов", re.IGNORECASE
)
_COUNT_UNIT = re.compile(r"cfu|кое", re.IGNORECASE)
_FASTING = dict.fromkeys(("F", "16985007", "fasting", "натощак"), "натощак")  # HL7 table 0916 and SNOMED CT
_FASTING |= dict.fromkeys(("NF", "440565004", "not fasting", "non-fasting", "не натощак"), "не натощак")
_DURATION_UNITS = {"h": "ч", "ч": "ч", "min": "мин", "мин": "мин"}
_NO_SPECIMEN = Specimen()


def effective(resource: Doc) -> str:
    period = element(resource, "effectivePeriod")
    moment = string(resource, "effectiveDateTime") or string(resource, "effectiveInstant")
    return moment or string(period, "start") or string(period, "end")


def read_specimen(reference: Doc, container: Doc, record: Normalized, graph: Graph) -> Specimen:
    specimen = graph.resolve(reference, container, "Specimen") or {}
    record.quoted += [specimen] if specimen else []
    collection = graph.terms.named(element(specimen, "collection"))
    name = specimen_type(graph.terms.named(element(specimen, "type"))) or string(reference, "display")
    site = label(element(collection, "bodySite"))
    collected_at = string(collection, "collectedDateTime") or string(
        element(collection, "collectedPeriod"), "start"
    )
    stated = (
        stated_name(element(specimen, "type")) or string(reference, "display"),
        stated_name(element(element(specimen, "collection"), "bodySite")),
    )
    full_name = ", ".join(filter(None, (name, "" if mentions(name, site) else site)))
    is_contained = string(reference, "reference").startswith("#")
    if not is_contained and (
        stored := specimen.get("id") or ((target := graph.target(reference)) and target.id)
    ):
        record.specimens.add(str(stored))
    notes = specimen_notes(specimen, container if is_contained else None, record.doc, graph)
    warnings = warnings_of(specimen, graph.terms)
    return Specimen(full_name, collected_at, stated, warnings, notes, _fasting_status(collection))


def earliest_time(rows: list[ResultRow], specimens: list[Specimen]) -> str:
    """Return the date for a report that has none: that of its specimens, or else of its Observations."""
    collected = [specimen.collected_at for specimen in (*specimens, *map(_specimen, rows))]
    times = [text for text in collected if _is_date(text)] or [text for text in map(time_of, rows) if text]
    return min(times, key=lambda text: (day_of(text), date_text(text)), default="")


class ReportContext(NamedTuple):
    lines: list[str]  # they apply to all rows
    details: list[str]  # see `Statement.details`


def add_context(rows: list[ResultRow], specimens: list[Specimen], title: str, taken_at: str) -> ReportContext:
    """Complete the names of a report's rows, and return the lines that apply to all of them."""
    lines = _add_headings(rows, title)
    lines += _add_specimens(rows, specimens, title)
    methods = _distinguishing_methods(rows)
    lines += _add_dates(rows, taken_at)
    statuses = _fasting_statuses(rows, specimens)
    shared = set(statuses.values()) if statuses else {specimen.fasting for specimen in specimens}
    details = [f"Биоматериал взят {status}" for status in shared if status and len(shared) == 1]
    lines += details
    for row, text in (*methods.items(), *(statuses.items() if len(shared) > 1 else ())):
        if text:
            details.append(f" ({text})")
            row.name += details[-1]
    return ReportContext(lines, list(dict.fromkeys(details)))


def _fasting_statuses(rows: list[ResultRow], specimens: list[Specimen]) -> dict[ResultRow, str]:
    """Return each measured row's status. The report's applies to a row only if all its specimens agree."""
    listed = {specimen.fasting for specimen in specimens}
    default = specimens[0] if len(listed) == 1 else _NO_SPECIMEN
    return {row: _specimen(row, default).fasting for row in _measured(rows)}


def _distinguishing_methods(rows: list[ResultRow]) -> dict[ResultRow, str]:
    """Return the method of each row that has the name of a row with another method."""
    methods = {row: next(filter(None, map(_method, (row, *row.ancestors))), "") for row in rows}
    by_name: dict[str, set[str]] = {}
    for row, method in methods.items():
        by_name.setdefault(row.name, set()).add(method)
    return {row: method for row, method in methods.items() if method and len(by_name[row.name]) > 1}


def _method(row: ResultRow) -> str:
    with suppress(UnreadableError):  # the method only completes a name, so it holds no result
        return label(element(row.doc, "method"))
    return ""


def _fasting_status(collection: Doc) -> str:
    """Return whether the patient had fasted. Free text is omitted, because other reports can share it."""
    with suppress(UnreadableError):
        concept = element(collection, "fastingStatusCodeableConcept")
        stated = [  # a local "F" can also mean "fed", but a word means the same in any system
            code
            for system, code in codes(concept)
            if is_hl7(system) or system_name(system) == SNOMED or code.islower()
        ]
        stated.append(label(concept).casefold())
        if duration := element(collection, "fastingStatusDuration"):
            unit = _DURATION_UNITS.get(string(duration, "code") or string(duration, "unit"))
            return f"после {amount_text(duration, 'fastingStatusDuration')} {unit} без еды" if unit else ""
        return next((_FASTING[value] for value in stated if value in _FASTING), "")
    return ""


def _add_headings(rows: list[ResultRow], title: str) -> list[str]:
    paths = [_path(row, rows) for row in rows]
    shared = []
    measured = _measured(rows)
    while True:
        first = {path[0] if path else None for path, row in zip(paths, rows, strict=True) if row in measured}
        if len(first) != 1 or (step := first.pop()) is None or step[1]:
            break
        shared.append(step[0])
        paths = [path[1:] if path[:1] == [step] else path for path in paths]
    # A heading below an organism, such as "Susceptibility panel", is needed only to tell two rows apart.
    short = [
        _join(
            [
                *(
                    text
                    for n, (text, is_subject) in enumerate(path)
                    if is_subject or not _has_subject(path[:n])
                ),
                row.name,
            ]
        )
        for row, path in zip(rows, paths, strict=True)
    ]
    counts = Counter(short)
    for row, path, name in zip(rows, paths, short, strict=True):
        row.name = name if counts[name] == 1 else _join([*(text for text, _ in path), row.name])
    headings = [text for text in dict.fromkeys(shared) if not mentions(title, text)]
    return [HEADING + _join(headings)] if headings else []


def _measured(rows: list[ResultRow]) -> list[ResultRow]:
    """Omit the comments, and the headings that are listed only because they have a remark or a flag."""
    groups = {group for row in rows for group in row.ancestors}
    return [row for row in rows if not (_is_comment(row) or (row in groups and not row.value))] or rows


def _is_comment(row: ResultRow) -> bool:
    has_measurement = "valueQuantity" in row.source or "interpretation" in row.source
    is_text = not row.value or _COMMENT_NAME.search(row.own_name) is not None
    return is_text and not has_measurement


def _has_subject(path: list[tuple[str, bool]]) -> bool:
    return any(is_subject for _, is_subject in path)


def _join(parts: Iterable[str]) -> str:
    return ": ".join(dict.fromkeys(filter(None, parts)))


def _path(row: ResultRow, rows: list[ResultRow]) -> list[tuple[str, bool]]:
    """Return the texts that precede a row's name. The flag marks a subject, which is never omitted."""
    path = []
    for group in reversed(row.ancestors):
        is_subject = bool(group.value) or (row.is_component and group is row.parent)
        path.append((_subject(group) if group.value else group.own_name, is_subject))
    is_attributed = any(group.value for group in row.ancestors)
    if not is_attributed and _is_susceptibility(row) and (organism := _organism_of(row, rows)):
        path.append((_subject(organism), True))
    return [(text, is_subject) for text, is_subject in path if text]


def _subject(row: ResultRow) -> str:
    """Return what a group with a value is about. An organism can be in its name or in its value."""
    if _is_amount(row):
        return row.own_name
    may_name_species = _LATIN_SPECIES.search(row.own_name) and "identifi" not in row.own_name.casefold()
    is_question = _ASKS_FOR_ORGANISM.search(row.own_name) and not may_name_species
    return row.value if is_question else f"{row.own_name} ({row.value})"


def _is_amount(row: ResultRow) -> bool:
    """Return whether a value states only how much has grown, such as "10^5 CFU/mL" or "heavy growth"."""
    return all(map(_AMOUNT_WORD.fullmatch, re.findall(r"[^\W\d_]{3,}", row.value)))


def _is_susceptibility(row: ResultRow) -> bool:
    names = (entry.own_name for entry in (row, *row.ancestors))
    return _has_category(row) or any(map(_SUSCEPTIBILITY_NAME.search, names))


def _has_category(row: ResultRow) -> bool:
    return row.value in ("S", "I", "R") or not SUSCEPTIBILITIES.isdisjoint(
        (row.value.casefold(), *row.phrases)
    )


def sole_organisms(rows: list[ResultRow]) -> list[list[str]]:
    """Return the name of each susceptibility whose panel has only one organism, and that organism.

    This is never displayed. It shows that a copy which names the organism in that row is not wrong.
    """
    candidates = list(filter(_may_name_organism, rows))
    pairs = []
    for row in rows:
        if not _is_susceptibility(row) or _organism_of(row, rows):
            continue
        by_panel = ([other for other in candidates if panel in other.ancestors] for panel in row.ancestors)
        organisms: list[ResultRow] = next(filter(None, by_panel), [])
        if len(organisms) == 1 and organisms[0] is not row:
            pairs.append([row.name, _subject(organisms[0])])
    return pairs


def _may_name_organism(row: ResultRow) -> bool:
    """Return False only for a drug, a colony count, or a comment without a species."""
    if _is_comment(row):
        return _LATIN_SPECIES.search(f"{row.own_name}: {row.value}") is not None
    unit = string(element(row.doc, "valueQuantity"), "unit")
    is_concentration = bool(unit) and not _COUNT_UNIT.search(unit) and _is_susceptibility(row)
    words = re.findall(r"[^\W\d_]{3,}", f"{row.own_name} {row.value}")
    is_count = all(_COUNT_WORD.fullmatch(word) or _AMOUNT_WORD.fullmatch(word) for word in words)
    return not (_has_category(row) or is_concentration or is_count)


def _organism_of(row: ResultRow, rows: list[ResultRow]) -> ResultRow | None:
    """Return the only row that a susceptibility, or its closest panel with a reference, is derived from."""
    others = [other for other in rows if other is not row and other.value]
    for entry in (row, *row.ancestors):
        if len(sources := [other for other in others if other.id and other.id in entry.derived_from]) == 1:
            return sources[0]
    return None


def _specimen(row: ResultRow, default: Specimen = _NO_SPECIMEN) -> Specimen:
    return next((entry.specimen for entry in (row, *row.ancestors) if entry.specimen), default)


def _add_specimens(rows: list[ResultRow], specimens: list[Specimen], title: str) -> list[str]:
    """Name each row's specimen. That of the report applies to a row without one only if it has no other."""
    listed = list(dict.fromkeys(specimen.name for specimen in specimens))
    default = specimens[0] if len(listed) == 1 else _NO_SPECIMEN
    measured = _measured(rows)
    names = {_specimen(row, default).name for row in measured}
    shared = list(names) if len(names) == 1 else []
    if not any(_specimen(row) is not _NO_SPECIMEN for row in measured) and all(listed):
        shared = listed  # the source does not say which row has which
    for row in rows:
        name = _specimen(row, default if row in measured else _NO_SPECIMEN).name
        if name not in shared and not mentions(row.name, name):
            row.name += f" ({name})"
    stated = shared if len(shared) > 1 else [name for name in shared if not mentions(title, name)]
    return [SPECIMEN + "; ".join(stated)] if stated else []


def time_of(row: ResultRow) -> str:
    times = [*(effective(entry.doc) for entry in (row, *row.ancestors)), _specimen(row).collected_at]
    return next(filter(_is_date, times), "")


def _is_date(text: str) -> bool:
    try:
        return is_partial(text) or instant(text) is not None or text == date.fromisoformat(text).isoformat()
    except ValueError:
        return False


def _add_dates(rows: list[ResultRow], taken_at: str) -> list[str]:
    """Add the day if the rows are from several days, and the time if only that tells two rows apart."""
    days = {day_of(time_of(row) or taken_at) for row in _measured(rows)} - {""}
    times: dict[str, set[str]] = {}
    for row in rows:
        times.setdefault(row.name, set()).add(time_of(row))
    for row in rows:
        if time_of(row) and len(times[row.name]) > 1:
            row.name += f" ({date_text(time_of(row))})"
        elif time_of(row) and days != {day_of(time_of(row))}:
            row.name += f" ({date_text(day_of(time_of(row)))})"
    is_other_day = len(days) == 1 and days != {day_of(taken_at)}
    return [STUDY_DATE + date_text(days.pop())] if is_other_day else []
