"""The ESIA REST API for personal data, `/rs/prns/…`."""

import re
from collections.abc import Callable
from datetime import date

import orjson
from aiohttp import web

from medmost_stand.auth.tokens import Claims, Tokens, bearer
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia import documents, employers, persons
from medmost_stand.gosuslugi.esia.authorize import Parts
from medmost_stand.gosuslugi.esia.persons import Citizen, with_etag
from medmost_stand.gosuslugi.esia.scopes import organization_id_in
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call
from medmost_stand.worlds import Population

_EMBED = re.compile(r"\(?([^()]*)\)?")
_VERSION = re.compile(r"-\d+$")
_MESSAGES = {
    RejectionReason.TOKEN_MISSING: "SecurityErrorEnum.invalidToken",
    RejectionReason.TOKEN_INVALID: "SecurityErrorEnum.invalidToken",
    RejectionReason.TOKEN_EXPIRED: "SecurityErrorEnum.expiredToken",
}
_KID_SCOPES = frozenset(
    "kid_fullname kid_birthdate kid_gender kid_snils kid_inn kid_birth_cert_doc kid_medical_doc".split()
)
COLLECTION_SCOPES: dict[str, frozenset[str]] = {
    "ctts": frozenset({"contacts", "email", "mobile"}),
    "addrs": frozenset({"addresses"}),
    "docs": documents.ALL_SCOPES,
    "kids": _KID_SCOPES,
    "vhls": frozenset({"vehicles"}),
    "orgs": frozenset({"usr_org"}),
    "roles": frozenset({"usr_org"}),
}
_EMBEDDED = {
    "contacts": "ctts",
    "addresses": "addrs",
    "documents": "docs",
    "kids": "kids",
    "vehicles": "vhls",
}
_EMBEDDED["organizations"] = "orgs"


