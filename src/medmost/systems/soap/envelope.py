"""Build, parse and sign SOAP 1.1 and 1.2 envelopes for the federal health services and their gateway, ИПС.

Outgoing messages are Jinja2 templates in `systems/templates/`. A file of the same name in the `templates/`
configuration directory overrides the built-in one, so a message's structure can be fixed without a release.
"""

import asyncio
import base64
import hashlib
import math
import time
import zlib
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import lru_cache
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any, Final, Literal
from urllib.parse import unquote

import msgspec
from jinja2 import ChoiceLoader, Environment, FileSystemLoader, StrictUndefined, Template, pass_context
from jinja2.runtime import Context, Macro
from lxml import etree
from markupsafe import Markup

from medmost.domain.limits import MAX_XML_DEPTH, MAX_XML_TAGS
from medmost.domain.values.xml_text import xml_safe
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.encoding import decode
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR, own_file

Version = Literal["1.1", "1.2"]
ENVELOPES: dict[Version, str] = {
    "1.1": "http://schemas.xmlsoap.org/soap/envelope/",
    "1.2": "http://www.w3.org/2003/05/soap-envelope",
}
CONTENT_TYPES: dict[Version, str] = {
    "1.1": "text/xml; charset=utf-8",
    "1.2": "application/soap+xml; charset=utf-8",
}
_FAULT_STATUSES: Final[dict[Version, int]] = {"1.1": 500, "1.2": 400}
ADDRESSING = "http://www.w3.org/2005/08/addressing"
MESSAGE_LIFETIME = timedelta(minutes=10)
"""The validity period of a signed message."""
_XOP_INCLUDE = "{http://www.w3.org/2004/08/xop/include}Include"
_DS = "{http://www.w3.org/2000/09/xmldsig#}"
_ID = "{http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd}Id"


class InvalidEnvelope(ValueError):
    """The input is not a SOAP message. The error text gives the reason and never quotes the input."""


class VersionMismatch(InvalidEnvelope):
    """The envelope is in the namespace of an unknown SOAP version."""


class SoapMessage(msgspec.Struct, frozen=True):
    """A parsed SOAP message.

    Elements are looked up by local name, regardless of their prefix or namespace.
    """

    version: Version
    element: etree._Element  # the first child of the SOAP body

    @property
    def name(self) -> str:
        """The local name of the element in the body, such as `GetPatientInfoRequest`."""
        return str(etree.QName(self.element).localname)

    @property
    def namespace(self) -> str:
        return str(etree.QName(self.element).namespace or "")

    @property
    def fault_text(self) -> str:
        """The explanation in a fault of either SOAP version."""
        return self.text("faultstring") or self.text("Reason/Text")

    def text(self, path: str) -> str:
        """Return the text at a path of local names, or an empty string if there is no such element."""
        return text_of(self.element, path)

    def all(self, name: str) -> list[str]:
        """Return the text of every element with this local name, at any depth."""
        return [(element.text or "").strip() for element in self.element.iter(f"{{*}}{name}")]

    def header(self, name: str) -> str:
        """Return the text of a WS-Addressing header such as `MessageID` (for `ReplyTo`, its address)."""
        for block in self.element.getroottree().iter(f"{{{ADDRESSING}}}{name}"):
            return "".join(block.itertext()).strip()
        return ""


def text_of(element: etree._Element, path: str) -> str:
    """Return the text at a path of local names such as `Patient_Data/SNILS`, or an empty string."""
    match = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return "" if match is None else (match.text or "").strip()


def read_message(raw: bytes, headers: Mapping[str, str] | None = None) -> SoapMessage:
    """Parse an HTTP body as SOAP. Raise NoEnvelope if it is invalid or has a document type declaration.

    DTDs are rejected because they can reference local files and URLs (XXE) or expand without limit.
    """
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, remove_comments=True)
    try:
        payload = decode(raw, headers or {})
    except ValueError as error:
        raise InvalidEnvelope(str(error)) from None
    if payload.xml.count(b"<") > MAX_XML_TAGS:
        raise InvalidEnvelope(f"the message has more than {MAX_XML_TAGS} tags")
    try:
        root = etree.fromstring(payload.xml, parser)
    except (etree.XMLSyntaxError, ValueError) as error:
        if "Excessive depth" in str(error):
            raise InvalidEnvelope(f"the message is nested more than {MAX_XML_DEPTH} levels deep") from None
        if "XML_PARSE_HUGE" in str(error):
            raise InvalidEnvelope("a text or a name in the message is too long") from None
        raise InvalidEnvelope("the message is not well-formed XML") from None
    if root.getroottree().docinfo.internalDTD is not None:
        raise InvalidEnvelope("document type declarations are not allowed")
    _inline_attachments(root, payload.attachments)
    for version, namespace in ENVELOPES.items():
        if root.tag == f"{{{namespace}}}Envelope":
            body = root.find(f"{{{namespace}}}Body")
            for element in () if body is None else body.iterchildren(etree.Element):
                return SoapMessage(version, element)
            raise InvalidEnvelope("the SOAP body is empty")
    if root.tag.rpartition("}")[2] == "Envelope":
        raise VersionMismatch("the message is not a SOAP envelope of version 1.1 or 1.2")
    raise InvalidEnvelope("the message is not a SOAP envelope")


