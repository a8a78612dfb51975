"""Validate user-edited files against a schema.

All errors are reported together, each with the values that are allowed.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from enum import EnumType
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin

import msgspec
from msgspec.structs import FieldInfo

from medmost.domain.errors import Fatal
from medmost.files.yaml_source import YamlSource
from medmost.translation import EMPTY, Message, join, verbatim
from medmost.translation import gettext as _

Path = tuple[str | int, ...]
"""The location of a value, as a sequence of mapping keys and list indexes."""
_TYPE_NAMES: dict[Any, Message] = {
    str: _("text"),
    int: _("an integer"),
    float: _("a decimal number"),
    bool: verbatim("true / false"),
    list: _("a list"),
    dict: _("a mapping"),
    NoneType: _("an empty value"),
}


class SchemaViolation(NamedTuple):
    """A validation error.

    Attributes:
        what: The type of error: an unknown key, a missing key or an invalid value.
        kind: The expected type of an invalid value, or the struct that an unknown or missing key belongs to.
    """

    what: Literal["unknown", "missing", "value"]
    path: Path
    kind: Any
    value: Any = None


def is_valid_value(value: Any, kind: Any) -> bool:
    """Return whether `value` can be converted to the type `kind`."""
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError:
        return False
    return True


def fields_of(kind: Any, _: Path = ()) -> dict[str, FieldInfo]:
    """Return the fields of a struct, keyed by the names used in files."""
    return {field.encode_name: field for field in _struct_fields(kind)}


_struct_fields = cache(msgspec.structs.fields)  # msgspec evaluates the annotations on every call


def find_violations(
    value: Any,
    kind: Any,
    path: Path = (),
    *,
    is_valid: Callable[[Any, Any], bool] = is_valid_value,
    keywords: Callable[[Any, Path], dict[str, FieldInfo]] = fields_of,
) -> Iterator[SchemaViolation]:
    """Compare a tree of plain values with its expected type, and yield all errors.

    Args:
        is_valid: Validates a single value.
        keywords: Returns the fields that a struct accepts at a path.
    """
    base_type = unwrap_type(kind, value)
    type_args = get_args(base_type)
    if is_struct(base_type) and isinstance(value, Mapping):
        fields = keywords(base_type, path)
        for name, child in value.items():
            if name in fields:
                yield from find_violations(
                    child, fields[name].type, (*path, name), is_valid=is_valid, keywords=keywords
                )
            else:
                yield SchemaViolation("unknown", (*path, name), base_type)
        for name, field in fields.items():
            if field.required and name not in value:
                yield SchemaViolation("missing", (*path, name), base_type)
    elif get_origin(base_type) in (tuple, list) and isinstance(value, list):
        for index, child in enumerate(value):
            yield from find_violations(
                child, type_args[0], (*path, index), is_valid=is_valid, keywords=keywords
            )
    elif get_origin(base_type) is dict and isinstance(value, Mapping):
        for name, child in value.items():
            yield from find_violations(
                child, type_args[1], (*path, name), is_valid=is_valid, keywords=keywords
            )
    elif not is_valid(value, kind):
        yield SchemaViolation("value", path, kind, value)


def is_struct(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, msgspec.Struct)


def unwrap_type(kind: Any, value: Any = None) -> Any:
    """Strip constraints and `None` from a type. For a union, select the member that matches `value`."""
    if get_origin(kind) is Annotated:
        return unwrap_type(get_args(kind)[0], value)
    if get_origin(kind) not in (Union, UnionType):
        return kind
    choices = [unwrap_type(member) for member in get_args(kind) if member is not NoneType]
    if isinstance(value, Mapping):
        choices = [member for member in choices if is_struct(member) or get_origin(member) is dict] or choices
    elif isinstance(value, list):
        choices = [member for member in choices if get_origin(member) in (tuple, list)] or choices
    return choices[0] if len(choices) == 1 else kind


def suggest_spelling(keyword: str, allowed: Iterable[str]) -> Message:
    """Return a spelling suggestion in both languages, or empty strings if no allowed value is similar."""
    matches = get_close_matches(keyword, list(allowed), 1)
    return _(t' (did you mean "{matches[0]}"?)') if matches else EMPTY


def values_of(kind: Any) -> list[str]:
    """Return the allowed values of an enum or `Literal` type, or an empty list for any other type."""
    if isinstance(kind, EnumType):
        return [str(member.value) for member in kind]  # type: ignore[var-annotated]  # the member type is unknown
    return [str(value) for value in get_args(kind)] if get_origin(kind) is Literal else []


# ---------------------------------------------------------------- mapping, system and document files
def validate_file[T: msgspec.Struct](source: YamlSource, root: type[T]) -> T:
    """Convert a file to the struct `root`. Raise one `Fatal` that lists all validation errors."""
    try:
        return msgspec.convert(source.plain, root)
    except msgspec.ValidationError as error:
        errors = [_to_error(source, violation) for violation in find_violations(source.plain, root)]
        message = _library_error(error)
        raise combine_errors(errors or [source.error(source.codes.rule, 1, "", message)]) from None


def _library_error(error: msgspec.ValidationError) -> Message:
    return _(t"{str(error)}")


def combine_errors(errors: Sequence[Fatal]) -> Fatal:
    """Combine several errors into one, with one message per line."""
    return Fatal(errors[0].code, join("\n", {error.ru: error for error in errors}.values()))


def _to_error(source: YamlSource, violation: SchemaViolation) -> Fatal:
    *parent_path, key = violation.path or ("",)
    field = _field_at(source.plain, violation.path)
    if violation.what == "unknown":
        allowed = sorted(fields_of(violation.kind))
        message = suggest_spelling(str(key), allowed)
        return source.error(
            source.codes.word,
            source.line_of_key(_format_path(parent_path), str(key)),
            field,
            _('unknown keyword "{key}"{reason}; allowed: {allowed}').format(
                key=key, reason=message, allowed=", ".join(allowed)
            ),
        )
    if violation.what == "missing":
        message = _(t'the required keyword "{key}" is missing')
        return source.error(source.codes.rule, source.line(_format_path(parent_path)), field, message)
    message = _explain_value(violation)
    return source.error(source.codes.rule, source.line(_format_path(violation.path)), field, message)


def _explain_value(violation: SchemaViolation) -> Message:
    """Explain why a value is invalid, in Russian and English."""
    kind = unwrap_type(violation.kind)
    value = violation.value
    if isinstance(value, list) and violation.path[-3:-2] == ("codes",):
        return _(
            "the code has several values: specify which one to write, for example {writes: A, reads: [B]}"
        )
    if isinstance(value, str) and (allowed := values_of(kind)):
        message = suggest_spelling(value, allowed)
        choices = ", ".join(allowed)
        return _(t'unknown value "{value}"{message}; allowed: {choices}')
    expected = [_TYPE_NAMES[plain_type] for plain_type in _plain_types(violation.kind)]
    actual = _TYPE_NAMES[type(value)]
    if actual not in expected:
        message = join(_(" or "), expected)
        return _(t"expected {message}, found {actual}")
    if value == "":
        return _("the text must not be empty")
    try:
        msgspec.convert(value, violation.kind)
    except msgspec.ValidationError as error:
        return _library_error(error)
    raise AssertionError("a value reported as invalid passed validation")


def _plain_types(kind: Any) -> list[Any]:
    """Return the plain types that `kind` accepts, in the order used in error messages."""
    if get_origin(kind) is Annotated:
        return _plain_types(get_args(kind)[0])
    if get_origin(kind) in (Union, UnionType):
        accepted = {plain_type for member in get_args(kind) for plain_type in _plain_types(member)}
        return [plain_type for plain_type in _TYPE_NAMES if plain_type in accepted]
    if is_struct(kind) or get_origin(kind) is dict:
        return [dict]
    if get_origin(kind) in (tuple, list):
        return [list]
    return [kind if kind in _TYPE_NAMES else str]


def _format_path(path: Sequence[str | int]) -> str:
    """Format a path for `YamlSource`, for example ``$.fields[2].emias``."""
    return "$" + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)


def _field_at(node: Any, path: Path) -> str:
    """Return the name of the field that contains `path`. A row's field is prefixed with its list's name."""
    names: list[str] = []
    for step in path:
        if isinstance(node, Mapping):
            node = node.get(step)
        elif isinstance(node, list) and isinstance(step, int):
            node = node[step]
            if isinstance(node, Mapping) and "name" in node:
                names.append(str(node["name"]))
        else:
            break
    return ".".join(names)
