"""Does a file that people write fit its language?

Every wrong place is told at once, with what is allowed there.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from enum import EnumType
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, TypeVar, Union, get_args, get_origin

import msgspec
from msgspec.structs import FieldInfo

from medmost.domain.errors import Fatal
from medmost.files.yaml_source import Located

T = TypeVar("T", bound=msgspec.Struct)
Path = tuple[str | int, ...]
"""Where a value stands: keys, and places in lists."""
_SORTS: dict[Any, tuple[str, str]] = {
    str: ("текст", "text"),
    int: ("целое число", "a whole number"),
    float: ("дробное число", "a fraction"),
    bool: ("true / false", "true / false"),
    list: ("список", "a list"),
    dict: ("слова со значениями", "words with values"),
    NoneType: ("пусто", "nothing"),
}


class Misfit(NamedTuple):
    """`what`: a word that the language does not know, one that is missing,
    or a `value` that cannot stand there.

    `kind`: the type of the value; of a word, the structure around it.
    """

    what: Literal["unknown", "missing", "value"]
    path: Path
    kind: Any
    value: Any = None


def fits(value: Any, kind: Any) -> bool:
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError:
        return False
    return True


def fields_of(kind: Any, _: Path = ()) -> dict[str, FieldInfo]:
    """Returns the words that a structure knows, as files write them."""
    return {field.encode_name: field for field in msgspec.structs.fields(kind)}


def misfits(
    value: Any,
    kind: Any,
    path: Path = (),
    *,
    fits: Callable[[Any, Any], bool] = fits,
    words: Callable[[Any, Path], dict[str, FieldInfo]] = fields_of,
) -> Iterator[Misfit]:
    """Walks a tree of plain values beside the type that it should have.

    `fits`: whether a single value does; `words`: what a structure knows at a place.
    """
    here = bare(kind, value)
    inner = get_args(here)
    if is_struct(here) and isinstance(value, Mapping):
        fields = words(here, path)
        for name, part in value.items():
            if name in fields:
                yield from misfits(part, fields[name].type, (*path, name), fits=fits, words=words)
            else:
                yield Misfit("unknown", (*path, name), here)
        for name, field in fields.items():
            if field.required and name not in value:
                yield Misfit("missing", (*path, name), here)
    elif get_origin(here) in (tuple, list) and isinstance(value, list):
        for place, part in enumerate(value):
            yield from misfits(part, inner[0], (*path, place), fits=fits, words=words)
    elif get_origin(here) is dict and isinstance(value, Mapping):
        for name, part in value.items():
            yield from misfits(part, inner[1], (*path, name), fits=fits, words=words)
    elif not fits(value, kind):
        yield Misfit("value", path, kind, value)


def is_struct(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, msgspec.Struct)


def bare(kind: Any, value: Any = None) -> Any:
    """Returns a type without bounds and "or nothing"; of several the one that `value` looks like."""
    if get_origin(kind) is Annotated:
        return bare(get_args(kind)[0], value)
    if get_origin(kind) not in (Union, UnionType):
        return kind
    choices = [bare(one) for one in get_args(kind) if one is not NoneType]
    if isinstance(value, Mapping):
        choices = [one for one in choices if is_struct(one) or get_origin(one) is dict] or choices
    elif isinstance(value, list):
        choices = [one for one in choices if get_origin(one) in (tuple, list)] or choices
    return choices[0] if len(choices) == 1 else kind


def guess(word: str, allowed: Iterable[str]) -> tuple[str, str]:
    """«может быть …?» in both languages, or nothing where no allowed word is near."""
    close = get_close_matches(word, list(allowed), 1)
    return (f", может быть, «{close[0]}»?", f', perhaps "{close[0]}"?') if close else ("", "")


def values_of(kind: Any) -> list[str]:
    """Returns the words that may stand as a value, where they are counted."""
    if isinstance(kind, EnumType):
        return [str(member.value) for member in kind]  # type: ignore[var-annotated]  # of any enumeration
    return [str(value) for value in get_args(kind)] if get_origin(kind) is Literal else []


# ---------------------------------------------------------------- files of kinds, systems and documents
def understood(located: Located, root: type[T]) -> T:
    """The file as the language has it. Raises one Fatal that tells everything that is wrong with it."""
    try:
        return msgspec.convert(located.plain, root)
    except msgspec.ValidationError as error:
        found = [_refusal(located, misfit) for misfit in misfits(located.plain, root)]
        ru, en = f"не по правилам языка: {error}", str(error)
        raise together(found or [located.wrong(located.codes.rule, 1, "", ru, en)]) from None


def together(found: Sequence[Fatal]) -> Fatal:
    """Several refusals as one, each in its own line."""
    return Fatal(found[0].code, "\n".join(one.ru for one in found), "\n".join(one.en for one in found))


def _refusal(located: Located, misfit: Misfit) -> Fatal:
    *above, word = misfit.path or ("",)
    field = _field_at(located.plain, misfit.path)
    if misfit.what == "unknown":
        allowed = sorted(fields_of(misfit.kind))
        ru, en = guess(str(word), allowed)
        return located.wrong(
            located.codes.word,
            located.line_of_key(_text(above), str(word)),
            field,
            f"незнакомое слово «{word}»{ru}; допустимо: {', '.join(allowed)}",
            f'unknown word "{word}"{en}; allowed: {", ".join(allowed)}',
        )
    if misfit.what == "missing":
        ru, en = f"нет обязательного слова «{word}»", f'the word "{word}" is missing'
        return located.wrong(located.codes.rule, located.line(_text(above)), field, ru, en)
    ru, en = _why(misfit)
    return located.wrong(located.codes.rule, located.line(_text(misfit.path)), field, ru, en)


def _why(misfit: Misfit) -> tuple[str, str]:
    """What is wrong with a value, in Russian and in English."""
    kind, value = bare(misfit.kind), misfit.value
    if isinstance(value, list) and misfit.path[-3:-2] == ("codes",):
        return (
            "несколько значений одного кода: укажите, какое пишется, например {writes: A, reads: [B]}",
            "several values of one code: declare the one that is written, e.g. {writes: A, reads: [B]}",
        )
    if isinstance(value, str) and (allowed := values_of(kind)):
        ru, en = guess(value, allowed)
        listed = ", ".join(allowed)
        return (
            f"незнакомое значение «{value}»{ru}; допустимо: {listed}",
            f'unknown value "{value}"{en}; allowed: {listed}',
        )
    wanted = [_SORTS[sort] for sort in _sorts(misfit.kind)]
    shown = _SORTS[type(value)]
    if shown not in wanted:
        ru, en = " или ".join(one[0] for one in wanted), " or ".join(one[1] for one in wanted)
        return f"допустимо: {ru}, а стоит: {shown[0]}", f"allowed: {en}, found: {shown[1]}"
    if value == "":
        return "текст не может быть пустым", "the text must not be empty"
    try:
        msgspec.convert(value, misfit.kind)
    except msgspec.ValidationError as error:
        return f"не по правилам языка: {error}", str(error)
    raise AssertionError("a misfit fits")


def _sorts(kind: Any) -> list[Any]:
    """Returns what sorts of plain values a type takes, in the order in which they are told."""
    if get_origin(kind) is Annotated:
        return _sorts(get_args(kind)[0])
    if get_origin(kind) in (Union, UnionType):
        found = {sort for one in get_args(kind) for sort in _sorts(one)}
        return [sort for sort in _SORTS if sort in found]
    if is_struct(kind) or get_origin(kind) is dict:
        return [dict]
    if get_origin(kind) in (tuple, list):
        return [list]
    return [kind if kind in _SORTS else str]


def _text(path: Sequence[str | int]) -> str:
    """A path as `Located` takes it: ``$.fields[2].emias``."""
    return "$" + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)


def _field_at(node: Any, path: Path) -> str:
    """The field that a path is inside of: by name where it has one, a row's field with its list's."""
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
