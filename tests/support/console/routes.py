"""Helpers that list the console's user-facing routes and build a URL path for each."""

import re
from collections.abc import Mapping

from litestar import Litestar
from litestar.handlers import HTTPRouteHandler

from medmost.auth.roles import Right

FILES = {"/signing/archive", "/documents/{id_:int}/file", "/links/acts/{name:str}"}
"""Routes that return file downloads instead of pages."""
FOR_SCRIPTS = {"/own/passkey", "/signing/file", "/signing/cadesplugin_api.js"}
"""Routes that return data to a page's JavaScript instead of pages."""


def user_routes(console: Litestar) -> tuple[dict[str, Right], dict[str, Right]]:
    """Return the pages and the actions for signed-in users, each as a map from route to required right."""
    pages: dict[str, Right] = {}
    actions: dict[str, Right] = {}
    for route in console.routes:
        for handler in getattr(route, "route_handlers", ()):
            if _is_user_facing(handler):
                target = pages if "GET" in handler.http_methods else actions
                target[route.path] = Right(handler.opt["right"])
    return pages, actions


def sensitive_actions(console: Litestar) -> set[str]:
    """Return the routes of the actions that require recent authentication."""
    return {
        route.path
        for route in console.routes
        for handler in getattr(route, "route_handlers", ())
        if _is_user_facing(handler) and handler.opt.get("sensitive")
    }


def _is_user_facing(handler: object) -> bool:
    """Return whether `handler` serves a page or a form to signed-in users.

    API endpoints and the background requests that pages send are excluded.
    """
    if not isinstance(handler, HTTPRouteHandler) or not {"GET", "POST"} & set(handler.http_methods):
        return False
    requires_right = handler.opt.get("right") not in (None, Right.OPEN)
    if handler.paths & FILES or ("GET" in handler.http_methods and handler.paths & FOR_SCRIPTS):
        return False
    return requires_right and not handler.include_in_schema and not handler.opt.get("automatic")


def address_of(route: str, paths: Mapping[str, str]) -> str:
    """Return a concrete URL path for `route`.

    `paths` maps routes to the paths of existing objects, as returned by `populate_all_pages`. Other routes
    get sample parameter values.
    """
    base_route = re.sub(r"/(release|approve|withdraw|sign|report|revoke|pause|letter)$", "", route)
    if known := {base_route, route} & set(paths):
        (known_route,) = known
        return paths[known_route] + route.removeprefix(known_route)
    sample_values = {"kind": "policy", "side": "emias", "place": "poll", "sheet": "conflicts"}
    path = re.sub(r"\{(kind|side|place|sheet):str\}", lambda match: sample_values[match[1]], route)
    return re.sub(r"\{[a-z_]+:int\}", "1", path)
