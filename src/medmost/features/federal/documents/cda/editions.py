"""Editions of signed documents (СЭМД): the records that each edition applies to, and its template."""

from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.record import Fields
from medmost.features.federal.documents.cda.template_files import (
    ASSUMED,
    TEMPLATE,
    TemplateFiles,
    read_directory,
)
from medmost.files.validation import validate_file
from medmost.files.yaml_source import FileCodes, YamlSource
from medmost.mapping.language import NonEmptyString, Title
from medmost.translation import gettext as _

FILE_ERROR_CODES = FileCodes("MM-DOC-TEMPLATE", "MM-DOC-TEMPLATE", "MM-DOC-TEMPLATE", _("edition"))
BUILTIN_EDITIONS_DIR = Path(__file__).parent / "documents"
DRAFT_EDITION = "220"
_VERIFIED_EDITIONS = ("75", "110", "170", "174", "186")


class EditionFile(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The contents of an edition's `edition.yaml`.

    Attributes:
        folders: The directories to search, in order, for the template and the files that it imports.
    """

    name: Title
    kind: NonEmptyString  # the data type of the source records
    when: Mapping[str, str] = {}  # field -> value that a record must have to use this edition
    ready: Mapping[str, str] = {}  # field -> value that a record must have before it can be signed
    type: NonEmptyString  # code in 1.2.643.5.1.13.13.11.1522
    template_id: NonEmptyString
    at: NonEmptyString  # the field with the time of the study or vaccination
    cancelled: bool = False  # the template can report that a registered study was canceled
    number: str = ""  # code in 1.2.643.5.1.13.13.11.1520, also the directory name
    folders: Sequence[Path] = ()


class Edition(EditionFile, frozen=True, kw_only=True):
    """An edition with its templates."""

    files: TemplateFiles

    @property
    def is_builtin(self) -> bool:
        """Whether the edition uses only built-in files, without local overrides."""
        return all(folder.is_relative_to(BUILTIN_EDITIONS_DIR) for folder in self.folders)

    @property
    def is_verified(self) -> bool:
        """Whether medmost was tested with the edition's rules. Otherwise, each document must pass them."""
        return self.number in _VERIFIED_EDITIONS

    @property
    def has_builtin_defaults(self) -> bool:
        """Whether the assumed values are the built-in ones, which the organization must confirm."""
        path = self.files.path_of(ASSUMED)
        return path is not None and path.is_relative_to(BUILTIN_EDITIONS_DIR)

    @property
    def has_empty_template(self) -> bool:
        """Whether the edition only describes files that are created elsewhere."""
        return self.files.is_empty(TEMPLATE)

    def applies_to(self, kind: str, fields: Fields) -> bool:
        """Return whether this edition applies to a record."""
        return kind == self.kind and all(fields.get(name) == value for name, value in self.when.items())

    def is_ready(self, fields: Fields) -> bool:
        """Return whether a matching record can be signed in its current state."""
        return all(fields.get(name) == value for name, value in self.ready.items())

    def cancels(self, fields: Fields) -> bool:
        """Return whether the record is canceled and a new document version can report that."""
        return self.cancelled and fields.get("status") == "cancelled"


def load_editions(own: Path | None = None) -> dict[str, Edition]:
    """Return the built-in and custom editions by number.

    Files in the directory `own` override built-in files of the same name.

    Raises:
        Fatal MM-DOC-TEMPLATE: An edition is invalid. The message names the file, the line and the cause.
    """
    roots = [root for root in (own, BUILTIN_EDITIONS_DIR) if root is not None and root.is_dir()]
    numbers = sorted({folder.name for root in roots for folder in root.iterdir() if folder.is_dir()})
    contents = {path: content for root in roots for path, content in read_directory(root).items()}
    return {number: _load(number, roots, contents) for number in numbers}


@cache
def builtin_editions() -> Mapping[str, Edition]:
    return load_editions()


def copy_builtin_templates(target: Path) -> None:
    """Copy the built-in templates to a new directory. Raise Fatal MM-CLI-FILE if that fails."""
    try:
        target.mkdir(parents=True)
        for path, content in read_directory(BUILTIN_EDITIONS_DIR).items():
            copy = target / path.relative_to(BUILTIN_EDITIONS_DIR)
            copy.parent.mkdir(exist_ok=True)
            copy.write_bytes(content)
    except OSError as error:
        message = _(t"cannot create the directory {target}: {error.strerror}")
        raise Fatal("MM-CLI-FILE", message) from None


def _load(number: str, roots: Sequence[Path], contents: Mapping[Path, bytes]) -> Edition:
    files = [file for root in roots if (file := root / number / "edition.yaml").is_file()]
    if not files:
        directory = roots[0] / number
        raise Fatal("MM-DOC-TEMPLATE", _(t"{directory}: edition.yaml is missing"))
    edition = validate_file(YamlSource(files[0], FILE_ERROR_CODES), EditionFile)
    folders = tuple(folder for root in roots for folder in (root / number, root) if folder.is_dir())
    values: dict[str, Any] = msgspec.structs.asdict(edition) | {"number": number, "folders": folders}
    return Edition(**values, files=TemplateFiles(folders, contents))


def edition_of(editions: Sequence[Edition], kind: str, fields: Fields) -> Edition | None:
    """Return the first edition that applies to a record, or None."""
    return next((edition for edition in editions if edition.applies_to(kind, fields)), None)
