"""Pages on which users manage their own password, second factors and sessions."""

import re
from typing import Any, Final

import segno
from litestar import Response, get, post
from litestar.exceptions import ClientException, PermissionDeniedException
from litestar.response import Redirect
from markupsafe import Markup

from medmost.auth import second_factor
from medmost.auth.roles import OWN, SignedInUser
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.administration.users.login_views import session_cookie
from medmost.translation import gettext as _
from medmost.web.guards import WebRequest, client_address, safe_redirect_target
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

MAX_PASSKEY_NAME_LENGTH: Final = 60


async def _render_page(
    request: WebRequest,
    ports: ConsolePorts,
    error: MedmostError | None = None,
    recovery_codes: list[str] | None = None,
    secret: str = "",
) -> Response[str]:
    """Render the profile page. `recovery_codes` are displayed only once.

    `secret` is the key of a refused form. It stays on the page, because the user's app has it already.
    """
    user = current_user(request)
    secret = second_factor.new_secret(secret)
    uri = second_factor.provisioning_uri(secret, user.name)
    factor = await ports.auth.get_second_factor(user)
    return render_screen(
        request,
        "profile.html",
        error=error,
        recovery_codes=recovery_codes,
        secret=" ".join(re.findall("....", secret)),
        provisioning_uri=uri,
        qr_code=Markup(segno.make_qr(uri).svg_inline(scale=4, light="white")),  # noqa: S704  # only paths
        has_authenticator=bool(factor.secret),
        authenticator_effect=second_factor.authenticator_effect(factor),
        passkeys=[(key, second_factor.passkey_removal_effect(factor, key.id)) for key in factor.passkeys],
    )


def _require_local_user(request: WebRequest) -> SignedInUser:
    """Return the current user. Deny access to OpenID users, whose credentials the provider manages."""
    user = current_user(request)
    if user.by_provider:
        raise PermissionDeniedException
    return user


@get("/own", include_in_schema=False, opt=OWN)
async def profile(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_page(request, ports)


@post("/own/password", include_in_schema=False, opt=OWN, status_code=200)
async def password(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Change the password after verifying the current one.

    This browser gets a new session, and all other sessions end.
    """
    user = _require_local_user(request)
    form = await request.form()
    current_password = str(form.get("password", ""))
    code = str(form.get("code", ""))
    try:
        if not await ports.auth.reauthenticate(user, current_password, client_address(request), code):
            raise Fatal("MM-WEB-PASSWORD", _("the current password or code is incorrect"))
        token = await ports.auth.change_password(user, str(form.get("new", "")))
    except Fatal as error:
        return await _render_page(request, ports, error)
    return Redirect("/own?said=password", status_code=303, cookies=[session_cookie(ports, token)])


@post("/own/code", include_in_schema=False, opt=OWN | {"sensitive": True}, status_code=200)
async def code(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Enable authenticator app codes for the account, after verifying a code from the app."""
    user = _require_local_user(request)
    form = await request.form()
    secret = str(form.get("secret", ""))
    try:
        recovery_codes = await ports.auth.enable_totp(
            user, secret, str(form.get("code", "")), str(form.get("seen", ""))
        )
    except Fatal as error:
        return await _render_page(request, ports, error, secret=secret)
    if not recovery_codes:
        return Redirect("/own?said=nothing", status_code=303)
    return await _render_page(request, ports, recovery_codes=recovery_codes)


@get("/own/passkey", include_in_schema=False, opt=OWN)
async def passkey_options(request: WebRequest, ports: Ports) -> dict[str, Any]:
    """Return the WebAuthn options for creating a passkey for the current user."""
    user = _require_local_user(request)
    return ports.auth.passkeys.registration_options(
        user.name, (await ports.auth.get_second_factor(user)).passkeys
    )


@post("/own/passkey", include_in_schema=False, opt=OWN | {"sensitive": True}, status_code=200)
async def passkey(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Register the passkey that the browser created."""
    user = _require_local_user(request)
    form = await request.form()
    name = str(form.get("name", "")).strip()[:MAX_PASSKEY_NAME_LENGTH] or "passkey"
    try:
        recovery_codes = await ports.auth.add_passkey(user, str(form.get("answer", "")), name)
    except Fatal as error:
        return await _render_page(request, ports, error)
    if recovery_codes:
        return await _render_page(request, ports, recovery_codes=recovery_codes)
    return Redirect(f"/own?said={'nothing' if recovery_codes is None else 'passkey'}", status_code=303)


@post("/own/passkey/remove", include_in_schema=False, opt=OWN | {"sensitive": True}, status_code=200)
async def remove_passkey(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    user = _require_local_user(request)
    form = await request.form()
    try:
        is_removed = await ports.auth.remove_passkey(user, str(form.get("id", "")), str(form.get("seen", "")))
    except Fatal as error:
        return await _render_page(request, ports, error)
    return Redirect(f"/own?said={'passkey_removed' if is_removed else 'nothing'}", status_code=303)


@post("/own/sessions", include_in_schema=False, opt=OWN, status_code=303)
async def sessions(request: WebRequest, ports: Ports) -> Redirect:
    await ports.auth.end_other_sessions(current_user(request))
    return Redirect("/own?said=sessions", status_code=303)


@get("/own/reading", include_in_schema=False, opt=OWN)
async def access_reason_page(request: WebRequest) -> Response[str]:
    """Render the form for users who have viewed an unusually large number of records."""
    return render_screen(
        request, "access_reason.html", next_url=safe_redirect_target(request.query_params.get("next", "/"))
    )


@post("/own/reading", include_in_schema=False, opt=OWN, status_code=303)
async def save_access_reason(request: WebRequest, ports: Ports) -> Redirect:
    form = await request.form()
    reason = str(form.get("reason", "")).strip()
    if not reason:
        raise ClientException
    await ports.auth.record_view_reason(current_user(request), reason)
    return Redirect(safe_redirect_target(str(form.get("next", "/"))), status_code=303)
