"""СМЭВ 3, the state's exchange of messages between its systems: sends requests, and fetches the answers.

A message is signed as СМЭВ wants it: over a form that does not depend on prefixes and line breaks.
"""

from __future__ import annotations

import base64
from datetime import datetime
from typing import Any, Final

import msgspec
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import Refused, Transient
from medmost.systems.settings import Smev3Settings
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import Message, Templates, canonical, enveloped, text_of

LATER: Final = frozenset({"DestinationOverflow", "QuoteLimitExceeded", "SMEVFailure"})
"""Faults that pass by themselves."""
SENT_BEFORE, STALE = "MessageIsAlreadySent", "StaleMessageId"
WAIT: Final = 60.0
"""Seconds before a message is sent again that СМЭВ could not take just now."""
_DS: Final = "{http://www.w3.org/2000/09/xmldsig#}"


class StaleMessageId(Exception):
    """Says that СМЭВ takes no message of a name this old."""


class Smev3Answer(msgspec.Struct, frozen=True):
    """An answer out of the queue. `id`: by which it is acknowledged; `to`: the message that it answers.

    `refusal`: why the request was refused; empty where it was carried out. It may be about a person.
    """

    id: str
    to: str
    refusal: str = ""


class Smev3:
    """Speaks for one information system. `line`: calls СМЭВ."""

    def __init__(
        self, settings: Smev3Settings, line: SoapClient, signer: Signer, templates: Templates
    ) -> None:
        self._settings, self._line, self._signer, self._templates = settings, line, signer, templates

    async def send(self, content: Markup, message: str) -> None:
        """Puts a request into the recipient's queue. `message`: its name; the same one counts once.

        Raises Transient and Refused as СМЭВ answers, and StaleMessageId for a name that is too old.
        """
        answer = await self._call("SendRequest", "smev3-send", content=content, message=message)
        fault = _fault_of(answer)
        if fault in ("", SENT_BEFORE):
            return
        if fault == STALE:
            raise StaleMessageId
        ru, en = f"СМЭВ не принимает сообщение ({fault})", f"СМЭВ does not take the message ({fault})"
        if fault in LATER:
            raise Transient("MM-SMEV-LATER", ru, en, retry_after=WAIT, arrived=False)
        raise Refused("MM-SMEV-REFUSED", ru, en, said=fault, reason=ru)

    async def next_answer(self, namespace: str, element: str, now: datetime) -> Smev3Answer | None:
        """Returns the next answer of a sort, the same one until it is acknowledged; None where none waits."""
        at = f"{now:%Y-%m-%dT%H:%M:%SZ}"
        message = await self._call("GetResponse", "smev3-fetch", namespace=namespace, element=element, now=at)
        response = message.element.find("{*}ResponseMessage/{*}Response")
        if response is None:
            if fault := _fault_of(message):
                ru, en = f"СМЭВ не даёт ответов ({fault})", f"СМЭВ gives no answers ({fault})"
                raise Transient("MM-SMEV-LATER", ru, en, retry_after=WAIT)
            return None
        return read_response(response)

    async def acknowledge(self, answer: str) -> None:
        """Takes an answer from the queue."""
        await self._call("Ack", "smev3-ack", answer=answer)

    async def close(self) -> None:
        await self._line.close()

    async def _call(self, action: str, template: str, **values: Any) -> Message:
        body = self._templates.fill(
            template,
            node=self._settings.mnemonic,
            certificate=base64.b64encode(self._signer.certificate()).decode(),
            signature_algorithm=self._signer.xml_signature,
            digest_algorithm=self._signer.xml_digest,
            **values,
        )
        return await self._line.call(enveloped(await self._signed(body)), f"urn:{action}")

    async def _signed(self, text: str) -> str:
        """Fills in the digest and the signature of the element that the signature names."""
        root = etree.fromstring(text, etree.XMLParser(resolve_entities=False, no_network=True))
        signature = next(root.iter(f"{_DS}Signature"))
        reference = next(signature.iter(f"{_DS}Reference"))
        named = reference.get("URI").removeprefix("#")
        element = next(one for one in root.iter(etree.Element) if one.get("Id") == named)
        digest = self._signer.digest(signed_form(element))
        next(signature.iter(f"{_DS}DigestValue")).text = base64.b64encode(digest).decode()
        signed = await self._signer.sign_raw(canonical(next(signature.iter(f"{_DS}SignedInfo"))))
        next(signature.iter(f"{_DS}SignatureValue")).text = base64.b64encode(signed).decode()
        return str(etree.tostring(root, encoding="unicode"))


def signed_form(element: etree._Element) -> bytes:
    """Returns the bytes of an element that a signature of СМЭВ is over."""
    from smev_transform import Transform  # only where something goes through СМЭВ

    return str(Transform().process(canonical(element).decode())).encode()


def read_response(response: etree._Element) -> Smev3Answer:
    """Reads an answer: of the recipient, or of СМЭВ itself where the request never got there."""
    data = response.find("{*}SenderProvidedResponseData")
    about = text_of(response, "OriginalMessageId")
    about = about or text_of(data, "AsyncProcessingStatus/OriginalMessageId")
    id_ = text_of(response, "MessageMetadata/MessageId") or text_of(data, "MessageID")
    refusal = text_of(data, "RequestRejected/RejectionReasonDescription")
    if data.find("{*}RequestRejected") is not None:
        return Smev3Answer(id_, about, refusal or text_of(data, "RequestRejected/RejectionReasonCode"))
    if (status := data.find("{*}AsyncProcessingStatus")) is not None:
        return Smev3Answer(id_, about, text_of(status, "SmevFault/Description") or _rejected(status))
    content = next(data.iterfind("{*}MessagePrimaryContent/*"), None)
    code = "" if content is None else text_of(content, "code")
    return Smev3Answer(id_, about, "" if code in ("", "0") else text_of(content, "message") or code)


def _rejected(status: etree._Element) -> str:
    category = text_of(status, "StatusCategory")
    return category if "Rejected" in category else ""


def _fault_of(message: Message) -> str:
    """Returns the name of the fault in an answer; empty where it is none."""
    if message.name != "Fault":
        return ""
    detail = next(message.element.iterfind("{*}detail/*"), None)
    return "Fault" if detail is None else str(etree.QName(detail).localname)
