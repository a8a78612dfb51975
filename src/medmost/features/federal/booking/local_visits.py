"""Read Gosuslugi records that exist only in the local database, as they were reported to the hub."""

from collections.abc import AsyncIterator

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Observation, Side, SideState
from medmost.domain.states import Presence
from medmost.store.database import Database
from medmost.store.records import pairs, refs
from medmost.store.transaction import Transaction
from medmost.systems.contract import Page

PAGE = 500


class LocalRecords:
    """A reader for the Gosuslugi side of stored pairs."""

    def __init__(self, database: Database, cipher: Cipher) -> None:
        self._database = database
        self._cipher = cipher

    async def read(self, kind: str, ref: str) -> Observation | None:
        """Return the record with this reference, or None if it does not exist or its body is not stored."""

        def load(tx: Transaction) -> Observation | None:
            pair = refs.pair_id_for(tx, kind, Side.GOSUSLUGI.value, ref)
            row = pairs.by_ids(tx, self._cipher, [pair]).get(pair) if pair is not None else None
            return None if row is None else _observation(kind, row.pair.gosuslugi)

        return await self._database.read(load)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        """Yield all stored records of a data type, one page at a time."""
        after = 0
        while True:

            def load_page(tx: Transaction, after: int = after) -> tuple[int, list[Observation]]:
                ids, last = pairs.page_at_side(tx, kind, Side.GOSUSLUGI.value, after, PAGE)
                rows = pairs.by_ids(tx, self._cipher, ids).values()
                items = [_observation(kind, row.pair.gosuslugi) for row in rows]
                return last or 0, [item for item in items if item is not None]

            after, observations = await self._database.read(load_page)
            if observations or not after:
                yield Page(tuple(observations), {})
            if not after:
                return


def _observation(kind: str, state: SideState) -> Observation | None:
    if state.ref is None or (not state.has_doc and state.presence != Presence.GONE):
        return None
    doc = None if state.presence == Presence.GONE else state.doc
    return Observation(
        side=Side.GOSUSLUGI,
        kind=kind,
        ref=state.ref,
        version=state.version,
        doc=doc,
        origin=state.origin,
        stamp=state.stamp,
    )
