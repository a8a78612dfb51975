"""Descriptions of the requests of `medmost system try`, without secrets and, by default, personal data."""

import base64
import re
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import parse_qsl, quote, unquote

import orjson

from medmost.config.secrets import SECRETS
from medmost.features.rollout.mappings.members import named_items
from medmost.features.setup.connect.schemas import TracedRequest
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.http.calls import Call
from medmost.systems.http.client import FORM_CONTENT_TYPE, TOKEN_PLACEHOLDER, Exchange
from medmost.systems.settings import SystemSettings

HIDDEN: Final = "***"
MAX_DEPTH = 8
MAX_MEMBERS = 80
MAX_VALUE_LENGTH = 200
MAX_ITEMS = 20
_SECRET_NAME: Final = re.compile(
    r"secret|passw|pwd|token|key$|session|^sid$|auth(?!or$)|cookie|credential", re.IGNORECASE
)
_PAGING: Final = frozenset({"since", "size", "page", "offset"})
_TYPES: Final = {str: "string", int: "integer", float: "number", bool: "boolean", type(None): "null"}


class Tracer:
    """A collector of requests. Set `TRACE` to its `exchanges`."""

    def __init__(self, file: SystemFile, settings: SystemSettings, *, values: bool) -> None:
        self.exchanges: list[Exchange] = []
        self.values = values
        self._file = file
        self._secrets = {str(getattr(settings, name, "")) for name in (*SECRETS, "proxy_password")}
        name = getattr(settings, "client_id", "")
        password = getattr(settings, "client_secret", "")
        self._secrets.add(
            base64.b64encode((f"{name}:{password}" if name else f"{password}:").encode()).decode()
        )
        self._secrets |= {text for header, text in file.headers.items() if _SECRET_NAME.search(header)}

    def take(self, kind: str, *, failed: bool) -> list[TracedRequest]:
        """Describe and discard the collected requests: one per route and status, the last if `failed`."""
        chosen: dict[tuple[object, ...], Exchange] = {}
        for exchange in self.exchanges:
            token = exchange.token or ""
            call = exchange.call
            self._secrets |= {
                token,
                re.sub(r"^\w+[ =](?=[^=])", "", token),
            }  # without a scheme or cookie name
            identity = (
                call.method,
                call.route,
                call.defined_by,
                exchange.response and exchange.response.status,
            )
            chosen[identity] = exchange if failed else chosen.get(identity, exchange)
        self.exchanges.clear()
        return [self._describe(exchange, kind) for exchange in chosen.values()]

    def without_secrets(self, text: str) -> str:
        for secret in sorted(self._secrets - {""}, key=len, reverse=True):
            text = text.replace(secret, HIDDEN).replace(quote(secret, safe=""), HIDDEN)
        return text.replace(TOKEN_PLACEHOLDER, HIDDEN)

    def _describe(self, exchange: Exchange, kind: str) -> TracedRequest:
        call = exchange.call
        response = exchange.response
        is_login = exchange.call.operation == "auth"
        name, key = call.defined_by
        kinds = {collection: owner for owner, collection in (self._file.collections or {}).items()}
        kind = kinds.get(name, name) or kind
        key = "login" if is_login else key or "records"
        definition = self._file.for_kind(kind)
        values = self.values and not is_login
        is_error = response is not None and response.status not in call.ok
        expected = {
            self._key(kind, key): str(path) for key, path in _expected(definition, key, is_error) if path
        }
        return TracedRequest(
            request=self.without_secrets(f"{call.method} {_address(call, definition, values=values)}"),
            key=self._key(kind, key),
            sent=self._body(call.body or b"", call.content_type, values=values),
            expected={"status": "/".join(map(str, dict.fromkeys(call.ok))), **expected},
            status=response.status if response else None,
            received=self._body(response.body, response.headers.get("Content-Type", ""), values=values)
            if response
            else "",
        )

    def _key(self, kind: str, key: str) -> str:
        """Return the key's full name, which is under `kinds` if the kind overrides its section."""
        is_own = getattr(self._file.kinds.get(kind), key.partition(".")[0], None)
        return f"kinds.{kind}.{key}" if is_own else key

    def _body(self, body: bytes, content_type: str, *, values: bool) -> str:
        try:
            text = body.decode("utf-8-sig")
            data = dict(parse_qsl(text)) if content_type == FORM_CONTENT_TYPE else orjson.loads(text)
        except ValueError:
            return f"<{content_type.partition(';')[0][:60] or '?'}, {len(body)} B>" if body else ""
        return self.without_secrets(self._structure([data], 0, values=values))

    def _structure(self, samples: Sequence[Any], depth: int, *, values: bool) -> str:
        """Describe the values at one path. The items of a list are described together."""
        first = next((sample for sample in samples if sample not in (None, [])), samples[0])
        if depth > MAX_DEPTH:
            return "…"
        if isinstance(first, list):
            items = first[: 1 if values else MAX_ITEMS]
            return f"[{len(first)} × {self._structure(items, depth + 1, values=values)}]" if first else "[]"
        if not isinstance(first, dict):
            first = self.without_secrets(first)[:MAX_VALUE_LENGTH] if isinstance(first, str) else first
            return orjson.dumps(first).decode() if values else _TYPES[type(first)]
        members: dict[str, list[Any]] = {}
        for sample in samples:
            for name, value in named_items(sample) if isinstance(sample, dict) else ():
                members.setdefault(name, []).append(value)
        described = [
            f"{name}: {self._structure(inner, depth + 1, values=values and not _SECRET_NAME.search(name))}"
            for name, inner in list(members.items())[:MAX_MEMBERS]
        ]
        return "{" + ", ".join(described) + (", …}" if len(members) > MAX_MEMBERS else "}")


