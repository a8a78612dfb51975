"""The pages that let people in and out: by password, or through the organisation's OpenID provider."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import urlencode

from litestar import Response, get, post
from litestar.datastructures import Cookie
from litestar.exceptions import NotFoundException
from litestar.response import Redirect

from medmost.auth.oidc import TRY_FOR, Provider
from medmost.auth.roles import OPEN, OWN, SignedInUser
from medmost.auth.sessions import ABSOLUTE
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.web.guards import Asked, address_of, page_language, same_origin, signed_in, way_back
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import page, screen

_FORGET: Final = {"clear-site-data": '"cache", "storage"'}
"""The browser drops what it has kept of the pages."""
OPENID: Final = "medmost_openid"
"""The cookie of a sign-in under way; by https it gets the prefix `__Host-`."""


def _form(
    request: Asked,
    ports: ConsolePorts,
    back: str,
    *,
    name: str = "",
    trouble: str = "",
    status_code: int = 200,
) -> Response[str]:
    return page(
        "sign_in.html", page_language(request), status_code=status_code, next=back, trouble=trouble,
        name=name,
        support=ports.support, provider=ports.provider is not None, has_passkeys=ports.gate.passkeys.possible,
    )  # fmt: skip


@get("/sign-in", include_in_schema=False, opt=OPEN)
async def sign_in_page(request: Asked, ports: Ports) -> Response[str]:
    return _form(request, ports, way_back(request.query_params.get("next", "/")))


@get("/sign-in/passkey", include_in_schema=False, opt=OPEN)
async def passkey_options(ports: Ports) -> dict[str, Any]:
    """What the browser needs to have a passkey sign."""
    return ports.gate.passkeys.ask_to_sign()


@post("/sign-in", include_in_schema=False, opt=OPEN | {"form": True}, status_code=200)
async def sign_in(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Answers 401 with the same words for a wrong name and a wrong password."""
    form = await request.form()
    name, back = str(form.get("name", "")).strip().lower(), way_back(str(form.get("next", "/")))
    trouble, code = "sign_in_wrong", 401
    try:
        password, typed = str(form.get("password", "")), str(form.get("code", ""))
        token = await ports.gate.sign_in(name, password, address_of(request), typed)
    except Fatal as error:
        token, trouble, code = None, error.en if page_language(request) == "en" else error.ru, 429
    if token is None:
        return _form(request, ports, back, name=name, trouble=trouble, status_code=code)
    if (former := await _present(request, ports)) is not None:
        await ports.gate.sign_out(former)
    return Redirect(back, status_code=303, cookies=[session_cookie(ports, token)])


def session_cookie(ports: ConsolePorts, token: str) -> Cookie:
    """Empty: the browser forgets its session."""
    return Cookie(
        ports.gate.cookie, value=token, path="/", httponly=True, secure=ports.gate.secure, samesite="lax",
        max_age=int(ABSOLUTE) if token else 0,
    )  # fmt: skip


@get("/sign-in/session", include_in_schema=False, opt=OWN | {"by_itself": True})
async def session(request: Asked) -> dict[str, Any]:
    """Who is signed in, and the mark that goes with each act: for a page whose own session has ended."""
    signed = signed_in(request)
    assert signed is not None, "the guard lets nobody in unknown"
    return {"name": signed.name, "csrf": signed.csrf, "fresh": signed.fresh}


@post("/sign-out", include_in_schema=False, opt=OWN)
async def sign_out(request: Asked, ports: Ports) -> Redirect:
    signed = signed_in(request)
    if signed is not None:
        await ports.gate.sign_out(signed)
    return Redirect("/sign-in", status_code=303, cookies=[session_cookie(ports, "")], headers=_FORGET)


# ---------------------------------------------------------------- who somebody is, once more
@get("/sign-in/again", include_in_schema=False, opt=OWN)
async def again_page(request: Asked, ports: Ports) -> Response[str]:
    back = way_back(request.query_params.get("next", "/"))
    return screen(request, "again.html", next=back, trouble="", provider=ports.provider is not None)


@post("/sign-in/again", include_in_schema=False, opt=OWN, status_code=200)
async def again(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Before a grave act: whoever sits at an open session has to know its password."""
    form, signed = await request.form(), signed_in(request)
    back = way_back(str(form.get("next", "/")))
    assert signed is not None, "the guard lets nobody in unknown"
    password, typed = str(form.get("password", "")), str(form.get("code", ""))
    if await ports.gate.prove(signed, password, address_of(request), typed):
        return Redirect(back, status_code=303)
    return screen(
        request,
        "again.html",
        status_code=400,
        next=back,
        trouble="sign_in_wrong",
        provider=ports.provider is not None,
    )


# ---------------------------------------------------------------- OpenID
@get("/sign-in/openid", include_in_schema=False, opt=OPEN)
async def openid(request: Asked, ports: Ports) -> Redirect:
    """To the provider; the browser takes what it needs to come back along.

    Another site's page begins nothing.
    """
    provider, signed = _provider(ports), await _present(request, ports)
    back = way_back(request.query_params.get("next", "/"))
    if not same_origin(request):
        return Redirect(f"/sign-in?{urlencode({'next': back})}", status_code=303)
    cookie, where = await provider.begin(back, again=signed is not None)
    return Redirect(where, status_code=303, cookies=[_under_way(ports, cookie)])


@get("/sign-in/openid/return", include_in_schema=False, opt=OPEN)
async def openid_return(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Back from the provider, as somebody who may come in, or is told why not."""
    provider, query = _provider(ports), request.query_params
    over = _under_way(ports, "")
    try:
        attempt = provider.attempt(request.cookies.get(_under_way(ports, "").key, ""), query.get("state", ""))
        if not query.get("code"):
            raise Refused("MM-OPENID-DECLINED", "вход отменён", "the sign-in was cancelled")
        stranger = await provider.person(attempt, query["code"])
        signed = await _present(request, ports) if attempt.again else None
        if signed is not None:
            if not await ports.gate.proved(signed, stranger):
                raise Refused(
                    "MM-OPENID-PROOF", "поставщик входа не подтвердил, что это вы",
                    "the provider did not confirm that it is you",
                )  # fmt: skip
            return Redirect(attempt.back, status_code=303, cookies=[over])
        cookie = session_cookie(ports, await ports.gate.welcome(stranger))
    except MedmostError as error:
        trouble = error.en if page_language(request) == "en" else error.ru
        return _form(
            request, ports, "/", trouble=trouble, status_code=403 if isinstance(error, Refused) else 503
        )
    return Redirect(attempt.back, status_code=303, cookies=[over, cookie])


def _provider(ports: ConsolePorts) -> Provider:
    if ports.provider is None:
        raise NotFoundException
    return ports.provider


async def _present(request: Asked, ports: ConsolePorts) -> SignedInUser | None:
    token = request.cookies.get(ports.gate.cookie)
    return await ports.gate.who(token) if token else None


def _under_way(ports: ConsolePorts, value: str) -> Cookie:
    """`lax`: it has to come along when the provider sends the browser back."""
    name, secure = f"__Host-{OPENID}" if ports.gate.secure else OPENID, ports.gate.secure
    return Cookie(
        name,
        value=value,
        path="/",
        httponly=True,
        secure=secure,
        samesite="lax",
        max_age=int(TRY_FOR) if value else 0,
    )
