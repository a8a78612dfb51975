"""Editions of signed documents (СЭМД): which records a file is made of, and its template."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.record import Fields
from medmost.files.validation import understood
from medmost.files.yaml_source import FileCodes, Located
from medmost.mapping.language import Title, Word

FILE = FileCodes("MM-DOC-TEMPLATE", "MM-DOC-TEMPLATE", "MM-DOC-TEMPLATE", ("редакции", "edition"))
OURS = Path(__file__).parent / "documents"
TEMPLATE = "document.xml"


class Edition(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """`edition.yaml` of one edition.

    `folders`: where its template and what it imports are looked for, in order.
    """

    name: Title
    kind: Word  # of medmost's records
    when: Mapping[str, str] = {}  # field -> value that a record has
    ready: Mapping[str, str] = {}  # the same, of records that may be signed
    type: Word  # code in 1.2.643.5.1.13.13.11.1522
    template_id: Word
    at: Word  # the field with the document's time
    cancelled: bool = False  # the template can say that a registered study was called off
    number: str = ""  # code in 1.2.643.5.1.13.13.11.1520: the folder's name
    folders: Sequence[Path] = ()

    @property
    def shipped(self) -> bool:
        """Whether no file of a site has a part in it."""
        return all(folder.is_relative_to(OURS) for folder in self.folders)

    def fits(self, kind: str, fields: Fields) -> bool:
        """Returns whether records like this one become such documents."""
        return kind == self.kind and all(fields.get(name) == value for name, value in self.when.items())

    def is_ready(self, fields: Fields) -> bool:
        """Returns whether a record that fits may be signed as it is."""
        return all(fields.get(name) == value for name, value in self.ready.items())

    def cancels(self, fields: Fields) -> bool:
        """Returns whether the next version of a registered document can say that its study was called off."""
        return self.cancelled and fields.get("status") == "cancelled"


def load_editions(own: Path | None = None) -> dict[str, Edition]:
    """Returns all editions by number: ours, and those of a site, whose files stand in for ours.

    Raises:
        Fatal MM-DOC-TEMPLATE: an edition cannot be used; it names the file, the line and the cause.
    """
    roots = [root for root in (own, OURS) if root is not None and root.is_dir()]
    numbers = sorted({folder.name for root in roots for folder in root.iterdir() if folder.is_dir()})
    return {number: _load(number, roots) for number in numbers}


def _load(number: str, roots: Sequence[Path]) -> Edition:
    files = [file for root in roots if (file := root / number / "edition.yaml").is_file()]
    if not files:
        place = roots[0] / number
        ru, en = f"{place}: нет файла edition.yaml", f"{place}: there is no edition.yaml"
        raise Fatal("MM-DOC-TEMPLATE", ru, en)
    edition = understood(Located(files[0], FILE), Edition)
    folders = tuple(folder for root in roots for folder in (root / number, root) if folder.is_dir())
    return msgspec.structs.replace(edition, number=number, folders=folders)


def edition_of(editions: Sequence[Edition], kind: str, fields: Fields) -> Edition | None:
    """Returns the first edition that fits a record; None where none does."""
    return next((edition for edition in editions if edition.fits(kind, fields)), None)
