"""СМЭВ 3 in front of the portal: takes events about orders, and keeps the answers in a queue.

Messages are those of the official schema 1.3. An event adds a row to the order's history, as a department's
would. `PUT /stand/smev3` says what goes wrong next:

    {"fault": "DestinationOverflow", "refuse": "Статус не поддерживается", "lose": true, "count": 2}

`fault`: the name of a fault; `refuse`: the portal refuses the event with these words; `lose`: the event is
taken and its answer does not get back. Each holds for `count` events, one where nothing is said.
"""

from __future__ import annotations

import uuid
from typing import Any, Final

import orjson
from aiohttp import web
from lxml import etree
from markupsafe import escape

from medmost_stand.api import Route, json_response
from medmost_stand.call import Call
from medmost_stand.clock import Clock
from medmost_stand.effects import Actor
from medmost_stand.gosuslugi.order_rules import Orders
from medmost_stand.refusal import Reason, Refusal
from medmost_stand.storage import Storage
from medmost_stand.world.orders import TITLES

ADDRESS = "/smev3/ws"
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"
BASE = "urn://x-artefacts-smev-gov-ru/services/message-exchange/types"
EVENTS = "http://epgu.gosuslugi.ru/lk/order/event/3.1.1"
ENVIRONMENTS: Final = ("DEV", "UAT", "EXUAT", "SVCDEV", "TCOD", "PROD")
_MEMBERS: Final = {"fault", "refuse", "lose", "count"}


class MessageExchange:
    """`actor`: in whose name events change orders."""

    def __init__(self, orders: Orders, storage: Storage, clock: Clock, actor: Actor) -> None:
        self._orders, self._storage, self._clock, self._actor = orders, storage, clock, actor
        self._wrong: dict[str, Any] = {}
        self._messages: list[str] = []  # taken, in order
        self._queue: dict[str, str] = {}  # answer -> its Response

    def routes(self) -> list[Route]:
        answers = {200: "Ответ", 400: "soap:Fault с ошибкой СМЭВ"}
        return [
            Route("POST", ADDRESS, self.call, "СМЭВ 3: SendRequest, GetResponse, Ack", "open",
                  answers=answers, answer_type="text/xml"),
            Route("GET", "/stand/smev3", self.shown, "Какие события приняты", "loopback"),
            Route("PUT", "/stand/smev3", self.tell, "Что пойдёт не так", "loopback", body={"type": "object"},
                  answers={200: "Готово", 400: "Неверный запрос"}),
        ]  # fmt: skip

    async def tell(self, call: Call) -> web.Response:
        """Takes what goes wrong with the next events."""
        body = await call.json()
        count = body.get("count", 1)
        if body.keys() - _MEMBERS or not isinstance(count, int) or count < 1:
            text = f"Можно: {', '.join(sorted(_MEMBERS))}; count — целое число от 1"
            raise Refusal(Reason.BAD_REQUEST, text, status=400)
        self._wrong = body | {"count": count}
        return await self.shown(call)

    async def shown(self, _: Call) -> web.Response:
        """The messages taken, and how many answers wait."""
        return json_response(orjson.dumps({"messages": self._messages, "answers": len(self._queue)}))

    # ------------------------------------------------------------ the service
    async def call(self, call: Call) -> web.Response:
        """Handle a request. Like the live СМЭВ 3, use MTOM for every response if the client accepts it."""
        response = await self._handle(call)
        return (
            _as_mtom(response) if "multipart/related" in call.request.headers.get("Accept", "") else response
        )

    async def _handle(self, call: Call) -> web.Response:
        """Answers by the element in the body.

        SOAP 1.1 has 500 for every fault; 400 for the caller's keeps 5xx for what is really wrong here.
        """
        parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
        try:
            root = etree.fromstring(await call.request.read(), parser)
        except etree.XMLSyntaxError:
            return _fault("InvalidContent")
        if (request := next(root.iter("{*}SendRequestRequest"), None)) is not None:
            return await self._take(request)
        if next(root.iter("{*}GetResponseRequest"), None) is not None:
            messages = (f"<t:ResponseMessage>{one}</t:ResponseMessage>" for one in self._queue.values())
            return _answer("GetResponse", next(messages, ""))
        if (target := next(root.iter("{*}AckTargetMessage"), None)) is not None:
            known = self._queue.pop((target.text or "").strip(), None)
            return _fault("TargetMessageIsNotFound") if known is None else _answer("Ack", "")
        return _fault("InvalidContent")

    async def _take(self, request: etree._Element) -> web.Response:
        message = _text(request, "MessageID")
        event = next(request.iter(f"{{{EVENTS}}}eventServiceRequest"), None)
        if next(request.iter("{*}SignatureValue"), None) is None:
            return _fault("SignatureVerificationFault")
        if event is None or event.get("env") not in ENVIRONMENTS:
            return _fault("InvalidContent")
        if message in self._messages:
            return _fault("MessageIsAlreadySent")
        wrong = self._next_trouble()
        if "fault" in wrong:
            return _fault(str(wrong["fault"]), 500)
        self._messages.append(message)
        code, words = ("1", str(wrong["refuse"])) if "refuse" in wrong else await self._add_row(event)
        id_ = str(uuid.uuid1())
        self._queue[id_] = self._response(id_, message, code, words)
        if wrong.get("lose"):
            return web.Response(status=504)
        return _answer("SendRequest", self._metadata(message))

    def _next_trouble(self) -> dict[str, Any]:
        wrong = self._wrong
        if wrong and wrong["count"] <= 1:
            self._wrong = {}
        elif wrong:
            self._wrong = wrong | {"count": wrong["count"] - 1}
        return wrong

    async def _add_row(self, event: etree._Element) -> tuple[str, str]:
        """Adds the event to its order's history. Returns the code and the words of the portal's answer."""
        status = _text(event, "techCode") or _text(event, "orgCode")
        title = TITLES.get(int(status)) if status.isdecimal() else None
        row = {"statusId": int(status) if title else None, "title": title, "at": _text(event, "eventDate")}
        try:
            self._orders.add_status(
                _text(event, "orderId"), row | {"comment": _text(event, "eventComment")}, None, self._actor
            )
        except Refusal as refusal:
            return "1", refusal.text
        await self._storage.committed()
        return "0", ""

    def _metadata(self, message: str) -> str:
        return (
            f"<t:MessageMetadata><t:MessageId>{message}</t:MessageId><t:MessageType>REQUEST</t:MessageType>"
            f"<t:SendingTimestamp>{self._clock.now().isoformat()}</t:SendingTimestamp></t:MessageMetadata>"
        )

    def _response(self, id_: str, to: str, code: str, words: str) -> str:
        content = (
            f'<v:eventServiceResponse xmlns:v="{EVENTS}"><v:code>{code}</v:code>'
            f"<v:message>{escape(words)}</v:message></v:eventServiceResponse>"
        )
        return (
            f"<t:Response><t:OriginalMessageId>{to}</t:OriginalMessageId><t:SenderProvidedResponseData>"
            f"<t:MessageID>{id_}</t:MessageID><t:To>-</t:To><b:MessagePrimaryContent>{content}"
            "</b:MessagePrimaryContent></t:SenderProvidedResponseData><t:MessageMetadata>"
            f"<t:MessageId>{id_}</t:MessageId><t:MessageType>RESPONSE</t:MessageType>"
            f"<t:SendingTimestamp>{self._clock.now().isoformat()}</t:SendingTimestamp></t:MessageMetadata>"
            "</t:Response>"
        )


