"""The console's routes as people meet them, and an address for each."""

from __future__ import annotations

import re
from collections.abc import Mapping

from litestar import Litestar
from litestar.handlers import HTTPRouteHandler

from medmost.auth.roles import Right

FILES = {"/documents/{id_:int}/file", "/links/acts/{name:str}"}
"""Fetched to be kept, and no pages."""
FOR_SCRIPTS = {"/own/passkey"}
"""Read by a page's own script, and no pages."""


def people_routes(console: Litestar) -> tuple[dict[str, Right], dict[str, Right]]:
    """Returns pages and acts for somebody who is signed in: route -> the right that it asks for."""
    pages: dict[str, Right] = {}
    acts: dict[str, Right] = {}
    for route in console.routes:
        for handler in getattr(route, "route_handlers", ()):
            if _is_for_people(handler):
                into = pages if "GET" in handler.http_methods else acts
                into[route.path] = Right(handler.opt["right"])
    return pages, acts


def _is_for_people(handler: object) -> bool:
    """A page or a form of somebody who is signed in; not the API, nor what a page asks for by itself."""
    if not isinstance(handler, HTTPRouteHandler) or not {"GET", "POST"} & set(handler.http_methods):
        return False
    asked = handler.opt.get("right") not in (None, Right.OPEN)
    if handler.paths & FILES or ("GET" in handler.http_methods and handler.paths & FOR_SCRIPTS):
        return False
    return asked and not handler.include_in_schema and not handler.opt.get("by_itself")


def address_of(route: str, places: Mapping[str, str]) -> str:
    """Returns an address of a route. `places`: those that something stands at (console_busy)."""
    shorter = re.sub(r"/(release|approve|withdraw|sign|report|revoke|pause)$", "", route)
    if known := {shorter, route} & set(places):
        (place,) = known
        return places[place] + route.removeprefix(place)
    words = {"kind": "policy", "side": "emias", "place": "poll", "sheet": "conflicts"}
    filled = re.sub(r"\{(kind|side|place|sheet):str\}", lambda found: words[found[1]], route)
    return re.sub(r"\{[a-z_]+:int\}", "1", filled)
