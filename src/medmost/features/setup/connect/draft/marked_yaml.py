"""YAML output in which each guess is one line with a comment."""

import math
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import yaml

from medmost.config.guesses import MARK
from medmost.translation import Message

UNKNOWN: Final = "TODO"
"""A name that could not be guessed. It is valid, so that the rest of the draft can be tried."""


class Guess(NamedTuple):
    value: Any
    note: Message


class Block(list[Any]):
    """A list that is written with one item per line, so that each item is easy to replace."""


def marked_yaml(header: Message, keys: dict[str, Any], lang: str) -> str:
    comments = [f"# {line}" for line in header.text(lang).splitlines()]
    return "\n".join([*comments, *_lines(keys, lang), ""])


def _lines(node: dict[str, Any] | list[Any], lang: str) -> Iterator[str]:
    items = (
        [(f"{key}:", value) for key, value in node.items()]
        if isinstance(node, dict)
        else [("-", item) for item in node]
    )
    for label, value in items:
        if isinstance(value, Guess):
            note = "".join(filter(str.isprintable, value.note.text(lang)))
            yield f"{label} {inline_yaml(value.value)}  {MARK} {note}"
        elif _has_guess(value):
            yield label
            yield from (f"  {line}" for line in _lines(value, lang))
        else:
            yield f"{label} {inline_yaml(value)}"


def _has_guess(value: Any) -> bool:
    children = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return isinstance(value, Guess | Block) or any(map(_has_guess, children))


def inline_yaml(value: Any) -> str:
    text: str = yaml.safe_dump(
        [value], default_flow_style=True, allow_unicode=True, sort_keys=False, width=math.inf
    )
    return " ".join(text.splitlines())[1:-1]
