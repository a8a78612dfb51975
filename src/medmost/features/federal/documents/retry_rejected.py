"""Retry rejected records whose document has changed since the rejection.

An error reported by РЭМД or a template can be fixed outside the record: in the patient's policy, the
organization or a dictionary. The rendered file then changes although the record does not.
"""

import hashlib
from functools import partial
from itertools import islice
from typing import Final

from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.cda.parse import without_creation_time
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.rules.enforcement import RuleEnforcement, violates_rules
from medmost.features.federal.documents.stored_files import matching_draft
from medmost.store.channels import documents
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

BATCH_SIZE: Final = 50
"""The number of documents to render in one transaction."""
MAX_RECORDS_PER_CYCLE: Final = 500
"""The maximum number of records to check in one polling cycle. The next cycle resumes after them."""
MAX_RETRIED_DIGESTS: Final = 100_000
"""The number of retries to remember. A record that is evicted may be retried once more."""


class RejectedRecords:
    """A job that renders the documents of rejected records to detect changes, without storing them."""

    def __init__(
        self, context: Context, database: Database, drafts: DraftBuilder, rules: RuleEnforcement
    ) -> None:
        self._context = context
        self._database = database
        self._drafts = drafts
        self._rules = rules
        self._cursors: dict[str, int] = {}  # kind -> ID of the last pair checked
        self._retried_digests: dict[int, bytes] = {}  # pair ID -> digest of the file last retried

    async def retry_changed(self, kind: str) -> None:
        """Release the rejected records whose file has changed."""
        for _ in range(MAX_RECORDS_PER_CYCLE // BATCH_SIZE):
            after = self._cursors.get(kind, 0)
            ids = await self._database.read(
                partial(pairs.ids_in_states, kinds=[kind], states=["refused"], limit=BATCH_SIZE, after=after)
            )
            self._cursors[kind] = ids[-1] if len(ids) == BATCH_SIZE else 0
            if not ids:
                return
            changed, violating = await self._database.read(partial(self._find_changed, ids=ids))
            if violating:
                await self._rules.retry(violating)
            if changed:
                release = partial(signing_queue.release, context=self._context, ids=list(changed))
                await self._database.write(release)
                self._retried_digests |= changed
                for id_ in list(
                    islice(self._retried_digests, max(0, len(self._retried_digests) - MAX_RETRIED_DIGESTS))
                ):
                    del self._retried_digests[id_]
            if not self._cursors[kind]:
                return

    def _find_changed(self, tx: Transaction, ids: list[int]) -> tuple[dict[int, bytes], list[int]]:
        """Return pair ID -> file digest for the records whose document is now valid and different.

        The records that violate a rule are returned separately, to be validated outside the transaction.
        """
        digests = {}
        violating = []
        for id_, row in self._context.load_pairs(tx, ids).items():
            if violates_rules(row.pair):
                violating.append(id_)
            elif row.pair.is_rejected_by(Side.GOSUSLUGI):
                digest = self._changed_file_digest(tx, row)
                if digest is None:  # if the same correction is made again, it needs another retry
                    self._retried_digests.pop(id_, None)
                elif digest != self._retried_digests.get(id_):
                    digests[id_] = digest
        return digests, violating

    def _changed_file_digest(self, tx: Transaction, row: PairRow) -> bytes | None:
        versions = documents.of_pair(tx, self._context.cipher, row.pair.id)
        rejected = max(
            (document for document in versions if document.state is DocumentState.REFUSED),
            key=lambda document: (document.changed_at, document.id),
            default=None,
        )
        if rejected is not None and rejected.contents.is_version_forbidden:
            return None  # no other file would be accepted either
        record = rejected.contents.record if rejected is not None else None
        sent_fields = (
            signing_queue.fields_to_send(self._context, row.pair.kind, record) if record is not None else None
        )
        try:
            if rejected is not None and matching_draft(tx, self._drafts, row, sent_fields, rejected):
                return None
            version, created_at = (rejected.version, rejected.made_at) if rejected else (1, None)
            draft = self._drafts.build(tx, row, version, sent_fields, created_at)
        except Refused, Fatal:  # an error in a template must not fail the polling cycle
            return None
        is_cancellation = draft.cancels and row.pair.gosuslugi.ref is not None
        if draft.problems or not (draft.ready or is_cancellation):
            return None
        # The digest must not depend on the current time, or the record would be retried every minute.
        return hashlib.sha256(without_creation_time(draft.body)).digest()