def _inline_attachments(root: etree._Element, attachments: Mapping[str, bytes]) -> None:
    """Replace each MTOM reference with the base64 text that it stands for. An attachment is used once."""
    unused = dict(attachments)
    for include in root.findall(f".//{_XOP_INCLUDE}"):
        content = unused.pop(unquote(include.get("href", "").removeprefix("cid:")), None)
        if content is None:
            raise InvalidEnvelope("the message refers to a missing attachment")
        parent = include.getparent()
        parent.remove(include)
        parent.text = base64.b64encode(content).decode()


def build_envelope(
    body: str, version: Version = "1.1", relates_to: str = "", *, declaration: bool = True
) -> bytes:
    """Wrap an element in an unsigned envelope. `relates_to` is the MessageID of the request, if any."""
    header = (
        f'<a:RelatesTo xmlns:a="{ADDRESSING}">{Markup.escape(relates_to)}</a:RelatesTo>' if relates_to else ""
    )
    prolog = '<?xml version="1.0" encoding="UTF-8"?>' if declaration else ""
    return xml_safe(
        f'{prolog}<s:Envelope xmlns:s="{ENVELOPES[version]}"><s:Header>{header}'
        f"</s:Header><s:Body>{body}</s:Body></s:Envelope>"
    ).encode()


def fault(text: str, version: Version = "1.1", code: str = "") -> bytes:
    """Return an envelope with a SOAP fault. Without a `code`, it reports a client error."""
    escaped = Markup.escape(text)
    if version == "1.2":
        code = f"<s:Code><s:Value>s:{code or 'Sender'}</s:Value></s:Code>"
        return build_envelope(
            f'<s:Fault>{code}<s:Reason><s:Text xml:lang="en">{escaped}</s:Text></s:Reason></s:Fault>', "1.2"
        )
    return build_envelope(
        f"<s:Fault><faultcode>s:{code or 'Client'}</faultcode><faultstring>{escaped}</faultstring></s:Fault>"
    )


class IncomingCall(msgspec.Struct, frozen=True):
    """An HTTP request to one of medmost's SOAP endpoints.

    Attributes:
        gone: An event that is set when the client disconnects.
        since: The arrival time (`time.monotonic`).
        until: The deadline for the response (`time.monotonic`).
        wsdl_for: The endpoint's URL if this is a request for its WSDL.
    """

    headers: dict[str, str]
    body: bytes
    address: str
    gone: asyncio.Event
    since: float = 0.0
    until: float = math.inf
    wsdl_for: str = ""

    def past(self, share: float) -> bool:
        """Return whether this fraction of the time allowed for the response has elapsed."""
        return time.monotonic() >= self.since + share * (self.until - self.since)


class NetworkAllowlist:
    """An allowlist of networks that may call an endpoint. If it is empty, only localhost is allowed."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._networks = [ip_network(cidr) for cidr in networks or ("127.0.0.0/8", "::1/128")]

    def __contains__(self, address: str) -> bool:
        try:
            parsed = ip_address(address)
        except ValueError:
            return False
        mapped = getattr(parsed, "ipv4_mapped", None) or parsed
        return any(mapped in network for network in self._networks if network.version == mapped.version)


class SoapResponse(msgspec.Struct, frozen=True):
    status: int
    content_type: str
    body: bytes


def fault_response(call: IncomingCall, text: str, status: int | None = None) -> SoapResponse:
    """Reject a request with a fault in its own SOAP version, and by default with that version's status."""
    version = _version_of(call)
    return SoapResponse(status or _FAULT_STATUSES[version], CONTENT_TYPES[version], fault(text, version))


def invalid_envelope_response(call: IncomingCall, error: InvalidEnvelope) -> SoapResponse:
    """Reject a request that `read_message` cannot parse."""
    if not isinstance(error, VersionMismatch):
        return fault_response(call, str(error))
    version = _version_of(call)
    return SoapResponse(500, CONTENT_TYPES[version], fault(str(error), version, "VersionMismatch"))


def _version_of(call: IncomingCall) -> Version:
    """Return a request's SOAP version without parsing it, because it can be malformed or compressed."""
    positions = {version: call.body.find(namespace.encode()) for version, namespace in ENVELOPES.items()}
    if found := [version for version, position in positions.items() if position >= 0]:
        return min(found, key=positions.__getitem__)
    return "1.2" if "application/soap+xml" in call.headers.get("content-type", "").lower() else "1.1"


