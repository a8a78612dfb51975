"""Handle callbacks from РЭМД, which fetches a document's file and later reports the registration result."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final
from uuid import uuid4

import structlog
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, DocumentState, SendResult
from medmost.features.federal.documents.remd.client import RemdResponse, normalize_id, parse_response
from medmost.features.federal.documents.remd.error_table import ErrorAction
from medmost.features.federal.documents.remd.outcomes import (
    WAITS,
    as_observation,
    can_serve_file,
    store_response,
)
from medmost.features.federal.documents.remd.registration import (
    AppliedResult,
    RegistrationCounter,
    document_id_from_message,
)
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Unready
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.envelope import (
    ADDRESSING,
    CONTENT_TYPES,
    ENVELOPES,
    Addressing,
    IncomingCall,
    InvalidEnvelope,
    NetworkAllowlist,
    SoapMessage,
    SoapResponse,
    Templates,
    build_envelope,
    build_signed_envelope,
    fault_response,
    invalid_envelope_response,
    read_message,
)
from medmost.systems.soap.signatures import SignatureError, check_signature

log = structlog.get_logger()
PATH: Final = "/remd"
SIGNING_SECONDS: Final = 3.0
"""How long a response waits for a signer that makes no signature at all."""
BUSY_SIGNER_ROUNDS: Final = 5
"""How many times as long a response waits for a signer that is making other signatures."""
UNSIGNED_SECONDS: Final = 60.0
"""How long the signer is not used for responses after it has stopped making signatures."""
_CALLBACK_NAMESPACE: Final = "http://egisz.rosminzdrav.ru/iehr/emdr/callback/"
_ANONYMOUS: Final = f"{ADDRESSING}/anonymous"
_OPERATIONS: Final = (
    ("getDocumentFile", "getDocumentFileRequest", "getDocumentFileResponse"),
    ("sendRegisterDocumentResult", "registerDocumentResult", "sendRegisterDocumentResultResponse"),
)
_Result = tuple[tuple[str, str], RemdResponse]


class RemdEndpoint:
    """The SOAP endpoint for РЭМД callbacks.

    A document is identified by an unguessable UID that is disclosed only to РЭМД.

    Args:
        wake_up: A callback that wakes up the deliveries to Gosuslugi.
        signer: The organization's signer, for the responses.
        allow: The networks that may call the endpoint.
        trusted: Certificates (DER), one of which must have signed each request. If this is empty, signatures
            are not verified.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        templates: Templates,
        advice: Mapping[str, ErrorAction],
        wake_up: Callable[[], None],
        *,
        signer: Signer,
        client_entity_id: str,
        allow: Sequence[str] = (),
        trusted: Sequence[bytes] = (),
        on_registered: RegistrationCounter = lambda _: None,
    ) -> None:
        self._context = context
        self._database = database
        self._wake_up = wake_up
        self._on_registered = on_registered
        self._templates = templates
        self._advice = advice
        self._signer = signer
        self._client_entity_id = client_entity_id
        self._allowed_networks = NetworkAllowlist(allow)
        self._trusted = tuple(trusted)
        self._unsigned_until = 0.0

    async def __call__(self, call: IncomingCall) -> SoapResponse:
        """Handle a request. Respond with 403 to an unauthorized caller and a fault to an invalid request."""
        if call.address not in self._allowed_networks:
            log.warning(
                "rejected a РЭМД callback from an address that is not allowed", setting="gosuslugi.remd.allow"
            )
            return fault_response(call, "this address is not allowed", 403)
        if call.wsdl_for:
            return self._templates.wsdl(
                "RemdCallback", _CALLBACK_NAMESPACE, "remd.xsd", _OPERATIONS, call.wsdl_for
            )
        try:
            message = read_message(call.body, call.headers)
        except InvalidEnvelope as error:
            return invalid_envelope_response(call, error)
        if self._trusted:
            now = datetime.fromtimestamp(self._context.clock.now(), UTC)
            try:
                await asyncio.to_thread(check_signature, message, self._trusted, now)
            except SignatureError as error:
                log.warning("rejected a РЭМД callback without a valid signature", why=str(error))
                return fault_response(call, "invalid signature", 403)
        method = message.name.removesuffix("Request")
        if method == "getDocumentFile":
            body = await self._handle_file_request(message)
        elif method in ("registerDocumentResult", "sendRegisterDocumentResult"):
            method = "sendRegisterDocumentResult"
            body = await self._handle_result(message)
        else:
            log.warning("rejected a РЭМД callback with an unknown method", method=message.name[:100])
            return fault_response(call, "unknown method")
        response = await self._respond_to(message, f"{method}Response", body)
        return SoapResponse(200, CONTENT_TYPES[message.version], response)

    async def _respond_to(self, message: SoapMessage, action: str, body: Markup) -> bytes:
        """Return a signed envelope in the caller's SOAP version.

        If signing fails or is slow, the envelope is unsigned. ИПС may accept it, whereas an error or a
        timeout would certainly keep citizens from opening their registered documents.
        """
        addressing = Addressing(
            client_entity_id=self._client_entity_id,
            action=action,
            message_id=str(uuid4()),
            to=_ANONYMOUS,
            reply_to=_ANONYMOUS,
            relates_to=message.header("MessageID"),
        )
        if self._context.clock.now() >= self._unsigned_until:
            signing = asyncio.create_task(self._sign(message, body, addressing))
            try:
                if await self._wait_for_signer(signing):
                    return signing.result()
            except (MedmostError, etree.LxmlError) as error:  # a relative namespace has no canonical form
                code = error.code if isinstance(error, MedmostError) else type(error).__name__
                log.warning("signing failed, so the response to РЭМД is unsigned", code=code)
            finally:
                signing.cancel()
        return build_envelope(body, message.version, relates_to=addressing.relates_to)

    async def _wait_for_signer(self, signing: asyncio.Task[bytes]) -> bool:
        """Return whether signing has ended in time. A burst of calls does not count as a failed signer."""
        for _ in range(BUSY_SIGNER_ROUNDS):
            signature_count = self._signer.signature_count()
            await asyncio.wait([signing], timeout=SIGNING_SECONDS)
            if signing.done():
                return True
            if self._signer.signature_count() == signature_count:
                self._unsigned_until = self._context.clock.now() + UNSIGNED_SECONDS
                log.warning("signing timed out, so responses to РЭМД are unsigned", seconds=UNSIGNED_SECONDS)
                return False
        log.warning("the signer is overloaded, so the response to РЭМД is unsigned")
        return False

    async def _sign(self, message: SoapMessage, body: Markup, addressing: Addressing) -> bytes:
        sign = partial(
            build_signed_envelope,
            body=body,
            addressing=addressing,
            signer=self._signer,
            at=datetime.fromtimestamp(self._context.clock.now(), UTC),
            version=message.version,
        )
        envelope = await sign(self._templates)
        # An installation's own envelope may have been written only for requests.
        return envelope if _is_response_to(envelope, message) else await sign(Templates())

    async def _handle_file_request(self, message: SoapMessage) -> Markup:
        """Respond with the file or the reason for withholding it.

        РЭМД reports both an unknown document and a withheld file as FILE_WAS_NOT_SENT.
        """

        def load(tx: Transaction) -> tuple[bytes | None, str]:
            document = documents.by_uid(tx, self._context.cipher, normalize_id(message.text("localUid")))
            if document is None:
                return None, "Документа нет"
            if not can_serve_file(tx, self._context, document):
                return None, "Файл не выдаётся: согласия пациента нет, или запись отозвана либо проверяется"
            return document.contents.file, ""

        file, reason = await self._database.read(load)
        return self._templates.fill("remd-file", namespace=message.namespace, file=file, why=reason)

    async def _handle_result(self, message: SoapMessage) -> Markup:
        """Process a registration result. Acknowledge duplicates too, or РЭМД would keep resending them."""
        response = parse_response(message, self._advice)
        if response.what == "taken":  # a success callback always means that the document is registered
            response = RemdResponse("registered")
        related_id = message.text("relatesToMessage") or message.header("RelatesTo")
        ids = normalize_id(message.text("localUid")), normalize_id(related_id)
        if not any(ids):
            log.warning("ignored a РЭМД result that has neither relatesToMessage nor localUid")
        applied = await self._database.write_batched(self._apply_results, (ids, response))
        self._on_registered(applied.registered)
        if applied.is_delivery_due:
            self._wake_up()
        return self._templates.fill("remd-heard")

    def _apply_results(self, tx: Transaction, results: list[_Result]) -> list[AppliedResult]:
        return _apply_results(tx, self._context, results)


