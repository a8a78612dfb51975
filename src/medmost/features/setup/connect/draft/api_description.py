"""Read OpenAPI 3, Swagger 2 and saved responses into one description of an API. No other file is opened."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import unquote, urlsplit

import orjson

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_DEPTH, is_too_deep
from medmost.features.rollout.mappings.members import Members, members_of
from medmost.features.setup.connect.draft.vocabulary import LOGIN, collection_of, kind_named, named
from medmost.files.access import read_limited_text
from medmost.files.yaml_source import SYSTEM_FILE, ForeignYaml
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_SCHEMA_DEPTH = 8
MAX_SCHEMA_NODES = 3_000
MAX_TOTAL_NODES = 300_000
"""The limits on expanding references, which can be recursive or multiply each other."""
_FORMAT_SAMPLES: Final = {"date": "2000-01-31", "date-time": "2000-01-31T10:00:00+03:00", "boolean": True}


class Scalar(NamedTuple):
    """A value that a schema declares. `samples` reveal its format or codes."""

    is_number: bool
    samples: tuple[Any, ...]


class Endpoint(NamedTuple):
    """An operation. A body is a saved document, or a document of `Scalar` values."""

    method: str
    path: str
    response: Any
    parameters: dict[str, bool] = {}  # noqa: RUF012  # name -> whether it is required; never modified
    headers: tuple[str, ...] = ()
    body: Any = None
    error: Any = None
    is_saved: bool = False
    flags: frozenset[str] = frozenset()  # the boolean parameters


@dataclass
class Api:
    endpoints: list[Endpoint] = field(default_factory=list)
    other_lists: list[Endpoint] = field(default_factory=list)  # of collections that are not kinds
    unused_paths: list[str] = field(default_factory=list)  # possible lists whose names match no kind
    logins: list[Endpoint] = field(default_factory=list)
    security: list[dict[str, Any]] = field(default_factory=list)
    skipped_references: set[str] = field(default_factory=set)


def sampled_members(docs: Sequence[Any]) -> Members:
    """Return the members of bodies, with each `Scalar` replaced by its samples."""
    return {
        path: [
            sample for value in values for sample in (value.samples if isinstance(value, Scalar) else [value])
        ]
        for path, values in members_of(docs).items()
    }


def draft_error(path: Path, reason: Message) -> Fatal:
    return Fatal("MM-SYSTEM-DRAFT", _(t"file {path}: {reason}"))


def read_api(paths: Sequence[Path]) -> Api:
    """Read specifications, saved lists and directories of saved lists."""
    api = Api()
    for path in (
        file for each in paths for file in (sorted(each.glob("*.json")) if each.is_dir() else [each])
    ):
        document = _parse(path)
        if isinstance(document, dict) and document.keys() & {"openapi", "swagger"}:
            try:
                _Specification(document, api).read()
            except AttributeError, KeyError, TypeError, ValueError:
                raise draft_error(path, _("this is not a valid OpenAPI 3 or Swagger 2 document")) from None
            continue
        # Only a known word is taken from the file's name, which may also contain a patient's.
        words = [
            path.stem,
            *re.split(r"[\W\d_]+", path.stem)[::-1],
            *(document if isinstance(document, dict) else ()),
        ]
        name = next((word for word in words if kind_named(word)), None)
        if name is None:
            raise draft_error(
                path, _("expected OpenAPI, Swagger or a saved list with a name such as patients.json")
            )
        api.endpoints.append(Endpoint("GET", f"/{name}", document, is_saved=True))
    return api


def _parse(path: Path) -> Any:
    try:
        text = read_limited_text(path)
        is_json = path.suffix not in (".yaml", ".yml") and text.lstrip().startswith(("{", "["))
        document = orjson.loads(text) if is_json else ForeignYaml(path, SYSTEM_FILE).plain
    except UnicodeDecodeError:
        raise draft_error(path, _("save the file as UTF-8")) from None
    except orjson.JSONDecodeError as error:
        raise draft_error(path, _(t"invalid JSON in line {error.lineno}")) from None
    if is_too_deep(document):
        message = _("nested too deeply (more than {max_yaml_depth} levels)")
        raise draft_error(path, message.format(max_yaml_depth=MAX_DEPTH))
    return document


class _Specification:
    def __init__(self, document: dict[str, Any], api: Api) -> None:
        self._document = document
        self._api = api
        self._nodes = self._node_limit = 0

    def read(self) -> None:
        document = self._document
        schemes = (document.get("components") or {}).get("securitySchemes") or document.get(
            "securityDefinitions"
        )
        for scheme in map(self._resolved, (schemes or {}).values()):
            token_url = scheme.get("flows", {}).get("clientCredentials", scheme).get("tokenUrl", "")
            self._api.security.append(scheme | {"tokenUrl": urlsplit(token_url).path})
        server = (document.get("servers") or [{}])[0].get("url", "")
        base = document.get("basePath") or urlsplit(server).path
        base = base.rstrip("/") if base.startswith("/") and "{" not in base else ""
        for path, item in (document.get("paths") or {}).items():
            if collection_of(path) is not None:
                self._api.endpoints += self._endpoints(base + path, self._resolved(item))
        for path, item in (document.get("paths") or {}).items():  # with the nodes that remain
            if collection_of(path) is None and "{" not in path:
                is_login = named(LOGIN, path.rstrip("/").split("/")[-1:])
                method, found = ("post", self._api.logins) if is_login else ("get", self._api.other_lists)
                found += self._endpoints(base + path, {method: self._resolved(item).get(method)})
        logins = {endpoint.path for endpoint in self._api.logins}
        for path in document.get("paths") or {}:
            is_single_record = path.rstrip("/)").endswith("}")
            if collection_of(path) is None and not is_single_record and base + path not in logins:
                self._api.unused_paths.append(base + path)

    def _endpoints(self, path: str, item: dict[str, Any]) -> Iterator[Endpoint]:
        for method in ("get", "post", "put", "patch", "delete"):
            if not (operation := item.get(method)):
                continue
            declared = [*(item.get("parameters") or ()), *(operation.get("parameters") or ())]
            located: dict[Any, list[dict[str, Any]]] = {"query": [], "header": [], "body": []}
            for parameter in map(self._resolved, declared):
                located.get(parameter.get("in"), []).append(parameter)
            responses = sorted((operation.get("responses") or {}).items())
            success, error = (
                next(
                    filter(
                        None, (self._body(body) for status, body in responses if status.startswith(starts))
                    ),
                    None,
                )
                for starts in (("2", "default"), ("4", "default"))
            )
            yield Endpoint(
                method.upper(),
                path,
                success,
                {str(parameter["name"]): bool(parameter.get("required")) for parameter in located["query"]},
                tuple(str(parameter["name"]) for parameter in located["header"]),
                self._body(next(iter(located["body"]), operation.get("requestBody"))),
                error,
                flags=frozenset(
                    str(parameter["name"])
                    for parameter in located["query"]
                    if self._resolved(parameter.get("schema", parameter)).get("type") == "boolean"
                ),
            )

    def _body(self, holder: Any) -> Any:
        holder = self._resolved(holder)
        content = holder.get("content") or {}
        media = next((media for name, media in content.items() if "json" in name or name == "*/*"), holder)
        self._node_limit = min(self._nodes + MAX_SCHEMA_NODES, MAX_TOTAL_NODES)
        return self._example(media["schema"], ()) if "schema" in media else media.get("example")

    def _resolved(self, node: Any) -> dict[str, Any]:
        """Follow references within the document. Any other reference is counted and treated as empty."""
        for __ in range(MAX_SCHEMA_DEPTH):
            if not isinstance(node, dict) or "$ref" not in node:
                return node if isinstance(node, dict) else {}
            reference = str(node["$ref"])
            node = self._document if reference.startswith("#/") else None
            for step in unquote(reference).split("/")[1:]:
                node = (
                    node.get(step.replace("~1", "/").replace("~0", "~")) if isinstance(node, dict) else None
                )
            if node is None:
                self._api.skipped_references.add(reference)
        return {}

    def _example(self, node: Any, above: tuple[int, ...]) -> Any:
        """Return a document with the structure that a schema describes."""
        schema = self._resolved(node)
        self._nodes += 1
        if id(schema) in above or len(above) > MAX_SCHEMA_DEPTH or self._nodes > self._node_limit:
            return None
        above = (*above, id(schema))
        if "items" in schema:
            return [self._example(schema["items"], above)]
        parts = [
            self._example(part, above) for key in ("allOf", "oneOf", "anyOf") for part in schema.get(key, ())
        ]
        members = {name: value for part in parts if isinstance(part, dict) for name, value in part.items()}
        members |= {
            name: self._example(inner, above) for name, inner in (schema.get("properties") or {}).items()
        }
        if members or parts:
            return members or parts[0]
        samples = schema.get("enum") or [
            schema.get("example") or _FORMAT_SAMPLES.get(schema.get("format") or str(schema.get("type")))
        ]
        return Scalar(
            schema.get("type") in ("integer", "number"),
            tuple(value for value in samples if isinstance(value, str | int)),
        )
