"""The ESIA REST API for organizations, `/rs/orgs/…`.

It is available to an organization's employees and to systems that have scopes for the organization.
"""

import orjson
from aiohttp import web

from medmost_stand.auth.tokens import Claims, Tokens, bearer
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia import employers
from medmost_stand.gosuslugi.esia.authorize import Parts
from medmost_stand.gosuslugi.esia.persons import with_etag
from medmost_stand.gosuslugi.esia.rest import embeds_elements, not_allowed
from medmost_stand.gosuslugi.esia.scopes import scopes_for_organization
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

COLLECTIONS = {
    "addrs": "org_addrs",
    "ctts": "org_ctts",
    "brhs": "org_brhs",
    "emps": "org_emps",
    "grps": "org_grps",
    "vhls": "org_vhls",
    "invts": "org_invts",
}
"""The collections of an organization, each with the scope that it requires."""


class OrganizationRest:
    """Request handlers for organization data.

    A user's token with `usr_org` grants full access to the user's employer. Organization scopes grant
    access only to the data that they name.
    """

    def __init__(self, parts: Parts, tokens: Tokens) -> None:
        self._parts = parts
        self._tokens = tokens

    async def organization(self, call: Call) -> web.Response:
        """Return the organization. With organization scopes, only the permitted fields are included."""
        organization, scopes = self._authorize(call)
        return _json(employers.organization_body(organization, scopes))

    async def collection(self, call: Call) -> web.Response:
        """Return a collection, such as addresses or branches: URLs, or elements with `?embed=(elements)`."""
        organization, scopes = self._authorize(call)
        name = call.request.match_info["collection"]
        if scopes is not None and COLLECTIONS[name] not in scopes:
            raise not_allowed()
        elements = self._elements(organization, name)
        base = f"{self._parts.state.address}/rs/orgs/{employers.oid_of(organization)}/{name}"
        items = elements if embeds_elements(call) else [f"{base}/{element['id']}" for element in elements]
        return _json(with_etag({"stateFacts": ["hasSize"], "size": len(elements), "elements": items}))

    async def element(self, call: Call) -> web.Response:
        """Return one element of a collection by ID."""
        organization, scopes = self._authorize(call)
        name = call.request.match_info["collection"]
        element_id = call.request.match_info["element"]
        if scopes is not None and COLLECTIONS[name] not in scopes:
            raise not_allowed()
        for element in self._elements(organization, name):
            if str(element["id"]) == element_id:
                return _json(element)
        raise RequestRejected(RejectionReason.NO_SUCH_ADDRESS, "Такой записи нет")

    async def groups(self, call: Call) -> web.Response:
        """Return the groups that the token's user belongs to at their employer."""
        person = self._parts.person(self._claims(call).subject or 0)
        self._authorize(call)
        if person is None or call.request.match_info["employee"] != str(person["oid"]):
            raise not_allowed()
        groups = employers.groups(person)
        return _json(with_etag({"stateFacts": ["hasSize"], "size": len(groups), "elements": groups}))

    def _elements(self, organization: Body, name: str) -> list[Body]:
        if name == "addrs":
            return employers.addresses(organization)
        if name == "ctts":
            return employers.contacts(organization)
        if name == "emps":
            return [employers.employee(person) for person in self._parts.employees(organization)]
        if name == "grps":
            return [employers.administrators()]
        if name in ("vhls", "invts"):
            return []  # Simulated clinics have no vehicles or invitations.
        return [
            employers.branch(branch)
            for branch in self._parts.organizations()
            if branch.get("Головная организация") == organization["OID"]
        ]

    def _claims(self, call: Call) -> Claims:
        return self._tokens.claims(bearer(call.request.headers.get("Authorization")))

    def _authorize(self, call: Call) -> tuple[Body, frozenset[str] | None]:
        """Return the requested organization and the token's scopes for it, or None for full access."""
        claims = self._claims(call)
        esia_id = call.request.match_info["organisation"]
        organization = self._parts.organization(esia_id)
        if organization is None:
            raise not_allowed()
        person = self._parts.person(claims.subject or 0)
        if (
            person is not None
            and "usr_org" in claims.scopes
            and organization in self._parts.employers(person)
        ):
            return organization, None
        scopes = scopes_for_organization(claims.scopes, esia_id)
        if not scopes:
            raise not_allowed()
        return organization, scopes


def _json(body: Body) -> web.Response:
    return json_response(orjson.dumps(body), headers={"Cache-Control": "no-store"})
