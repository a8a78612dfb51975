"""ФЕРЗЛ, the register of insured people: says which policy of a person is in force, and the person's clinic.

Messages are those of the official schema. It knows what the portal knows,
and what `PUT /stand/ferzl` tells it:

    {"policies": {"7756410834123459": {"status": "Аннулированный", "clinic": "1.2.643…", "now": "7756…"}},
     "later": 2}

`now`: the number of the policy that has taken this one's place. `later`: how often an answer is not
ready yet; then a question is answered with a token, by which the answer is fetched.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from typing import Any

import orjson
from aiohttp import web
from lxml import etree
from markupsafe import escape

from medmost_stand.api import Route, json_response
from medmost_stand.call import Call
from medmost_stand.refusal import Reason, Refusal
from medmost_stand.system import System

ADDRESS = "/api/t-foms/integration/ws/wsdl/mpiPersonInfoServiceWs"
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"
VALID, ENDED = "ДПП", "НАП"  # the codes of the 2024 specification
_MEMBERS = {"status", "clinic", "now"}


class InsuranceRegister:
    """`token`: what a caller has to show as X-Auth-Token."""

    def __init__(self, system: System, token: str) -> None:
        self._system, self._token = system, token
        self._told: dict[str, dict[str, str]] = {}
        self._later = 0
        self._kept: dict[str, tuple[str, int]] = {}  # token -> number of the policy, looks until it is ready
        self.asked: list[str] = []

    def routes(self) -> list[Route]:
        answers = {200: "Ответ", 400: "soap:Fault", 401: "Токен не принят"}
        return [
            Route("POST", ADDRESS, self.call, "ФЕРЗЛ: полис и прикрепление, SOAP", "open", answers=answers,
                  answer_type="text/xml"),
            Route("GET", "/stand/ferzl", self.shown, "О ком спрашивали ФЕРЗЛ", "loopback"),
            Route("PUT", "/stand/ferzl", self.tell, "Что знает ФЕРЗЛ", "loopback", body={"type": "object"},
                  answers={200: "Готово", 400: "Неверный запрос"}),
        ]  # fmt: skip

    # ------------------------------------------------------------ what the register knows
    async def tell(self, call: Call) -> web.Response:
        """Takes what the register is to say from now on; everything else it has from the portal."""
        body = await call.json()
        policies, later = body.get("policies", {}), body.get("later", 0)
        fits = isinstance(policies, dict) and not body.keys() - {"policies", "later"}
        fits = fits and all(isinstance(one, dict) and one.keys() <= _MEMBERS for one in policies.values())
        if not fits or not isinstance(later, int) or not 0 <= later <= 100:
            text = f"Нужны policies (у каждого номера {', '.join(sorted(_MEMBERS))}) и later от 0 до 100"
            raise Refusal(Reason.BAD_REQUEST, text, "policies", status=400)
        self._told, self._later = policies, later
        return await self.shown(call)

    async def shown(self, _: Call) -> web.Response:
        """The numbers that the register was asked about, in order."""
        known = {"asked": self.asked, "policies": self._told, "later": self._later}
        return json_response(orjson.dumps(known))

    # ------------------------------------------------------------ its service
    async def call(self, call: Call) -> web.Response:
        """Answers getPersonData, and fetches what was not ready."""
        if call.request.headers.get("X-Auth-Token") != self._token:
            return _fault("Токен не принят", 401)
        parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
        try:
            root = etree.fromstring(await call.request.read(), parser)
        except etree.XMLSyntaxError:
            return _fault("Тело не разбирается как XML")
        question = next(root.iter("{*}getPersonDataRequest", "{*}getPersonDataPollRequest"), None)
        if question is None:
            return _fault("Есть только getPersonData")
        request, token = _text(question, "externalRequestId"), _text(question, "opToken")
        number, looks = self._kept.pop(token, ("", 0)) if token else (_text(question, "enp"), self._later)
        if not number:
            return _answer(question, request, _error("400", "Не указано, о ком запрос"))
        status = "<c:processingStatus>готов</c:processingStatus>" if token else ""
        self.asked += [] if token else [number]
        if looks:
            later = str(uuid.uuid4())
            self._kept[later] = number, looks - 1
            status = status.replace("готов", "в обработке")
            return _answer(question, request, f"<c:opToken>{later}</c:opToken>{status}")
        return _answer(question, request, status + self._person(number))

    def _person(self, number: str) -> str:
        policy, told = self._policy(number), self._told.get(number, {})
        if policy is None:
            return ""
        closed = policy.get("Статус") == "Погашен" or "now" in told
        status = told.get("status") or (ENDED if closed else VALID)
        items = [_policy_item(number, status, policy)]
        if new := told.get("now"):
            items.append(_policy_item(new, VALID, policy))
        clinic = told.get("clinic") or policy.get("Поликлиника прикрепления")
        attached = _attachment(str(clinic)) if clinic else ""
        return (
            f"<m:pd><m:oip>{int(number) % 10**12:012}</m:oip><m:policy>{''.join(items)}</m:policy>"
            f"<m:attach>{attached}</m:attach></m:pd>"
        )

    def _policy(self, number: str) -> Mapping[str, Any] | None:
        found = self._system.shelves["policies"].equal({"Номер полиса": number})
        return found[0].fields() if found else {} if number in self._told else None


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


def _error(code: str, words: str) -> str:
    item = f"<c:errorItem><c:code>{code}</c:code><c:message>{words}</c:message></c:errorItem>"
    return f"<c:errors>{item}</c:errors>"


def _answer(question: etree._Element, request: str, content: str) -> web.Response:
    """Answers in the namespace of the question: releases of the register differ in it."""
    name = etree.QName(question)
    base = str(name.namespace).rpartition("/")[0]
    element = f"m:{name.localname.removesuffix('Request')}Response"
    spaces = f'xmlns:m="{base}/mpiPersonInfoSchema" xmlns:c="{base}/commonTypes"'
    said = f"<c:externalRequestId>{escape(request)}</c:externalRequestId>{content}"
    return _xml(f"<{element} {spaces}>{said}</{element}>")


def _fault(text: str, status: int = 400) -> web.Response:
    words = f"<faultcode>s:Client</faultcode><faultstring>{text}</faultstring>"
    return _xml(f"<s:Fault>{words}</s:Fault>", status)


def _xml(body: str, status: int = 200) -> web.Response:
    whole = f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'
    return web.Response(body=whole.encode(), status=status, content_type="text/xml", charset="utf-8")


def _text(element: etree._Element, name: str) -> str:
    return (next(element.iter(f"{{*}}{name}"), etree.Element("nothing")).text or "").strip()
