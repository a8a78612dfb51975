"""Notices on the screen: what is open, who is on duty, who is told of what, what is kept quiet."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import NOTICES, STATE, Right
from medmost.config.settings import ONLY_IF_NAMED
from medmost.domain.errors import MedmostError
from medmost.domain.values.contacts import CONTACT_METHODS
from medmost.features.common.views import kinds_of
from medmost.features.notifications.schemas import (
    AcknowledgeTroubles,
    BeginSilence,
    EndSilence,
    ListTroubles,
    RemoveContact,
    SaveContact,
    SendTestNotices,
    ShowRules,
)
from medmost.features.schedule.views import window_in_words, window_typed
from medmost.operations.base import Request
from medmost.web.guards import Asked, page_language
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

TEXTS: Final = ("name", "after", "least", *CONTACT_METHODS)
MANY: Final = ("urls", "duty")
"""Fields of a contact with one entry a line."""


async def _page(
    request: Asked,
    ports: ConsolePorts,
    *,
    trial: Any = None,
    trouble: MedmostError | None = None,
    entered: Mapping[str, Any] = MappingProxyType({}),
) -> Response[str]:
    """`entered`: what a refused form held, and the name of its operation as `form`."""
    troubles, rules = await ports.run(ListTroubles()), await ports.run(ShowRules())
    return screen(
        request, "notices.html", troubles=troubles,
        rules=rules, usual=[event for event in rules.events if event not in ONLY_IF_NAMED],
        kinds=await kinds_of(ports), trial=trial, trouble=trouble, entered=entered, window=window_in_words,
        wrong=getattr(trouble, "field", None),
    )  # fmt: skip


@get("/notices", include_in_schema=False, opt=STATE)
async def notices(request: Asked, ports: Ports) -> Response[str]:
    return await _page(request, ports)


@post("/notices/acknowledge", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def acknowledge(ports: Ports) -> Redirect:
    """Somebody has it in hand: nobody else is called."""
    await ports.run(AcknowledgeTroubles())
    return Redirect("/notices?said=acknowledged", status_code=303)


@post("/notices/test", include_in_schema=False, opt=NOTICES, status_code=200)
async def test(request: Asked, ports: Ports) -> Response[str]:
    """A test notice to every address, and which of them took it."""
    return await _page(request, ports, trial=await ports.run(SendTestNotices()))


@post("/notices/contacts", include_in_schema=False, opt=NOTICES | {"grave": True}, status_code=200)
async def contact(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Adds or changes somebody who gets notices, or removes him."""
    form = await request.form()
    lines = {
        name: [line.strip() for line in str(form.get(name, "")).split("\n") if line.strip()] for name in MANY
    }
    entered: dict[str, Any] = {name: str(form.get(name, "")).strip() for name in TEXTS}
    entered |= {name: [str(one) for one in form.getall(name, [])] for name in ("events", "kinds", "systems")}
    entered |= {
        "urls": lines["urls"],
        "duty": [window_typed(line, page_language(request)) for line in lines["duty"]],
    }
    if form.get("act") == "remove":
        return await _done(request, ports, RemoveContact(entered["name"]), entered)
    return await _done(request, ports, SaveContact(**entered), entered)


@post("/notices/silence", include_in_schema=False, opt=NOTICES, status_code=200)
async def silence(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Keeps notices of one sort back for a while, or lets them out again."""
    form = await request.form()
    entered: dict[str, Any] = {
        name: str(form.get(name, "")) for name in ("group", "system", "kind", "reason")
    }
    if form.get("act") == "end":
        return await _done(request, ports, EndSilence(_number(form.get("place"))), entered)
    minutes = str(form.get("minutes", ""))
    begin = BeginSilence(minutes=_number(minutes), **entered)
    return await _done(request, ports, begin, entered | {"minutes": minutes})


async def _done(
    request: Asked, ports: ConsolePorts, wish: Request[Any], entered: dict[str, Any]
) -> Response[str] | Redirect:
    try:
        await ports.run(wish)
    except MedmostError as error:
        return await _page(request, ports, trouble=error, entered=entered | {"form": wish.operation})
    return Redirect("/notices?said=noticed", status_code=303)


def _number(text: Any) -> int:
    """What is no number counts as none, and is refused as such."""
    found = str(text or "")
    return int(found) if found.isascii() and found.isdigit() and len(found) < 9 else -1
