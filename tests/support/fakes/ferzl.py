"""A fake ФЕРЗЛ client, and validation against the official schema, which is not in the repository."""

from typing import Any

from lxml import etree

from medmost.domain.patients.insurance import RegisteredPerson, RegisteredPolicy
from medmost.features.federal.insurance.client import DeferredResponse
from support.paths import SHARED

FOLDER = SHARED / "schemas" / "ferzl" / "xsd"
MISSING = f"the official schema of ФЕРЗЛ is missing: {FOLDER}"
ASYNC = {
    "getPersonDataPollRequest": "AsyncPollRequest",
    "getPersonDataResponse": "AsyncStartResponse",
    "getPersonDataPollResponse": "AsyncPollResponse",
}
"""The types of the asynchronous messages. The schema defines the types, but not the elements."""


def schema_errors(element: etree._Element) -> list[str]:
    """Validate a message against the official schema and return the errors."""
    schema = etree.XMLSchema(etree.parse(FOLDER / "mpiPersonInfoSchema.xsd"))
    schema.validate(element)
    return [str(error.message) for error in schema.error_log]


def async_schema_errors(element: etree._Element) -> list[str]:
    """Validate an asynchronous message against its type in the schema and return the errors."""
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
    """Return the element in the body of a SOAP envelope."""
    return etree.fromstring(envelope).find("{*}Body")[0]


def person(*policies: tuple[str, bool | None], clinics: Any = ()) -> RegisteredPerson:
    return RegisteredPerson(tuple(RegisteredPolicy(*policy) for policy in policies), frozenset(clinics))


class Register:
    """A client with scripted responses: a person, an exception, or a list of them returned in order."""

    def __init__(self) -> None:
        self.responses: dict[str, Any] = {}
        self.requests: list[tuple[str, str]] = []  # policy number and request ID
        self.deferred: dict[str, Any] = {}
        self.fetched: list[str] = []

    async def probe(self, _request: str) -> None:
        """Accept an empty query, which names no patient."""

    async def query_policy(self, number: str, request: str) -> RegisteredPerson | DeferredResponse:
        self.requests.append((number, request))
        return self._next_response(self.responses.get(number, RegisteredPerson()))

    async def fetch(self, token: str, request: str) -> RegisteredPerson | DeferredResponse:
        self.fetched.append(token)
        return self._next_response(self.deferred[token])

    def _next_response(self, response: Any) -> RegisteredPerson | DeferredResponse:
        if isinstance(response, list):
            response = response.pop(0) if len(response) > 1 else response[0]
        if isinstance(response, Exception):
            raise response
        return response

    async def close(self) -> None:
        """Do nothing, because the stub holds no resources."""
