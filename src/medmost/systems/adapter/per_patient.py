"""The client for a kind that the system lists only per patient.

Every cycle reads the complete list of each linked patient. A new link therefore needs no special handling,
and a record that has left a list is noticed and read by ID, because it may now belong to another patient.

If a record can be read only under its patient, its reference is `PATIENT/RECORD`, and the policy number is
added to it as `medmost.patient`.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractContextManager
from datetime import datetime
from functools import partial
from typing import Any, Final
from urllib.parse import quote, unquote

from msgspec.structs import replace

from medmost.domain.errors import MedmostError
from medmost.domain.placeholders import unreadable_record
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.card_holders import CardHolders, ReadCard
from medmost.systems.adapter.patients import PATIENT, Patient, PatientBatch, PatientDirectory
from medmost.systems.adapter.record import ADDED
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import Clock
from medmost.systems.contract import Accepted, Cursor, Page, SignedFile, Write, reading
from medmost.systems.error_mapping import THROTTLED_CODES, RemoteError, rejection_error
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.isolation import may_concern_one_record
from medmost.translation import gettext as _

RATE_LIMIT_SHARE: Final = 0.5
"""The share of the rate limit for all per-patient lists. The rest remains for writes and other lists."""
MAX_CONCURRENT_LISTS: Final = 4
_OUTAGE_CODES: Final = (*THROTTLED_CODES, "MM-SYS-BREAKER", "MM-SYS-CREDENTIALS", "MM-SYS-TOKEN")


def cycle_seconds(lists: int, per_minute: int, response_seconds: float) -> float:
    """Estimate the time that it takes to read this number of single-page lists."""
    return lists * max(60.0 / (per_minute * RATE_LIMIT_SHARE), response_seconds / MAX_CONCURRENT_LISTS)


class Pacer:
    """A limiter that spaces the per-patient lists of one system evenly."""

    def __init__(self, clock: Clock, per_minute: int) -> None:
        self.per_minute = per_minute
        self._clock = clock
        self._next_start = 0.0
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_LISTS)

    async def run(self, read: Callable[[], Awaitable[Page]]) -> Page | MedmostError:
        """Return the page that `read` returns, or its error."""
        async with self._slots:
            now = self._clock.monotonic()
            start = max(now, self._next_start)
            self._next_start = start + cycle_seconds(1, self.per_minute, 0.0)
            await self._clock.sleep(start - now)
            try:
                return await read()
            except MedmostError as error:
                return error


class PerPatientClient:
    """A wrapper that supplies the patient to the requests of one kind's client."""

    def __init__(
        self,
        client: DeclarativeSystem,
        directory: Callable[[], PatientDirectory],
        pacer: Pacer,
        read_card: ReadCard | None = None,
    ) -> None:
        """Initialize the wrapper. `read_card` returns a patient's card by its ID."""
        self._client = client
        self._directory = directory
        self._pacer = pacer
        self._definition = client.definition
        self._nested = client.definition.nested_in_patient
        self._needs_id = self._nested or "patient_id" in client.definition.list_placeholders
        is_listed_by_number = "policy_number" in client.definition.list_placeholders
        has_stored_number = (
            self._nested and "patient" not in client.definition.ids and not is_listed_by_number
        )
        clock = client.remote_clock.clock
        self._holders = CardHolders(read_card, directory, clock) if read_card and has_stored_number else None

    # Lists
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield a page for each batch of patients.

        The failure of one patient's list does not delay the others. It is raised after the last page.
        """
        position = (cursor or {}).get("patients_after")
        after: int | None = position if isinstance(position, int) else 0
        first_error: MedmostError | None = None
        while after is not None:
            batch = await self._directory().batch(kind, after)
            page, errors = await self._read_batch(kind, batch)
            if outage := next((error for error in errors if error.code in _OUTAGE_CODES), None):
                raise outage  # the next cycle resumes with this batch
            first_error = first_error or next(iter(errors), None)
            after = batch.after
            if page.observations or not errors or position or after is not None:
                yield replace(page, cursor={"patients_after": after or 0})
            position = after
        if first_error is not None:
            raise first_error

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self.changes(kind, None)

    def position_at(self, _at: datetime) -> Cursor:
        return {}

    async def _read_batch(self, kind: str, batch: PatientBatch) -> tuple[Page, list[MedmostError]]:
        async def read_again(ref: str) -> Page:
            try:
                record = await self.read(kind, ref)
            except MedmostError as error:
                if error.code in _OUTAGE_CODES or not may_concern_one_record(error):
                    raise
                record = unreadable_record(self._client.side, kind, ref)  # its patient's list works
            return Page((record,) if record is not None and record.ref == ref else (), {})

        patients = [patient for patient in batch.patients if self._is_addressable(patient)]
        run = self._pacer.run
        results = await asyncio.gather(*(run(partial(self._list, kind, patient)) for patient in patients))
        # A patient whose list failed has not lost any records, whatever a read by ID would report.
        unlisted = {
            ref
            for patient, result in zip(patients, results, strict=True)
            if isinstance(result, Page)
            for ref in batch.stored_refs.get(patient, ())
        } - {record.ref for result in results if isinstance(result, Page) for record in result.observations}
        results += await asyncio.gather(*(run(partial(read_again, ref)) for ref in sorted(unlisted)))
        pages = [result for result in results if isinstance(result, Page)]
        records = {record.ref: record for page in pages for record in page.observations}
        # A deletion comes first, because a moved record reappears under a new reference with the same key.
        ordered = sorted(records.values(), key=lambda record: not record.gone)
        joined = Page(tuple(ordered), {}, skipped=sum(page.skipped for page in pages))
        return joined, [result for result in results if isinstance(result, MedmostError)]

    def _is_addressable(self, patient: Patient) -> bool:
        """Return whether the placeholders have values. Without them, a list would be unfiltered."""
        return patient.policy_number is not None and (patient.patient_id is not None or not self._needs_id)

    async def _list(self, kind: str, patient: Patient) -> Page:
        with _for(patient), reading(known=None, resume_at=None):
            pages = [page async for page in self._client.everything(kind)]
        records = [replace(record, may_be_revised=True) for page in pages for record in page.observations]
        if self._holders is not None:
            records = await self._holders.own_records(patient, records)
        filed = tuple(self._filed(record, patient) for record in records)
        return Page(filed, {}, skipped=sum(page.skipped for page in pages))

    # Single records
    async def read(self, kind: str, ref: str, until: float | None = None) -> Observation | None:
        patient, record_id = await self._split(ref)
        if patient is not None and not self._is_addressable(patient):
            return None
        with _for(patient):
            record = await self._client.read(kind, record_id, until)
        if record is None:
            return None
        if self._holders and patient and not await self._holders.is_own_record(patient, record):
            return unreadable_record(self._client.side, kind, ref)
        return self._filed(record, patient)

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        patient, record_id = await self._split(ref)
        with _for(patient):
            return await self._client.signed_file(kind, record_id)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        """Search for a record. Without a search by key, the patient's list is compared with the key."""
        directory = self._directory()
        search = self._definition.find.key
        if not natural:  # an origin ID does not identify the patient
            return [] if self._nested else await self._client.find(kind, origin=origin)
        patient = await directory.owner_of(kind, natural)
        if patient is None or not self._is_addressable(patient):
            return []
        if search is None or not search.finds(kind):
            listed = (await self._list(kind, patient)).observations
            return [
                record for record in listed if record.doc and directory.same_key(kind, record.doc, natural)
            ]
        with _for(patient):
            return [self._filed(record, patient) for record in await self._client.find(kind, natural=natural)]

    async def write(self, write: Write, until: float | None = None) -> Observation | Accepted:
        if write.ref is None:
            patient = await self._directory().owner_of(write.kind, write.doc)
            if patient is None or not self._is_addressable(patient):
                reason = _("{kind}: there is no record with this number").format(kind="policy").ru
                raise rejection_error(
                    self._client.side, RemoteError("unknown_record", reason, None, "unknown_parent")
                )
        else:
            patient, record_id = await self._split(write.ref)
            write = replace(write, ref=record_id)
        with _for(patient):
            written = await self._client.write(write, until)
        return self._filed(written, patient) if isinstance(written, Observation) else written

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        patient, record_id = await self._split(ref)
        with _for(patient):
            return self._filed(await self._client.delete(kind, record_id, expected, key), patient)

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        return None if self._nested else self._client.from_webhook(kind, record)

    # References
    async def _split(self, ref: str) -> tuple[Patient | None, str]:
        """Return the patient that a reference includes, and the system's ID of the record."""
        if not self._nested:
            return None, ref
        patient_id, __, record_id = ref.rpartition("/")
        return await self._directory().by_id(unquote(patient_id)), unquote(record_id)

    def _filed(self, record: Observation, patient: Patient | None) -> Observation:
        """Add the patient to a nested record. A patient that the record itself names takes precedence."""
        if not self._nested or patient is None:
            return record
        doc = record.doc
        if doc is not None and "patient" not in self._definition.ids:
            doc = doc | {ADDED: {**doc.get(ADDED, {}), "patient": patient.policy_number}}
        ref = "/".join(quote(part, safe="") for part in (patient.patient_id or "", record.ref))
        return replace(record, ref=ref, doc=doc)


def _for(patient: Patient | None) -> AbstractContextManager[None]:
    return set_temporarily(PATIENT, patient)
