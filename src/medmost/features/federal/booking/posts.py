"""The official position of each specialty, and the patients that it serves."""

import re
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from medmost.domain.appointments.specialties import ROLE, Specialty
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values.parse import plain_number
from medmost.files.spreadsheets import SheetRow, Table, plain_name, read_table
from medmost.mapping.crosswalk import load_crosswalks, parse_crosswalk, read_rows, table_error
from medmost.systems.fhir.terminology import NSI, POSTS, SPECIALTIES
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR
from medmost.translation import Message
from medmost.translation import gettext as _

DISTRICT_POSTS: Final = frozenset({"49", "59", "110"})
"""The general practitioner, district pediatrician and district internist, who serve attached patients."""
OTHERS: Final = "*"
"""The code of the row that offers all other doctors by their official position."""
_BASIC_EDUCATION: Final = frozenset({"0", "1", "204"})
"""The entries of dictionary 11.1066 that any position can have, such as general medicine."""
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


class Posts:
    """The `post` crosswalk, and the rule that finds the position of a schedule.

    Attributes:
        listed: The table's positions by the label of a specialty.
        is_own: Whether the table is the installation's.
        offers_official: Whether the table has the row `*`, which admits the specialties that it omits.
        columns: The name of each of the table's columns, or "" if it is ignored.
    """

    def __init__(
        self, listed: dict[str, Post], columns: list[str], *, is_own: bool, offers_official: bool
    ) -> None:
        self.listed = listed
        self.columns = columns
        self.is_own = is_own
        self.offers_official = offers_official
        self._by_id = {post.id: post for post in listed.values()}
        self._found: dict[str, Post | None] = {}

    def get(self, key: str) -> Post | None:
        """Return the position for a `specialty_key`, or None if citizens cannot book it."""
        if key not in self._found:
            self._found[key] = self._find(Specialty.parse(key))
        return self._found[key]

    def _find(self, specialty: Specialty) -> Post | None:
        listed = self.listed.get(specialty.label)
        if listed is not None and self._applies(specialty, listed):
            return listed
        return self.official(specialty) if listed is not None or self.offers_official else None

    def _applies(self, specialty: Specialty, listed: Post) -> bool:
        """Return whether a row is about the specialty's code system.

        The built-in rows have EMIAS' codes. They say nothing about the ministry's codes, even in a copy.
        """
        if not (specialty.system and self.is_own):
            return not specialty.system
        built_in = _built_in().listed.get(specialty.label)
        return not (specialty.system.startswith(NSI) and built_in is not None and built_in.id == listed.id)

    def official(self, specialty: Specialty) -> Post | None:
        """Return the position by the official codes or, without any code, by its exact official title.

        The table's row for it overrides its name and limits.
        A doctor can hold several positions, so the schedule's specialty takes precedence.
        """
        posts, by_specialty = _official_posts()
        held = specialty.codes_in(POSTS) or specialty.codes_in(ROLE)
        stated = [] if specialty.codes_in(POSTS) else specialty.codes_in(SPECIALTIES)
        if stated and stated[0] not in _BASIC_EDUCATION:
            fitting = by_specialty.get(stated[0], [])
            held = ([code for code in fitting if code in held] or fitting)[:1]
        post = posts.get(held[0]) if len(held) == 1 else None
        if not specialty.has_codes:
            post = _post_by_titles(specialty.label, "".join(held))
        return post and self._by_id.get(post.id, post)

    def id_of(self, key: str) -> str:
        post = self.get(key)
        return post.id if post else ""


def is_general_polyclinic(organization_type: str) -> bool:
    """Return whether a type names a polyclinic without a specialty, such as dentistry."""
    words = set(re.findall(r"\w+", organization_type.casefold()))
    return words - {"городская", "районная", "детская", "взрослая"} == {"поликлиника"}


def load_posts(kinds: Path | None = None) -> Posts:
    """Return the positions. An installation's `post` crosswalk replaces the built-in one.

    Raises:
        Fatal MM-MAP-CROSSWALK: The table is invalid.
    """
    return read_posts(kinds)[0]


