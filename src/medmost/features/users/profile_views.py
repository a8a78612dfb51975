"""One's own sign-in: another password, codes of an application, the end of one's other sessions."""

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


async def _page(
    request: Asked, ports: ConsolePorts, trouble: MedmostError | None = None, spare: list[str] | None = None
) -> Response[str]:
    """`spare`: codes on paper, which are shown this once."""
    me, secret = asker(request), second_factor.new_secret()
    factor = await ports.gate.factor_of(me)
    return screen(
        request, "own.html", trouble=trouble, spare=spare,
        secret=" ".join(re.findall("....", secret)), address=second_factor.address(secret, me.name),
        with_application=bool(factor.secret),
        passkeys=[one.name for one in factor.passkeys],
    )  # fmt: skip


def _with_a_password(request: Asked) -> SignedInUser:
    """Returns who asks; the provider looks after those whom it lets in."""
    me = asker(request)
    if me.by_provider:
        raise PermissionDeniedException
    return me


@get("/own", include_in_schema=False, opt=OWN)
async def own(request: Asked, ports: Ports) -> Response[str]:
    return await _page(request, ports)


@post("/own/password", include_in_schema=False, opt=OWN, status_code=200)
async def password(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Asks for the present password, too; this browser gets a new session, all others end."""
    me, form = _with_a_password(request), await request.form()
    present, code = str(form.get("password", "")), str(form.get("code", ""))
    try:
        if not await ports.gate.prove(me, present, address_of(request), code):
            raise Fatal(
                "MM-WEB-PASSWORD",
                "Нынешний пароль или код не подходит",
                "the present password or code is wrong",
            )
        token = await ports.gate.change_password(me, str(form.get("new", "")))
    except Fatal as trouble:
        return await _page(request, ports, trouble)
    return Redirect("/own?said=password", status_code=303, cookies=[session_cookie(ports, token)])


@post("/own/code", include_in_schema=False, opt=OWN | {"grave": True}, status_code=200)
async def code(request: Asked, ports: Ports) -> Response[str]:
    """From now on the account asks for a code of the application that has shown this one."""
    me, form = _with_a_password(request), await request.form()
    try:
        spare = await ports.gate.ask_for_codes(me, str(form.get("secret", "")), str(form.get("code", "")))
    except Fatal as trouble:
        return await _page(request, ports, trouble)
    return await _page(request, ports, spare=spare)


@get("/own/passkey", include_in_schema=False, opt=OWN)
async def passkey_options(request: Asked, ports: Ports) -> dict[str, Any]:
    """What the browser needs to make a passkey for this person."""
    me = _with_a_password(request)
    return ports.gate.passkeys.ask_for_new(me.name, (await ports.gate.factor_of(me)).passkeys)


@post("/own/passkey", include_in_schema=False, opt=OWN | {"grave": True}, status_code=200)
async def passkey(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Adds the passkey that the browser has made."""
    me, form = _with_a_password(request), await request.form()
    name = str(form.get("name", "")).strip()[:LONGEST_NAME] or "passkey"
    try:
        spare = await ports.gate.add_passkey(me, str(form.get("answer", "")), name)
    except Fatal as trouble:
        return await _page(request, ports, trouble)
    if spare:
        return await _page(request, ports, spare=spare)
    return Redirect("/own?said=passkey", status_code=303)


@post("/own/passkey/remove", include_in_schema=False, opt=OWN | {"grave": True}, status_code=303)
async def remove_passkey(request: Asked, ports: Ports) -> Redirect:
    me, form = _with_a_password(request), await request.form()
    place = str(form.get("place", ""))
    if not (place.isascii() and place.isdigit()):
        raise ClientException
    await ports.gate.remove_passkey(me, int(place))
    return Redirect("/own?said=passkey_removed", status_code=303)


@post("/own/sessions", include_in_schema=False, opt=OWN, status_code=303)
async def sessions(request: Asked, ports: Ports) -> Redirect:
    await ports.gate.end_others(asker(request))
    return Redirect("/own?said=sessions", status_code=303)


@get("/own/reading", include_in_schema=False, opt=OWN)
async def reading(request: Asked) -> Response[str]:
    """Where somebody lands who has opened unusually many records."""
    return screen(request, "reading.html", next=way_back(request.query_params.get("next", "/")))


@post("/own/reading", include_in_schema=False, opt=OWN, status_code=303)
async def explain(request: Asked, ports: Ports) -> Redirect:
    form = await request.form()
    reason = str(form.get("reason", "")).strip()
    if not reason:
        raise ClientException
    await ports.gate.explain_reading(asker(request), reason)
    return Redirect(way_back(str(form.get("next", "/"))), status_code=303)
