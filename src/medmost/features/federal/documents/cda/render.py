"""Render a record as a document file (СЭМД, CDA R2) using the template of its edition.

Validation errors are collected per field during rendering and reported together, so an incomplete document is
never signed. The output is deterministic because templates cannot access the clock or random numbers.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from datetime import date, datetime
from functools import cache
from typing import Any, Final, cast

import msgspec
from jinja2 import Environment, StrictUndefined, TemplateError
from jinja2.meta import find_referenced_templates
from jinja2.nodes import Block, Call, Const, Name
from lxml import etree

from medmost.domain.values.xml_text import xml_safe
from medmost.features.federal.documents.cda.coder import ClinicCodes, Coder, UncodedValue
from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.cda.source import TemplateInput
from medmost.features.federal.documents.cda.template_files import (
    TEMPLATE,
    Sandbox,
    TemplateFiles,
    assumed_names,
)
from medmost.features.federal.documents.cda.values import TemplateSection, Value
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

CODE_FUNCTIONS: Final = ("code", "code_of", "has_code", "has_code_of")
"""The template functions that look up a dictionary code."""
_NUMBER: Final = re.compile(r"-?\d+(?:\.\d+)?")
_DIMENSIONLESS: Final = re.compile(r"1?(?:\{[^{}]*\})?")


class DataProblem(msgspec.Struct, frozen=True, order=True):
    """A missing or invalid value that prevents a record from becoming a document.

    It contains the field and a readable reason, and never personal data.
    """

    field: str
    ru: str
    en: str


class Titles(msgspec.Struct, frozen=True):
    """Display names for one section of the template data, such as the patient, and for its fields."""

    part: Message
    title: Callable[[str, str], str]  # (field, language) -> title


class RenderedDocument(msgspec.Struct, frozen=True):
    """A rendered file, or the validation errors that prevented rendering.

    `uncoded` lists the values without a certain code. A rendered file contains them as text.
    """

    body: bytes
    problems: tuple[DataProblem, ...] = ()
    uncoded: tuple[UncodedValue, ...] = ()
    used: TemplateInput = TemplateInput()
    uses_assumed_values: bool = False


def render(
    edition: Edition,
    data: Mapping[str, Mapping[str, Any]],
    dictionaries: Mapping[str, Dictionary],
    titles: Mapping[str, Titles],
    clinic_codes: ClinicCodes | None = None,
    *,
    as_released: bool = False,
) -> RenderedDocument:
    """Render the template of an edition.

    Args:
        data: The sections available to the template: `record`, `patient`, `organization`, `document`.
        titles: The display names of these sections, for error messages.
        as_released: Write units and lines of text as release 0.10.0 did, to recognize its files.

    Raises:
        Fatal MM-DOC-TEMPLATE: The template is invalid.
    """
    errors: dict[DataProblem, None] = {}

    def report(path: str, reason: Message) -> None:
        errors[DataProblem(path.removeprefix("record."), *_with_field_title(path, reason, titles))] = None

    coder = Coder(dictionaries, clinic_codes or ClinicCodes(), report, codes_used(edition))
    read: set[str] = set()
    parts: dict[str, Any] = {name: TemplateSection(name, part, report, read) for name, part in data.items()}
    parts["edition"] = {
        "number": edition.number,
        "type": edition.type,
        "template_id": edition.template_id,
        "name": edition.name.ru,
    }
    assumed: set[str] = set()
    assumed_names.set(assumed)
    try:
        template = _environment(edition.files, as_released).get_template(TEMPLATE)
        text = template.render(parts | {name: getattr(coder, name) for name in CODE_FUNCTIONS})
        body = b"" if errors else _normalize_xml(xml_safe(text))
    except Exception as error:  # a custom template can raise any exception
        if not errors:  # otherwise, the missing values may have caused the exception
            raise edition.files.describe(edition.number, error) from None
        body = b""
    used = TemplateInput(data, tuple(sorted(read)), coder.found)
    return RenderedDocument(body, tuple(sorted(errors)), tuple(coder.uncoded), used, bool(assumed))


def codes_used(edition: Edition) -> Mapping[str, set[str]]:
    """Return the dictionaries that an edition's template uses, each with its hard-coded codes."""
    try:
        return _codes_used(edition.files)
    except TemplateError as error:
        raise edition.files.describe(edition.number, error) from None


@cache
def _codes_used(files: TemplateFiles) -> Mapping[str, set[str]]:
    codes_by_oid: dict[str, set[str]] = {}
    for call in _calls(_environment(files, False), TEMPLATE, frozenset(), set()):
        is_coder = isinstance(call.node, Name) and call.node.name in CODE_FUNCTIONS
        if is_coder and call.args and isinstance(call.args[0], Const):
            oid, *literals = (str(argument.value) for argument in call.args if isinstance(argument, Const))
            codes = literals if cast("Name", call.node).name == "code" else []
            codes_by_oid.setdefault(oid, set()).update(codes)
    return codes_by_oid


