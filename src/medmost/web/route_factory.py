"""Generation of JSON API routes from operation classes."""

import re
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter, Signature
from types import MappingProxyType
from typing import Any, Final

from litestar import delete, get, post, put
from litestar.handlers import HTTPRouteHandler
from litestar.params import FromPath, JSONBody
from msgspec import NODEFAULT, Struct, defstruct, field, structs

from medmost.auth.roles import SignedInUser
from medmost.operations.base import Request
from medmost.web.guards import WebRequest
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.responses import route_options

_METHODS: Final = {"GET": get, "POST": post, "PUT": put, "DELETE": delete}
_PATH_PARAMETER_TYPES: Final = {"int": Id, "str": FromPath[str]}


def route(
    endpoint: str,
    operation: type[Request[Any]],
    tag: str,
    *,
    body: Sequence[str] = (),
    needs_body: bool = True,
    query: Mapping[str, Any] = MappingProxyType({}),
    by_user: Mapping[str, Callable[[SignedInUser], Any]] = MappingProxyType({}),
    status: int = 200,
    **opt: Any,
) -> HTTPRouteHandler:
    """Create a route handler that executes `operation`.

    Clients can set only the path parameters and the fields listed in `body` and `query`. Other fields must
    not be exposed, because some of them are paths on the server.

    Args:
        endpoint: The HTTP method and path, separated by a space.
        body: Fields that are read from the JSON body.
        needs_body: Whether a request without a body is rejected.
        query: Query parameters and their types. Add a trailing underscore to a name that Litestar reserves.
            It is stripped to get the field name.
        by_user: Functions that compute fields from the current user. A result overrides the query parameter
            unless it is an empty string.
    """
    method, path = endpoint.split()
    parameters = {
        name: _PATH_PARAMETER_TYPES[kind] for name, kind in re.findall(r"{(\w+):(\w+)}", path)
    } | dict(query)
    if body:
        data_type = _body_type(operation, body) if needs_body else _body_type(operation, body) | None
        parameters["data"] = JSONBody[data_type]  # type: ignore[misc,valid-type]  # type created at runtime

    async def execute(
        request: WebRequest, ports: ConsolePorts, data: Struct | None = None, **arguments: Any
    ) -> Any:
        fields = {name.rstrip("_"): value for name, value in arguments.items()}
        user_fields = {
            name: value
            for name, compute in by_user.items()
            if (value := compute(current_user(request))) != ""
        }
        return await ports.run(operation(**fields | user_fields, **(structs.asdict(data) if data else {})))

    result_type = operation.response_type()
    execute.__name__ = operation.__name__
    execute.__annotations__ = {"request": WebRequest, "ports": Ports, **parameters, "return": result_type}
    field_defaults = {info.name: info.default for info in structs.fields(operation)}
    defaults = {name: field_defaults[name.rstrip("_")] for name in query}
    if not needs_body:
        defaults["data"] = None
    execute.__signature__ = Signature(  # type: ignore[attr-defined]  # Litestar inspects this signature
        [Parameter(name, Parameter.KEYWORD_ONLY) for name in ("request", "ports")]
        + [
            Parameter(name, Parameter.KEYWORD_ONLY, default=defaults.get(name, Parameter.empty))
            for name in parameters
        ]
    )
    handler: HTTPRouteHandler = _METHODS[method](
        path, status_code=status, **route_options(operation, tag, **opt)
    )(execute)
    return handler


def _body_type(operation: type[Request[Any]], names: Sequence[str]) -> type[Struct]:
    """Create a struct type that contains only the fields of `operation` listed in `names`."""
    fields: list[Any] = []
    for info in structs.fields(operation):
        if info.name in names:
            has_factory = info.default_factory is not NODEFAULT
            default = field(default_factory=info.default_factory) if has_factory else info.default
            fields.append((info.name, info.type) if info.required else (info.name, info.type, default))
    return defstruct(operation.__name__, fields, kw_only=True, forbid_unknown_fields=True)
