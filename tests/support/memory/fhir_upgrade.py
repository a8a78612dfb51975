"""Read FHIR resources as releases 0.8.0 to 0.11.0 did, and verify them after the upgrade."""

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.record import Side
from medmost.domain.results.findings import STATED
from medmost.domain.results.specimen_defects import DefectVocabulary
from medmost.mapping import restrictions
from medmost.sync.pairs.results import disclosures
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.verification import Verification
from medmost.systems.fhir import normalize
from medmost.systems.fhir.normalize import context, observations, references, report, visit_actors
from support.memory.fhir_clinic import FILE, FhirClinic

AUDIT = AuditSettings()


def read_without_defects(patch: pytest.MonkeyPatch) -> None:
    """Hide every note on a shared Specimen, and track none of them, as release 0.11.0 did."""
    diagnostic_report = normalize._NORMALIZERS["DiagnosticReport"]

    def without_shared_notes(record, graph):
        diagnostic_report(record, graph)
        record.doc.get("medmost", {}).get(STATED, {}).pop("shared_notes", None)

    patch.setitem(normalize._NORMALIZERS, "DiagnosticReport", without_shared_notes)
    patch.setattr(DefectVocabulary, "states_defect", lambda *_: False)


def read_with_shared_notes(patch: pytest.MonkeyPatch) -> None:
    """Show every Specimen's note, and read no names, methods or fasting status, as release 0.10.0 did."""
    specimen_notes = context.specimen_notes
    diagnostic_report = normalize._NORMALIZERS["DiagnosticReport"]

    def without_hidden_notes(record, graph):
        diagnostic_report(record, graph)
        record.doc.get("medmost", {}).get(STATED, {}).pop("hidden_notes", None)
        record.specimens.clear()

    patch.setitem(normalize._NORMALIZERS, "DiagnosticReport", without_hidden_notes)
    patch.setattr(
        context, "specimen_notes", lambda tube, holder, *rest: specimen_notes(tube, holder or tube, *rest)
    )
    patch.setattr(context, "_distinguishing_methods", lambda _: {})
    patch.setattr(context, "_fasting_status", lambda _: "")
    patch.setattr(restrictions, "names_hiv", lambda _: False)
    patch.setattr(normalize, "order_titles", lambda _: {})
    patch.setattr(disclosures, "specimen_notes_in", lambda _: set())


def read_without_notes(patch: pytest.MonkeyPatch) -> None:
    """Omit repeated notes, notes on specimens and reports, and flags without a code, as release 0.9.0 did."""
    read_with_shared_notes(patch)
    note_texts = observations.note_texts
    patch.setattr(observations, "note_texts", lambda resource: tuple(dict.fromkeys(note_texts(resource))))
    patch.setattr(observations, "_uncoded_flags", lambda _: [])
    patch.setattr(report, "note_lines", lambda *_: [])
    patch.setattr(report, "note_digests", lambda *_: None)


def read_as_released(patch: pytest.MonkeyPatch) -> None:
    """Take the first Practitioner for the doctor, and derive no names or conditions, as release 0.8.0 did."""
    read_without_notes(patch)
    diagnostic_report = normalize._NORMALIZERS["DiagnosticReport"]
    appointment = normalize._NORMALIZERS["Appointment"]

    def without_conditions(record, graph):
        diagnostic_report(record, graph)
        record.doc.get("medmost", {}).get(STATED, {}).pop("conditions", None)

    def without_skipped(record, graph):
        appointment(record, graph)
        record.doc.pop("medmost", None)

    patch.setitem(normalize._NORMALIZERS, "DiagnosticReport", without_conditions)
    patch.setitem(normalize._NORMALIZERS, "Appointment", without_skipped)
    patch.setattr(context, "warnings_of", lambda *_: ())
    patch.setattr(references, "room_name", lambda _: "")
    patch.setattr(visit_actors, "name_doctor", lambda *_: None)
    patch.setattr(visit_actors, "_doctors", lambda practitioners, *_: practitioners)


async def verify(clinic: FhirClinic, app, kind: str) -> int:
    """Run a verification pass, and return the number of changes that count toward a safety stop."""
    app.context.clock.skipped_seconds += 1
    await app.engine.poll_once()  # a record counts once per cycle
    verification = Verification(app.engine.pollers[Side.EMIAS], FILE, clinic.system._settings, AUDIT)
    promise = next(promise for promise in verification.promises[kind] if promise.group == "all")
    counted = []
    with pytest.MonkeyPatch.context() as patch:
        for name in ("count_change", "count_delete"):
            patch.setattr(UnitOfWork, name, lambda *arguments: counted.append(arguments))
        assert await verification._run_pass(promise) is None
    await app.synchronize()
    return len(counted)
