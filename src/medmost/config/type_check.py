"""Structural validation of the settings, which reports unknown keys, missing keys and invalid types."""

import difflib
from collections.abc import Callable
from pathlib import Path
from typing import Any, get_args, get_origin

import msgspec

from medmost.config.errors import ConfigErrors, Key
from medmost.config.settings import Config
from medmost.files.validation import fields_of, find_violations, is_struct, unwrap_type, values_of
from medmost.translation import Message
from medmost.translation import gettext as _

Locator = Callable[[Key], Message]
_TYPE_NAMES: dict[Any, Message] = {
    str: _("a quoted string"),
    Path: _("a quoted string"),
    int: _("an integer"),
    float: _("a number"),
    bool: _("true or false"),
    tuple: _("a list in [brackets]"),
    dict: _("a table"),
}
_OWN_CODES: Key = ("systems", "gosuslugi", "remd", "codes")
_DERIVED_FIELDS: dict[Key, set[str]] = {
    (): {"folder", "references", "file_digests"},
    ("state",): {"path"},
    ("deliver",): {"batched_in_flight"},
}
"""Fields that the loader computes. Users cannot set them."""


def path_hook(type_: type, value: Any) -> Any:
    """Convert a string to a `Path`. This is a decoding hook for msgspec."""
    if type_ is Path:
        return Path(value)
    raise NotImplementedError


def settings_in(type_: Any, key: Key) -> dict[str, msgspec.structs.FieldInfo]:
    """Return the fields of a section that users can set."""
    return {
        name: field for name, field in fields_of(type_).items() if name not in _DERIVED_FIELDS.get(key, set())
    }


def type_at(key: Key) -> Any | None:
    """Return the type of the setting at `key`, or None if there is no such setting."""
    type_: Any = Config
    for depth, part in enumerate(key):
        type_ = unwrap_type(type_)
        if is_struct(type_):
            field = settings_in(type_, key[:depth]).get(str(part))
            if field is None:
                return None
            type_ = field.type
        elif get_origin(type_) is dict:
            type_ = get_args(type_)[1]
        else:
            return None
    return type_


def check(values: dict[str, Any], locate: Locator, errors: ConfigErrors) -> None:
    """Add an error for each unknown key, missing key and value of the wrong type."""
    for problem, key, type_, value in find_violations(
        values, Config, is_valid=_is_valid, keywords=settings_in
    ):
        if problem == "missing":
            errors.add("MM-CFG-MISSING", locate(key), _("this required setting is missing"))
        elif problem == "unknown":
            report_unknown(key, list(settings_in(type_, key[:-1])), locate(key), errors)
        elif key[: len(_OWN_CODES)] == _OWN_CODES and isinstance(value, dict):
            message = _('dots split a name without quotes; put the OID or the code in quotes: "1.2.643…"')
            errors.add("MM-CFG-VALUE", locate(key), message)
        else:
            _report_invalid_value(unwrap_type(type_), locate(key), errors)


def _is_valid(value: Any, type_: Any) -> bool:
    if unwrap_type(type_) is bytes and isinstance(value, str):
        return True  # an unresolved reference, which has already been reported with a better message
    try:
        msgspec.convert(value, type_, dec_hook=path_hook, builtin_types=(bytes,))
    except msgspec.ValidationError, TypeError:
        return False
    return True


def _report_invalid_value(type_: Any, location: Message, errors: ConfigErrors) -> None:
    if names := ", ".join(values_of(type_)):
        message = _(t"one of: {names}")
    else:
        base_type = dict if is_struct(type_) else get_origin(type_) or type_
        message = _TYPE_NAMES.get(base_type, _("a different type of value"))
    errors.add("MM-CFG-VALUE", location, _(t"expected: {message}"))


def report_unknown(key: Key, allowed: list[str], location: Message, errors: ConfigErrors) -> None:
    matches = difflib.get_close_matches(str(key[-1]), allowed, n=1)
    names = ", ".join(allowed)
    errors.add(
        "MM-CFG-UNKNOWN",
        location,
        _("no such setting; {hint}valid names: {names}").format(
            hint=(_(t"did you mean `{matches[0]}`? ") if matches else ""), names=names
        ),
    )
