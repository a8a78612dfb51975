"""Makes routes of the JSON API from the requests that they carry out."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter, Signature
from types import MappingProxyType
from typing import Any, Final, get_args

from litestar import delete, get, post, put
from litestar.handlers import HTTPRouteHandler
from litestar.params import FromPath, JSONBody
from msgspec import NODEFAULT, Struct, defstruct, field, structs

from medmost.auth.roles import SignedInUser
from medmost.operations.base import Request
from medmost.web.guards import Asked
from medmost.web.params import Id, Ports, asker
from medmost.web.ports import ConsolePorts
from medmost.web.responses import described

_METHODS: Final = {"GET": get, "POST": post, "PUT": put, "DELETE": delete}
_IN_PATH: Final = {"int": Id, "str": FromPath[str]}


def route(
    place: str,
    operation: type[Request[Any]],
    tag: str,
    *,
    body: Sequence[str] = (),
    query: Mapping[str, Any] = MappingProxyType({}),
    by_user: Mapping[str, Callable[[SignedInUser], Any]] = MappingProxyType({}),
    status: int = 200,
    **opt: Any,
) -> HTTPRouteHandler:
    """Makes the route that carries a request out. `place`: method and path.

    Callers give what stands in the path, the fields that `body` names, and the parameters of `query`, each
    with its type. Nobody outside sets any other field: some name files of this machine. An underscore ends
    names that Litestar uses itself; the field has none. `by_user`: fields that who asks decides, whatever the
    query says; an empty text leaves it as it is.
    """
    method, path = place.split()
    parameters = {name: _IN_PATH[kind] for name, kind in re.findall(r"{(\w+):(\w+)}", path)} | dict(query)
    if body:
        parameters["data"] = JSONBody[_body(operation, body)]  # type: ignore[misc]  # a type made just now

    async def carry_out(request: Asked, ports: ConsolePorts, data: Struct | None = None, **named: Any) -> Any:
        fields = {name.rstrip("_"): value for name, value in named.items()}
        own = {name: value for name, decide in by_user.items() if (value := decide(asker(request))) != ""}
        return await ports.run(operation(**fields | own, **(structs.asdict(data) if data else {})))

    (answer,) = get_args(operation.__orig_bases__[-1])  # type: ignore[attr-defined]  # Request[…] or Act[…]
    carry_out.__name__ = operation.__name__  # of it Litestar makes the name of the operation
    carry_out.__annotations__ = {"request": Asked, "ports": Ports, **parameters, "return": answer}
    defaults = {one.name: one.default for one in structs.fields(operation)}
    carry_out.__signature__ = Signature(  # type: ignore[attr-defined]  # Litestar reads the parameters there
        [Parameter(name, Parameter.KEYWORD_ONLY) for name in ("request", "ports")]
        + [
            Parameter(
                name,
                Parameter.KEYWORD_ONLY,
                default=defaults[name.rstrip("_")] if name in query else Parameter.empty,
            )
            for name in parameters
        ]
    )
    handler: HTTPRouteHandler = _METHODS[method](
        path, status_code=status, **described(operation, tag, **opt)
    )(carry_out)
    return handler


def _body(operation: type[Request[Any]], names: Sequence[str]) -> type[Struct]:
    """Returns a struct of some fields of a request."""
    fields: list[Any] = []
    for one in structs.fields(operation):
        if one.name in names:
            made_anew = one.default_factory is not NODEFAULT
            default = field(default_factory=one.default_factory) if made_anew else one.default
            fields.append((one.name, one.type) if one.required else (one.name, one.type, default))
    return defstruct(operation.__name__, fields, kw_only=True, forbid_unknown_fields=True)
