"""The recording format: JSON Lines, with a header and then one masked exchange per line."""

import base64
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, unquote

import orjson

from medmost_stand.traffic.masking import HIDDEN, Mask

FORMAT = 1
TOKENS = ("access_token", "accessTkn")
_HEADERS = ("etag", "location", "retry-after", "if-match", "content-type", "x-environment")


class TapeError(ValueError):
    """Raised if a file is not a valid recording. The message includes the file name and line."""


@dataclass(frozen=True, slots=True)
class Exchange:
    """A masked request and its response. A body that is not JSON is stored only as its length."""

    method: str
    path: str
    query: list[tuple[str, str]]
    headers: dict[str, str]
    body: Any
    status: int
    answer_headers: dict[str, str]
    answer: Any


def masked(
    mask: Mask,
    method: str,
    path: str,
    *,
    query: str,
    headers: dict[str, str],
    body: bytes,
    status: int,
    answer_headers: dict[str, str],
    answer: bytes,
) -> Exchange:
    """Return a masked exchange that is safe to store."""
    return Exchange(
        method,
        public_path(path, mask),
        public_query(query, mask),
        _recorded_headers(headers),
        _document(body, mask),
        status,
        _recorded_headers(answer_headers),
        _response_body(answer, mask),
    )


def public_path(path: str, mask: Mask | None) -> str:
    """Hide the API key in an ЕСИА path, and mask the segments that may contain personal data."""
    steps = unquote(path).split("/")
    result = []
    for index, step in enumerate(steps):
        if index and steps[index - 1] == "ext-app":
            result.append(HIDDEN)
        elif mask is not None and (sum(map(str.isdigit, step)) == len(step) >= 11 or not step.isascii()):
            result.append(mask.text(step))
        else:
            result.append(step)
    return "/".join(result)


def public_query(query: str, mask: Mask | None) -> list[tuple[str, str]]:
    """Return the masked query parameters in order. If `mask` is None, only secrets are hidden."""
    hidden = mask or Mask(b"", frozenset(name for name, _ in parse_qsl(query)))
    return [
        (name, HIDDEN if name == "code" else hidden.text(value, name))  # an OAuth code is a credential
        for name, value in parse_qsl(query, keep_blank_values=True)
    ]


def _recorded_headers(headers: dict[str, str]) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items() if name.lower() in _HEADERS}


def _document(body: bytes, mask: Mask) -> Any:
    if not body:
        return None
    try:
        return mask.document(orjson.loads(body))
    except orjson.JSONDecodeError:
        return {"$bytes": len(body)}


def _response_body(body: bytes, mask: Mask) -> Any:
    """Mask a response body. Tokens are replaced by their lifetime, from which the replay creates new ones."""
    document = _document(body, mask)
    if isinstance(document, dict):
        raw = orjson.loads(body)
        for name in TOKENS:
            if isinstance(raw.get(name), str):
                document[name] = {"$token": _lifetime(raw[name])}
    return document


def _lifetime(token: str) -> int | None:
    """Return the lifetime of a JWT in seconds, or None for any other token."""
    try:
        claims = orjson.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        return int(claims["exp"] - claims.get("iat", claims["exp"] - 3600))
    except IndexError, ValueError, KeyError, TypeError:
        return None


def head(system: str) -> bytes:
    """Return the header line."""
    return orjson.dumps({"tape": FORMAT, "system": system, "masked": True}) + b"\n"


def line(exchange: Exchange) -> bytes:
    """Return the line for an exchange."""
    return orjson.dumps(asdict(exchange)) + b"\n"


def read(path: Path) -> list[Exchange]:
    """Return all exchanges in a file, or raise `TapeError` for the first invalid line."""
    rows = path.read_bytes().splitlines()
    if not rows or _row(path, 1, rows[0]).get("tape") != FORMAT:
        raise TapeError(f"{path.name}:1: это не запись обмена формата {FORMAT}")
    return list(_exchanges(path, rows[1:]))


def _exchanges(path: Path, rows: Iterable[bytes]) -> Iterable[Exchange]:
    for number, raw in enumerate(rows, 2):
        row = _row(path, number, raw)
        try:
            row["query"] = [(name, value) for name, value in row["query"]]
            yield Exchange(**row)
        except TypeError, KeyError, ValueError:
            raise TapeError(f"{path.name}:{number}: строка не похожа на обмен") from None


def _row(path: Path, number: int, raw: bytes) -> dict[str, Any]:
    try:
        row = orjson.loads(raw)
    except orjson.JSONDecodeError:
        row = None
    if not isinstance(row, dict):
        raise TapeError(f"{path.name}:{number}: строка не разбирается как JSON")
    return row
