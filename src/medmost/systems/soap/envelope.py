"""SOAP as the state's medical services speak it:
envelopes of both versions, read by local names, signed for ИПС.

Messages are Jinja2 files in `templates/`; a file of the same name in the configuration's folder `templates/`
stands in for ours, so that an element that turns out to have another place is mended without a new release.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import math
import time
import zlib
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any, Final, Literal

import msgspec
from jinja2 import ChoiceLoader, Environment, FileSystemLoader, StrictUndefined
from lxml import etree
from markupsafe import Markup

from medmost.systems.signing.signer import Signer

Version = Literal["1.1", "1.2"]
ENVELOPES: dict[Version, str] = {
    "1.1": "http://schemas.xmlsoap.org/soap/envelope/",
    "1.2": "http://www.w3.org/2003/05/soap-envelope",
}
CONTENT_TYPES: dict[Version, str] = {
    "1.1": "text/xml; charset=utf-8",
    "1.2": "application/soap+xml; charset=utf-8",
}
ADDRESSING = "http://www.w3.org/2005/08/addressing"
OURS = Path(__file__).parents[1] / "templates"
GOOD_FOR = timedelta(minutes=10)
"""How long a signed message may be on its way."""
_DS = "{http://www.w3.org/2000/09/xmldsig#}"
_ID = "{http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd}Id"


class NoEnvelope(ValueError):
    """The bytes are no SOAP message. The text says what is wrong and holds nothing of them."""


class Message(msgspec.Struct, frozen=True):
    """A SOAP message taken apart.

    Elements are found by their local names, whatever prefix or namespace they have.
    """

    version: Version
    element: etree._Element  # the first one in the body

    @property
    def name(self) -> str:
        """The local name of the element in the body, such as `GetPatientInfoRequest`."""
        return str(etree.QName(self.element).localname)

    @property
    def namespace(self) -> str:
        return str(etree.QName(self.element).namespace or "")

    def text(self, path: str) -> str:
        """Returns the text at a path of local names below the element; empty where there is none."""
        return text_of(self.element, path)

    def all(self, name: str) -> list[str]:
        """Returns the texts of all elements of this name, however deep they lie."""
        return [(one.text or "").strip() for one in self.element.iter(f"{{*}}{name}")]

    def header(self, name: str) -> str:
        """Returns a header block of WS-Addressing, such as `MessageID`; of `ReplyTo` its address."""
        for block in self.element.getroottree().iter(f"{{{ADDRESSING}}}{name}"):
            return "".join(block.itertext()).strip()
        return ""


def text_of(element: etree._Element, path: str) -> str:
    """Returns the text at a path of local names such as `Patient_Data/SNILS`; empty where there is none."""
    found = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return "" if found is None else (found.text or "").strip()


def read_message(raw: bytes) -> Message:
    """Takes a message apart. Raises NoEnvelope for anything else, and for every document type declaration.

    A DTD may name files and addresses of ours, or grow without end.
    """
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, remove_comments=True)
    try:
        root = etree.fromstring(raw, parser)
    except (etree.XMLSyntaxError, ValueError):
        raise NoEnvelope("this is no XML") from None
    if root.getroottree().docinfo.internalDTD is not None:
        raise NoEnvelope("a document type declaration is not taken")
    for version, namespace in ENVELOPES.items():
        if root.tag == f"{{{namespace}}}Envelope":
            body = root.find(f"{{{namespace}}}Body")
            for element in () if body is None else body.iterchildren(etree.Element):
                return Message(version, element)
            raise NoEnvelope("the body of the envelope is empty")
    raise NoEnvelope("this is no SOAP envelope")


def enveloped(body: str, version: Version = "1.1", relates_to: str = "") -> bytes:
    """Puts an element into an unsigned envelope. `relates_to`: the MessageID that it answers."""
    header = (
        f'<a:RelatesTo xmlns:a="{ADDRESSING}">{Markup.escape(relates_to)}</a:RelatesTo>' if relates_to else ""
    )
    return (
        f'<?xml version="1.0" encoding="UTF-8"?><s:Envelope xmlns:s="{ENVELOPES[version]}"><s:Header>{header}'
        f"</s:Header><s:Body>{body}</s:Body></s:Envelope>"
    ).encode()


def fault(text: str, version: Version = "1.1") -> bytes:
    """Returns a fault that the caller has made."""
    escaped = Markup.escape(text)
    if version == "1.2":
        code = "<s:Code><s:Value>s:Sender</s:Value></s:Code>"
        return enveloped(
            f'<s:Fault>{code}<s:Reason><s:Text xml:lang="en">{escaped}</s:Text></s:Reason></s:Fault>', "1.2"
        )
    return enveloped(
        f"<s:Fault><faultcode>s:Client</faultcode><faultstring>{escaped}</faultstring></s:Fault>"
    )


class IncomingCall(msgspec.Struct, frozen=True):
    """An HTTP request to a SOAP service of ours.

    `gone` is set when the caller hangs up. `since` and `until`: when it came, and when it has to have its
    answer (`time.monotonic`).
    """

    headers: dict[str, str]
    body: bytes
    address: str
    gone: asyncio.Event
    since: float = 0.0
    until: float = math.inf

    def past(self, share: float) -> bool:
        """Tells whether this share of the time for the answer is over."""
        return time.monotonic() >= self.since + share * (self.until - self.since)


class Callers:
    """The networks that may call a service of ours; where none is named, this machine only."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._networks = [ip_network(one) for one in networks or ("127.0.0.0/8", "::1/128")]

    def __contains__(self, address: str) -> bool:
        try:
            where = ip_address(address)
        except ValueError:
            return False
        mapped = getattr(where, "ipv4_mapped", None) or where
        return any(mapped in network for network in self._networks if network.version == mapped.version)


