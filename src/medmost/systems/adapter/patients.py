"""The patients for whom a system's per-patient lists are requested."""

from collections.abc import Sequence
from contextvars import ContextVar
from typing import NamedTuple, Protocol

from medmost.domain.record import Doc


class Patient(NamedTuple):
    """The values of the patient placeholders. The ID is None until the system's policy record is known."""

    patient_id: str | None
    policy_number: str | None


class PatientBatch(NamedTuple):
    patients: list[Patient]
    stored_refs: dict[Patient, list[str]]  # the records that existed when they were last read
    after: int | None  # the position of the next batch, or None after the last


class PatientDirectory(Protocol):
    async def batch(self, kind: str, after: int, /) -> PatientBatch:
        """Return the next patients whose records of this kind are listed. The first position is 0."""
        ...

    async def by_id(self, patient_id: str) -> Patient:
        """Return the patient with this ID. The policy number is None if it is unknown."""
        ...

    async def owner_of(self, kind: str, doc: Doc, /) -> Patient | None:
        """Return the patient whom a document names, or None if it names none."""
        ...

    def same_key(self, kind: str, doc: Doc, other: Doc, /) -> bool:
        """Return whether two documents have the same natural key."""
        ...

    def number_on(self, card: Doc, /) -> str | None:
        """Return the policy number on a patient's card, or None if it cannot be read."""
        ...


class FixedPatients:
    """A directory for reading the lists of a few patients without a state database."""

    def __init__(self, patients: Sequence[Patient] = ()) -> None:
        self._patients = list(patients)

    async def batch(self, _kind: str, _after: int) -> PatientBatch:
        return PatientBatch(self._patients, {}, None)

    async def by_id(self, patient_id: str) -> Patient:
        matches = (patient for patient in self._patients if patient.patient_id == patient_id)
        return next(matches, Patient(patient_id, None))

    async def owner_of(self, _kind: str, _doc: Doc) -> Patient | None:
        return None

    def same_key(self, _kind: str, _doc: Doc, _other: Doc) -> bool:
        return False

    def number_on(self, _card: Doc) -> str | None:
        return None


PATIENT: ContextVar[Patient | None] = ContextVar("patient", default=None)
"""The patient to whom the requests of the current task refer."""
DIRECTORY: ContextVar[PatientDirectory | None] = ContextVar("patient_directory", default=None)
"""A directory that replaces the client's own in the current task, for example during a dry run."""