def _address(call: Call, definition: SystemFile, *, values: bool) -> str:
    """Return the path and query. By default, only a list's constants and paging parameters have values."""
    path, __, query = call.path.partition("?")
    templates = definition.list.ask | definition.list.next if call.defined_by[1] == "list" else {}

    def shown(name: str, value: str) -> str:
        if _SECRET_NAME.search(name):
            return HIDDEN
        is_public = name in templates and _PAGING.issuperset(names_in_body(templates[name]))
        return value if values or is_public else str(templates.get(name, "…"))

    parameters = "&".join(f"{name}={shown(name, value)}" for name, value in parse_qsl(query))
    return (unquote(path) if values else call.route) + (f"?{parameters}" if parameters else "")


def _expected(file: SystemFile, key: str, is_error: bool) -> list[tuple[str, object]]:
    """Return the keys that describe the response to a request, with their paths."""
    if is_error:
        return [("errors.code", " | ".join(file.errors.code))]
    if key == "login":
        return [("login.token", file.login.token), ("login.cookie", file.login.cookie)]
    if key == "tombstones" and file.tombstones is not None:
        return [("tombstones.items", file.tombstones.items), ("tombstones.id", file.tombstones.id)]
    paths: list[tuple[str, object]] = [("answer.success", file.answer.success)]
    if key == "list":
        paths += [(f"list.{name}", getattr(file.list, name)) for name in ("items", "record", "clock")]
        paths += [
            (f"list.pages.{name}", getattr(file.list.pages, name))
            for name in ("at", "total", "count", "more")
        ]
    elif key.startswith("find."):
        items = getattr(getattr(file.find, key.removeprefix("find.")), "items", None)
        paths.append((f"{key}.items", items) if items else ("list.items", file.list.items))
    else:
        paths.append(("answer.record", file.answer.record))
    record = file.record
    return [
        *paths,
        ("record.id", record.id_at),
        ("record.version", record.version.at),
        ("record.changed", record.changed.at),
    ]
