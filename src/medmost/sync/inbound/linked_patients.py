"""The linked patients, for whom the clinic system's per-patient lists are polled (rule: linked-only)."""

from functools import partial
from typing import Final

from medmost.domain.record import Doc, Side
from medmost.domain.states import Presence
from medmost.store.database import Database
from medmost.store.records import pair_queries, pairs, refs
from medmost.store.records.consents import link_queries, links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.adapter.patients import Patient, PatientBatch

LINKS_PER_BATCH: Final = 20


class LinkedPatients:
    """The `PatientDirectory` of the state database. A suspended link is polled, because retractions apply."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context = context
        self._database = database

    async def count(self) -> int:
        return await self._database.read(link_queries.count_active)

    async def batch(self, kind: str, after: int) -> PatientBatch:
        return await self._database.read(partial(self._batch, kind=kind, after=after))

    def _batch(self, tx: Transaction, kind: str, after: int) -> PatientBatch:
        cipher = self._context.cipher
        stored = dict[Patient, list[str]]()
        batch = links.active_after(tx, cipher, after, LINKS_PER_BATCH)
        for link in batch:
            numbers = sorted(patients.group(tx, links.patient_index(cipher, link.policy_number)))
            cards = self._cards(tx, _pair_ids(tx, numbers, "policy")) or [Patient(None, link.policy_number)]
            records = pair_queries.emias_refs(tx, _pair_ids(tx, numbers, kind))
            stored |= dict.fromkeys(cards, records)
        return PatientBatch(list(stored), stored, batch[-1].id if len(batch) == LINKS_PER_BATCH else None)

    async def by_id(self, patient_id: str) -> Patient:
        cards = await self._database.read(
            lambda tx: self._cards(
                tx, [*refs.pair_ids(tx, "policy", Side.EMIAS.value, [patient_id]).values()]
            )
        )
        return next((card for card in cards if card.patient_id == patient_id), Patient(patient_id, None))

    async def owner_of(self, kind: str, doc: Doc) -> Patient | None:
        mapping = self._context.mappings[kind]
        number = mapping.read(Side.EMIAS, doc).fields.get(self._context.patient_field(mapping.kind) or "")
        if not number:
            return None
        index = links.patient_index(self._context.cipher, number)
        cards = await self._database.read(lambda tx: self._cards(tx, _pair_ids(tx, [index], "policy")))
        return cards[0] if len(cards) == 1 else Patient(None, number)  # never choose between two cards

    def same_key(self, kind: str, doc: Doc, other: Doc) -> bool:
        mapping = self._context.mappings[kind]
        key, other_key = (mapping.kind.key_of(mapping.read(Side.EMIAS, each).fields) for each in (doc, other))
        return key is not None and key == other_key

    def number_on(self, card: Doc) -> str | None:
        return self._context.mappings["policy"].read(Side.EMIAS, card).fields.get("policy_number")

    def _cards(self, tx: Transaction, ids: list[int]) -> list[Patient]:
        """Return the clinic's records of these policy pairs."""
        states = (row.pair.emias for row in pairs.by_ids(tx, self._context.cipher, ids).values())
        return [
            Patient(state.ref, (state.current or {}).get("policy_number"))
            for state in states
            if state.presence == Presence.HERE
        ]


def _pair_ids(tx: Transaction, numbers: list[bytes], kind: str) -> list[int]:
    return [id_ for number in numbers for id_ in pairs.ids_of_patient(tx, number, [kind])]
