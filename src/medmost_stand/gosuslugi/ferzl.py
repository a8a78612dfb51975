"""A simulator of ФЕРЗЛ, the register of insured persons, which reports a patient's valid policy and clinic.

Messages follow the official schema. The data is the same as the portal's, unless `PUT /stand/ferzl`
overrides it:

    {"policies": {"7756410834123459": {"status": "Аннулированный", "clinic": "1.2.643…", "now": "7756…"}},
     "later": 2}

`now` is the number of the replacement policy. `later` is the number of "not ready" responses to each query.
Such a response contains a token that the client uses to poll for the result.
"""

import uuid
from collections.abc import Mapping
from typing import Any

import orjson
from aiohttp import web
from lxml import etree
from markupsafe import escape

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.system import System
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call

ADDRESS = "/api/t-foms/integration/ws/wsdl/mpiPersonInfoServiceWs"
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"
# the codes of the 2024 specification
VALID = "ДПП"
ENDED = "НАП"
_OVERRIDE_KEYS = {"status", "clinic", "now"}


class InsuranceRegister:
    """The ФЕРЗЛ endpoint. Clients must send `token` in the `X-Auth-Token` header."""

    def __init__(self, system: System, token: str) -> None:
        self._system = system
        self._token = token
        self._overrides: dict[str, dict[str, str]] = {}
        self._deferred_count = 0
        self._pending: dict[str, tuple[str, int]] = {}  # token -> (policy number, remaining polls)
        self.queried: list[str] = []

    def routes(self) -> list[Route]:
        responses = {200: "Ответ", 400: "soap:Fault", 401: "Токен не принят"}
        return [
            Route(
                "POST",
                ADDRESS,
                self.call,
                "ФЕРЗЛ: полис и прикрепление, SOAP",
                "open",
                answers=responses,
                response_type="text/xml",
            ),
            Route("GET", "/stand/ferzl", self.status, "О ком спрашивали ФЕРЗЛ", "loopback"),
            Route(
                "PUT",
                "/stand/ferzl",
                self.configure,
                "Что знает ФЕРЗЛ",
                "loopback",
                body={"type": "object"},
                answers={200: "Готово", 400: "Неверный запрос"},
            ),
        ]

    # ------------------------------------------------------------ simulator controls
    async def configure(self, call: Call) -> web.Response:
        """Replace the overrides. Values that are not overridden come from the portal's records."""
        body = await call.json()
        policies = body.get("policies", {})
        later = body.get("later", 0)
        valid = isinstance(policies, dict) and not body.keys() - {"policies", "later"}
        valid = valid and all(
            isinstance(override, dict) and override.keys() <= _OVERRIDE_KEYS for override in policies.values()
        )
        if not valid or not isinstance(later, int) or not 0 <= later <= 100:
            text = (
                f"Нужны policies (у каждого номера {', '.join(sorted(_OVERRIDE_KEYS))}) и later от 0 до 100"
            )
            raise RequestRejected(RejectionReason.BAD_REQUEST, text, "policies", status=400)
        self._overrides = policies
        self._deferred_count = later
        return await self.status(call)

    async def status(self, _: Call) -> web.Response:
        """Return the queried policy numbers in order, and the current overrides."""
        state = {"asked": self.queried, "policies": self._overrides, "later": self._deferred_count}
        return json_response(orjson.dumps(state))

    # ------------------------------------------------------------ SOAP service
    async def call(self, call: Call) -> web.Response:
        """Handle `getPersonData`, or a poll for a deferred response."""
        if call.request.headers.get("X-Auth-Token") != self._token:
            return _fault("Токен не принят", 401)
        parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
        try:
            root = etree.fromstring(await call.request.read(), parser)
        except etree.XMLSyntaxError:
            return _fault("Тело не разбирается как XML")
        query = next(root.iter("{*}getPersonDataRequest", "{*}getPersonDataPollRequest"), None)
        if query is None:
            return _fault("Есть только getPersonData")
        request_id = _text(query, "externalRequestId")
        token = _text(query, "opToken")
        number, polls_left = (
            self._pending.pop(token, ("", 0)) if token else (_text(query, "enp"), self._deferred_count)
        )
        if not number:
            return _soap_response(query, request_id, _error("400", "Не указано, о ком запрос"))
        status = "<c:processingStatus>готов</c:processingStatus>" if token else ""
        self.queried += [] if token else [number]
        if polls_left:
            next_token = str(uuid.uuid4())
            self._pending[next_token] = number, polls_left - 1
            status = status.replace("готов", "в обработке")
            return _soap_response(query, request_id, f"<c:opToken>{next_token}</c:opToken>{status}")
        return _soap_response(query, request_id, status + self._person_xml(number))

    def _person_xml(self, number: str) -> str:
        policy = self._policy(number)
        override = self._overrides.get(number, {})
        if policy is None:
            return ""
        closed = policy.get("Статус") == "Погашен" or "now" in override
        status = override.get("status") or (ENDED if closed else VALID)
        items = [_policy_item(number, status, policy)]
        if replacement := override.get("now"):
            items.append(_policy_item(replacement, VALID, policy))
        clinic = override.get("clinic") or policy.get("Поликлиника прикрепления")
        attached = _attachment(str(clinic)) if clinic else ""
        return (
            f"<m:pd><m:oip>{int(number) % 10**12:012}</m:oip><m:policy>{''.join(items)}</m:policy>"
            f"<m:attach>{attached}</m:attach></m:pd>"
        )

    def _policy(self, number: str) -> Mapping[str, Any] | None:
        records = self._system.collections["policies"].equal({"Номер полиса": number})
        return records[0].fields() if records else {} if number in self._overrides else None


