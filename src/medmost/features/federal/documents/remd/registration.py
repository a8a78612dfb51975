"""Submit documents to РЭМД, and search for documents whose result never arrived."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID, uuid4

import structlog

from medmost.domain.errors import MedmostError, Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.features.federal.documents.cda.parse import DocumentCard
from medmost.features.federal.documents.cda.render import DataProblem
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.features.federal.documents.drafts import SIGNER_ROLES_OID, load_organization, missing_data_error
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS
from medmost.features.federal.documents.remd import outcomes
from medmost.features.federal.documents.remd.client import DAY, RemdClient, RemdResponse
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Write
from medmost.systems.soap.failures import RETRY_SECONDS, AccessDenied, ServerFault
from medmost.translation import gettext as _

FIRST_SEARCH_SECONDS: Final = 600.0
"""Seconds before the first search for an unconfirmed document. The delay doubles with each search."""
MAX_SEARCHES_PER_CYCLE: Final = 500
"""The maximum number of documents to search for in one polling cycle."""
_RANDOM_BYTES: Final = 10
"""The number of random bytes in a MessageID."""
log = structlog.get_logger()


def new_message_id(document: int) -> str:
    """Return a new MessageID that ends with the document ID, because some results contain only this ID."""
    return str(UUID(bytes=uuid4().bytes[:_RANDOM_BYTES] + document.to_bytes(16 - _RANDOM_BYTES), version=4))


def document_id_from_message(message: str) -> int | None:
    """Return the document ID from a MessageID created by `new_message_id`, or None if it is not a UUID."""
    try:
        return UUID(message).node
    except ValueError:
        return None


class AppliedResult(NamedTuple):
    """The effect of a result. `registered` has the write that it has completed, unless it is a duplicate."""

    is_delivery_due: bool
    registered: list[Outcome]


RegistrationCounter = Callable[[list[Outcome]], None]
ResultHandler = Callable[[Transaction, Context, tuple[str, str], RemdResponse], AppliedResult]
"""A function that applies a РЭМД result to a document's delivery (see `callbacks.apply_result`)."""


