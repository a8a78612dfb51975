"""Makes a signed document's file (СЭМД, CDA R2) of a record, by the template of its edition.

What is missing is noted by field while the template runs, and told all at once: nothing incomplete is ever
signed. The same values give the same bytes, for a template knows neither the time nor chance.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from functools import cache
from typing import Any, Final

import msgspec
from jinja2 import FileSystemLoader, StrictUndefined, TemplateError
from jinja2.nodes import Call, Const, Name
from jinja2.sandbox import ImmutableSandboxedEnvironment
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import Fatal
from medmost.features.documents.cda.editions import TEMPLATE, Edition
from medmost.features.documents.dictionaries.model import Coding, Dictionary

Texts = tuple[str, str]
CODERS: Final = ("code", "code_of")
"""The words of a template that write a code of a dictionary."""
_NUMBER: Final = re.compile(r"-?\d+(?:\.\d+)?")
_ILLEGAL: Final = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


class Lack(msgspec.Struct, frozen=True, order=True):
    """What keeps a record from becoming a document: the field, and why in plain words.

    Never a person's value.
    """

    field: str
    ru: str
    en: str


class Titles(msgspec.Struct, frozen=True):
    """What people call the fields of one part of the data, such as the patient."""

    part: Texts
    title: Callable[[str, str], str]  # (field, language) -> title


class Value:
    """A value of the data that knows its place. Written where there is none, it notes what is missing."""

    __slots__ = ("_note", "path", "value")

    def __init__(self, path: str, value: Any, note: Callable[[str, Texts], None]) -> None:
        self.path, self.value, self._note = path, value, note

    def __str__(self) -> str:
        if self.value is None or self.value == "":
            self.lacks(("нет значения", "there is no value"))
            return ""
        return _ILLEGAL.sub("", str(self.value)).strip()

    def __bool__(self) -> bool:
        return bool(self.value)

    def __eq__(self, other: object) -> bool:
        return bool(self.value == (other.value if isinstance(other, Value) else other))

    def __hash__(self) -> int:
        return hash(self.path)

    def __iter__(self) -> Iterator[Part]:
        """The rows of a list. An empty one is missing."""
        if not self.value:
            self.lacks(("нет ни одной строки", "there is no row"))
        for number, row in enumerate(self.value or ()):
            yield Part(f"{self.path}[{number}]", row, self._note)

    def lacks(self, why: Texts) -> None:
        self._note(self.path, why)


class Part:
    """A part of the data for a template: `patient.last_name`. An unknown field is a template's error."""

    def __init__(self, path: str, fields: Mapping[str, Any], note: Callable[[str, Texts], None]) -> None:
        self._path, self._fields, self._note = path, fields, note

    def __getattr__(self, name: str) -> Value:
        if name.startswith("_") or name not in self._fields:
            raise AttributeError(name)
        return Value(f"{self._path}.{name}", self._fields[name], self._note)


class Document(msgspec.Struct, frozen=True):
    """The file, or what the record lacks for it."""

    body: bytes
    lacks: tuple[Lack, ...] = ()


def render(
    edition: Edition,
    data: Mapping[str, Mapping[str, Any]],
    dictionaries: Mapping[str, Dictionary],
    titles: Mapping[str, Titles],
) -> Document:
    """Makes the file of an edition.

    `data`: the parts that a template names: `record`, `patient`, `organization`, `document`. `titles`:
    what people call them.

    Raises:
        Fatal MM-DOC-TEMPLATE: the template itself is wrong.
    """
    lacks: dict[Lack, None] = {}

    def note(path: str, why: Texts) -> None:
        lacks[Lack(path.removeprefix("record."), *_said(path, why, titles))] = None

    coder = _Coder(dictionaries, note)
    parts: dict[str, Any] = {name: Part(name, fields, note) for name, fields in data.items()}
    parts["edition"] = {"type": edition.type, "template_id": edition.template_id, "name": edition.name.ru}
    try:
        template = _environment(tuple(str(folder) for folder in edition.folders)).get_template(TEMPLATE)
        text = template.render(parts | {"code": coder.code, "code_of": coder.code_of})
        if lacks:
            return Document(b"", tuple(sorted(lacks)))
        return Document(_tidy(text))
    except Exception as error:  # a site's own template can go wrong in any way
        if lacks:  # what is missing may have led to it
            return Document(b"", tuple(sorted(lacks)))
        raise _wrong(edition, error) from error


def codes_used(edition: Edition) -> dict[str, set[str]]:
    """Returns the dictionaries that an edition's template names, each with the codes that it uses."""
    environment = _environment(tuple(str(folder) for folder in edition.folders))
    found: dict[str, set[str]] = {}
    try:
        for name in environment.list_templates(filter_func=lambda name: "/" not in name):
            source, _, _ = environment.loader.get_source(environment, name)  # type: ignore[union-attr]  # it has one
            for call in environment.parse(source).find_all(Call):
                words = [argument.value for argument in call.args if isinstance(argument, Const)]
                if (
                    isinstance(call.node, Name)
                    and call.node.name in CODERS
                    and words
                    and isinstance(words[0], str)
                ):
                    codes = words[1:] if call.node.name == "code" else []
                    found.setdefault(words[0], set()).update(map(str, codes))
    except TemplateError as error:
        raise _wrong(edition, error) from error
    return found


