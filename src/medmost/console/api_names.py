"""The names in the OpenAPI document. Generated clients use them, so a published name must never disappear."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
from litestar import Request
from litestar.handlers import HTTPRouteHandler
from litestar.openapi.plugins import JsonRenderPlugin
from litestar.types.internal_types import PathParameterDefinition

_SCHEMA_PREFIX = "#/components/schemas/"


class PublishedNames(msgspec.Struct, forbid_unknown_fields=True):
    """The contents of `api_names.toml`, which describes each table."""

    operations: dict[str, str]
    schemas: dict[str, str]
    deprecated_operations: dict[str, str]
    deprecated_schemas: dict[str, str]


@cache
def published_names() -> PublishedNames:
    return msgspec.toml.decode(Path(__file__).with_suffix(".toml").read_bytes(), type=PublishedNames)


def operation_id(_: HTTPRouteHandler, method: str, components: list[str | PathParameterDefinition]) -> str:
    """Return the ID that is listed for an endpoint, or derive one from its method and path."""
    path = "/".join(part if isinstance(part, str) else f"{{{part.name}}}" for part in components)
    endpoint = f"{method.upper()} /{path}"
    return published_names().operations.get(endpoint) or re.sub(r"[\W_]", "", endpoint.title())


def with_published_names(generated: dict[str, Any], names: PublishedNames) -> dict[str, Any]:
    """Return a copy of the document with the published schema names and the deprecated aliases."""
    document: dict[str, Any] = _rename_references(generated, names.schemas)
    components = document["components"]
    schemas = {}
    for class_name, schema in components["schemas"].items():
        name = names.schemas.get(class_name, class_name)
        schemas[name] = schema | {"title": name}
    for name, alias in names.deprecated_schemas.items():
        schemas[alias] = schemas[name] | {"title": alias, "deprecated": True}
    components["schemas"] = schemas
    paths = document["paths"]
    for endpoint, alias in names.deprecated_operations.items():
        method, path = endpoint.lower().split()
        operation = _rename_references(paths[path][method], names.deprecated_schemas)
        # OpenAPI allows one ID per method and path. The router ignores a trailing slash, so the alias has
        # the same handler and permissions.
        paths.setdefault(f"{path}/", {})[method] = operation | {"operationId": alias, "deprecated": True}
    return document


def _rename_references(node: Any, names: Mapping[str, str]) -> Any:
    if isinstance(node, dict):
        return {key: _rename_references(value, names) for key, value in node.items()}
    if isinstance(node, list):
        return [_rename_references(item, names) for item in node]
    if isinstance(node, str) and node.startswith(_SCHEMA_PREFIX):
        name = node.removeprefix(_SCHEMA_PREFIX)
        return _SCHEMA_PREFIX + names.get(name, name)
    return node


class PublishedDocument(JsonRenderPlugin):
    """Serves the OpenAPI document with its published names."""

    def render(self, request: Request[Any, Any, Any], openapi_schema: dict[str, Any]) -> bytes:
        return super().render(request, with_published_names(openapi_schema, published_names()))