class Registration:
    """The service that submits documents to РЭМД and recovers missing results.

    It searches for a result for `search_days`, even if the delivery has run out of retries.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        dictionary_cache: DictionaryCache,
        remd: RemdClient,
        handle_result: ResultHandler,
        *,
        on_registered: RegistrationCounter = lambda _: None,
    ) -> None:
        self.remd = remd
        self._context = context
        self._database = database
        self._dictionary_cache = dictionary_cache
        self._apply_result = handle_result
        self._on_registered = on_registered
        self._search_window_seconds = remd.settings.search_days * DAY
        self._next_search_at: dict[str, dict[int, float]] = {}  # kind -> document ID -> Unix timestamp

    async def submit_document(self, document: StoredDocument, write: Write | None) -> RemdResponse:
        """Submit a document's card. If the request cannot have arrived, restore the document's state.

        `write` is the write that this document delivers, or None if an earlier document is only being resent.
        """
        message_id = new_message_id(document.id)

        def prepare(tx: Transaction) -> DocumentCard:
            card = self._build_card(tx, document)
            outcomes.mark_sent(tx, self._context, document, message_id, write)
            return card

        card = await self._database.write(prepare)
        try:
            return await self.remd.register(card, message_id, self._context.clock.now())
        except MedmostError as error:
            if not isinstance(error, Transient) or not error.arrived:
                await self._database.write(
                    partial(outcomes.unmark_sent, context=self._context, document=document)
                )
            elif isinstance(error, ServerFault) and write is not None and write.ref is not None:
                # The document's state records the doubt. A read-back would only restart the retry period.
                error.arrived = False
                error.retry_after = error.retry_after or RETRY_SECONDS
            raise

    async def resubmit(self, document: StoredDocument) -> None:
        """Resubmit a registered document that РЭМД has lost. Its local state remains registered."""
        card = await self._database.read(lambda tx: self._build_card(tx, document))
        response = await self.remd.register(card, str(uuid4()), self._context.clock.now())
        if response.error is not None:
            raise response.error

    async def find_document(self, document: StoredDocument) -> RemdResponse | None:
        """Search РЭМД for a document that was sent.

        Returns:
            The result, or None if the document is not there or РЭМД rejects the search. Resending is safe in
            both cases because registration is idempotent.

        Raises:
            Transient: There was no response.
        """
        now = self._context.clock.now()
        card = await self._database.read(lambda tx: self._build_card(tx, document))
        try:
            return await self.remd.find_document(
                card, max(document.made_at, now - self._search_window_seconds), now
            )
        except Refused as error:
            log.warning("РЭМД rejected the search for an unconfirmed document", code=error.said)
        except (AccessDenied, ServerFault) as error:  # it may concern only the search
            log.warning("РЭМД failed the search for an unconfirmed document", code=error.code)
        return None

    async def search_unconfirmed(self, kind: str) -> None:
        """Search РЭМД for unconfirmed documents, with exponential backoff for each document."""
        now = self._context.clock.now()
        since = now - self._search_window_seconds
        until = now - FIRST_SEARCH_SECONDS
        sent_at = dict(
            await self._database.read(
                partial(documents.list_unconfirmed, kind=kind, since=since, until=until)
            )
        )
        previous = self._next_search_at.get(kind, {})
        next_search_at = self._next_search_at[kind] = {id_: previous.get(id_, 0.0) for id_ in sent_at}
        for id_ in [id_ for id_ in sent_at if next_search_at[id_] <= now][:MAX_SEARCHES_PER_CYCLE]:
            next_search_at[id_] = now + max(FIRST_SEARCH_SECONDS, now - sent_at[id_])
            read = partial(documents.by_id, cipher=self._context.cipher, id_=id_)
            if (document := await self._database.read(read)) is None:
                continue
            try:
                response = await self.find_document(document)
            except Stale:  # the document may no longer be disclosed to РЭМД
                continue
            except MedmostError as error:  # a РЭМД failure must not fail the Gosuslugi polling cycle
                log.warning("РЭМД document search failed; will retry later", code=error.code)
                return
            if response is not None:
                del next_search_at[id_]
                applied = await self._database.write(
                    partial(self._record_result, about=(document.uid, ""), response=response)
                )
                self._on_registered(applied.registered)

    def _record_result(
        self, tx: Transaction, about: tuple[str, str], response: RemdResponse
    ) -> AppliedResult:
        return self._apply_result(tx, self._context, about, response)

    def _build_card(self, tx: Transaction, document: StoredDocument) -> DocumentCard:
        """Build the registration card for a document.

        Raises:
            Refused MM-DOC-FIELD: A required dictionary is not loaded.
            Stale: The patient withdrew consent after the delivery started.
        """
        if not outcomes.can_submit(tx, self._context, document):
            raise Stale("MM-SYS-STALE", _("the patient's consent is no longer active"))
        versions = {
            oid: dictionary.version
            for oid, dictionary in self._dictionary_cache.get_many(
                tx, [KINDS_OF_DOCUMENTS, SIGNER_ROLES_OID]
            ).items()
        }
        missing = [oid for oid in (KINDS_OF_DOCUMENTS, SIGNER_ROLES_OID) if oid not in versions]
        if missing:
            raise missing_data_error(
                [DataProblem("", *_("the dictionary {oid} is not loaded").format(oid=oid)) for oid in missing]
            )
        contents = document.contents
        source = self._context.load_pairs(tx, [document.pair])[document.pair].pair.emias.doc
        mapping = self._context.mappings[document.kind]
        record = mapping.read(Side.EMIAS, source).fields if source is not None else {}
        department = load_organization(tx, self._context, record.get("organization_oid")) or {}
        return DocumentCard(
            record=record,
            department_name=str(department.get("full_name") or ""),
            uid=document.uid,
            edition=document.edition,
            editions_version=versions[KINDS_OF_DOCUMENTS],
            roles_version=versions[SIGNER_ROLES_OID],
            file=contents.file,
            by_doctor=contents.by_doctor or b"",
            by_organization=contents.by_organization or b"",
        )