def _is_response_to(envelope: bytes, message: SoapMessage) -> bool:
    """Return whether an envelope has the SOAP version of a call and refers to it."""
    call_id = str(Markup.escape(message.header("MessageID")))
    return all(part.encode() in envelope for part in (ENVELOPES[message.version], call_id))


def apply_result(
    tx: Transaction, context: Context, about: tuple[str, str], response: RemdResponse
) -> AppliedResult:
    """Apply a result from РЭМД to a document and its delivery.

    `about` contains the document's UID and the ID of the message that the result refers to. A rejection
    applies only if it refers to the latest message, because the document may have been resent since.
    """
    return _apply_results(tx, context, [(about, response)])[0]


def _apply_results(tx: Transaction, context: Context, results: Sequence[_Result]) -> list[AppliedResult]:
    """Apply results like `apply_result`. The writes of different records are completed together."""
    pending: dict[int, Outcome] = {}
    due_sides: set[Side] = set()
    registered: list[list[Outcome]] = []

    def complete_writes() -> None:
        if pending:
            due_sides.update(apply_results(tx, context, list(pending.values())))
            pending.clear()

    for (uid, related_id), response in results:
        document = (
            documents.by_uid(tx, context.cipher, uid)
            if uid
            else _document_for_message(tx, context, related_id)
        )
        registered.append([])
        if document is None:
            continue
        if document.pair in pending:
            complete_writes()
        if (outcome := _store_result(tx, context, document, related_id, response)) is not None:
            pending[document.pair] = outcome
            if outcome.result is SendResult.OK and document.state is not DocumentState.REGISTERED:
                registered[-1].append(outcome)
    complete_writes()
    return [AppliedResult(Side.GOSUSLUGI in due_sides, outcomes) for outcomes in registered]


