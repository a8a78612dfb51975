"""Read a laboratory's notes on a report and on its specimens. Notes on a value belong to its row."""

import re

from medmost.domain.record import Doc
from medmost.domain.results.findings import digest, line_digests
from medmost.domain.results.marks import NOTE_NOT_SHOWN, REPORT_NOTE, SPECIMEN_NOTE
from medmost.domain.results.pair_part import SharedNotes
from medmost.systems.fhir.datatypes import UnreadableError, element, elements, string
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.normalize.observations import ResultRow, Specimen, SpecimenNotes, note_texts
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.specimen_conditions import rows_by_specimen, specimen_suffix

_REPORT_NOTE = re.compile(r".*DiagnosticReport[.-]?note", re.IGNORECASE)
"""R4 has no `DiagnosticReport.note`, so servers use R5's member as an extension."""
_NOT_SHOWN = ""
"""The placeholder for a note that cannot be shown. It has no wording, because its digest is stored."""


def specimen_notes(specimen: Doc, container: Doc | None, report: Doc, graph: Graph) -> SpecimenNotes:
    """Return a Specimen's notes, or a placeholder if they may concern another test or person, or are invalid.

    `container` is the report or the Observation that contains the Specimen, or None if it is stored on its
    own. Any report can refer to such a Specimen, including a restricted one that does not exist yet, so its
    notes are shown only if they state nothing but a defect.
    """
    notes: tuple[str, ...] = (_NOT_SHOWN,)
    try:
        if not (notes := note_texts(specimen)):
            return SpecimenNotes()
        subject = element(specimen, "subject")
        is_own = not subject or _is_patient_of(report, subject, container or specimen, graph)
    except UnreadableError:
        is_own = False
    is_valid = is_own and specimen.get("status") != "entered-in-error"
    if container is not None:
        return SpecimenNotes(notes if is_valid else (_NOT_SHOWN,))
    defects = tuple(note for note in notes if is_valid and graph.defects().states_defect(note))
    return SpecimenNotes(defects if defects == notes else (*defects, _NOT_SHOWN), shared=notes)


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
    sections = [
        (SPECIMEN_NOTE + specimen_suffix(entry, users), notes)
        for entry in users
        for notes in _paragraphs(entry.notes.shown)
    ]
    sections.append((REPORT_NOTE, report_notes(report)))
    return [
        f"{heading}: " + "\n".join(note or NOTE_NOT_SHOWN for note in notes)
        for heading, notes in sections
        if notes
    ]


def _paragraphs(notes: tuple[str, ...]) -> list[tuple[str, ...]]:
    """Give the placeholder its own heading, so that it does not read as part of a note."""
    return [notes[:-1], notes[-1:]] if _NOT_SHOWN in notes else [notes]


def note_digests(report: Doc, rows: list[ResultRow], specimens: list[Specimen]) -> list[bytes]:
    """Return the digests for `Statement.notes`. They are stored, so their form must not change."""
    own = (specimen for specimen in _all_specimens(rows, specimens) if not specimen.notes.shared)
    sections = sorted({(specimen.stated, specimen.notes.shown) for specimen in own})
    return _digests([*sections, ((), report_notes(report))])


def hidden_note_digests(rows: list[ResultRow], specimens: list[Specimen]) -> list[bytes]:
    """Return the digests for `Statement.hidden_notes`. Release 0.10.0 stored the text or the placeholder."""
    shared = (specimen for specimen in _all_specimens(rows, specimens) if specimen.notes.shared)
    return _digests([(specimen.stated, (*specimen.notes.shared, _NOT_SHOWN)) for specimen in shared])


def shared_note_digests(rows: list[ResultRow], specimens: list[Specimen]) -> SharedNotes:
    """Return the digests for `Statement.shared_notes`. They are stored, so their form must not change."""
    shown: set[bytes] = set()
    hidden: set[bytes] = set()
    for specimen in _all_specimens(rows, specimens):
        for note in specimen.notes.shared:
            is_shown = note != _NOT_SHOWN and note in specimen.notes.shown
            (shown if is_shown else hidden).add(digest([specimen.stated, line_digests([note])]))
    return SharedNotes(tuple(sorted(shown)), tuple(sorted(hidden)))


def _digests(sections: list[tuple[tuple[str, ...], tuple[str, ...]]]) -> list[bytes]:
    return [
        digest([subject, line])
        for subject, notes in sections
        for note in notes
        for line in line_digests([note]) or (b"",)
    ]


def _all_specimens(rows: list[ResultRow], specimens: list[Specimen]) -> dict[Specimen, list[ResultRow]]:
    """Include a panel's specimen with notes, even if each member names its own portion of it."""
    panels = (panel for row in rows for panel in row.ancestors)
    of_panels = [panel.specimen for panel in panels if panel.specimen and panel.specimen.notes.shown]
    return rows_by_specimen(rows, [*specimens, *of_panels])


def report_notes(report: Doc) -> tuple[str, ...]:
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