def _hex_digest(data: bytes, name: str) -> str:
    return hashlib.new(name, data).hexdigest()


_FILTERS: Final[dict[str, Callable[..., object]]] = {
    "base64": lambda data: base64.b64encode(data).decode(),
    "crc32": zlib.crc32,
    "adler32": zlib.adler32,
    "digest": _hex_digest,
}
"""Template filters for binary data. The checksum algorithm that a service expects is not always known."""

MAX_CACHED_FRAGMENTS: Final = 20_000


@lru_cache(16)
def _fragments(_template: Template, _macro: str) -> dict[Hashable, str]:
    return {}


@pass_context
def _cached_lines(context: Context, items: Iterable[Hashable], macro: Macro) -> Markup:
    """Render a line for each item with a macro that uses nothing else, and cache the lines."""
    cache = _fragments(context.environment.get_template(context.name or ""), macro.name)
    if len(cache) > MAX_CACHED_FRAGMENTS:
        cache.clear()
    return Markup("\n".join([cache.get(item) or cache.setdefault(item, macro(item)) for item in items]))  # noqa: S704  # autoescaped by Jinja


class _AnyCaseLoader(FileSystemLoader):
    """A loader that finds a template whatever the case of its file name."""

    def get_source(self, environment: Environment, template: str) -> tuple[str, str, Callable[[], bool]]:
        file = own_file(Path(self.searchpath[0]), template)
        return super().get_source(environment, file.name if file else template)


class Templates:
    """The templates of outgoing messages. Files in the directory `own` override the built-in ones."""

    def __init__(self, own: Path | None = None) -> None:
        loaders = [*([_AnyCaseLoader(own)] if own else []), FileSystemLoader(BUILTIN_TEMPLATES_DIR)]
        self._environment = Environment(
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
            loader=ChoiceLoader(loaders),
        )
        self._environment.filters |= _FILTERS | {"cached_lines": _cached_lines}

    def fill(self, name: str, /, **values: Any) -> Markup:
        """Render the template `name`.xml. An undefined variable is a programming error and raises."""
        return Markup(xml_safe(self._environment.get_template(f"{name}.xml").render(values)).strip())  # noqa: S704  # autoescaped by Jinja

    def wsdl(
        self,
        service: str,
        namespace: str,
        types: str,
        operations: Sequence[tuple[str, str, str]],
        address: str,
    ) -> SoapResponse:
        """Return the WSDL of an endpoint.

        Args:
            types: The name of the template with the XML schema.
            operations: The name, request element and response element of each operation.
        """
        wsdl = self.fill(
            "wsdl", service=service, namespace=namespace, types=types, operations=operations, address=address
        )
        return SoapResponse(200, CONTENT_TYPES["1.1"], str(wsdl).encode())


class Addressing(msgspec.Struct, frozen=True, kw_only=True):
    """The routing headers for ИПС, the gateway in front of all federal health services."""

    client_entity_id: str  # the GUID assigned to this installation
    action: str  # the name of the method
    message_id: str
    to: str
    reply_to: str
    relates_to: str = ""


async def build_signed_envelope(
    templates: Templates,
    body: Markup,
    addressing: Addressing,
    signer: Signer,
    at: datetime,
    *,
    version: Version = "1.2",
) -> bytes:
    """Wrap an element in an envelope for ИПС and sign its body, timestamp and addresses (WS-Security).

    Signer errors propagate to the caller.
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
        expires=f"{at + MESSAGE_LIFETIME:%Y-%m-%dT%H:%M:%SZ}",
    )
    root = etree.fromstring(text.encode(), etree.XMLParser(resolve_entities=False, no_network=True))
    signed_info = next(root.iter(f"{_DS}SignedInfo"))
    for reference, element in _referenced(root):
        value = reference.find(f"{_DS}DigestValue")
        value.text = base64.b64encode(await asyncio.to_thread(signer.digest, canonical(element))).decode()
    signature = await signer.sign_raw(canonical(signed_info))
    next(root.iter(f"{_DS}SignatureValue")).text = base64.b64encode(signature).decode()
    return bytes(etree.tostring(root, xml_declaration=True, encoding="UTF-8"))


def _referenced(root: etree._Element) -> Iterator[tuple[etree._Element, etree._Element]]:
    """Yield each reference in the signature together with the element that it points to."""
    elements_by_id = {element.get(_ID): element for element in root.iter(etree.Element) if element.get(_ID)}
    for reference in root.iter(f"{_DS}Reference"):
        yield reference, elements_by_id[reference.get("URI").removeprefix("#")]


def canonical(element: etree._Element) -> bytes:
    """Serialize an element with exclusive canonicalization, which gives the bytes to be signed."""
    return bytes(etree.tostring(element, method="c14n", exclusive=True, with_comments=False))
