"""Does a tree of values fit the settings: unknown and missing keys, wrong types, each named at its place."""

from __future__ import annotations

import difflib
from collections.abc import Callable
from pathlib import Path
from typing import Any, get_args, get_origin

import msgspec

from medmost.config.errors import Key, Troubles
from medmost.config.settings import Config
from medmost.files.validation import bare, fields_of, is_struct, misfits, values_of

Place = Callable[[Key], tuple[str, str]]
_WORDS: dict[Any, tuple[str, str]] = {
    str: ("строка в кавычках", "a text in quotes"),
    Path: ("строка в кавычках", "a text in quotes"),
    int: ("целое число", "a whole number"),
    float: ("число", "a number"),
    bool: ("true или false", "true or false"),
    tuple: ("список в [скобках]", "a list in [brackets]"),
    dict: ("раздел", "a table"),
}
_WORKED_OUT: dict[Key, set[str]] = {(): {"folder", "references"}, ("state",): {"path"}}
"""Fields that the loader fills in: nobody may write them."""


def path_hook(kind: type, value: Any) -> Any:
    """Lets msgspec make a Path out of a text."""
    if kind is Path:
        return Path(value)
    raise NotImplementedError


def settings_in(kind: Any, key: Key) -> dict[str, msgspec.structs.FieldInfo]:
    """Returns what may be set in a section."""
    return {name: field for name, field in fields_of(kind).items() if name not in _WORKED_OUT.get(key, set())}


def type_at(key: Key) -> Any | None:
    """The type of a setting by its dotted name, None where there is no such setting."""
    kind: Any = Config
    for depth, part in enumerate(key):
        kind = bare(kind)
        if is_struct(kind):
            field = settings_in(kind, key[:depth]).get(str(part))
            if field is None:
                return None
            kind = field.type
        elif get_origin(kind) is dict:
            kind = get_args(kind)[1]
        else:
            return None
    return kind


def check(values: dict[str, Any], place: Place, troubles: Troubles) -> None:
    """Adds a trouble for each value that does not fit the settings."""
    for what, key, kind, _ in misfits(values, Config, fits=_fits, words=settings_in):
        if what == "missing":
            ru, en = "обязательная настройка не задана", "this setting is required and missing"
            troubles.add("MM-CFG-MISSING", place(key), ru, en)
        elif what == "unknown":
            unknown(key, list(settings_in(kind, key[:-1])), place(key), troubles)
        else:
            _wrong_value(bare(kind), place(key), troubles)


def _fits(value: Any, kind: Any) -> bool:
    if bare(kind) is bytes and isinstance(value, str):
        return True  # a reference that could not be read: that has been told, in better words
    try:
        msgspec.convert(value, kind, dec_hook=path_hook, builtin_types=(bytes,))
    except (msgspec.ValidationError, TypeError):
        return False
    return True


def _wrong_value(kind: Any, place: tuple[str, str], troubles: Troubles) -> None:
    if names := ", ".join(values_of(kind)):
        ru, en = f"одно из: {names}", f"one of: {names}"
    else:
        sort = dict if is_struct(kind) else get_origin(kind) or kind
        ru, en = _WORDS.get(sort, ("другое значение", "another kind of value"))
    troubles.add("MM-CFG-VALUE", place, f"здесь должно быть: {ru}", f"expected: {en}")


def unknown(key: Key, allowed: list[str], place: tuple[str, str], troubles: Troubles) -> None:
    near = difflib.get_close_matches(str(key[-1]), allowed, n=1)
    names = ", ".join(allowed)
    ru = "такой настройки нет; " + (f"может быть, «{near[0]}»? " if near else "") + f"есть: {names}"
    en = "no such setting; " + (f"did you mean `{near[0]}`? " if near else "") + f"there are: {names}"
    troubles.add("MM-CFG-UNKNOWN", place, ru, en)
