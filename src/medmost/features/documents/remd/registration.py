"""Hands documents in at РЭМД, and looks there for those of which it has said nothing."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final
from uuid import UUID, uuid4

import structlog

from medmost.domain.errors import MedmostError, Refused, Stale, Transient
from medmost.features.documents.cda.parse import Card
from medmost.features.documents.cda.render import Lack
from medmost.features.documents.dictionaries.loader import DictionaryShelf
from medmost.features.documents.drafts import KINDS_OF_DOCUMENTS, ROLES, lacking
from medmost.features.documents.remd import outcomes
from medmost.features.documents.remd.client import DAY, Answer, Remd
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Write

FIRST_LOOK: Final = 600.0
"""Seconds after which an answer is looked for. Each further look comes after twice the time."""
LOOKS: Final = 500
"""Documents that are looked for in one pass."""
_CHANCE: Final = 10
"""Bytes of a MessageID that are drawn."""
log = structlog.get_logger()


def new_message(document: int) -> str:
    """Returns a fresh MessageID that ends in the document's number: some results name the message alone."""
    return str(UUID(bytes=uuid4().bytes[:_CHANCE] + document.to_bytes(16 - _CHANCE), version=4))


def document_in(message: str) -> int | None:
    """Returns the number of the document that a MessageID of ours is about; None for any other text."""
    try:
        return UUID(message).node
    except ValueError:
        return None


TakeAnswer = Callable[[Transaction, Context, tuple[str, str], Answer], bool]
"""Settles a document's delivery with the register's word (`sync.records.registry_calls.take_result`)."""


class Registration:
    """Answers are looked for as long as `search_days` says, also when the delivery has given up."""

    def __init__(
        self,
        context: Context,
        database: Database,
        shelf: DictionaryShelf,
        remd: Remd,
        take_answer: TakeAnswer,
    ) -> None:
        self.remd = remd
        self._context, self._database, self._shelf = context, database, shelf
        self._take_answer, self._search_for = take_answer, remd.settings.search_days * DAY
        self._next_look: dict[int, float] = {}  # document -> UTC seconds

    async def hand_in(self, document: StoredDocument, write: Write | None) -> Answer:
        """Sends the card of a document. What cannot have arrived counts as not sent.

        `write`: what the exchange takes as sent by it; None where it was sent before.
        """
        message = new_message(document.id)

        def begin(tx: Transaction) -> Card:
            card = self._card(tx, document)
            outcomes.about_to_leave(tx, self._context, document, message, write)
            return card

        card = await self._database.write(begin)
        try:
            return await self.remd.register(card, message, self._context.clock.now())
        except MedmostError as error:
            if not isinstance(error, Transient) or not error.arrived:
                await self._database.write(
                    partial(outcomes.never_left, context=self._context, document=document)
                )
            raise

    async def again(self, document: StoredDocument) -> None:
        """Hands a registered document in once more that the register has lost. It counts as registered."""
        card = await self._database.read(lambda tx: self._card(tx, document))
        answer = await self.remd.register(card, str(uuid4()), self._context.clock.now())
        if answer.error is not None:
            raise answer.error

    async def look_for(self, document: StoredDocument) -> Answer | None:
        """Looks whether the register has a document that was sent.

        None where it has not, or does not answer such questions: sent once more, the document is registered
        no second time. Raises Transient where there is no answer.
        """
        now = self._context.clock.now()
        card = await self._database.read(lambda tx: self._card(tx, document))
        try:
            return await self.remd.look_for(card, max(document.made_at, now - self._search_for), now)
        except Refused as refused:
            log.warning("РЭМД does not say whether it has a document", code=refused.said)
            return None

    async def look_for_unanswered(self, kind: str) -> None:
        """Looks for documents of which the register has said nothing, each ever more seldom."""
        now = self._context.clock.now()
        since, until = now - self._search_for, now - FIRST_LOOK
        sent = dict(
            await self._database.read(partial(documents.unanswered, kind=kind, since=since, until=until))
        )
        for id_ in [id_ for id_ in sent if self._next_look.get(id_, 0.0) <= now][:LOOKS]:
            self._next_look[id_] = now + max(FIRST_LOOK, now - sent[id_])
            read = partial(documents.by_id, cipher=self._context.cipher, id_=id_)
            if (document := await self._database.read(read)) is None:
                continue
            try:
                answer = await self.look_for(document)
            except Stale:  # nobody hears of it any more
                continue
            except MedmostError as error:  # it says nothing about Gosuslugi, whose list is being read
                log.warning("РЭМД could not be asked for documents", code=error.code)
                return
            if answer is not None:
                del self._next_look[id_]
                await self._database.write(partial(self._settle, about=(document.uid, ""), answer=answer))

    def _settle(self, tx: Transaction, about: tuple[str, str], answer: Answer) -> bool:
        return self._take_answer(tx, self._context, about, answer)

    def _card(self, tx: Transaction, document: StoredDocument) -> Card:
        """Returns what the register hears of a document.

        Raises:
            Refused MM-DOC-FIELD: a dictionary is missing that the card needs.
            Stale: the patient has withdrawn the consent since the delivery began.
        """
        if not outcomes.may_leave(tx, self._context, document):
            raise Stale("MM-SYS-STALE", "Согласия пациента больше нет", "the patient's consent has ended")
        versions = {
            oid: one.version for oid, one in self._shelf.take(tx, [KINDS_OF_DOCUMENTS, ROLES]).items()
        }
        missing = [oid for oid in (KINDS_OF_DOCUMENTS, ROLES) if oid not in versions]
        if missing:
            raise lacking(
                [Lack("", f"Нет справочника {oid}", f"there is no dictionary {oid}") for oid in missing]
            )
        contents = document.contents
        return Card(
            uid=document.uid,
            edition=document.edition,
            editions_version=versions[KINDS_OF_DOCUMENTS],
            roles_version=versions[ROLES],
            file=contents.file,
            by_doctor=contents.by_doctor or b"",
            by_organization=contents.by_organization or b"",
        )
