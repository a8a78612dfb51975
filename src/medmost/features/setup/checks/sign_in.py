"""Checks of the citizens' sign-in, which can fail while synchronization continues."""

from functools import partial
from typing import Final

from medmost.app import App
from medmost.config.urls import split_url
from medmost.config.validation import is_loopback
from medmost.domain.errors import MedmostError
from medmost.features.citizens.citizen.gateway_login import GatewayLogin
from medmost.features.citizens.citizen.sign_in_failures import ongoing_failures
from medmost.features.setup.checks.consents import count_represented_links
from medmost.features.setup.checks.findings import general_finding
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.systems.connect import connect_login
from medmost.translation import Message
from medmost.translation import gettext as _

_CHILD_SCOPES: Final = ("kid_fullname", "kid_birthdate", "kid_medical_doc")


async def check_sign_in(app: App) -> list[CheckFinding]:
    """Return a warning for each reason why citizens cannot sign in or act for their children."""
    if not app.has_citizen_sign_in:
        message = _("No ESIA gateway: citizens give their consent on paper")
        return [general_finding("MM-CHECK-SIGN-IN", message)]
    has_gateway = bool(app.config.citizen_openid.issuer)
    message = _("citizens' sign-in: {reason}")
    advice = (
        _("check the gateway and the settings under citizen_openid in medmost.toml, then sign in at /link")
        if has_gateway
        else _(
            "check the signer and the ESIA settings under gosuslugi in systems.toml, then sign in at /link"
        )
    )
    findings = [
        general_finding("MM-CHECK-SIGN-IN", message.format(reason=reason), "warning", advice)
        for reason in await _obstacles(app)
    ]
    return findings + (await _check_logout(app) + await _check_children(app) if has_gateway else [])


async def _obstacles(app: App) -> list[Message]:
    settings = app.config.systems.gosuslugi
    gateway = app.config.citizen_openid
    reasons = []
    try:
        login = GatewayLogin(gateway, app.context.clock.now) if gateway.issuer else connect_login(settings)
        try:
            await login.probe()
        finally:
            await login.close()
    except MedmostError as error:
        reasons.append(Message.of(error))
    browser_urls = (gateway.issuer or settings.esia_url, settings.portal_url)
    is_local = any(is_loopback(split_url(url or settings.base_url).hostname or "") for url in browser_urls)
    if is_local and app.config.environment.name != "stand":
        reasons.append(_("browsers get a loopback address: use public URLs, and list a gateway in gateways"))
    for failure in await app.database.read(ongoing_failures):
        message = _("the last attempt failed with {code}: {reason}")
        reasons.append(message.format(code=failure.code, reason=failure.reason))
    return reasons


async def _check_logout(app: App) -> list[CheckFinding]:
    login = GatewayLogin(app.config.citizen_openid, app.context.clock.now)
    try:
        await login.probe()
    except MedmostError:
        return []  # `_obstacles` reports it
    if await login.logout():
        return []
    message = _("the gateway has no end_session_endpoint, so its session outlasts a citizen's logout")
    advice = _("ask the vendor for the logout address, and set citizen_openid.logout_url")
    return [general_finding("MM-CHECK-LOGOUT", message, "warning", advice)]


async def _check_children(app: App) -> list[CheckFinding]:
    gateway = app.config.citizen_openid
    if gateway.claims.children:
        missing = [scope for scope in _CHILD_SCOPES if scope not in gateway.scopes.split()]
        if not missing:
            return []
        message = _("parents may not see their children at /link, because these scopes are missing: {scopes}")
        message = message.format(scopes=" ".join(missing))
        advice = _("add them to citizen_openid.scopes")
    else:
        count = await app.database.read_long(partial(count_represented_links, context=app.context))
        if not count:
            return []
        message = _("links that representatives have made, and cannot see or withdraw at /link: {count}")
        message = message.format(count=count)
        advice = _(
            "set citizen_openid.claims.children if the gateway passes children; otherwise, accept "
            "withdrawals at the clinic and run medmost link revoke"
        )
    return [general_finding("MM-CHECK-CHILDREN", message, "warning", advice)]
