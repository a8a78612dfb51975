"""Give the FHIR connector, which has no database access, the dictionaries, known records and its index."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Protocol

from medmost.crypto.cipher import Cipher
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import Doc, Observation, Reading, Side, StoredVersion
from medmost.domain.results.specimen_defects import DefectVocabulary
from medmost.domain.states import PairState, Presence
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records import refs as record_refs
from medmost.store.records.appointments import slot_log
from medmost.store.records.reads import memberships
from medmost.store.transaction import Transaction
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


class Dictionary(Protocol):
    """An official dictionary. `sample` marks a small, unofficial extract for the simulator."""

    @property
    def sample(self) -> bool: ...


class Dictionaries[D: Dictionary](Protocol):
    """The loaded official dictionaries, which the feature `documents` provides."""

    def get_many(self, tx: Transaction, oids: Iterable[str]) -> Mapping[str, D]: ...


class FhirState[D: Dictionary]:
    """A `systems.fhir.reader.LocalState`. `samples` allows the simulator's sample dictionaries."""

    def __init__(
        self, database: Database, context: Context, cache: Dictionaries[D], *, samples: bool
    ) -> None:
        self._database = database
        self._context = context
        self._cache = cache
        self._samples = samples
        self.memberships = StoredMemberships(database, context.cipher)

    def defects(self) -> DefectVocabulary:
        return self._context.defects

    async def dictionaries(self, oids: Collection[str]) -> dict[str, D]:
        loaded = await self._database.read(lambda tx: self._cache.get_many(tx, oids))
        return {
            oid: dictionary for oid, dictionary in loaded.items() if self._samples or not dictionary.sample
        }

    async def paired_refs(self, kind: str, refs: Sequence[str]) -> Collection[str]:
        return await self._database.read(lambda tx: record_refs.pair_ids(tx, kind, Side.EMIAS.value, refs))

    async def stored_versions(self, kind: str, refs: Sequence[str]) -> dict[str, StoredVersion]:
        side = Side.EMIAS.value
        return await self._database.read(lambda tx: record_refs.stored_versions(tx, kind, side, refs))

    async def unpaired_tombstones(self, kind: str, refs: Sequence[str]) -> dict[str, StoredVersion]:
        found = await self._database.read(lambda tx: record_refs.find(tx, kind, Side.EMIAS.value, refs))
        return {
            ref: StoredVersion(version, None, exists=False)
            for ref, (pair_id, version) in found.items()
            if pair_id is None and version is not None
        }

    async def withheld_versions(self, kind: str, refs: Sequence[str]) -> dict[str, int]:
        def read(tx: Transaction) -> dict[str, int]:
            ids = record_refs.pair_ids(tx, kind, Side.EMIAS.value, refs)
            stored = (row.pair for row in pairs.by_ids(tx, self._context.cipher, ids.values()).values())
            withheld = {
                pair.id: pair.emias.version
                for pair in stored
                if pair.emias.restricted and not pair.result.keeps_copy
            }
            return {ref: withheld[id_] for ref, id_ in ids.items() if id_ in withheld}

        return await self._database.read(read)

    async def copied_refs(self, kind: str, refs: Sequence[str]) -> set[str]:
        def read(tx: Transaction) -> set[str]:
            ids = record_refs.pair_ids(tx, kind, Side.EMIAS.value, refs)
            rows = pairs.by_ids(tx, self._context.cipher, ids.values())
            copies = {id_: row.pair.gosuslugi for id_, row in rows.items()}
            copied = {id_ for id_, copy in copies.items() if copy.presence == Presence.HERE or copy.sent}
            return {ref for ref, id_ in ids.items() if id_ in copied}

        return await self._database.read(read)

    async def unlinked(self, kind: str, headers: Sequence[Observation]) -> set[str]:
        def read(tx: Transaction) -> set[str]:
            work = WorkingSet(tx, self._context)
            work.preload_refs(kind, Side.EMIAS, [header.ref for header in headers])
            return {header.ref for header in headers if _is_unlinked(work, header)}

        return await self._database.read(read) if headers else set()

    async def is_for_other_patient(self, record: Observation) -> bool:
        def read(tx: Transaction) -> bool:
            work = WorkingSet(tx, self._context)
            work.preload_refs(record.kind, Side.EMIAS, [record.ref])
            pair_id, _ = work.alias(record.kind, Side.EMIAS, record.ref)
            if (row := work.rows.get(pair_id or 0)) is None:
                return False
            mapped = self._context.map_observation(record)
            if row.pair.is_policy:
                return mapped.key_index not in (None, row.key_index)
            return is_for_other_patient(work, row, mapped)

        return await self._database.read(read)

    async def without_erased(self, records: Sequence[Observation]) -> Sequence[Observation]:
        def read(tx: Transaction) -> list[Observation]:
            work = WorkingSet(tx, self._context)
            patients = (self._context.map_observation(record).patient_index for record in records)
            return [
                record
                for record, patient in zip(records, patients, strict=True)
                if patient is None or not self._context.cipher.was_erased(patient) or work.linked(patient)
            ]

        return await self._database.read(read) if records and self._context.cipher.has_erasures else records

    def reading(self, kind: str, doc: Doc) -> Reading:
        return self._context.mappings[kind].read(Side.EMIAS, doc)


