"""РЭМД calls back: it asks for the file of a document, and says later what has become of it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, DocumentState, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.features.documents.remd.blocked_organizations import FIRST_TRY
from medmost.features.documents.remd.client import Advice, Answer, read_answer
from medmost.features.documents.remd.outcomes import may_be_given, note, shown
from medmost.features.documents.remd.registration import document_in
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.records import deliveries, pairs
from medmost.store.transaction import Transaction
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Unready
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    Callers,
    HttpAnswer,
    IncomingCall,
    Message,
    NoEnvelope,
    Templates,
    enveloped,
    fault,
    read_message,
)
from medmost.systems.soap.signatures import NotSigned, check_signature

log = structlog.get_logger()
PATH: Final = "/remd"
G: Final = Side.GOSUSLUGI


class RegistryCalls:
    """The door for РЭМД. It knows a document by a name that nobody can guess, and only РЭМД was told.

    `ring` wakes the deliveries to Gosuslugi. `allow`: networks that may call. `trusted`: certificates (DER),
    of which one must have signed each call; without any, signatures are not looked at.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        templates: Templates,
        advice: Mapping[str, Advice],
        ring: Callable[[], None],
        allow: Sequence[str] = (),
        trusted: Sequence[bytes] = (),
    ) -> None:
        self._context, self._database, self._ring = context, database, ring
        self._templates, self._advice, self._callers = templates, advice, Callers(allow)
        self._trusted = tuple(trusted)

    async def __call__(self, call: IncomingCall) -> HttpAnswer:
        """Answers with status 200; 403 for whoever may not call, 400 for what is no call of РЭМД."""
        if call.address not in self._callers:
            log.warning("a call of РЭМД from an address that is not allowed", setting="gosuslugi.remd.allow")
            return HttpAnswer(403, CONTENT_TYPES["1.1"], fault("this address may not call"))
        try:
            message = read_message(call.body)
        except NoEnvelope as wrong:
            return HttpAnswer(400, CONTENT_TYPES["1.1"], fault(str(wrong)))
        if self._trusted:
            now = datetime.fromtimestamp(self._context.clock.now(), UTC)
            try:
                await asyncio.to_thread(check_signature, message, self._trusted, now)
            except NotSigned as wrong:
                log.warning("a call of РЭМД without a good signature", why=str(wrong))
                return HttpAnswer(
                    403, CONTENT_TYPES[message.version], fault("this signature is not taken", message.version)
                )
        method = message.name.removesuffix("Request")
        if method == "getDocumentFile":
            body = await self._file(message)
        elif method in ("registerDocumentResult", "sendRegisterDocumentResult"):
            body = await self._result(message)
        else:
            refusal = fault("there is no such method here", message.version)
            return HttpAnswer(400, CONTENT_TYPES[message.version], refusal)
        answer = enveloped(body, message.version, relates_to=message.header("MessageID"))
        return HttpAnswer(200, CONTENT_TYPES[message.version], answer)

    async def _file(self, message: Message) -> str:
        """Gives the file, or says why not: РЭМД knows both cases as FILE_WAS_NOT_SENT."""

        def look(tx: Transaction) -> tuple[bytes | None, str]:
            document = documents.by_uid(tx, self._context.cipher, message.text("localUid"))
            if document is None:
                return None, "Документа нет"
            if not may_be_given(tx, self._context, document):
                return None, "Файл не выдаётся: согласия пациента нет, или запись проверяется"
            return document.contents.file, ""

        file, why = await self._database.read(look)
        return self._templates.fill("remd-file", file=file, why=why)

    async def _result(self, message: Message) -> str:
        """A result that says nothing new is thanked for, too: else it would come again and again."""
        answer = read_answer(message, self._advice)
        if answer.what == "taken":  # only a registration is worth a call
            answer = Answer("registered")
        related = message.text("relatesToMessage") or message.header("RelatesTo")
        about = message.text("localUid"), related.removeprefix("urn:uuid:")
        if await self._database.write(
            partial(take_result, context=self._context, about=about, answer=answer)
        ):
            self._ring()
        return self._templates.fill("remd-heard")


def take_result(tx: Transaction, context: Context, about: tuple[str, str], answer: Answer) -> bool:
    """Settles the delivery of a document with what РЭМД says of it. Returns whether something is due now.

    `about`: the document's name, and the message that is answered. A refusal counts for the last message
    only: the document may have been sent again since.
    """
    uid, related = about
    document = documents.by_uid(tx, context.cipher, uid) if uid else _sent_in(tx, context, related)
    if document is None or answer.what == "taken":
        return False
    if answer.what != "registered" and (
        document.state is not DocumentState.SENT or related not in ("", document.contents.message)
    ):
        return False
    document = note(tx, context, document, answer)
    if document is None:
        return False
    if document.state is DocumentState.REGISTERED:
        return answer_later(tx, context, document, SendResult.OK, seen=shown(document))
    if answer.what == "stopped":
        return answer_later(tx, context, document, SendResult.UNREADY)
    what = SendResult.REFUSED if isinstance(answer.error, Refused) else SendResult.WAIT
    return answer_later(tx, context, document, what, error=answer.error)


def _sent_in(tx: Transaction, context: Context, message: str) -> StoredDocument | None:
    """Returns the document that went out in a message, for a result that names the message alone."""
    id_ = document_in(message)
    document = documents.by_id(tx, context.cipher, id_) if id_ is not None else None
    return document if document is not None and document.contents.message == message else None


def answer_later(
    tx: Transaction,
    context: Context,
    document: StoredDocument,
    what: SendResult,
    *,
    seen: Observation | None = None,
    error: Transient | Refused | None = None,
) -> bool:
    """Settles the write of a document as if its request had just been answered.

    Where that write is over, or another one has taken its place, the answer only shows what is there.
    """
    row = pairs.by_ids(tx, context.cipher, [document.pair]).get(document.pair)
    delivery = deliveries.of_pairs(tx, [document.pair]).get((document.pair, G.value))
    sent = row.pair.side(G).sent if row is not None else None
    if delivery is None or sent is None or sent.key != document.contents.key:
        delivery = sent = None
    elif delivery.state is not DeliveryState.IN_FLIGHT:
        delivery.state, delivery.lease_until = DeliveryState.IN_FLIGHT, context.clock.now() + context.lease
        deliveries.save(tx, [delivery])
    flight = Request(
        pair=document.pair,
        side=G,
        kind=document.kind,
        token=delivery.token if delivery else -1,
        lease_until=0.0,
        op=sent.op if sent else "put",
        ref=row.pair.side(G).ref if row is not None and sent is not None and sent.op != "create" else None,
        doc=None,
        base=None,
        expected=document.version - 1,
        key=document.contents.key,
        origin=document.contents.origin,
        natural=None,
        again=False,
        only_look=False,
        repeat=False,
        ended=True,
        correlation=delivery.correlation if delivery else "",
        first_at=delivery.first_at if delivery else context.clock.now(),
    )
    unready = Unready(WaitReason.ORGANIZATION, FIRST_TRY) if what is SendResult.UNREADY else None
    outcome = Outcome(flight=flight, what=what, seen=seen, error=error, unready=unready)
    return G in apply_results(tx, context, [outcome])