def _store_result(
    tx: Transaction, context: Context, document: StoredDocument, related_id: str, response: RemdResponse
) -> Outcome | None:
    """Store a result in its document, and return the outcome of its write, or None if it is ignored."""
    is_awaited = document.state is DocumentState.SENT and related_id in ("", document.contents.message)
    is_outdated = bool(document.contents.emdr_id) and related_id in document.contents.earlier_messages
    if is_outdated or document.state is DocumentState.WITHDRAWN:  # РЭМД repeats an earlier result
        return None
    if response.what == "taken" or not (response.what == "registered" or is_awaited):
        return None
    updated, response = store_response(tx, context, document, response)
    if updated is None:
        return None
    if updated.state is DocumentState.REGISTERED:
        return _outcome_of(tx, context, updated, SendResult.OK, observation=as_observation(updated))
    if response.what in WAITS:
        return _outcome_of(tx, context, updated, SendResult.UNREADY, unready=WAITS[response.what])
    result = SendResult.REFUSED if isinstance(response.error, Refused) else SendResult.WAIT
    return _outcome_of(tx, context, updated, result, error=response.error)


def _document_for_message(tx: Transaction, context: Context, message_id: str) -> StoredDocument | None:
    """Return the document that was sent in a message, for results that contain only the message ID."""
    id_ = document_id_from_message(message_id)
    document = documents.by_id(tx, context.cipher, id_) if id_ is not None else None
    if document is None or message_id not in (document.contents.message, *document.contents.earlier_messages):
        return None
    return document


def _outcome_of(
    tx: Transaction,
    context: Context,
    document: StoredDocument,
    what: SendResult,
    *,
    observation: Observation | None = None,
    error: Transient | Refused | None = None,
    unready: Unready | None = None,
) -> Outcome:
    """Return the outcome of a document's write, as if its request had just received this response.

    If that write has finished or was superseded, the response only updates the known remote state.
    """
    row = pairs.by_ids(tx, context.cipher, [document.pair]).get(document.pair)
    delivery = deliveries.of_pairs(tx, [document.pair]).get((document.pair, Side.GOSUSLUGI.value))
    sent = row.pair.side(Side.GOSUSLUGI).sent if row is not None else None
    if delivery is None or sent is None or sent.key != document.contents.key:
        delivery = sent = None
    elif delivery.state is not DeliveryState.IN_FLIGHT:
        delivery.state = DeliveryState.IN_FLIGHT
        delivery.lease_until = context.clock.now() + context.lease
        deliveries.save(tx, [delivery])
    request = OutboundRequest(
        pair=document.pair,
        side=Side.GOSUSLUGI,
        kind=document.kind,
        token=delivery.token if delivery else -1,
        lease_until=0.0,
        op=sent.op if sent else "put",
        ref=row.pair.side(Side.GOSUSLUGI).ref
        if row is not None and sent is not None and sent.op != "create"
        else None,
        doc=None,
        base=None,
        expected=document.version - 1,
        key=document.contents.key,
        origin=document.contents.origin,
        natural_key=None,
        unconfirmed=False,
        read_only=False,
        is_retry=False,
        deadline_passed=True,
        correlation=delivery.correlation if delivery else "",
        first_at=delivery.first_at if delivery else context.clock.now(),
    )
    return Outcome(request=request, result=what, observation=observation, error=error, unready=unready)