def _is_unlinked(work: WorkingSet, header: Observation) -> bool:
    pair_id, _ = work.alias(header.kind, Side.EMIAS, header.ref)
    row = work.rows.get(pair_id or 0)
    if row is None or row.state != PairState.NO_CONSENT or work.linked(row.patient_index):
        return False
    stored = row.pair.emias
    is_unchanged = stored.presence == Presence.HERE and stored.modified_ms == header.modified_ms
    is_restricted = Reason.RESTRICTED in reasons_of(row.pair)
    if not is_unchanged or is_restricted or row.pair.gosuslugi.presence == Presence.HERE:
        return False
    if not header.doc:
        return True
    mapped = work.context.map_observation(header)
    if mapped.reading is None or mapped.reading.strictness:
        return False
    patient = mapped.patient_index
    return bool(patient and row.patient_index and work.same_patient(patient, row.patient_index))


class StoredMemberships:
    """A `systems.fhir.membership.MembershipStore`. It writes only if there is something to change."""

    def __init__(self, database: Database, cipher: Cipher) -> None:
        self._database = database
        self._cipher = cipher

    async def add(self, inclusions: Collection[tuple[str, str]]) -> set[tuple[str, str]]:
        new = set(inclusions) - await self.by_owners({owner for _, owner in inclusions})
        if new:
            await self._database.write(partial(memberships.add, inclusions=new))
        return new

    async def add_expiring(self, rows: Mapping[tuple[str, str], float]) -> None:
        if rows and (new := await self._database.read(partial(slot_log.missing, rows=rows))):
            await self._database.write(partial(slot_log.add, rows=new))

    async def add_visits(self, visits: Mapping[tuple[str, str], float]) -> None:
        key = partial(slot_log.visit_key, self._cipher)
        await self.add_expiring({(key(slot), visit): time for (visit, slot), time in visits.items()})

    async def visits_in(self, slots: Collection[str]) -> set[str]:
        return {visit for _, visit in await self.by_members(slot_log.visit_keys(self._cipher, slots))}

    async def add_used_slots(self, slots: Collection[tuple[str, str]]) -> None:
        rows = {(slot_log.used_key(self._cipher, slot), schedule) for slot, schedule in slots}
        if new := rows - await self.by_members({key for key, _ in rows}):
            await self._database.write(partial(memberships.add, inclusions=new))

    async def schedules_of_used(self, slots: Collection[str]) -> set[tuple[str, str]]:
        by_key = {slot_log.used_key(self._cipher, slot): slot for slot in slots}
        return {(by_key[key], schedule) for key, schedule in await self.by_members(by_key)}

    async def remove_members(self, keys: Collection[str]) -> None:
        if keys:
            await self._database.write(partial(memberships.remove_members, keys=keys))

    async def by_members(self, keys: Collection[str]) -> set[tuple[str, str]]:
        return await self._database.read(partial(memberships.by_members, keys=keys)) if keys else set()

    async def by_owners(self, refs: Collection[str]) -> set[tuple[str, str]]:
        return await self._database.read(partial(memberships.by_owners, refs=refs)) if refs else set()

    async def position(self) -> dict[str, str]:
        return await self._database.read(memberships.position)

    async def save_position(self, position: Mapping[str, str]) -> None:
        await self._database.write(partial(memberships.save_position, position=position))

    async def schedule(self, due_times: Mapping[str, float]) -> None:
        if due_times:
            await self._database.write(partial(memberships.schedule_rechecks, due_times=due_times))

    async def claim(self, due_by: float, token: str) -> list[str]:
        refs = await self._database.read(partial(memberships.due_rechecks, due_by=due_by, token=token))
        if refs:
            await self._database.write(partial(memberships.mark_rechecks, refs=refs, token=token))
        return refs

    async def finish(self, due_by: float, token: str) -> None:
        await self._database.write(partial(memberships.finish_rechecks, due_by=due_by, token=token))
