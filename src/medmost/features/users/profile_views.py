"""Pages on which users manage their own password, second factors and sessions."""

from __future__ import annotations

import re
from typing import Any, Final

from litestar import Response, get, post
from litestar.exceptions import ClientException, PermissionDeniedException
from litestar.response import Redirect

from medmost.auth import second_factor
from medmost.auth.roles import OWN, SignedInUser
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.users.login_views import session_cookie
from medmost.web.guards import Asked, address_of, way_back
from medmost.web.params import Ports, asker
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

LONGEST_NAME: Final = 60


async def _render_page(
    request: Asked,
    ports: ConsolePorts,
    error: MedmostError | None = None,
    recovery_codes: list[str] | None = None,
) -> Response[str]:
    """Render the profile page. `recovery_codes` are displayed only once."""
    user, secret = asker(request), second_factor.new_secret()
    factor = await ports.gate.factor_of(user)
    return screen(
        request,
        "own.html",
        trouble=error,
        spare=recovery_codes,
        secret=" ".join(re.findall("....", secret)),
        address=second_factor.address(secret, user.name),
        with_application=bool(factor.secret),
        passkeys=[key.name for key in factor.passkeys],
    )


def _require_local_user(request: Asked) -> SignedInUser:
    """Return the current user. Deny access to OpenID users, whose credentials the provider manages."""
    user = asker(request)
    if user.by_provider:
        raise PermissionDeniedException
    return user


@get("/own", include_in_schema=False, opt=OWN)
async def own(request: Asked, ports: Ports) -> Response[str]:
    return await _render_page(request, ports)


@post("/own/password", include_in_schema=False, opt=OWN, status_code=200)
async def password(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Change the password after verifying the current one.

    This browser gets a new session, and all other sessions end.
    """
    user, form = _require_local_user(request), await request.form()
    current_password, code = str(form.get("password", "")), str(form.get("code", ""))
    try:
        if not await ports.gate.prove(user, current_password, address_of(request), code):
            raise Fatal(
                "MM-WEB-PASSWORD",
                "Нынешний пароль или код не подходит",
                "the current password or code is incorrect",
            )
        token = await ports.gate.change_password(user, str(form.get("new", "")))
    except Fatal as error:
        return await _render_page(request, ports, error)
    return Redirect("/own?said=password", status_code=303, cookies=[session_cookie(ports, token)])


@post("/own/code", include_in_schema=False, opt=OWN | {"grave": True}, status_code=200)
async def code(request: Asked, ports: Ports) -> Response[str]:
    """Enable authenticator app codes for the account, after verifying a code from the app."""
    user, form = _require_local_user(request), await request.form()
    try:
        recovery_codes = await ports.gate.ask_for_codes(
            user, str(form.get("secret", "")), str(form.get("code", ""))
        )
    except Fatal as error:
        return await _render_page(request, ports, error)
    return await _render_page(request, ports, recovery_codes=recovery_codes)


@get("/own/passkey", include_in_schema=False, opt=OWN)
async def passkey_options(request: Asked, ports: Ports) -> dict[str, Any]:
    """Return the WebAuthn options for creating a passkey for the current user."""
    user = _require_local_user(request)
    return ports.gate.passkeys.ask_for_new(user.name, (await ports.gate.factor_of(user)).passkeys)


@post("/own/passkey", include_in_schema=False, opt=OWN | {"grave": True}, status_code=200)
async def passkey(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Register the passkey that the browser created."""
    user, form = _require_local_user(request), await request.form()
    name = str(form.get("name", "")).strip()[:LONGEST_NAME] or "passkey"
    try:
        recovery_codes = await ports.gate.add_passkey(user, str(form.get("answer", "")), name)
    except Fatal as error:
        return await _render_page(request, ports, error)
    if recovery_codes:
        return await _render_page(request, ports, recovery_codes=recovery_codes)
    return Redirect("/own?said=passkey", status_code=303)


@post("/own/passkey/remove", include_in_schema=False, opt=OWN | {"grave": True}, status_code=303)
async def remove_passkey(request: Asked, ports: Ports) -> Redirect:
    user, form = _require_local_user(request), await request.form()
    index = str(form.get("place", ""))
    if not (index.isascii() and index.isdigit()):
        raise ClientException
    await ports.gate.remove_passkey(user, int(index))
    return Redirect("/own?said=passkey_removed", status_code=303)


@post("/own/sessions", include_in_schema=False, opt=OWN, status_code=303)
async def sessions(request: Asked, ports: Ports) -> Redirect:
    await ports.gate.end_others(asker(request))
    return Redirect("/own?said=sessions", status_code=303)


@get("/own/reading", include_in_schema=False, opt=OWN)
async def reading(request: Asked) -> Response[str]:
    """Render the form for users who have viewed an unusually large number of records."""
    return screen(request, "reading.html", next=way_back(request.query_params.get("next", "/")))


@post("/own/reading", include_in_schema=False, opt=OWN, status_code=303)
async def explain(request: Asked, ports: Ports) -> Redirect:
    form = await request.form()
    reason = str(form.get("reason", "")).strip()
    if not reason:
        raise ClientException
    await ports.gate.explain_reading(asker(request), reason)
    return Redirect(way_back(str(form.get("next", "/"))), status_code=303)
