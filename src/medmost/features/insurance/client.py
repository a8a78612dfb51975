"""ФЕРЗЛ, the federal register of people with health insurance: asked by the number of a policy.

The official service answers at once. A gateway in front of it may answer with a token instead; then the
answer is fetched later (`fetch`).
"""

from __future__ import annotations

from typing import Final

import msgspec
from lxml import etree

from medmost.app import TEMPLATES
from medmost.config import Config
from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.insurance import RegisteredPerson, RegisteredPolicy
from medmost.systems.http.aiohttp_transport import AiohttpTransport, way_of
from medmost.systems.http.transport import HttpRequest, NoAnswer, Transport
from medmost.systems.settings import FerzlSettings
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    Message,
    NoEnvelope,
    Templates,
    enveloped,
    read_message,
    text_of,
)

ACTION: Final = "http://ffoms.ru/services/tfoms/"


DEADLINE: Final = 20.0


"""Seconds for a call."""


IN_FORCE: Final = {
    "действующий": True,
    "временный": True,
    "приостановленный": False,
    "аннулированный": False,
    "не подтвержденный": False,
}


"""Statuses of a policy in the official schema: may its owner be treated by it?"""


ATTACHED: Final = "ДПП"


READY, FAILED = "готов", "ошибка"


"""What becomes of an answer that has to be fetched; anything else means that it is not ready."""


class Later(msgspec.Struct, frozen=True):
    """The answer is not ready. It is kept under this token."""

    token: str


class InsuranceRegister:
    """Asks ФЕРЗЛ. Nothing of a person is sent but the number of the policy."""

    def __init__(self, settings: FerzlSettings, transport: Transport, templates: Templates) -> None:
        self._settings, self._transport, self._templates = settings, transport, templates

    async def ask(self, number: str, request: str) -> RegisteredPerson | Later:
        """Asks which policy of a person is in force, and where the person is attached.

        `request`: our name of the question.
        Raises Transient where no answer comes, Refused and Fatal where the register does not want to tell.
        """
        return await self._call("getPersonData", "ferzl-ask", request, number=number)

    async def fetch(self, token: str, request: str) -> RegisteredPerson | Later:
        """Asks for an answer that was not ready. Raises as `ask` does."""
        answer = await self._call("getPersonDataPoll", "ferzl-fetch", request, token=token)
        return Later(answer.token or token) if isinstance(answer, Later) else answer

    def renew_token(self, settings: FerzlSettings) -> None:
        """Shows the register the token of these settings from now on."""
        self._settings = settings

    async def probe(self, request: str) -> None:
        """Asks about nobody, to see whether the register answers. Raises as `ask` does, but for a refusal."""
        try:
            await self._call("getPersonData", "ferzl-ask", request, number="")
        except Refused:
            return

    async def close(self) -> None:
        await self._transport.close()

    async def _call(
        self, action: str, template: str, request: str, **values: str
    ) -> RegisteredPerson | Later:
        namespace = self._settings.namespace.rstrip("/")
        body = self._templates.fill(template, namespace=namespace, request=request, **values)
        message = await self._send(enveloped(str(body)), action)
        if message.name == "Fault":
            raise _refused("Fault", message.text("faultstring"))
        if message.text("externalRequestId") != request:
            raise _no_answer("ответ на другой запрос", "the answer is to another question")
        return read_person(message)

    async def _send(self, body: bytes, action: str) -> Message:
        headers = {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{ACTION}{action}"'}
        if self._settings.token:
            headers["X-Auth-Token"] = self._settings.token
        request = HttpRequest(
            method="POST", url=self._settings.url, headers=headers, body=body, timeout=DEADLINE
        )
        try:
            answer = await self._transport(request)
        except NoAnswer as none:
            ru, en = "не отвечает", f"gives no answer ({none})"
            if none.obstacle is not None:
                ru, en = none.obstacle.ru, none.obstacle.en
            raise Transient("MM-FERZL-DOWN", f"ФЕРЗЛ: {ru}", f"ФЕРЗЛ: {en}", arrived=none.arrived) from None
        if answer.status in (401, 403):
            raise Fatal(
                "MM-FERZL-TOKEN",
                f"ФЕРЗЛ: токен не принят (код {answer.status})",
                f"ФЕРЗЛ does not accept the token (status {answer.status})",
            )
        try:
            return read_message(answer.body)
        except NoEnvelope:
            ru, en = f"ответ не SOAP (код {answer.status})", f"the answer is no SOAP (status {answer.status})"
            raise _no_answer(ru, en) from None


def read_person(message: Message) -> RegisteredPerson | Later:
    """Reads an answer. One without a person means that the register knows nobody. Raises Refused."""
    error = message.element.find("{*}errors/{*}errorItem")
    if error is not None:
        raise _refused(text_of(error, "code"), text_of(error, "message"))
    person = message.element.find("{*}pd")
    if person is None:
        token, status = message.text("opToken"), message.text("processingStatus").casefold()
        if status == FAILED:
            raise _refused(status, "")
        waits = (token or status) and status != READY
        return Later(token) if waits else RegisteredPerson()
    policies = [_policy(item) for item in person.iterfind("{*}policy/{*}policyItems")]
    attached = [
        item
        for item in person.iterfind("{*}attach/{*}attachItems")
        if text_of(item, "attachStatus").upper() == ATTACHED
    ]
    clinics = {text_of(item, name) for item in attached for name in ("moId", "moFId")}
    return RegisteredPerson(tuple(one for one in policies if one.number), frozenset(clinics - {""}))


def _policy(item: etree._Element) -> RegisteredPolicy:
    status = text_of(item, "pcyStatus").casefold().replace("ё", "е")
    return RegisteredPolicy(text_of(item, "enp"), IN_FORCE.get(status))


def _refused(code: str, words: str) -> Refused:
    return Refused(
        "MM-FERZL-REFUSED",
        f"ФЕРЗЛ отказал ({code})",
        f"ФЕРЗЛ refused ({code})",
        said=code,
        reason=words,
    )


def _no_answer(ru: str, en: str) -> Transient:
    return Transient("MM-FERZL-ANSWER", f"ФЕРЗЛ: {ru}", f"ФЕРЗЛ: {en}")


def insurance_register(config: Config) -> InsuranceRegister | None:
    """Returns ФЕРЗЛ, where the settings name its address."""
    ferzl = config.systems.ferzl
    if not ferzl.url:
        return None
    transport = AiohttpTransport(
        connections=1, connect=config.systems.gosuslugi.connect, way=way_of("", "", ferzl.ca)
    )
    return InsuranceRegister(ferzl, transport, Templates(config.folder / TEMPLATES))
