"""Tries refused records again whose document would be another one by now.

What РЭМД or a template has against a document may be mended elsewhere than in its record: in the patient's
policy, at the organisation, in a dictionary. Then the file changes, though the record does not.
"""

from __future__ import annotations

import hashlib
from functools import partial
from typing import Final

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.documents import signing_queue
from medmost.features.documents.drafts import Drafts
from medmost.store.channels import documents
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

AT_ONCE: Final = 50
"""Records whose documents are made in one transaction."""
A_PASS: Final = 500
"""Records that one pass over the kind looks at; the next one goes on behind them."""


class RefusedRecords:
    """Makes their documents anew to compare them. None of these is kept."""

    def __init__(self, context: Context, database: Database, drafts: Drafts) -> None:
        self._context, self._database, self._drafts = context, database, drafts
        self._last: dict[str, int] = {}  # kind -> the last pair that was looked at
        self._tried: dict[int, bytes] = {}  # pair -> digest of the file that it was tried again with

    async def try_changed(self, kind: str) -> None:
        """Lets those go on whose file has changed."""
        for _ in range(A_PASS // AT_ONCE):
            after = self._last.get(kind, 0)
            ids = await self._database.read(
                partial(pairs.ids_in_states, kinds=[kind], states=["refused"], limit=AT_ONCE, after=after)
            )
            self._last[kind] = ids[-1] if len(ids) == AT_ONCE else 0
            if changed := await self._database.read(partial(self._changed, ids=ids)) if ids else {}:
                release = partial(signing_queue.release, context=self._context, ids=list(changed))
                await self._database.write(release)
                self._tried |= changed
            if not self._last[kind]:
                return

    def _changed(self, tx: Transaction, ids: list[int]) -> dict[int, bytes]:
        """Returns those whose document can be made and is another one, with its digest."""
        found = {}
        for id_, row in self._context.stored(tx, ids).items():
            if (row.pair.refused or "").startswith(f"{Side.GOSUSLUGI} "):
                digest = self._other_file(tx, row)
                if digest is not None and digest != self._tried.get(id_):
                    found[id_] = digest
        return found

    def _other_file(self, tx: Transaction, row: PairRow) -> bytes | None:
        known = documents.of_pair(tx, self._context.cipher, row.pair.id)
        refused = next((one for one in reversed(known) if one.state is DocumentState.REFUSED), None)
        record = refused.contents.record if refused is not None else None
        carried = signing_queue.carried(self._context, row.pair.kind, record) if record is not None else None
        try:
            draft = self._drafts.make(tx, row, refused.version if refused is not None else 1, carried)
        except Refused:
            return None
        if draft.lacks or not draft.ready or (refused is not None and refused.contents.file == draft.body):
            return None
        return hashlib.sha256(draft.body).digest()
