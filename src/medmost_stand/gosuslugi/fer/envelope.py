"""Parse and build SOAP 1.1 messages. The parser does not resolve entities or load DTDs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lxml import etree

SOAP = "http://schemas.xmlsoap.org/soap/envelope/"
ADDRESSING = "http://www.w3.org/2005/08/addressing"
V2 = "http://www.rt-eu.ru/med/er/v2_0"
V1 = "http://www.rt-eu.ru/med/er/"
HOUSE_CALLS = "http://www.rt-eu.ru/med/hc/"
NAMESPACES = (V2, V1, HOUSE_CALLS)

Values = str | Mapping[str, Any] | Sequence[Mapping[str, Any]] | None
"""An element's content: text, child elements by name, or a list of repeated elements."""


class SoapFault(Exception):
    """An invalid SOAP request. The service responds with `soap:Fault`."""


@dataclass(frozen=True, slots=True)
class SoapRequest:
    """A parsed request.

    Attributes:
        method: The method name, without the `Request` suffix.
        namespace: The namespace to use in the response.
        fields: The request element.
        message_id: The WS-Addressing `MessageID`, if there is one.
    """

    method: str
    namespace: str
    fields: etree._Element
    message_id: str | None

    def text(self, *path: str) -> str:
        """Return the text of the first element at a path of local names, or an empty string."""
        values = self.texts(*path)
        return values[0] if values else ""

    def texts(self, *path: str) -> list[str]:
        """Return the text of every element at a path of local names."""
        steps = "/".join(f"*[local-name()='{step}']" for step in path)
        matches = self.fields.xpath(f"./{steps}")
        return [(element.text or "").strip() for element in matches] if isinstance(matches, list) else []

    def anywhere(self, name: str) -> list[str]:
        """Return the text of all descendants with this name. Clients nest lists in different ways."""
        return [(element.text or "").strip() for element in self.fields.iter(f"{{*}}{name}")]


def parse(raw: bytes, action: str) -> SoapRequest:
    """Parse a request. Raise SoapFault if it is not a SOAP 1.1 envelope with a body element."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, huge_tree=False)
    try:
        root = etree.fromstring(raw, parser)
    except etree.XMLSyntaxError, ValueError:
        raise SoapFault("Тело не разбирается как XML") from None
    body = root.find(f"{{{SOAP}}}Body")
    first = None if body is None else next((child for child in body if isinstance(child.tag, str)), None)
    if first is None:
        raise SoapFault("Нужен конверт SOAP 1.1 с одним элементом в Body")
    name = etree.QName(first)
    method = name.localname.removesuffix("Request") or action.strip('"').rpartition("/")[2]
    namespace = name.namespace if name.namespace in NAMESPACES else V2
    message_id = root.find(f".//{{{ADDRESSING}}}MessageID")
    return SoapRequest(method, namespace or V2, first, None if message_id is None else message_id.text)


def build_response(request: SoapRequest, fields: Mapping[str, Any]) -> bytes:
    """Build `<Method>Response` in the request's namespace, with a reference to its `MessageID`."""
    envelope = etree.Element(f"{{{SOAP}}}Envelope", nsmap={"soap": SOAP, None: request.namespace})
    if request.message_id:
        header = etree.SubElement(envelope, f"{{{SOAP}}}Header")
        etree.SubElement(header, f"{{{ADDRESSING}}}RelatesTo").text = request.message_id
    body = etree.SubElement(envelope, f"{{{SOAP}}}Body")
    _append_fields(
        etree.SubElement(body, f"{{{request.namespace}}}{request.method}Response"), request.namespace, fields
    )
    return bytes(etree.tostring(envelope, xml_declaration=True, encoding="UTF-8"))


def build_request(method: str, fields: Mapping[str, Any], namespace: str = V2) -> bytes:
    """Build the hub's `<Method>Request` to a clinic's system. `namespace` selects the protocol version."""
    envelope = etree.Element(f"{{{SOAP}}}Envelope", nsmap={"soap": SOAP, None: namespace})
    etree.SubElement(envelope, f"{{{SOAP}}}Header")
    body = etree.SubElement(envelope, f"{{{SOAP}}}Body")
    _append_fields(etree.SubElement(body, f"{{{namespace}}}{method}Request"), namespace, fields)
    return bytes(etree.tostring(envelope, xml_declaration=True, encoding="UTF-8"))


def fault(text: str) -> bytes:
    """Build a `soap:Fault` for a client error."""
    envelope = etree.Element(f"{{{SOAP}}}Envelope", nsmap={"soap": SOAP})
    element = etree.SubElement(etree.SubElement(envelope, f"{{{SOAP}}}Body"), f"{{{SOAP}}}Fault")
    etree.SubElement(element, "faultcode").text = "soap:Client"
    etree.SubElement(element, "faultstring").text = text
    return bytes(etree.tostring(envelope, xml_declaration=True, encoding="UTF-8"))


def _append_fields(element: etree._Element, namespace: str, fields: Mapping[str, Any]) -> None:
    for name, value in fields.items():
        items = value if isinstance(value, list | tuple) else [value]
        for item in items:
            if item is None:
                continue
            child = etree.SubElement(element, f"{{{namespace}}}{name}")
            if isinstance(item, Mapping):
                _append_fields(child, namespace, item)
            else:
                child.text = str(item)
