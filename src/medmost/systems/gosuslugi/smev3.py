"""A client for СМЭВ 3, the government's message exchange. It sends requests and fetches their responses.

As СМЭВ requires, signatures cover a normalized form of the XML that does not depend on namespace prefixes or
line breaks.
"""

import asyncio
import base64
from datetime import datetime
from typing import Any, Final

import msgspec
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import Refused, Transient
from medmost.systems.error_mapping import explained
from medmost.systems.settings import Smev3Settings
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import SoapMessage, Templates, build_envelope, canonical, text_of
from medmost.systems.soap.failures import fault_detail
from medmost.translation import gettext as _

TRANSIENT_FAULTS: Final = frozenset({"DestinationOverflow", "QuoteLimitExceeded", "SMEVFailure"})
"""The SOAP faults that are temporary."""
DUPLICATE_FAULT = "MessageIsAlreadySent"
STALE_ID_FAULT = "StaleMessageId"
RETRY_DELAY_SECONDS: Final = 60.0
"""The delay in seconds before retrying after a temporary fault."""
_DS: Final = "{http://www.w3.org/2000/09/xmldsig#}"


class StaleMessageId(Exception):
    """СМЭВ rejected a message because the timestamp in its ID is too old."""


class Smev3Response(msgspec.Struct, frozen=True):
    """A response from the queue.

    Attributes:
        id: The ID used to acknowledge the response.
        to: The ID of the original message.
        refusal: The reason for a rejection, or an empty string on success. It may contain personal data.
    """

    id: str
    to: str
    rejection: str = ""


class Smev3:
    """A СМЭВ client that represents one information system."""

    def __init__(
        self, settings: Smev3Settings, client: SoapClient, signer: Signer, templates: Templates
    ) -> None:
        self._settings = settings
        self._client = client
        self._signer = signer
        self._templates = templates

    async def send(self, content: Markup, message: str) -> None:
        """Put a request into the recipient's queue. `message` is its ID, which СМЭВ uses for deduplication.

        Raises:
            Transient: If the failure is temporary.
            Refused: If СМЭВ rejects the message.
            StaleMessageId: If the message ID is too old.
        """
        response = await self._call("SendRequest", "smev3-send", content=content, message=message)
        fault = _fault_name(response)
        if fault in ("", DUPLICATE_FAULT):
            return
        if fault == STALE_ID_FAULT:
            raise StaleMessageId
        text = _(t"SMEV did not accept the message ({fault})")
        if fault in TRANSIENT_FAULTS:
            error = Transient("MM-SMEV-LATER", text, retry_after=RETRY_DELAY_SECONDS, arrived=False)
            raise explained(error, fault, response.fault_text)
        raise Refused("MM-SMEV-REFUSED", text, said=fault, reason=text.ru)

    async def next_response(self, namespace: str, element: str, now: datetime) -> Smev3Response | None:
        """Return the next response of a type, or None if the queue is empty.

        The same response is returned until it is acknowledged.
        """
        at = f"{now:%Y-%m-%dT%H:%M:%SZ}"
        message = await self._call("GetResponse", "smev3-fetch", namespace=namespace, element=element, now=at)
        response = message.element.find("{*}ResponseMessage/{*}Response")
        if response is None:
            if fault := _fault_name(message):
                raise Transient(
                    "MM-SMEV-LATER",
                    _(t"cannot fetch responses from SMEV ({fault})"),
                    retry_after=RETRY_DELAY_SECONDS,
                )
            return None
        return read_response(response)

    async def acknowledge(self, response_id: str) -> None:
        """Remove a response from the queue."""
        await self._call("Ack", "smev3-ack", answer=response_id)

    async def close(self) -> None:
        await self._client.close()

    async def _call(self, action: str, template: str, **values: Any) -> SoapMessage:
        body = self._templates.fill(
            template,
            node=self._settings.mnemonic,
            certificate=base64.b64encode(self._signer.certificate()).decode(),
            signature_algorithm=self._signer.xml_signature,
            digest_algorithm=self._signer.xml_digest,
            **values,
        )
        return await self._client.call(build_envelope(await self._sign(body)), f"urn:{action}", fault_detail)

    async def _sign(self, text: str) -> str:
        """Fill in the digest and the signature value for the element that the signature references."""
        root = etree.fromstring(text, etree.XMLParser(resolve_entities=False, no_network=True))
        signature = next(root.iter(f"{_DS}Signature"))
        reference = next(signature.iter(f"{_DS}Reference"))
        element_id = reference.get("URI").removeprefix("#")
        element = next(node for node in root.iter(etree.Element) if node.get("Id") == element_id)
        digest = await asyncio.to_thread(self._signer.digest, signed_form(element))
        next(signature.iter(f"{_DS}DigestValue")).text = base64.b64encode(digest).decode()
        signature_value = await self._signer.sign_raw(canonical(next(signature.iter(f"{_DS}SignedInfo"))))
        next(signature.iter(f"{_DS}SignatureValue")).text = base64.b64encode(signature_value).decode()
        return str(etree.tostring(root, encoding="unicode"))


def signed_form(element: etree._Element) -> bytes:
    """Return the normalized bytes of an element, which a СМЭВ signature covers."""
    from smev_transform import Transform  # imported lazily, because only the СМЭВ channel needs it

    return str(Transform().process(canonical(element).decode())).encode()


def read_response(response: etree._Element) -> Smev3Response:
    """Parse a response from the recipient, or from СМЭВ if the request was never delivered."""
    data = response.find("{*}SenderProvidedResponseData")
    original_id = text_of(response, "OriginalMessageId")
    original_id = original_id or text_of(data, "AsyncProcessingStatus/OriginalMessageId")
    response_id = text_of(response, "MessageMetadata/MessageId") or text_of(data, "MessageID")
    rejection = text_of(data, "RequestRejected/RejectionReasonDescription")
    if data.find("{*}RequestRejected") is not None:
        return Smev3Response(
            response_id, original_id, rejection or text_of(data, "RequestRejected/RejectionReasonCode")
        )
    if (status := data.find("{*}AsyncProcessingStatus")) is not None:
        return Smev3Response(
            response_id, original_id, text_of(status, "SmevFault/Description") or _rejection_category(status)
        )
    content = next(data.iterfind("{*}MessagePrimaryContent/*"), None)
    code = "" if content is None else text_of(content, "code")
    return Smev3Response(
        response_id, original_id, "" if code in ("", "0") else text_of(content, "message") or code
    )


def _rejection_category(status: etree._Element) -> str:
    category = text_of(status, "StatusCategory")
    return category if "Rejected" in category else ""


def _fault_name(message: SoapMessage) -> str:
    """Return the name of the SOAP fault in a response, or an empty string if there is no fault."""
    if message.name != "Fault":
        return ""
    return fault_detail(message) or "Fault"
