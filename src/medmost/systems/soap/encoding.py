"""Undo the HTTP encodings of a SOAP message: gzip, MTOM (`multipart/related`) and the charset."""

import codecs
import re
import zlib
from collections.abc import Mapping
from email.message import Message
from email.parser import BytesParser
from typing import Final

import msgspec

from medmost.domain.limits import MAX_XML_BYTES, megabytes

_GZIP_MAGIC: Final = b"\x1f\x8b"
_DECLARES_ENCODING: Final = re.compile(rb"\xef\xbb\xbf|\xff\xfe|\xfe\xff|\s*<\?xml[^>]*\sencoding\s*=")


class Payload(msgspec.Struct, frozen=True):
    """The XML of a message, and its MTOM attachments by content ID."""

    xml: bytes
    attachments: Mapping[str, bytes] = {}


def decode(body: bytes, headers: Mapping[str, str]) -> Payload:
    """Extract the XML from an HTTP body. Raise ValueError, which never quotes the input, if that fails."""
    if body.startswith(_GZIP_MAGIC):  # an HTTP client decompresses a response but keeps its header
        body = _decompress(body)
    content_type = next((value for name, value in headers.items() if name.lower() == "content-type"), "")
    head = Message()
    head["Content-Type"] = content_type
    if head.get_content_type() != "multipart/related":
        return Payload(_apply_charset(body, head.get_content_charset()))
    try:
        container = BytesParser().parsebytes(f"Content-Type: {content_type}\r\n\r\n".encode() + body)
        parts = [part for part in container.walk() if not part.is_multipart()]
    except RecursionError:
        raise ValueError("the multipart message is nested too deeply") from None
    start = str(head.get_param("start", "")).strip("<>")
    root = next((part for part in parts if not start or _content_id(part) == start), None)
    if root is None or not container.is_multipart():
        raise ValueError("the multipart message has no root part")
    attachments = {_content_id(part): _content(part) for part in parts if part is not root}
    return Payload(_apply_charset(_content(root), root.get_content_charset()), attachments)


def _decompress(body: bytes) -> bytes:
    decompressor = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
    try:
        data = decompressor.decompress(body, MAX_XML_BYTES)
    except zlib.error:
        raise ValueError("the gzip data is damaged") from None
    if not decompressor.eof:
        raise ValueError(f"the gzip data is incomplete or expands to more than {megabytes(MAX_XML_BYTES).en}")
    return data


def _apply_charset(xml: bytes, charset: str | None) -> bytes:
    """Convert to UTF-8 if only the header names the encoding. The XML parser handles a declared one."""
    if charset is None or _DECLARES_ENCODING.match(xml):
        return xml
    try:
        return xml if codecs.lookup(charset).name == "utf-8" else xml.decode(charset).encode()
    except LookupError, ValueError:
        raise ValueError("the message is not in the charset that its header names") from None


def _content_id(part: Message) -> str:
    return str(part.get("Content-ID", "")).strip().strip("<>")


def _content(part: Message) -> bytes:
    content = part.get_payload(decode=True)
    return content if isinstance(content, bytes) else b""
