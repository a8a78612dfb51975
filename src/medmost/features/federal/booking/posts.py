"""The `post` crosswalk: the official position of each EMIAS specialty, and the patients that it serves."""

from __future__ import annotations

import re
from difflib import get_close_matches
from pathlib import Path
from typing import Final

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values.parse import plain_number
from medmost.files.spreadsheets import SheetRow, Table, plain_name
from medmost.mapping.crosswalk import load_crosswalks, parse_crosswalk, read_rows, table_error
from medmost.systems.soap.envelope import BUILTIN_TEMPLATES_DIR
from medmost.translation import Message
from medmost.translation import gettext as _

DISTRICT_POSTS: Final = frozenset({"49", "59", "110"})
"""The general practitioner, district pediatrician and district internist, who serve attached patients."""
_COLUMNS: Final = {"minage": "min_age", "maxage": "max_age", "sex": "sex"}
_OTHER_HEADERS: Final = {
    **dict.fromkeys(("возрастот", "минимальныйвозраст", "минвозраст", "agemin"), "min_age"),
    **dict.fromkeys(("возрастдо", "максимальныйвозраст", "максвозраст", "agemax"), "max_age"),
    **dict.fromkeys(("пол", "gender"), "sex"),
}
"""Headers that an installation may also use for its own notes, so an invalid value is not an error."""
_SEXES: Final = {
    **dict.fromkeys(("male", "m", "мужской", "муж", "м"), "male"),
    **dict.fromkeys(("female", "f", "женский", "жен", "ж"), "female"),
}


class Post(msgspec.Struct, frozen=True):
    """A job position. The ages are completed years, and both are inclusive."""

    id: str
    name: str
    clinic: str = ""
    min_age: int | None = None
    max_age: int | None = None
    sex: str | None = None

    def serves(self, age: int | None, sex: str | None) -> bool:
        """Return whether the position suits a patient. An unknown age or sex excludes nothing."""
        if sex and self.sex and sex != self.sex:
            return False
        if age is None:
            return True
        return age >= (self.min_age or 0) and (self.max_age is None or age <= self.max_age)


def is_general_polyclinic(organization_type: str) -> bool:
    """Return whether a type names a polyclinic without a specialty, such as dentistry."""
    words = set(re.findall(r"\w+", organization_type.casefold()))
    return words - {"городская", "районная", "детская", "взрослая"} == {"поликлиника"}


def load_posts(kinds: Path | None = None) -> dict[str, Post]:
    """Return the positions by EMIAS specialty. An installation's `post` crosswalk overrides the default.

    Raises:
        Fatal MM-MAP-CROSSWALK: The table is invalid.
    """
    return read_posts(kinds)[0]


def read_posts(kinds: Path | None) -> tuple[dict[str, Post], list[Message]]:
    """Return the same as `load_posts`, and warnings about the ignored columns."""
    custom = load_crosswalks(kinds) if kinds is not None and kinds.is_dir() else {}
    path = custom["post"].file if "post" in custom else BUILTIN_TEMPLATES_DIR / "post.csv"
    warnings = []
    try:
        table = read_rows(path, _COLUMNS | _OTHER_HEADERS)
        posts = _parse_posts(path, table)
    except Fatal as error:
        table = read_rows(path, _COLUMNS)
        posts = _parse_posts(path, table)
        warnings.append(Message.of(error))
    if table.unknown:
        columns = ", ".join(f"«{header}»" for header in table.unknown)
        message = _("Warning: {file}: these columns are ignored and limit nothing: {columns}")
        warnings.insert(0, message.format(file=path, columns=columns))
    return posts, warnings


def _parse_posts(path: Path, table: Table) -> dict[str, Post]:
    for header in table.unknown:
        if close := get_close_matches(plain_name(header), _COLUMNS, 1, 0.8):
            message = _('the column "{header}" looks like {name}: rename it to {name} or remove it')
            raise table_error(path, table.head.number, message.format(header=header, name=_COLUMNS[close[0]]))
    crosswalk = parse_crosswalk(path, table)
    posts: dict[str, Post] = {}
    for line, (code, rule) in zip(table.lines, crosswalk.codes.items(), strict=True):
        official = str(rule.wire(Side.GOSUSLUGI)[0])
        post = Post(
            official,
            crosswalk.titles[code] or official,
            min_age=_age(path, table, line, "min_age"),
            max_age=_age(path, table, line, "max_age"),
            sex=_sex(path, table, line),
        )
        if post.max_age is not None and (post.min_age or 0) > post.max_age:
            raise table_error(path, line.number, _("min_age is greater than max_age"))
        posts |= dict.fromkeys(map(str, rule.wire(Side.EMIAS)), post)
    return posts


def _age(path: Path, table: Table, line: SheetRow, column: str) -> int | None:
    cell = table.cell(line, column).strip()
    if cell and not re.fullmatch(r"\d{1,3}", plain_number(cell)):
        message = _('column {column}: expected whole years or an empty cell, not "{value}"')
        raise table_error(path, line.number, message.format(column=column, value=cell))
    return int(plain_number(cell)) if cell else None


def _sex(path: Path, table: Table, line: SheetRow) -> str | None:
    cell = table.cell(line, "sex").strip()
    if cell and plain_name(cell) not in _SEXES:
        message = _('column sex: expected male, female or an empty cell, not "{value}"')
        raise table_error(path, line.number, message.format(value=cell))
    return _SEXES.get(plain_name(cell))
