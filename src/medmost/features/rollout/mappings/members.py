"""The members of a system's records, and the mapping fields that they probably correspond to."""

import re
from collections.abc import Iterable, Mapping, Sequence
from difflib import SequenceMatcher
from typing import Any, Final

from medmost.domain.record import Side
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.classify import formats_for, reads, source_paths
from medmost.mapping.language import DataClass, FieldRule, RowField

Members = dict[str, list[Any]]
"""The non-empty values at each path of a sample. A list is one value."""
ANY_KEY: Final = "*"
MAX_COMPARED_VALUES = 10
MAX_COMPARED_MEMBERS = 500
MIN_SIMILARITY: Final = 0.85
_DISTINCTIVE: Final = frozenset({"snils", "phone", "email", "oid", "inn", "ogrn"})
"""Formats whose values identify a field whatever its name is."""
_NAME: Final = re.compile(r"[@$]?(?!.*\d{3})[^\W\d][\w .:-]{0,63}")
_SYNONYMS: Final = {
    "policy_number": "enp oms policy polis policyno omspolicy insurancenumber",
    "last_name": "surname family familyname lname",
    "first_name": "given givenname forename fname",
    "patronymic": "middle middlename mname",
    "birth_date": "dob born birthday bdate",
    "sex": "gender",
    "phone": "mobile mobilephone cellphone phonecell phonenumber telephone tel",
    "email": "mail emailaddress",
    "organization_oid": "clinicoid mooid orgoid",
    "starts_at": "startat begin begintime startdatetime scheduledtime",
    "ends_at": "endat finish enddatetime",
    "room": "cabinet examroom",
    "comment": "note notes",
    "cancel_reason": "cancellationreason",
    "status": "state",
    "full_name": "name",
    "title": "name testname studyname servicename panel panelname study",
    "taken_at": "collectedat sampledat",
    "issued_at": "readyat completedat reportedat releasedat signedat resultdate",
    "infection": "disease",
    "vaccine": "vaccinename",
    "dose": "dosenumber",
    "series": "lot lotnumber batch",
    "low": "reflow refmin",
    "high": "refhigh refmax",
    "specimen": "material biomaterial",
    "doctor_name": "doctorfullname",
    "doctor_post": "doctorposition doctorpositioncode doctorpostcode",
    "speciality_name": "specialty specialtyname",
    "access_label": "confidential isconfidential restricted isrestricted sensitive issensitive",
    "active": "isactive",
    "observations": "analytes indicators measurements values tests",
    "unit": "units",
}


def plain_name(name: str) -> str:
    """Return a name without case and separators, so that `birth_date` equals `birthDate`."""
    return re.sub(r"[\W_]", "", name).casefold()


def named_items(doc: Mapping[str, Any]) -> list[tuple[str, Any]]:
    """Return an object's items, with `ANY_KEY` for each key that may be data, such as a number or a name."""
    is_index = all(isinstance(value, dict) for value in doc.values())
    return [
        (
            key if _NAME.fullmatch(key) and not (is_index and (" " in key or not key.isascii())) else ANY_KEY,
            value,
        )
        for key, value in doc.items()
    ]


def members_of(docs: Iterable[Any]) -> Members:
    members: Members = {}

    def visit(doc: Mapping[str, Any], above: str) -> None:
        for key, value in named_items(doc):
            if isinstance(value, dict) and value:
                visit(value, f"{above}{key}.")
            else:
                members.setdefault(above + key, []).extend([] if value in (None, "", [], {}) else [value])

    for doc in docs:
        if isinstance(doc, dict):
            visit(doc, "")
    return members


def rows_in(values: Iterable[Any]) -> list[dict[str, Any]]:
    """Return the objects in those values that are lists."""
    return [row for value in values if isinstance(value, list) for row in value if isinstance(row, dict)]


def likely_members(fields: Sequence[RowField], side: Side, members: Members) -> dict[str, str]:
    """Return the most likely path by field name. Each path is used once, and some fields may have none."""
    candidates = [path for path in members if ANY_KEY not in path][:MAX_COMPARED_MEMBERS]
    if "city" in members:  # `state` is then part of an address
        candidates = [path for path in candidates if path != "state"]
    scores = [
        (_score(field, side, path, members[path][:MAX_COMPARED_VALUES]), field.name, path)
        for field in fields
        for path in candidates
    ]
    matches: dict[str, str] = {}
    for score, name, path in sorted(scores, key=lambda entry: -entry[0]):
        if score and name not in matches and path not in matches.values():
            matches[name] = path
    return matches


def _score(field: RowField, side: Side, path: str, values: list[Any]) -> float:
    if path in source_paths(field, side):
        return 3.0
    if values and isinstance(values[0], list) != bool(isinstance(field, FieldRule) and field.rows):
        return 0.0
    known = (field.name, field.title.en, field.title.ru, *source_paths(field, side))
    names = {*map(plain_name, known), *_SYNONYMS.get(field.name, "").split()}
    full = plain_name(path)
    lens = lens_of(field, side)
    if full in names:
        return 2.0
    if lens is None:  # a list of rows
        return 0.5 if rows_in(values) else 0.0
    valid = [bool(reads(lens, value) or formats_for(field, side, value)) for value in values]
    if values and not field.codes and not any(valid):
        return 0.0
    is_reference = bool(re.search(r"(Id|_id|ID)$", path))
    if is_reference and lens.canon in ("text", "name") and field.data is DataClass.IDENTITY:
        return 0.0  # the ID of a person is not their name
    section, __, last = path.rpartition(".")
    if {plain_name(last), plain_name(last + section), plain_name(path.partition(".")[2])} & names:
        return 1.0 + 1 / (2 + path.count("."))
    similarity = max(SequenceMatcher(None, plain_name(name), full).ratio() for name in known)
    has_word_codes = field.codes and not any(str(value).isdigit() for value in values)
    has_enp = lens.canon == "policy" and any(re.fullmatch(r"\d{16}", str(value)) for value in values)
    is_distinctive = lens.canon in _DISTINCTIVE or has_word_codes or has_enp
    is_evident = is_distinctive and valid and all(valid) and not is_reference
    return similarity if similarity >= MIN_SIMILARITY else 0.1 + similarity / 2 if is_evident else 0.0