# ---------------------------------------------------------------- XML
def _policy_item(number: str, status: str, policy: Mapping[str, Any]) -> str:
    day, month, year = str(policy.get("Дата выдачи") or "01.01.2020").split(".")
    insurer = escape(policy.get("Страховая организация") or "Образец-Мед")
    return (
        f"<m:policyItems><c:enp>{escape(number)}</c:enp><c:pcyDateB>{year}-{month}-{day}</c:pcyDateB>"
        f"<c:pcyType>3</c:pcyType><c:pcyStatus>{escape(status)}</c:pcyStatus><c:okato>45000</c:okato>"
        "<c:dsource>45000</c:dsource><c:dsourceType>ТФОМС</c:dsourceType>"
        f"<c:insurfName>{insurer}</c:insurfName><c:insurfOgrn>1027700132195</c:insurfOgrn>"
        "<c:insurfCode>77999</c:insurfCode></m:policyItems>"
    )


def _attachment(clinic: str) -> str:
    return (
        "<m:attachItems><c:areaType>1</c:areaType><c:attachMethod>2</c:attachMethod>"
        f"<c:dateAttachB>2021-02-01</c:dateAttachB><c:moId>{escape(clinic)}</c:moId><c:moCode>770999</c:moCode>"
        "<c:dsource>45000</c:dsource><c:dsourceType>ТФОМС</c:dsourceType><c:moOkato>45000</c:moOkato>"
        "<c:attachStatus>ДПП</c:attachStatus></m:attachItems>"
    )


def _error(code: str, message: str) -> str:
    item = f"<c:errorItem><c:code>{code}</c:code><c:message>{message}</c:message></c:errorItem>"
    return f"<c:errors>{item}</c:errors>"


def _soap_response(query: etree._Element, request_id: str, content: str) -> web.Response:
    """Build a response in the request's namespace, which differs between versions of the register."""
    name = etree.QName(query)
    base = str(name.namespace).rpartition("/")[0]
    element = f"m:{name.localname.removesuffix('Request')}Response"
    namespaces = f'xmlns:m="{base}/mpiPersonInfoSchema" xmlns:c="{base}/commonTypes"'
    body = f"<c:externalRequestId>{escape(request_id)}</c:externalRequestId>{content}"
    return _xml(f"<{element} {namespaces}>{body}</{element}>")


def _fault(text: str, status: int = 400) -> web.Response:
    content = f"<faultcode>s:Client</faultcode><faultstring>{text}</faultstring>"
    return _xml(f"<s:Fault>{content}</s:Fault>", status)


def _xml(body: str, status: int = 200) -> web.Response:
    envelope = f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'
    return web.Response(body=envelope.encode(), status=status, content_type="text/xml", charset="utf-8")


def _text(element: etree._Element, name: str) -> str:
    return (next(element.iter(f"{{*}}{name}"), etree.Element("nothing")).text or "").strip()