class PersonRest:
    """Request handlers for personal data. A token grants access only to its user and the user's children."""

    def __init__(self, parts: Parts, tokens: Tokens) -> None:
        self._parts = parts
        self._tokens = tokens
        self._families: tuple[Population, dict[int, list[Citizen]]] | None = None

    def gate(self, request: web.Request) -> str:
        """Authenticate a request and return the client ID. Errors use ESIA's messages."""
        try:
            claims = self._tokens.claims(bearer(request.headers.get("Authorization")))
        except RequestRejected as rejection:
            raise RequestRejected(rejection.reason, _MESSAGES[rejection.reason]) from None
        if claims.subject is None and not any(map(organization_id_in, claims.scopes)):
            raise not_allowed()
        return claims.client

    async def person(self, call: Call) -> web.Response:
        """Return the person, including any collections listed in `?embed=(contacts.elements,…)`."""
        claims, citizen = self._authorize(call)
        body = persons.person(citizen, claims.scopes)
        for name in _embedded(call):
            collection = _EMBEDDED.get(name.partition(".")[0])
            if collection is not None and COLLECTION_SCOPES[collection] & claims.scopes:
                embed = ".elements" in name
                body[name.partition(".")[0]] = self._collection(claims, citizen, collection, embed=embed)
        return _json(body)

    async def collection(self, call: Call) -> web.Response:
        """Return the URLs of a collection's elements, or the elements themselves with `?embed=(elements)`."""
        claims, citizen = self._authorize(call)
        name = call.request.match_info["collection"]
        return _json(self._collection(claims, citizen, name, embed=embeds_elements(call)))

    async def element(self, call: Call) -> web.Response:
        """Return one element of a collection by ID."""
        claims, citizen = self._authorize(call)
        name = call.request.match_info["collection"]
        element_id = call.request.match_info["element"]
        for element in self._elements(claims, citizen, name):
            if str(element["id"]) == element_id:
                return _json(element)
        raise RequestRejected(RejectionReason.NO_SUCH_ADDRESS, "Такой записи нет")

    async def digital(self, call: Call) -> web.Response:
        """Return a JSON array of digital profile documents of one type. The type is lowercase in the URL."""
        claims, citizen = self._authorize(call)
        document_type = call.request.match_info["type"].upper()
        matches = [
            document
            for document in self._elements(claims, citizen, "docs")
            if document["type"] == document_type
        ]
        return json_response(orjson.dumps(matches), headers={"Cache-Control": "no-store"})

    def _authorize(self, call: Call) -> tuple[Claims, Citizen]:
        claims = self._tokens.claims(bearer(call.request.headers.get("Authorization")))
        oid = call.request.match_info["oid"]
        person = self._parts.person(claims.subject or 0)
        if claims.subject is None:
            raise not_allowed()  # An organization's token does not grant access to personal data.
        if person is None:
            raise RequestRejected(RejectionReason.TOKEN_INVALID, _MESSAGES[RejectionReason.TOKEN_INVALID])
        if str(claims.subject) != oid:
            raise not_allowed()
        return claims, person

    def _collection(self, claims: Claims, citizen: Citizen, name: str, *, embed: bool) -> Body:
        elements = self._elements(claims, citizen, name)
        base = f"{self._parts.state.address}/rs/" + (
            "orgs" if name == "orgs" else f"prns/{citizen['oid']}/{name}"
        )
        items = elements if embed or name == "roles" else [f"{base}/{element['id']}" for element in elements]
        return with_etag({"stateFacts": ["hasSize"], "size": len(elements), "elements": items})

    def _elements(self, claims: Claims, citizen: Citizen, name: str) -> list[Body]:
        accepted_scopes = COLLECTION_SCOPES.get(name)
        if accepted_scopes is None:
            raise RequestRejected(RejectionReason.NO_SUCH_ADDRESS, "Такого раздела нет")
        if not accepted_scopes & claims.scopes:
            raise not_allowed()
        builders: dict[str, Callable[[], list[Body]]] = {
            "ctts": lambda: persons.contacts(citizen, claims.scopes),
            "addrs": lambda: persons.addresses(citizen),
            "docs": lambda: self._documents(citizen, claims.scopes),
            "kids": lambda: self._kids(citizen, claims.scopes),
            "vhls": lambda: persons.vehicles(citizen),
            "roles": lambda: [
                employers.role(citizen, organization) for organization in self._parts.employers(citizen)
            ],
            "orgs": lambda: [
                employers.organization_body(organization) for organization in self._parts.employers(citizen)
            ],
        }
        return builders[name]()

    def _kids(self, citizen: Citizen, scopes: frozenset[str]) -> list[Body]:
        today = self._parts.state.clock.now().date()
        renamed = {"kid_medical_doc": "medical_doc", "kid_birth_cert_doc": "birth_cert_doc"}
        document_scopes = frozenset(renamed[scope] for scope in scopes if scope in renamed)
        kids = []
        for child in self._children(citizen, today):
            body = persons.kid(child, scopes)
            if document_scopes:
                rows = self._documents(child, document_scopes)
                collection = with_etag({"stateFacts": ["hasSize"], "size": len(rows), "elements": rows})
                body["documents"] = collection
            kids.append(body)
        return kids

    def _children(self, citizen: Citizen, today: date) -> list[Citizen]:
        population = self._parts.state.population
        # A reset replaces the population, which invalidates the cache.
        if self._families is None or self._families[0] is not population:
            self._families = (population, persons.families(population.citizens, today))
        return self._families[1].get(persons.person_id(citizen), [])

    def _documents(self, citizen: Citizen, scopes: frozenset[str]) -> list[Body]:
        today = self._parts.state.clock.now().date()
        collection = self._parts.state.system.collections["policies"]
        policies = [
            record.fields() for record in collection.equal({"Номер полиса": citizen["policy_number"]})
        ]
        mode = self._parts.settings.policies
        listed = [] if mode == "absent" else policies
        return documents.documents(citizen, scopes, listed, today, verified_policies=mode == "verified")


def _embedded(call: Call) -> list[str]:
    match = _EMBED.fullmatch(call.request.query.get("embed", "").strip())
    if match is None:
        raise RequestRejected(RejectionReason.BAD_REQUEST, "embed: нужен список в скобках", "embed")
    return [_VERSION.sub("", name.strip()) for name in match[1].split(",") if name.strip()]


def embeds_elements(call: Call) -> bool:
    """Return whether the request's `embed` parameter includes `elements`."""
    return any(part.partition(".")[0] == "elements" for part in _embedded(call))


def not_allowed() -> RequestRejected:
    """Return the error for data that the token does not grant access to."""
    return RequestRejected(
        RejectionReason.NOT_ALLOWED, "SecurityErrorEnum.scopeNotAllowed", code="ESIA-005029"
    )


def _json(body: Body) -> web.Response:
    return json_response(orjson.dumps(body), headers={"Cache-Control": "no-store"})
