"""A simulator of СМЭВ 3, which passes order events to the portal and queues the portal's responses.

Messages follow version 1.3 of the official schema. An event appends a status to the order's history on behalf
of the department. `PUT /stand/smev3` injects faults:

    {"fault": "DestinationOverflow", "refuse": "Статус не поддерживается", "lose": true, "count": 2}

`fault` is the name of a SOAP fault to return. `refuse` makes the portal reject the event with this message.
`lose` accepts the event but responds with HTTP 504. They apply to the next `count` events (1 by default).
"""

import uuid
from typing import Any, Final

import orjson
from aiohttp import web
from lxml import etree
from markupsafe import escape

from medmost_stand.clock import OffsetClock
from medmost_stand.data.effects import Actor
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.orders.rules import Orders
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.world.orders import TITLES

ADDRESS = "/smev3/ws"
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"
BASE = "urn://x-artefacts-smev-gov-ru/services/message-exchange/types"
EVENTS = "http://epgu.gosuslugi.ru/lk/order/event/3.1.1"
ENVIRONMENTS: Final = ("DEV", "UAT", "EXUAT", "SVCDEV", "TCOD", "PROD")
_FAULT_KEYS: Final = {"fault", "refuse", "lose", "count"}


class MessageExchange:
    """The СМЭВ 3 endpoint. Changes to orders are attributed to `actor`."""

    def __init__(self, orders: Orders, storage: Storage, clock: OffsetClock, actor: Actor) -> None:
        self._orders = orders
        self._storage = storage
        self._clock = clock
        self._actor = actor
        self._faults: dict[str, Any] = {}
        self._messages: list[str] = []  # IDs of accepted messages, in order
        self._queue: dict[str, str] = {}  # response ID -> Response element

    def routes(self) -> list[Route]:
        responses = {200: "Ответ", 400: "soap:Fault с ошибкой СМЭВ"}
        return [
            Route(
                "POST",
                ADDRESS,
                self.call,
                "СМЭВ 3: SendRequest, GetResponse, Ack",
                "open",
                answers=responses,
                response_type="text/xml",
            ),
            Route("GET", "/stand/smev3", self.status, "Какие события приняты", "loopback"),
            Route(
                "PUT",
                "/stand/smev3",
                self.configure,
                "Что пойдёт не так",
                "loopback",
                body={"type": "object"},
                answers={200: "Готово", 400: "Неверный запрос"},
            ),
        ]

    async def configure(self, call: Call) -> web.Response:
        """Set the faults to inject into the next events."""
        body = await call.json()
        count = body.get("count", 1)
        if body.keys() - _FAULT_KEYS or not isinstance(count, int) or count < 1:
            text = f"Можно: {', '.join(sorted(_FAULT_KEYS))}; count — целое число от 1"
            raise RequestRejected(RejectionReason.BAD_REQUEST, text, status=400)
        self._faults = body | {"count": count}
        return await self.status(call)

    async def status(self, _: Call) -> web.Response:
        """Return the IDs of the accepted messages and the number of queued responses."""
        return json_response(orjson.dumps({"messages": self._messages, "answers": len(self._queue)}))

    # ------------------------------------------------------------ SOAP service
    async def call(self, call: Call) -> web.Response:
        """Handle a request. Like the live СМЭВ 3, use MTOM for every response if the client accepts it."""
        response = await self._handle(call)
        return (
            _as_mtom(response) if "multipart/related" in call.request.headers.get("Accept", "") else response
        )

    async def _handle(self, call: Call) -> web.Response:
        """Dispatch a request by the element in its body.

        SOAP 1.1 uses HTTP 500 for every fault. Client errors get 400 here, so 5xx means a server failure.
        """
        parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
        try:
            root = etree.fromstring(await call.request.read(), parser)
        except etree.XMLSyntaxError:
            return _fault("InvalidContent")
        if (request := next(root.iter("{*}SendRequestRequest"), None)) is not None:
            return await self._accept_event(request)
        if next(root.iter("{*}GetResponseRequest"), None) is not None:
            messages = (f"<t:ResponseMessage>{queued}</t:ResponseMessage>" for queued in self._queue.values())
            return _soap_response("GetResponse", next(messages, ""))
        if (target := next(root.iter("{*}AckTargetMessage"), None)) is not None:
            acknowledged = self._queue.pop((target.text or "").strip(), None)
            return _fault("TargetMessageIsNotFound") if acknowledged is None else _soap_response("Ack", "")
        return _fault("InvalidContent")

    async def _accept_event(self, request: etree._Element) -> web.Response:
        message_id = _text(request, "MessageID")
        event = next(request.iter(f"{{{EVENTS}}}eventServiceRequest"), None)
        if next(request.iter("{*}SignatureValue"), None) is None:
            return _fault("SignatureVerificationFault")
        if event is None or event.get("env") not in ENVIRONMENTS:
            return _fault("InvalidContent")
        if message_id in self._messages:
            return _fault("MessageIsAlreadySent")
        faults = self._next_faults()
        if "fault" in faults:
            return _fault(str(faults["fault"]), 500)
        self._messages.append(message_id)
        code, text = ("1", str(faults["refuse"])) if "refuse" in faults else await self._append_status(event)
        response_id = str(uuid.uuid1())
        self._queue[response_id] = self._response(response_id, message_id, code, text)
        if faults.get("lose"):
            return web.Response(status=504)
        return _soap_response("SendRequest", self._metadata(message_id))

    def _next_faults(self) -> dict[str, Any]:
        faults = self._faults
        if faults and faults["count"] <= 1:
            self._faults = {}
        elif faults:
            self._faults = faults | {"count": faults["count"] - 1}
        return faults

    async def _append_status(self, event: etree._Element) -> tuple[str, str]:
        """Append the event to its order's history. Return the portal's result code and message."""
        status = _text(event, "techCode") or _text(event, "orgCode")
        title = TITLES.get(int(status)) if status.isdecimal() else None
        row = {"statusId": int(status) if title else None, "title": title, "at": _text(event, "eventDate")}
        try:
            self._orders.add_status(
                _text(event, "orderId"), row | {"comment": _text(event, "eventComment")}, None, self._actor
            )
        except RequestRejected as rejection:
            return "1", rejection.text
        await self._storage.committed()
        return "0", ""

    def _metadata(self, message_id: str) -> str:
        return (
            f"<t:MessageMetadata><t:MessageId>{message_id}</t:MessageId><t:MessageType>REQUEST</t:MessageType>"
            f"<t:SendingTimestamp>{self._clock.now().isoformat()}</t:SendingTimestamp></t:MessageMetadata>"
        )

    def _response(self, response_id: str, request_id: str, code: str, text: str) -> str:
        content = (
            f'<v:eventServiceResponse xmlns:v="{EVENTS}"><v:code>{code}</v:code>'
            f"<v:message>{escape(text)}</v:message></v:eventServiceResponse>"
        )
        return (
            f"<t:Response><t:OriginalMessageId>{request_id}</t:OriginalMessageId><t:SenderProvidedResponseData>"
            f"<t:MessageID>{response_id}</t:MessageID><t:To>-</t:To><b:MessagePrimaryContent>{content}"
            "</b:MessagePrimaryContent></t:SenderProvidedResponseData><t:MessageMetadata>"
            f"<t:MessageId>{response_id}</t:MessageId><t:MessageType>RESPONSE</t:MessageType>"
            f"<t:SendingTimestamp>{self._clock.now().isoformat()}</t:SendingTimestamp></t:MessageMetadata>"
            "</t:Response>"
        )