@cache
def _built_in() -> Posts:
    return load_posts()


@cache
def _official_posts() -> tuple[dict[str, Post], dict[str, list[str]]]:
    """Return the positions that citizens book by themselves, and their codes by official specialty."""
    path = BUILTIN_TEMPLATES_DIR / "official-posts.csv"
    table = read_table(path, str, ("code",), remark="#")
    posts = {}
    by_specialty: dict[str, list[str]] = {}
    for line in table.lines:
        code = table.cell(line, "code")
        posts[code] = _post(path, table, line, code, table.cell(line, "title"))
        for specialty in table.cell(line, "specialties").split("|"):
            by_specialty.setdefault(specialty, []).append(code)
    return posts, by_specialty


@cache
def _posts_by_title() -> dict[str, Post]:
    return {_plain_title(post.name): post for post in _official_posts()[0].values()}


def _post_by_titles(specialty: str, position: str) -> Post | None:
    """Return the doctor's position, unless the schedule names another specialty."""
    named, held = (_posts_by_title().get(_plain_title(title)) for title in (specialty, position))
    if named is None or held is None:
        return named or held
    is_related = any(named.id in codes and held.id in codes for codes in _official_posts()[1].values())
    return held if is_related else named


def _plain_title(title: str) -> str:
    """Return a title without case, punctuation and a leading «врач»."""
    return re.sub(r"\W", "", title.casefold()).removeprefix("врач")


def read_posts(kinds: Path | None) -> tuple[Posts, list[Message]]:
    """Return the same as `load_posts`, and warnings about the ignored columns."""
    custom = load_crosswalks(kinds) if kinds is not None and kinds.is_dir() else {}
    is_own = "post" in custom
    path = custom["post"].file if is_own else BUILTIN_TEMPLATES_DIR / "post.csv"
    warnings = []
    try:
        table = read_rows(path, _COLUMNS | _OTHER_HEADERS)
        posts = _parse_posts(path, table, is_own=is_own)
    except Fatal as error:
        table = read_rows(path, _COLUMNS)
        posts = _parse_posts(path, table, is_own=is_own)
        warnings.append(Message.of(error))
    if table.unknown:
        columns = ", ".join(f"«{header}»" for header in table.unknown)
        message = _("Warning: {file}: these columns are ignored and limit nothing: {columns}")
        warnings.insert(0, message.format(file=path, columns=columns))
    return posts, warnings


def _parse_posts(path: Path, table: Table, *, is_own: bool) -> Posts:
    for header in table.unknown:
        if close := get_close_matches(plain_name(header), _COLUMNS, 1, 0.8):
            message = _('the column "{header}" looks like {name}: rename it to {name} or remove it')
            raise table_error(path, table.head.number, message.format(header=header, name=_COLUMNS[close[0]]))
    lines = [line for line in table.lines if table.cell(line, "emias").strip() != OTHERS]
    crosswalk = parse_crosswalk(path, msgspec.structs.replace(table, lines=lines))
    listed: dict[str, Post] = {}
    for line, (code, rule) in zip(lines, crosswalk.codes.items(), strict=True):
        official = str(rule.wire(Side.GOSUSLUGI)[0])
        post = _post(path, table, line, official, crosswalk.titles[code] or official)
        listed |= dict.fromkeys(map(str, rule.wire(Side.EMIAS)), post)
    names = {index: name for name, index in table.columns.items()}
    columns = [names.get(index, "") for index in range(len(table.head.cells))]
    return Posts(listed, columns, is_own=is_own, offers_official=lines != table.lines)


def _post(path: Path, table: Table, line: SheetRow, code: str, title: str) -> Post:
    post = Post(
        code,
        title,
        min_age=_age(path, table, line, "min_age"),
        max_age=_age(path, table, line, "max_age"),
        sex=_sex(path, table, line),
    )
    if post.max_age is not None and (post.min_age or 0) > post.max_age:
        raise table_error(path, line.number, _("min_age is greater than max_age"))
    return post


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
