"""Read a laboratory's notes on a report and on its specimens. Notes on a value belong to its row."""

from __future__ import annotations

import re

from medmost.domain.findings import digest, line_digests
from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import UnreadableError, element, elements, string
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.normalize.observations import AT_THE_CLINIC, ResultRow, Specimen, note_texts
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.specimen_conditions import rows_by_specimen, specimen_suffix

_REPORT_NOTE = re.compile(r".*DiagnosticReport[.-]?note", re.IGNORECASE)
"""R4 has no `DiagnosticReport.note`, so servers use R5's member as an extension."""
_NOT_SHOWN = ""
"""The placeholder for a note that cannot be shown. It has no wording, because its digest is stored."""


def specimen_notes(specimen: Doc, container: Doc, report: Doc, graph: Graph) -> tuple[str, ...]:
    """Return a Specimen's notes, or a placeholder if they may be about another person or are invalid.

    `container` is the resource in which the Specimen's local references are resolved.
    """
    try:
        if not (notes := note_texts(specimen)):
            return ()
        subject = element(specimen, "subject")
        is_own = not subject or _is_patient_of(report, subject, container, graph)
    except UnreadableError:
        return (_NOT_SHOWN,)
    return notes if is_own and specimen.get("status") != "entered-in-error" else (_NOT_SHOWN,)


def _is_patient_of(report: Doc, subject: Doc, container: Doc, graph: Graph) -> bool:
    """Return whether a reference certainly names a report's patient.

    No other card is requested, because the server may deny it, and a newborn's can have the mother's number.
    """
    patient = element(report, "subject")
    literal = string(subject, "reference")
    own_target = graph.target(patient)
    if (target := graph.target(subject)) is not None:
        return own_target is not None and (target.type, target.id) == (own_target.type, own_target.id)
    if literal:
        is_same_scope = container is report or not literal.startswith("#")
        return is_same_scope and literal == string(patient, "reference")
    card = graph.resolve(patient, report) if own_target else None
    known = [element(patient, "identifier"), *elements(card or {}, "identifier")]
    stated = _system_and_value(element(subject, "identifier"))
    return all(stated) and stated in map(_system_and_value, known)


def _system_and_value(identifier: Doc) -> tuple[object, object]:
    return identifier.get("system"), identifier.get("value")


def note_lines(report: Doc, rows: list[ResultRow], specimens: list[Specimen]) -> list[str]:
    """Return a paragraph for each specimen with notes, and one for the notes on the report."""
    users = _all_specimens(rows, specimens)
    sections = [(f"биоматериалу{specimen_suffix(specimen, users)}", specimen.notes) for specimen in users]
    sections.append(("результату", _report_notes(report)))
    return [
        f"Примечание к {subject}: "
        + "\n".join(note or f"здесь не показано, {AT_THE_CLINIC}" for note in notes)
        for subject, notes in sections
        if notes
    ]


def note_digests(report: Doc, rows: list[ResultRow], specimens: list[Specimen]) -> list[bytes]:
    """Return the digests for `Statement.notes`. They are stored, so their form must not change."""
    sections = sorted({(specimen.stated, specimen.notes) for specimen in _all_specimens(rows, specimens)})
    sections.append(((), _report_notes(report)))
    return [
        digest([subject, line])
        for subject, notes in sections
        for note in notes
        for line in line_digests([note]) or (b"",)
    ]


def _all_specimens(rows: list[ResultRow], specimens: list[Specimen]) -> dict[Specimen, list[ResultRow]]:
    """Include a panel's specimen with notes, even if each member names its own portion of it."""
    panels = (panel for row in rows for panel in row.ancestors)
    of_panels = [panel.specimen for panel in panels if panel.specimen and panel.specimen.notes]
    return rows_by_specimen(rows, [*specimens, *of_panels])


def _report_notes(report: Doc) -> tuple[str, ...]:
    notes = []
    for extension in objects(report.get("extension")):
        if not _REPORT_NOTE.fullmatch(str(extension.get("url"))):
            continue
        annotation = next(iter(objects(extension.get("valueAnnotation"))), {})
        text = annotation.get("text", extension.get("valueString", extension.get("valueMarkdown")))
        if not isinstance(text, str):
            notes.append(_NOT_SHOWN)
        elif text.strip():
            notes.append(text.strip())
    return tuple(notes)
