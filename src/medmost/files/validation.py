"""Validate user-edited files against a schema.

All errors are reported together, each with the values that are allowed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from enum import EnumType
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, TypeVar, Union, get_args, get_origin

import msgspec
from msgspec.structs import FieldInfo

from medmost.domain.errors import Fatal
from medmost.files.yaml_source import YamlSource

T = TypeVar("T", bound=msgspec.Struct)
Path = tuple[str | int, ...]
"""The location of a value, as a sequence of mapping keys and list indexes."""
_TYPE_NAMES: dict[Any, tuple[str, str]] = {
    str: ("текст", "text"),
    int: ("целое число", "an integer"),
    float: ("дробное число", "a decimal number"),
    bool: ("true / false", "true / false"),
    list: ("список", "a list"),
    dict: ("слова со значениями", "a mapping"),
    NoneType: ("пусто", "nothing"),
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
    fits: Callable[[Any, Any], bool] = is_valid_value,
    words: Callable[[Any, Path], dict[str, FieldInfo]] = fields_of,
) -> Iterator[SchemaViolation]:
    """Compare a tree of plain values with its expected type, and yield all errors.

    Args:
        fits: Validates a single value.
        words: Returns the fields that a struct accepts at a path.
    """
    base_type = unwrap_type(kind, value)
    type_args = get_args(base_type)
    if is_struct(base_type) and isinstance(value, Mapping):
        fields = words(base_type, path)
        for name, child in value.items():
            if name in fields:
                yield from find_violations(child, fields[name].type, (*path, name), fits=fits, words=words)
            else:
                yield SchemaViolation("unknown", (*path, name), base_type)
        for name, field in fields.items():
            if field.required and name not in value:
                yield SchemaViolation("missing", (*path, name), base_type)
    elif get_origin(base_type) in (tuple, list) and isinstance(value, list):
        for index, child in enumerate(value):
            yield from find_violations(child, type_args[0], (*path, index), fits=fits, words=words)
    elif get_origin(base_type) is dict and isinstance(value, Mapping):
        for name, child in value.items():
            yield from find_violations(child, type_args[1], (*path, name), fits=fits, words=words)
    elif not fits(value, kind):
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


def suggest_spelling(word: str, allowed: Iterable[str]) -> tuple[str, str]:
    """Return a spelling suggestion in both languages, or empty strings if no allowed value is similar."""
    matches = get_close_matches(word, list(allowed), 1)
    return (f", может быть, «{matches[0]}»?", f', perhaps "{matches[0]}"?') if matches else ("", "")


def values_of(kind: Any) -> list[str]:
    """Return the allowed values of an enum or `Literal` type, or an empty list for any other type."""
    if isinstance(kind, EnumType):
        return [str(member.value) for member in kind]  # type: ignore[var-annotated]  # the member type is unknown
    return [str(value) for value in get_args(kind)] if get_origin(kind) is Literal else []


# ---------------------------------------------------------------- mapping, system and document files
def validate_file(located: YamlSource, root: type[T]) -> T:
    """Convert a file to the struct `root`. Raise one `Fatal` that lists all validation errors."""
    try:
        return msgspec.convert(located.plain, root)
    except msgspec.ValidationError as error:
        errors = [_to_error(located, misfit) for misfit in find_violations(located.plain, root)]
        ru, en = f"не по правилам языка: {error}", str(error)
        raise combine_errors(errors or [located.wrong(located.codes.rule, 1, "", ru, en)]) from None


def combine_errors(errors: Sequence[Fatal]) -> Fatal:
    """Combine several errors into one, with one message per line."""
    unique = {error.ru: error.en for error in errors}
    return Fatal(errors[0].code, "\n".join(unique), "\n".join(unique.values()))


def _to_error(located: YamlSource, misfit: SchemaViolation) -> Fatal:
    *parent_path, key = misfit.path or ("",)
    field = _field_at(located.plain, misfit.path)
    if misfit.what == "unknown":
        allowed = sorted(fields_of(misfit.kind))
        ru, en = suggest_spelling(str(key), allowed)
        return located.wrong(
            located.codes.word,
            located.line_of_key(_format_path(parent_path), str(key)),
            field,
            f"незнакомое слово «{key}»{ru}; допустимо: {', '.join(allowed)}",
            f'unknown keyword "{key}"{en}; allowed: {", ".join(allowed)}',
        )
    if misfit.what == "missing":
        ru, en = f"нет обязательного слова «{key}»", f'the keyword "{key}" is missing'
        return located.wrong(located.codes.rule, located.line(_format_path(parent_path)), field, ru, en)
    ru, en = _explain_value(misfit)
    return located.wrong(located.codes.rule, located.line(_format_path(misfit.path)), field, ru, en)


def _explain_value(misfit: SchemaViolation) -> tuple[str, str]:
    """Explain why a value is invalid, in Russian and English."""
    kind, value = unwrap_type(misfit.kind), misfit.value
    if isinstance(value, list) and misfit.path[-3:-2] == ("codes",):
        return (
            "несколько значений одного кода: укажите, какое пишется, например {writes: A, reads: [B]}",
            "several values of one code: declare the one that is written, e.g. {writes: A, reads: [B]}",
        )
    if isinstance(value, str) and (allowed := values_of(kind)):
        ru, en = suggest_spelling(value, allowed)
        choices = ", ".join(allowed)
        return (
            f"незнакомое значение «{value}»{ru}; допустимо: {choices}",
            f'unknown value "{value}"{en}; allowed: {choices}',
        )
    expected = [_TYPE_NAMES[plain_type] for plain_type in _plain_types(misfit.kind)]
    actual = _TYPE_NAMES[type(value)]
    if actual not in expected:
        ru, en = " или ".join(names[0] for names in expected), " or ".join(names[1] for names in expected)
        return f"допустимо: {ru}, а стоит: {actual[0]}", f"allowed: {en}, found: {actual[1]}"
    if value == "":
        return "текст не может быть пустым", "the text must not be empty"
    try:
        msgspec.convert(value, misfit.kind)
    except msgspec.ValidationError as error:
        return f"не по правилам языка: {error}", str(error)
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