def _calls(
    environment: Environment, name: str, overridden: frozenset[str], visited: set[str]
) -> Iterator[Call]:
    """Yield the calls in a template and the templates that it uses, except in `overridden` blocks."""
    if name in visited:
        return
    visited.add(name)
    calls, references, blocks = _outline(environment, name, overridden)
    yield from calls
    for used in references:
        # A computed name can refer to any of the edition's files.
        for other in [used] if used else environment.list_templates(filter_func=lambda path: "/" not in path):
            yield from _calls(environment, other, overridden | blocks, visited)


def _outline(
    environment: Environment, name: str, overridden: frozenset[str]
) -> tuple[tuple[Call, ...], tuple[str | None, ...], frozenset[str]]:
    """Return a template's calls, the templates that it uses and the names of its blocks."""
    assert environment.loader is not None
    source, path, __ = environment.loader.get_source(environment, name)
    tree = environment.parse(source, name, path)
    blocks = list(tree.find_all(Block))
    for block in blocks:
        if block.name in overridden:
            block.body = []
    names = frozenset(block.name for block in blocks)
    return tuple(tree.find_all(Call)), tuple(find_referenced_templates(tree)), names


def _with_field_title(path: str, reason: Message, titles: Mapping[str, Titles]) -> Message:
    """Prefix an error with the field's display name, as in «Пациент, СНИЛС: нет значения»."""
    part, __, name = path.partition(".")
    if part not in titles:
        return reason
    section = titles[part]
    title = Message(section.title(name, "ru"), section.title(name, "en"))
    return verbatim("{part}, {title}: {reason}").format(part=section.part, title=title, reason=reason)


def _normalize_xml(text: str) -> bytes:
    """Serialize the XML without template whitespace. Raise XMLSyntaxError if it is malformed."""
    parser = etree.XMLParser(remove_blank_text=True, resolve_entities=False, no_network=True)
    root = etree.fromstring(text.strip().encode(), parser)
    return bytes(etree.tostring(root, encoding="UTF-8", xml_declaration=True))


# ---------------------------------------------------------------- template filters
def as_time(value: Any) -> str:
    """Format a date or timestamp for CDA: 20261121 or 202611211430+0300."""
    text = "" if value is None else str(value)
    if not text or _is_partial(value):
        return ""
    if len(text) == len("2026-11-21"):
        return f"{date.fromisoformat(text):%Y%m%d}"
    return f"{datetime.fromisoformat(text):%Y%m%d%H%M%z}"


def _is_partial(value: Any) -> bool:
    """Return whether a date has no day, which is a validation error in a document."""
    is_partial = len(str(value)) < len("2026-11-21")
    if is_partial and isinstance(value, Value):
        value.report_error(_("the date is incomplete"))
    return is_partial


def _format_date(value: Any) -> str:
    text = str(value)
    return f"{datetime.fromisoformat(text):%d.%m.%Y}" if text and not _is_partial(value) else ""


def _digits(value: Any) -> str:
    """Return the 11 digits of a СНИЛС."""
    digits = re.sub(r"[ -]", "", str(value))
    if digits and not re.fullmatch(r"\d{11}", digits) and isinstance(value, Value):
        value.report_error(_("invalid SNILS: expected 11 digits"))
    return digits


def _snils(value: Any) -> str:
    """Format a СНИЛС with separators: 112-233-445 95."""
    digits = _digits(value)
    return f"{digits[:3]}-{digits[3:6]}-{digits[6:9]} {digits[9:]}" if digits else ""


def _is_number(value: Any) -> bool:
    raw = value.value if isinstance(value, Value) else value
    return isinstance(raw, str | int) and _NUMBER.fullmatch(str(raw)) is not None


def _lookup(value: Value, table: Mapping[str, str]) -> str:
    """Translate a value with a table. A value that is not in the table is a validation error."""
    text = str(value)
    if text and text not in table:
        value.report_error(_("the document has no code for this value"))
    return table.get(text, "")


def _lines(value: Any) -> list[str]:
    """Split a text into its lines, because a viewer need not show a line break inside a paragraph."""
    return [line.strip() for line in str(value).splitlines() if line.strip()] or [""]


def _unit(value: Any) -> Any:
    """Return a unit for a reader, or nothing for UCUM's `1` and for an annotation such as `{INR}`."""
    return "" if value and _DIMENSIONLESS.fullmatch(str(value)) else value


_RELEASED_FILTERS: Final[dict[str, Callable[..., Any]]] = {
    "lines": lambda value: [str(value)],
    "unit": lambda value: value,
}
_FILTERS: Final[dict[str, Callable[..., Any]]] = {
    "lines": _lines,
    "unit": _unit,
    "lookup": _lookup,
    "time": as_time,
    "day": _format_date,
    "digits": _digits,
    "snils": _snils,
    "is_number": _is_number,
}


@cache
def _environment(files: TemplateFiles, as_released: bool) -> Sandbox:
    environment = Sandbox(loader=files, autoescape=True, undefined=StrictUndefined, trim_blocks=True)
    for name in ("lipsum", "cycler", "joiner"):  # these are random or not needed
        environment.globals.pop(name, None)
    environment.filters.pop("random", None)
    environment.filters |= _FILTERS | (_RELEASED_FILTERS if as_released else {})
    return environment
