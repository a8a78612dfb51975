"""String templates with placeholders in braces, such as `ge{since}`, which are rendered for each request."""

import re
from collections.abc import Mapping
from functools import cache
from typing import Any

_NAME = re.compile(r"\{([^{}]*)\}")
Values = Mapping[str, Any]


def names_in(text: str) -> tuple[str, ...]:
    """Return the placeholder names in a string."""
    return tuple(_NAME.findall(text))


def names_in_body(body: Any) -> tuple[str, ...]:
    """Return the placeholder names in all strings of a body."""
    if isinstance(body, dict):
        return tuple(name for member in body.values() for name in names_in_body(member))
    if isinstance(body, list):
        return tuple(name for member in body for name in names_in_body(member))
    return names_in(body) if isinstance(body, str) else ()


@cache
def _parts(text: str) -> tuple[str, ...]:
    """Split a template into alternating literal text and placeholder names, starting with text."""
    return tuple(_NAME.split(text))


def filled(text: str, values: Values) -> str | None:
    """Render a template, or return None if a value is missing."""
    return filled_all({"": text}, values).get("")


def filled_all(texts: Mapping[str, Any], values: Values) -> dict[str, str]:
    """Render each template that has all of its values. Numbers and booleans are converted to strings."""
    rendered: dict[str, str] = {}
    for name, text in texts.items():
        if not isinstance(text, str):
            rendered[name] = str(text).lower()
            continue
        parts = _parts(text)
        if len(parts) == 3:  # fast path for the common case of a single placeholder
            if (value := values.get(parts[1])) is not None:
                rendered[name] = f"{parts[0]}{value}{parts[2]}"
            continue
        pieces = [values.get(part) if index % 2 else part for index, part in enumerate(parts)]
        if None not in pieces:
            rendered[name] = "".join(map(str, pieces))
    return rendered


def filled_body(body: Any, values: Values) -> Any:
    """Render a body template.

    A string that is a single placeholder preserves the type of its value. Members without a value are
    omitted.
    """
    if isinstance(body, dict):
        members = {name: filled_body(member, values) for name, member in body.items()}
        return {name: member for name, member in members.items() if member is not None}
    if isinstance(body, list):
        return [filled_body(member, values) for member in body]
    if not isinstance(body, str):
        return body
    parts = _parts(body)
    return values.get(parts[1]) if len(parts) == 3 and not parts[0] and not parts[2] else filled(body, values)