class _Coder:
    """Writes the attributes of a code; the dictionary gives its name and version."""

    def __init__(self, dictionaries: Mapping[str, Dictionary], note: Callable[[str, Texts], None]) -> None:
        self._dictionaries, self._note = dictionaries, note

    def code(self, oid: str, value: Any) -> Markup:
        """The code as a record or the template has it."""
        text = str(value).strip()
        dictionary = self._dictionary(oid)
        if dictionary is None or not text:
            return Markup()
        if (coding := dictionary.coding(text)) is None:
            self._none(oid, value, text, dictionary)
            return Markup()
        return _attributes(coding)

    def code_of(self, oid: str, value: Any) -> Markup:
        """The one code that has this name."""
        text = str(value).strip()
        dictionary = self._dictionary(oid)
        if dictionary is None or not text:
            return Markup()
        found = dictionary.named(text)
        if len(found) != 1:
            self._none(oid, value, text, dictionary, len(found))
            return Markup()
        return _attributes(found[0])

    def _dictionary(self, oid: str) -> Dictionary | None:
        if (dictionary := self._dictionaries.get(oid)) is None:
            ru = f"справочник {oid} не загружен: medmost dictionaries load"
            self._note("", (ru, f"the dictionary {oid} is not loaded: medmost dictionaries load"))
        return dictionary

    def _none(self, oid: str, value: Any, text: str, dictionary: Dictionary, fitting: int = 0) -> None:
        where = f"{oid} «{dictionary.name}» {dictionary.version}"
        ru = f"в справочнике {where} нет «{text}»"
        en = f"the dictionary {where} does not have «{text}»"
        if fitting:
            ru = f"в справочнике {where} «{text}» — это {fitting} разных кода"
            en = f"the dictionary {where} has «{text}» under {fitting} codes"
        self._note(value.path if isinstance(value, Value) else "", (ru, en))


def _attributes(coding: Coding) -> Markup:
    return Markup(
        'code="{}" codeSystem="{}" codeSystemName="{}" codeSystemVersion="{}" displayName="{}"'
    ).format(coding.code, coding.oid, coding.dictionary, coding.version, coding.name)


def _said(path: str, why: Texts, titles: Mapping[str, Titles]) -> Texts:
    """What is wrong, behind the name by which people know the field: «Пациент, СНИЛС: нет значения»."""
    part, _, name = path.partition(".")
    if part not in titles:
        return why
    about = titles[part]
    said = [
        f"{about.part[place]}, {about.title(name, lang)}: {why[place]}"
        for place, lang in enumerate(("ru", "en"))
    ]
    return said[0], said[1]


def _wrong(edition: Edition, error: Exception) -> Fatal:
    line = getattr(error, "lineno", None)
    ru, en = (f", строка {line}", f", line {line}") if line else ("", "")
    why = str(error).splitlines()[0][:300] if str(error) else type(error).__name__
    return Fatal(
        "MM-DOC-TEMPLATE",
        f"Шаблон документа {edition.number}{ru}: {why}",
        f"the template of document {edition.number}{en}: {why}",
    )


def _tidy(text: str) -> bytes:
    """The file without the template's own spaces. Raises XMLSyntaxError where a template makes no XML."""
    parser = etree.XMLParser(remove_blank_text=True, resolve_entities=False, no_network=True)
    root = etree.fromstring(text.strip().encode(), parser)
    return bytes(etree.tostring(root, encoding="UTF-8", xml_declaration=True))


# ---------------------------------------------------------------- words of templates
def as_time(value: Any) -> str:
    """A day or a moment as CDA has it: 20261121 or 202611211430+0300."""
    text = "" if value is None else str(value)
    if not text:
        return ""
    if len(text) == len("2026-11-21"):
        return f"{date.fromisoformat(text):%Y%m%d}"
    return f"{datetime.fromisoformat(text):%Y%m%d%H%M%z}"


def _day(value: Any) -> str:
    text = str(value)
    return f"{datetime.fromisoformat(text):%d.%m.%Y}" if text else ""


def _digits(value: Any) -> str:
    """The eleven digits of a СНИЛС."""
    digits = re.sub(r"[ -]", "", str(value))
    if digits and not re.fullmatch(r"\d{11}", digits) and isinstance(value, Value):
        value.lacks(("это не СНИЛС: нужно 11 цифр", "this is no SNILS: 11 digits are needed"))
    return digits


def _snils(value: Any) -> str:
    """A СНИЛС with its dashes: 112-233-445 95."""
    digits = _digits(value)
    return f"{digits[:3]}-{digits[3:6]}-{digits[6:9]} {digits[9:]}" if digits else ""


def _is_number(value: Any) -> bool:
    plain = value.value if isinstance(value, Value) else value
    return isinstance(plain, str | int) and _NUMBER.fullmatch(str(plain)) is not None


_FILTERS: Final[dict[str, Callable[[Any], Any]]] = {
    "time": as_time,
    "day": _day,
    "digits": _digits,
    "snils": _snils,
    "is_number": _is_number,
}


@cache
def _environment(folders: Sequence[str]) -> ImmutableSandboxedEnvironment:
    environment = ImmutableSandboxedEnvironment(
        loader=FileSystemLoader(folders), autoescape=True, undefined=StrictUndefined, trim_blocks=True
    )
    for name in ("lipsum", "cycler", "joiner"):  # chance, and what is no use here
        environment.globals.pop(name, None)
    environment.filters.pop("random", None)
    environment.filters |= _FILTERS
    return environment
