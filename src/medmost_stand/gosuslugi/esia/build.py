"""Assembly of the ESIA components from the state of the simulated portal."""

from dataclasses import dataclass

from aiohttp import web

from medmost_stand.gosuslugi.esia.admin import EsiaAdmin
from medmost_stand.gosuslugi.esia.authorize import Authorization, Parts
from medmost_stand.gosuslugi.esia.checks import Checks
from medmost_stand.gosuslugi.esia.ext_app import ExtApp
from medmost_stand.gosuslugi.esia.grants import Grants
from medmost_stand.gosuslugi.esia.keys import TokenKeys
from medmost_stand.gosuslugi.esia.login import LoginHandlers
from medmost_stand.gosuslugi.esia.organization_rest import OrganizationRest
from medmost_stand.gosuslugi.esia.pages import EsiaPages
from medmost_stand.gosuslugi.esia.rest import PersonRest
from medmost_stand.gosuslugi.esia.settings import ISSUER, EsiaSettings
from medmost_stand.gosuslugi.esia.token import TokenEndpoint
from medmost_stand.gosuslugi.partners import Partners
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call


@dataclass(frozen=True, slots=True)
class Esia:
    """The ESIA components that the portal and the route table use."""

    parts: Parts
    authorization: Authorization
    token: TokenEndpoint
    login: LoginHandlers
    rest: PersonRest
    organizations: OrganizationRest
    ext_app: ExtApp
    admin: EsiaAdmin
    keys: TokenKeys

    async def public_keys(self, _: Call) -> web.Response:
        """Return a ZIP archive with the certificates of the token signing keys."""
        return web.Response(body=self.keys.archive(), content_type="application/zip")


def build_esia(state: SystemState, partners: Partners, settings: EsiaSettings) -> Esia:
    """Build ESIA, and make it the issuer and signer of all tokens in `state`."""
    checks = Checks(partners, settings, state.clock)
    grants = Grants(state.system.storage, state.clock)
    parts = Parts(state, partners, checks, grants, settings, EsiaPages())
    keys = TokenKeys(state.system.storage, partners)
    state.tokens.issuer = ISSUER
    state.tokens.signer = keys
    authorization = Authorization(parts)
    return Esia(
        parts=parts,
        authorization=authorization,
        token=TokenEndpoint(parts, state.tokens),
        login=LoginHandlers(parts, authorization),
        rest=PersonRest(parts, state.tokens),
        organizations=OrganizationRest(parts, state.tokens),
        ext_app=ExtApp(partners, settings, state.tokens),
        admin=EsiaAdmin(parts),
        keys=keys,
    )
