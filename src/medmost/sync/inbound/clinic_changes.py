"""Attribute the versions that arrive from EMIAS to their clinics, for the Clinics page."""

from typing import Final

from medmost.domain.record import Side
from medmost.domain.rollout.double_entry import organization
from medmost.store.history.clinic_activity import Change
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.indexes.clinics import clinic_of
from medmost.sync.pairs.unit_of_work import UnitOfWork

MAX_OID_LENGTH: Final = 256
"""A longer value is not counted, because it could exceed the size of an index entry and fail the page."""


def count_clinic_change(work: UnitOfWork, row: PairRow, record: MappedObservation) -> None:
    """Count a new version that medmost has not written. Call this before the version is applied to `row`.

    A record's first version is dated by its modification time. Otherwise, the history that a migration or a
    new link reads would make a quiet clinic look active.
    """
    observation = record.observation
    if observation.side is not Side.EMIAS:
        return
    clinic = organization(record.reading.fields if record.reading else None) or clinic_of(row)
    if not 0 < len(clinic) <= MAX_OID_LENGTH:
        return
    at = work.now
    if row.pair.emias.version < 0 and observation.stamp is not None:
        at = min(max(observation.stamp.timestamp(), 0.0), work.now)
    is_result = observation.kind == "result" and not observation.gone
    work.clinic_changes.append(Change(clinic, at, is_result))
