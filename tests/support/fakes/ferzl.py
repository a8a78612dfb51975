"""ФЕРЗЛ as a test plays it, and its official schema, which stays outside of the repository."""

from __future__ import annotations

from typing import Any

from lxml import etree

from medmost.domain.insurance import RegisteredPerson, RegisteredPolicy
from medmost.features.insurance.client import DeferredResponse
from support.paths import SHARED

FOLDER = SHARED / "schemas" / "ferzl" / "xsd"
MISSING = f"the official schema of ФЕРЗЛ is not here: {FOLDER}"
ASYNC = {
    "getPersonDataPollRequest": "AsyncPollRequest",
    "getPersonDataResponse": "AsyncStartResponse",
    "getPersonDataPollResponse": "AsyncPollResponse",
}
"""Messages of answers that come later, and their types. The schema has the types only."""


def misfits(element: etree._Element) -> list[str]:
    """What the official schema says against a message."""
    schema = etree.XMLSchema(etree.parse(FOLDER / "mpiPersonInfoSchema.xsd"))
    schema.validate(element)
    return [str(error.message) for error in schema.error_log]


def later_misfits(element: etree._Element) -> list[str]:
    """The same for a message about an answer that comes later."""
    name = etree.QName(element)
    text = (
        f'<s:schema xmlns:s="http://www.w3.org/2001/XMLSchema" targetNamespace="{name.namespace}" '
        'xmlns:c="http://ffoms.ru/types/commonTypes">'
        f'<s:import namespace="http://ffoms.ru/types/commonTypes" schemaLocation="{FOLDER}/commonTypes.xsd"/>'
        f'<s:element name="{name.localname}" type="c:{ASYNC[name.localname]}"/></s:schema>'
    )
    schema = etree.XMLSchema(etree.fromstring(text))
    schema.validate(element)
    return [str(error.message) for error in schema.error_log]


def body_of(envelope: bytes) -> etree._Element:
    """The element in a SOAP envelope."""
    return etree.fromstring(envelope).find("{*}Body")[0]


def person(*policies: tuple[str, bool | None], clinics: Any = ()) -> RegisteredPerson:
    return RegisteredPerson(tuple(RegisteredPolicy(*one) for one in policies), frozenset(clinics))


class Register:
    """Answers as it is told: by number a person, an error, or a list of them, one for each question."""

    def __init__(self) -> None:
        self.knows: dict[str, Any] = {}
        self.asked: list[tuple[str, str]] = []  # number, name of the question
        self.kept: dict[str, Any] = {}
        self.fetched: list[str] = []

    async def ask(self, number: str, request: str) -> RegisteredPerson | DeferredResponse:
        self.asked.append((number, request))
        return self._given(self.knows.get(number, RegisteredPerson()))

    async def fetch(self, token: str, request: str) -> RegisteredPerson | DeferredResponse:
        self.fetched.append(token)
        return self._given(self.kept[token])

    def _given(self, answer: Any) -> RegisteredPerson | DeferredResponse:
        if isinstance(answer, list):
            answer = answer.pop(0) if len(answer) > 1 else answer[0]
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def close(self) -> None:
        """Nothing is open."""
