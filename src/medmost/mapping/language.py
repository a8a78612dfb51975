"""The schema of ``kinds/*.yaml``. An unknown keyword is rejected with its line number.

A file defines a kind (key, owner, parents and rejection handling). For each field, it specifies the path in
each system (`at`, with alternatives in `or`) and the format (`as`, or a dictionary of `codes`). Each field's
`example` and the `sample` records of both systems run as tests whenever the file is loaded.
"""

from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from medmost.domain.kinds import Owner, Review, Style
from medmost.domain.record import Side
from medmost.files.validation import validate_file
from medmost.files.yaml_source import YamlSource
from medmost.mapping.overlay import layered

Wire = str | int | bool
NonEmptyString = Annotated[str, Meta(min_length=1)]


class DataClass(StrEnum):
    """The personal data category of a field. Health data is a special category (152-ФЗ, article 10)."""

    IDENTITY = "identity"  # names, birth date, policy, SNILS
    CONTACT = "contact"  # phone, email
    HEALTH = "health"  # health status, care received or requested
    ADMINISTRATIVE = "administrative"  # personal data unrelated to health: insurer, validity period
    NONE = "none"  # not personal data


class Title(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A text in Russian and English."""

    ru: NonEmptyString
    en: NonEmptyString

    def in_lang(self, lang: str) -> str:
        return self.ru if lang == "ru" else self.en


class Copy(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """An additional path that the value is written to. It is never read."""

    at: NonEmptyString
    reason: Title
    form: str | None = msgspec.field(default=None, name="as")  # defaults to the format of the primary path


class Place(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The location and format of a field in one system. The `paths` module describes the path syntax."""

    at: NonEmptyString
    also: tuple[str, ...] = msgspec.field(default=(), name="or")  # alternatives, read if `at` is empty
    form: str | None = msgspec.field(default=None, name="as")
    writes: bool = True  # False: read-only, because this side is the field's source
    reason: Title | None = None  # why the field is read-only
    copies: tuple[Copy, ...] = ()  # write-only copies
    last: dict[str, str] = {}  # GROW: row field -> path at which the record names its current row


class Forms(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The values of one canonical code in a system: the one that is written, and synonyms that are read."""

    writes: Wire
    reads: tuple[Wire, ...] = ()


class CodeRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The representation of one canonical code in each system: a single value, or one with synonyms."""

    gosuslugi: Wire | Forms
    emias: Wire | Forms

    def wire(self, side: Side) -> tuple[Wire, ...]:
        """Return the value that is written on a side, followed by its synonyms."""
        forms = self.gosuslugi if side is Side.GOSUSLUGI else self.emias
        return (forms.writes, *forms.reads) if isinstance(forms, Forms) else (forms,)


class Example(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A canonical value and its representation in each system. The values in `reads` are only read."""

    value: Any
    gosuslugi: Any = msgspec.UNSET
    emias: Any = msgspec.UNSET
    reads: dict[Side, tuple[Any, ...]] = {}

    def wire_value(self, side: Side) -> Any:
        """Return the wire value for a side, or UNSET if the example does not specify one."""
        return self.gosuslugi if side is Side.GOSUSLUGI else self.emias


class RowField(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A field of a row inside a list."""

    name: NonEmptyString
    title: Title
    gosuslugi: Place | None = None
    emias: Place | None = None
    required: bool = False
    words: Literal[True] | None = None  # a non-numeric value is passed through unchanged
    empty: NonEmptyString | None = None  # the placeholder for a missing value, for systems that require one
    codes: dict[str, CodeRule] = {}
    crosswalk: str | None = None  # the name of a code table (mapping.crosswalk), instead of `codes`
    remarks: dict[str, NonEmptyString] = {}  # source value -> the text that `remarks_in` receives
    partial_dates: Literal[True] | None = None  # a year, or a year and a month, is also a valid date
    withhold: tuple[NonEmptyString, ...] = ()  # values that keep the record from the patient
    example: Any = None  # the canonical value in the kind's sample
    examples: tuple[Example, ...] = ()
    fhir: str | None = None  # the FHIR R4 element, e.g. Patient.birthDate
    data: DataClass | None = None  # the personal data category
    nsi: str | None = None  # the OID of the Ministry of Health (НСИ) dictionary for its codes

    def location(self, side: Side) -> Place | None:
        return self.gosuslugi if side is Side.GOSUSLUGI else self.emias


class FieldRule(RowField, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A field of a kind: its paths, its format and its owner in a conflict."""

    # Only for two-way fields, where the default is manual resolution. A one-way field is owned by its source.
    owner: Owner | None = None
    on_invalid: Literal["hold", "omit"] | None = None  # by default, an invalid value holds the record
    on_missing: Literal["report"] | None = None  # the absence of an optional value is reported as a gap
    required_unless: str | None = None  # the value is optional only if this other field has one
    remarks_in: str | None = None  # for a list: the text field that receives the `remarks` of its rows
    style: Style = Style.REPLACE
    order: dict[str, tuple[str, ...]] = {}
    leader: str | None = None
    source: Side | None = None
    rows: tuple[RowField, ...] = ()  # if set, the field is a list of rows with these fields
    row_key: tuple[str, ...] = ()  # identifies a row, so that its unmapped members are preserved
    ends: tuple[int, ...] = ()  # GROW: final statuses, used if a row has no final flag


class Constant(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A fixed value that is written to every record created in a system. It is never read or compared."""

    side: Side
    at: NonEmptyString
    value: str | int | bool
    reason: Title


class Sample(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A fictional record in each system's format. It must match the fields' examples in both directions."""

    gosuslugi: dict[str, Any]
    emias: dict[str, Any]

    def wire_value(self, side: Side) -> dict[str, Any]:
        return self.gosuslugi if side is Side.GOSUSLUGI else self.emias


class ClinicalPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An object or a list of objects in which each member must be either mapped or listed in `ignore`."""

    ignore: tuple[NonEmptyString, ...] = ()  # a trailing * matches any ending


class KindRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The top level of the file."""

    kind: NonEmptyString
    collection: NonEmptyString
    title: Title
    fhir: NonEmptyString
    key: tuple[str, ...]
    key_fallback: tuple[str, ...] = ()  # added to the key of a record in which an optional key field is empty
    fields: tuple[FieldRule, ...]
    source: Side | None = None
    creates: tuple[Side, ...] = (Side.GOSUSLUGI, Side.EMIAS)
    personal: bool = False
    patient: str | None = None
    clinical: bool = False
    parents: dict[str, str] = {}
    releases_key: dict[str, tuple[str, ...]] = {}
    final: dict[str, tuple[str, ...]] = {}
    expires: str | None = None
    moved_from: str | None = None
    moved_to: str | None = None
    on_rejection: dict[str, dict[str, str | None]] = msgspec.field(default_factory=dict, name="on_refused")
    on_refused_move: str | None = None
    review: dict[Side, Review] = {}
    in_person_services: tuple[NonEmptyString, ...] = ()  # those that the clinic has listed itself
    standard_sentences: tuple[NonEmptyString, ...] = ()  # they mention HIV, but withhold no result
    unknown: Literal["keep"] = "keep"  # unmapped fields are preserved; there is no other option
    time_zone: Literal["Europe/Moscow"] | None = None  # copied from the clinic's system file
    constants: tuple[Constant, ...] = ()
    # side -> path of a part ("." for the top level); any other member in such a part holds the record
    clinical_parts: dict[Side, dict[NonEmptyString, ClinicalPart]] | None = None
    sample: Sample | None = None

    def written_on_rejection(self) -> dict[str, dict[str, str | None]]:
        """Return `on_refused` without the `at` keyword, which identifies the rejecting system."""
        return {
            code: {name: value for name, value in values.items() if not self._is_at(name)}
            for code, values in self.on_rejection.items()
        }

    def rejecting_systems(self) -> dict[str, str | None]:
        """Return the rejecting system for each `on_refused` entry that specifies one."""
        return {
            code: values["at"]
            for code, values in self.on_rejection.items()
            if any(self._is_at(name) for name in values)
        }

    def _is_at(self, name: str) -> bool:
        """Return whether `name` is the `at` keyword. A field named "at" takes precedence."""
        return name == "at" and all(field.name != name for field in self.fields)

    @property
    def resources(self) -> tuple[str, ...]:
        """The FHIR R4 resources that the kind maps to."""
        return tuple(name.strip() for name in self.fhir.split(","))


def load_rules(path: Path, *below: Path) -> tuple[KindRule, YamlSource]:
    """Parse a mapping file, or raise Fatal ``MM-MAP-…`` with the file, line, field and allowed values.

    `below` lists the other files for the same kind, nearest first. A file that uses ``extends`` is merged
    with the next one.
    """
    source = _read_source(path, below)
    return validate_file(source, KindRule), source


def _read_source(path: Path, below: tuple[Path, ...]) -> YamlSource:
    source = YamlSource(path)
    if "extends" in source.plain and below:
        return layered(source, _read_source(below[0], below[1:]))
    return source


def schema() -> dict[str, Any]:
    """Return the JSON Schema of a mapping file, for editors.

    The `checks` package validates more than this.
    """
    document = msgspec.json.schema(KindRule)
    document["$schema"] = "https://json-schema.org/draft/2020-12/schema"
    document["title"] = "medmost data type"
    return document