# ---------------------------------------------------------------- XML
def _answer(method: str, content: str) -> web.Response:
    spaces = f'xmlns:t="{BASE}/1.3" xmlns:b="{BASE}/basic/1.3"'
    return _xml(f"<t:{method}Response {spaces}>{content}</t:{method}Response>")


def _fault(name: str, status: int = 400) -> web.Response:
    detail = f'<f:{name} xmlns:f="{BASE}/faults/1.3"/>'
    words = f"<faultcode>s:Server</faultcode><faultstring>{name}</faultstring><detail>{detail}</detail>"
    return _xml(f"<s:Fault>{words}</s:Fault>", status)


def _xml(body: str, status: int = 200) -> web.Response:
    whole = f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'
    return web.Response(body=whole.encode(), status=status, content_type="text/xml", charset="utf-8")


def _as_mtom(response: web.Response) -> web.Response:
    root = 'Content-Type: application/xop+xml; charset=UTF-8; type="text/xml"\r\nContent-ID: <root>'
    content_type = 'multipart/related; type="application/xop+xml"; boundary="uuid:0"; start="<root>"'
    parts = f"--uuid:0\r\n{root}\r\n\r\n{response.text}\r\n--uuid:0--\r\n"
    return web.Response(body=parts.encode(), status=response.status, headers={"Content-Type": content_type})


def _text(element: etree._Element, name: str) -> str:
    return (next(element.iter(f"{{*}}{name}"), etree.Element("nothing")).text or "").strip()
