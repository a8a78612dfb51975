"""Submit documents to РЭМД, and search for documents whose result never arrived."""

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID, uuid4

import msgspec
import structlog

from medmost.domain.errors import MedmostError, Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.features.federal.documents.cda.parse import DocumentCard, organization_and_patient
from medmost.features.federal.documents.cda.render import DataProblem
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.features.federal.documents.drafts import SIGNER_ROLES_OID, load_organization, missing_data_error
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS
from medmost.features.federal.documents.remd import outcomes
from medmost.features.federal.documents.remd.client import DAY, RemdClient, RemdResponse, Search
from medmost.files.cda_patient import clinic_in
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Write
from medmost.systems.soap.failures import RETRY_SECONDS, AccessDenied, ServerFault
from medmost.translation import gettext as _

FIRST_SEARCH_SECONDS: Final = 600.0
"""Seconds before the first search for an unconfirmed document. The delay doubles with each search."""
MAX_SEARCHES_PER_CYCLE: Final = 500
MAX_NEW_DOCUMENTS_PER_CYCLE: Final = 2000
"""The maximum number of newly overdue documents to read in one polling cycle."""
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


_Scope = tuple[str, str]
"""An organization's OID and an edition, which one search covers."""


class _Unconfirmed(msgspec.Struct):
    """A document without a result. The times are Unix timestamps."""

    id: int
    uid: str
    scope: _Scope
    made_at: float
    sent_at: float
    next_search_at: float

    def back_off(self, now: float) -> None:
        self.next_search_at = now + max(FIRST_SEARCH_SECONDS, now - self.sent_at)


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
        self._known: dict[str, dict[int, _Unconfirmed]] = {}  # by kind and document ID
        self._organization_due_at: dict[_Scope, float] = {}

    async def submit_document(self, document: StoredDocument, write: Write | None) -> RemdResponse:
        """Submit a document's card. If the request cannot have arrived, restore the document's state.

        `write` is the write that this document delivers, or None if an earlier document is only being resent.
        """
        message_id = new_message_id(document.id)

        def prepare(tx: Transaction) -> DocumentCard:
            # A group that locked organizations in any order could deadlock with another worker's group.
            card = self._build_card(sharing_reads(tx), document)
            outcomes.mark_sent(tx, self._context, document, message_id, write)
            return card

        card = await self._database.write_grouped(prepare)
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
        message_id = new_message_id(document.id)

        def prepare(tx: Transaction) -> DocumentCard:  # РЭМД may answer this message with a new number
            contents = outcomes.with_message(document.contents, message_id)
            documents.save(tx, self._context.cipher, msgspec.structs.replace(document, contents=contents))
            return self._build_card(tx, document)

        card = await self._database.write(prepare)
        response = await self.remd.register(card, message_id, self._context.clock.now())
        if response.error is not None:
            raise response.error
        store = partial(outcomes.store_response, context=self._context, document=document, response=response)
        await self._database.write(store)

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
        """Search РЭМД for unconfirmed documents, with exponential backoff for each document.

        One search covers an organization's documents of the last day. An older document is searched for by
        its patient, in case the organization's results are incomplete.
        """
        now = self._context.clock.now()
        recent: dict[_Scope, list[_Unconfirmed]] = {}
        single: list[_Unconfirmed] = []
        for item in await self._unconfirmed(kind, now):
            if self.remd.settings.search_by == "organization" and now - item.sent_at < DAY:
                recent.setdefault(item.scope, []).append(item)
            else:
                single.append(item)
        due = [
            group
            for group in (*recent.values(), *([item] for item in single))
            if any(item.next_search_at <= now for item in group)
        ]
        due.sort(key=lambda group: min(item.next_search_at for item in group))
        searches = deque(due)
        try:
            for __ in range(MAX_SEARCHES_PER_CYCLE):
                if not searches:
                    return
                group = searches.popleft()
                if len(group) == 1:
                    await self._search_by_patient(group[0], now)
                elif not await self._search_by_organization(group, now):
                    searches.extendleft([item] for item in group if item.next_search_at <= now)
        except MedmostError as error:  # a РЭМД failure must not fail the Gosuslugi polling cycle
            log.warning("РЭМД document search failed; will retry later", code=error.code)

    async def _unconfirmed(self, kind: str, now: float) -> list[_Unconfirmed]:
        """Return the documents whose result is overdue. Each is read only when it first appears."""
        since = now - self._search_window_seconds
        read = partial(documents.list_unconfirmed, kind=kind, since=since, until=now - FIRST_SEARCH_SECONDS)
        sent_at = dict(await self._database.read(read))
        known = self._known[kind] = {
            id_: item for id_, item in self._known.get(kind, {}).items() if sent_at.get(id_) == item.sent_at
        }
        for id_ in [id_ for id_ in sent_at if id_ not in known][:MAX_NEW_DOCUMENTS_PER_CYCLE]:
            if (document := await self._load(id_)) is not None:
                scope = organization_and_patient(document.contents.file)[0], document.edition
                first_at = self._organization_due_at.get(scope, 0.0)
                known[id_] = _Unconfirmed(id_, document.uid, scope, document.made_at, sent_at[id_], first_at)
        return list(known.values())

    async def _load(self, id_: int) -> StoredDocument | None:
        return await self._database.read(partial(documents.by_id, cipher=self._context.cipher, id_=id_))

    async def _search_by_patient(self, item: _Unconfirmed, now: float) -> None:
        item.back_off(now)
        if (document := await self._load(item.id)) is None:
            return
        try:
            response = await self.find_document(document)
        except Stale:
            # The patient has withdrawn consent. A search of the clinic's documents does not name them.
            if self.remd.settings.search_by == "organization":
                await self._search_by_organization([item], now)
            return
        if response is not None:
            await self._store_found(item, response)

    async def _search_by_organization(self, group: list[_Unconfirmed], now: float) -> bool:
        """Search for the documents of one organization and edition. Return False if РЭМД rejects that."""
        scope = organization, edition = group[0].scope
        # A resent document may have been registered after its first request.
        since = max(min(item.made_at for item in group), now - DAY) - FIRST_SEARCH_SECONDS
        search = Search(organization=organization, edition=edition, since=since, until=now + DAY)
        try:
            numbers = await self.remd.search(search, self._context.clock.now())
        except Refused, AccessDenied, ServerFault:
            return False
        except MedmostError:
            for item in group:  # the other organizations go first in the next cycle
                item.back_off(now)
            raise
        self._organization_due_at[scope] = now + FIRST_SEARCH_SECONDS
        for item in group:
            item.back_off(now)
        for item in group:
            if item.uid in numbers and (document := await self._load(item.id)) is not None:
                with suppress(Refused):
                    await self._store_found(item, await self._result_of(document, numbers[item.uid]))
        return True

    async def _result_of(self, document: StoredDocument, number: str) -> RemdResponse:
        try:
            card = await self._database.read(partial(self._build_card, document=document))
        except Stale:  # it may not be disclosed any longer, but Gosuslugi shows it
            return RemdResponse("registered", number)
        return await self.remd.result_of_found(card, number, self._context.clock.now())

    async def _store_found(self, item: _Unconfirmed, response: RemdResponse) -> None:
        record = partial(self._record_result, about=(item.uid, ""), response=response)
        self._on_registered((await self._database.write(record)).registered)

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
                [DataProblem("", *_(t"the dictionary {oid} is not loaded")) for oid in missing]
            )
        contents = document.contents
        pair = self._context.load_pairs(tx, [document.pair])[document.pair].pair
        mapping = self._context.mappings[document.kind]
        if (source := pair.emias.doc) is not None:
            record = mapping.read(Side.EMIAS, source).fields
        else:  # the canceling version of a deleted result
            record = (pair.gosuslugi.current or {}) | (contents.header or {})
        department = load_organization(tx, self._context, clinic_in(contents.file)) or {}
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