# ---------------------------------------------------------------- XML
def _soap_response(method: str, content: str) -> web.Response:
    namespaces = f'xmlns:t="{BASE}/1.3" xmlns:b="{BASE}/basic/1.3"'
    return _xml(f"<t:{method}Response {namespaces}>{content}</t:{method}Response>")


def _fault(name: str, status: int = 400) -> web.Response:
    detail = f'<f:{name} xmlns:f="{BASE}/faults/1.3"/>'
    content = f"<faultcode>s:Server</faultcode><faultstring>{name}</faultstring><detail>{detail}</detail>"
    return _xml(f"<s:Fault>{content}</s:Fault>", status)


def _xml(body: str, status: int = 200) -> web.Response:
    envelope = f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'
    return web.Response(body=envelope.encode(), status=status, content_type="text/xml", charset="utf-8")


def _as_mtom(response: web.Response) -> web.Response:
    root = 'Content-Type: application/xop+xml; charset=UTF-8; type="text/xml"\r\nContent-ID: <root>'
    content_type = 'multipart/related; type="application/xop+xml"; boundary="uuid:0"; start="<root>"'
    parts = f"--uuid:0\r\n{root}\r\n\r\n{response.text}\r\n--uuid:0--\r\n"
    return web.Response(body=parts.encode(), status=response.status, headers={"Content-Type": content_type})


def _text(element: etree._Element, name: str) -> str:
    return (next(element.iter(f"{{*}}{name}"), etree.Element("nothing")).text or "").strip()