class HttpAnswer(msgspec.Struct, frozen=True):
    status: int
    content_type: str
    body: bytes


_FILTERS: Final[dict[str, Callable[..., object]]] = {
    "base64": lambda data: base64.b64encode(data).decode(),
    "crc32": zlib.crc32,
    "adler32": zlib.adler32,
    "digest": lambda data, name: hashlib.new(name, data).hexdigest(),
}
"""How a template may write bytes. Which checksum a service wants is not always known."""


class Templates:
    """The messages that we send. `own`: the folder whose files stand in for ours."""

    def __init__(self, own: Path | None = None) -> None:
        loaders = [FileSystemLoader(folder) for folder in (own, OURS) if folder is not None]
        self._files = Environment(
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
            loader=ChoiceLoader(loaders),
        )
        self._files.filters |= _FILTERS

    def fill(self, name: str, /, **values: Any) -> Markup:
        """Fills `name`.xml. A value that the file wants and nobody gave is a mistake of ours, and raises."""
        return Markup(self._files.get_template(f"{name}.xml").render(values).strip())  # noqa: S704  # escaped there


class Addressing(msgspec.Struct, frozen=True, kw_only=True):
    """Who asks whom through ИПС, the gateway in front of every federal medical service."""

    client_entity_id: str  # GUID of our system
    action: str  # the name of the method
    message_id: str
    to: str
    reply_to: str
    relates_to: str = ""


async def signed(
    templates: Templates,
    body: Markup,
    addressing: Addressing,
    signer: Signer,
    at: datetime,
    version: Version = "1.2",
) -> bytes:
    """Puts an element into an envelope for ИПС, signed over its body, time and addresses (WS-Security).

    Raises as the signer does.
    """
    text = templates.fill(
        "ips-envelope",
        **msgspec.structs.asdict(addressing),
        body=body,
        version=version,
        certificate=base64.b64encode(signer.certificate()).decode(),
        signature_algorithm=signer.xml_signature,
        digest_algorithm=signer.xml_digest,
        created=f"{at:%Y-%m-%dT%H:%M:%SZ}",
        expires=f"{at + GOOD_FOR:%Y-%m-%dT%H:%M:%SZ}",
    )
    root = etree.fromstring(text.encode(), etree.XMLParser(resolve_entities=False, no_network=True))
    signed_info = next(root.iter(f"{_DS}SignedInfo"))
    for reference, element in _referenced(root):
        value = reference.find(f"{_DS}DigestValue")
        value.text = base64.b64encode(signer.digest(canonical(element))).decode()
    signature = await signer.sign_raw(canonical(signed_info))
    next(root.iter(f"{_DS}SignatureValue")).text = base64.b64encode(signature).decode()
    return bytes(etree.tostring(root, xml_declaration=True, encoding="UTF-8"))


def _referenced(root: etree._Element) -> Iterator[tuple[etree._Element, etree._Element]]:
    """Yields each reference of the signature with the element that it names."""
    named = {element.get(_ID): element for element in root.iter(etree.Element) if element.get(_ID)}
    for reference in root.iter(f"{_DS}Reference"):
        yield reference, named[reference.get("URI").removeprefix("#")]


def canonical(element: etree._Element) -> bytes:
    """Returns an element by exclusive canonicalisation: the bytes that a signature is over."""
    return bytes(etree.tostring(element, method="c14n", exclusive=True, with_comments=False))
