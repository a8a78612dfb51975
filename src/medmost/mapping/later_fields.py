"""Built-in fields that were added after the first release, and that an overlay may predate.

A customer's overlay must keep working when a release adds a built-in field, so that field gives way:

- If the overlay defines a field with the same name, it replaces the built-in one (`replaced_fields`).
- If the overlay uses the same path for something else, the built-in field loses it (`without_clashes`).

The functions work on files that have not been validated yet, so any value can have the wrong type.
"""

from collections.abc import Iterator
from typing import Any, Final

from medmost.domain.record import BOTH
from medmost.domain.values import paths
from medmost.domain.values.path_writer import Keys, keys_of, overlaps

LATER_FIELDS: Final = {
    "visit": frozenset({"visit_form", "patient_instructions", "access_label"}),
    "request": frozenset({"order_owner", "applicant_account", "applicant_relation"}),
}
"""The optional fields by kind. Add every new built-in field here."""
_DOCTOR = ("doctor_snils", "doctor_last_name", "doctor_first_name", "doctor_patronymic", "doctor_post")
DOCUMENT_FIELDS: Final = {
    "result": frozenset({*_DOCTOR, "study_code", "specimen", "device", "cancel_reason"}),
    "vaccination": frozenset({*_DOCTOR, "vaccine_code", "group_code", "case_number", "card_number"}),
}
"""The fields that 0.2.0 added. They give up their paths, but are always merged by name."""
_OWN_FORMAT: Final = ("codes", "crosswalk", "rows")


def is_later_field(kind: str, name: str) -> bool:
    """Return whether a field is one that an earlier release did not have, and that most records lack."""
    return name in LATER_FIELDS.get(kind, ())


def replaced_fields(base: dict[str, Any], over: dict[str, Any]) -> set[str]:
    """Return the names of the later fields for which the overlay has a definition of its own."""
    later = LATER_FIELDS.get(str(base.get("kind")), ())
    built_in = {field["name"]: field for field in _fields(base) if field["name"] in later}
    return {
        field["name"]
        for field in _fields(over)
        if field["name"] in built_in and _is_definition(field, built_in[field["name"]])
    }


def _is_definition(field: dict[str, Any], built_in: dict[str, Any]) -> bool:
    """Return whether an overlay's entry is a complete field, as opposed to a change of the built-in one."""
    places = {side: field[side] for side in BOTH if isinstance(field.get(side), dict)}
    # A field of its own needs a title, and a path and a format in each system that it names.
    if "title" not in field or not places or any("at" not in place for place in places.values()):
        return False
    if any(keyword in field for keyword in _OWN_FORMAT):  # these take the place of `as`
        return True
    if any("as" not in place for place in places.values()):
        return False
    # An entry for one system with the built-in format only moves the built-in field there.
    inherited = {side: place for side in BOTH if isinstance(place := built_in.get(side), dict)}
    has_other_format = any(place["as"] != inherited.get(side, {}).get("as") for side, place in places.items())
    return len(places) == len(BOTH) or has_other_format


def without_clashes(merged: dict[str, Any], replaced: set[str]) -> dict[str, Any]:
    """Return a merged file in which no later field uses the path of another field or of a constant."""
    kind = str(merged.get("kind"))
    later = {*LATER_FIELDS.get(kind, ()), *DOCUMENT_FIELDS.get(kind, ())} - replaced
    if not later or not isinstance(merged.get("fields"), list):
        return merged
    others = [field for field in _fields(merged) if field["name"] not in later]
    taken = {side: [keys for field in others for keys in _paths(field.get(side))] for side in BOTH}
    constants = merged.get("constants")
    constant_paths = {
        side: [keys for item in _objects(constants) if item.get("side") == side for keys in _paths(item)]
        for side in BOTH
    }
    fields = []
    for field in merged["fields"]:
        if not isinstance(field, dict) or str(field.get("name")) not in later:
            fields.append(field)
            continue
        # A field that only one system has is never written, so it can share the path of a constant.
        is_written = all(side in field for side in BOTH)
        used = {side: taken[side] + constant_paths[side] if is_written else taken[side] for side in BOTH}
        lost_sides = {side for side in BOTH if _clashes(field.get(side), used[side])}
        has_other_side = any(side in field and side not in lost_sides for side in BOTH)
        if not lost_sides or has_other_side:
            fields.append({keyword: value for keyword, value in field.items() if keyword not in lost_sides})
    return merged | {"fields": fields}


def _clashes(place: Any, used: list[Keys]) -> bool:
    return any(overlaps(keys, other) for keys in _paths(place) for other in used)


def _objects(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def _fields(file: dict[str, Any]) -> list[dict[str, Any]]:
    return [field for field in _objects(file.get("fields")) if isinstance(field.get("name"), str)]


def _paths(place: Any) -> Iterator[Keys]:
    """Yield the valid primary, alternative and copy paths of a location."""
    if not isinstance(place, dict):
        return
    alternatives = place["or"] if isinstance(place.get("or"), list) else []
    for text in (place.get("at"), *alternatives, *(copy.get("at") for copy in _objects(place.get("copies")))):
        if isinstance(text, str) and (steps := paths.parse(text)):
            yield keys_of(steps)
