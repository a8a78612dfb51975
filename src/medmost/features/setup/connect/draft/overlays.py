"""Guess the mapping overlay of a kind from the members of its records."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from medmost.domain.appointments.specialties import POST
from medmost.domain.record import Side
from medmost.features.rollout.mappings.members import Members, likely_members, plain_name, rows_in
from medmost.features.rollout.mappings.propose_overlay import location_patch
from medmost.features.setup.connect.draft.api_description import sampled_members
from medmost.features.setup.connect.draft.marked_yaml import Block, Guess
from medmost.features.setup.connect.draft.vocabulary import (
    CODES,
    KINDS,
    RANGE,
    RESTRICTED,
    bookkeeping,
    named,
)
from medmost.mapping import ranges
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.classify import SchemaChange, formats_for, reads
from medmost.mapping.formats import LENSES, Lens
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

SIDE = Side.EMIAS
MAX_LISTED_MEMBERS = 40
PARENT = "|".join([*KINDS["result"].split(), "parent"])
"""The names of the member that links a row to its record."""


def draft_overlay(
    rule: KindRule,
    members: Members,
    matches: dict[str, str],
    *,
    ignored: Sequence[str],
    copies: Mapping[str, str],
    is_complete: bool = False,
) -> dict[str, Any]:
    """Return the keys of an overlay.

    `ignored` lists members that only the system file reads. `copies` has a second path to which a field is
    written. `is_complete` means that a specification lists all members.
    """
    overlay: dict[str, Any] = {"extends": rule.kind, "sample": None}
    # Without its own declaration, an overlay would skip unknown clinical members silently.
    parts: dict[str, Any] = {}
    unmapped_in_rows: list[str] = []
    declared = (rule.clinical_parts or {}).get(SIDE, {})
    for field in rule.fields:
        if (
            field.emias is not None
            and field.emias.at in declared
            and matches.get(field.name) != field.emias.at
        ):
            parts[field.emias.at] = None
            if path := matches.get(field.name):
                inner = sampled_members(rows_in(members.get(path, ())))
                keys = [
                    name for name in inner if named(f"id (uu|gu)id ({PARENT})(id)?", [name.partition(".")[0]])
                ]
                own = dict.fromkeys(name.partition(".")[0] for name in (*keys, *bookkeeping(inner)))
                parts[path] = {"ignore": [*own]} if own else {}
                read = {*own, *_row_matches(field, inner).values()}
                unmapped_in_rows += [f"{path}[].{name}" for name in inner if name not in read]
    if "." in declared:
        parts["."] = {"ignore": [*dict.fromkeys(path.partition(".")[0] for path in ignored)]}
    known = [*matches.values(), *ignored]
    unmapped = [path for path in members if path not in known] + unmapped_in_rows
    clinical_parts = {SIDE.value: parts}
    overlay["clinical_parts"] = (
        Guess(clinical_parts, _unmapped_note(unmapped, known, is_checked="." in declared))
        if unmapped
        else clinical_parts
    )
    needed = [*rule.key, *rule.key_fallback]
    needed += [field.name for field in rule.fields if field.required_unless]
    overlay["fields"] = Block(_fields(rule.fields, members, matches, needed, is_complete=is_complete))
    for line in overlay["fields"]:
        entry = line.value if isinstance(line, Guess) else line
        if path := copies.get(entry["name"]):
            entry[SIDE.value]["copies"] = [{"at": path, "reason": _("it selects the slot").as_dict()}]
    if rule.kind == "schedule" and POST in matches:
        title = _("Doctor's position").as_dict()
        place = {"at": matches[POST], "as": "code"}
        entry = {"name": POST, "title": title, "fhir": "PractitionerRole.code", "data": "none"}
        overlay["fields"].append(
            Guess(entry | {SIDE.value: place}, _("must be a title, or a code from dictionary 11.1002"))
        )
    return overlay


def _unmapped_note(unmapped: Sequence[str], known: Sequence[str], *, is_checked: bool) -> Message:
    """Describe the effect of unmapped members. The check covers only the top level of a record."""
    sections = {path.partition(".")[0] for path in known}
    holding = [path for path in unmapped if is_checked and path.partition(".")[0] not in sections]
    skipped = [path for path in unmapped if path not in holding]
    groups = (
        (_("these members hold a record until they are mapped or ignored: {names}"), holding),
        (_("these members are not transferred: {names}"), skipped),
    )
    notes = [note.format(names=", ".join(paths[:MAX_LISTED_MEMBERS])) for note, paths in groups if paths]
    return join(verbatim("; "), notes)


def _fields(
    fields: Sequence[RowField],
    members: Members,
    matches: dict[str, str],
    needed: Sequence[str],
    *,
    is_complete: bool,
) -> Iterator[Any]:
    for field in fields:
        if field.emias is None:
            continue
        entry: dict[str, Any] = {"name": field.name}
        path = matches.get(field.name)
        if path is None and field.emias.form == "not ended":
            yield Guess(
                entry | {SIDE.value: {"at": field.emias.at}},
                _("not found, so every record counts as active; set its path if the API has it"),
            )
        elif path is None and field.name == "policy_type":
            yield Guess(entry | {SIDE.value: None}, _("not found, so documents derive it from the number"))
        elif path is None and (field.required or field.name in needed):
            yield Guess(
                entry | {SIDE.value: {"at": field.emias.at}}, _("not found, but important: set its path")
            )
        elif path is None and field.name == "category":  # it selects the type of the document
            yield Guess(entry | {SIDE.value: None}, _("not found, but important: set its path"))
        elif path is None and isinstance(field, FieldRule) and field.withhold:
            yield Guess(
                entry | {SIDE.value: None},
                _("not found, so nothing is withheld; set its path if the API has it"),
            )
        elif path is None:  # the mark of `clinical_parts` lists the members that could be this field
            yield entry | {SIDE.value: None}
        elif isinstance(field, FieldRule) and field.rows:
            inner = sampled_members(rows_in(members[path]))
            row_key = () if is_complete else field.row_key
            row_matches = _row_matches(field, inner)
            rows = list(_fields(field.rows, inner, row_matches, row_key, is_complete=is_complete))
            yield entry | {
                SIDE.value: Guess({"at": path}, _("matched by name or format")),
                "rows": Block(rows),
            }
        elif field.name in ranges.FORMATS and matches.get("low") == matches.get("high"):
            place = {"at": path, "as": ranges.FORMATS[field.name]}
            yield Guess(entry | {SIDE.value: place}, _("matched by name or format"))
        else:
            yield _matched(field, path, members.get(path, []))


def _row_matches(field: FieldRule, members: Members) -> dict[str, str]:
    """Return the path of each field of a row. Both bounds of a reference range can be in one text."""
    matches = likely_members(field.rows, SIDE, members)
    if ranges.FORMATS.keys() <= {row.name for row in field.rows} - matches.keys():
        texts = [
            path
            for path, values in members.items()
            if path not in matches.values() and (not values or any(map(ranges.bounds_of, values)))
        ]
        if path := named(RANGE, texts):
            matches |= dict.fromkeys(ranges.FORMATS, path)
    return matches


def _matched(field: RowField, path: str, values: list[Any]) -> Any:
    lens = lens_of(field, SIDE)
    assert lens is not None
    assert field.emias is not None
    unread = [value for value in values if not reads(lens, value)]
    formats = formats_for(field, SIDE, unread[0]) if 2 * len(unread) > len(values) else ()
    is_writable = values and not (unread or field.codes) and lens.canon in ("time", "snils", "text")
    if is_writable and lens.read(values[0]) is not None:
        formats = _writing_formats(field, lens, values[0])
    change = SchemaChange(what="format", risk="breaking", field=field.name, at=path, formats=formats)
    location: dict[str, Any] = (
        {"at": path} | ({"or": []} if field.emias.also else {}) | (location_patch(field, SIDE, change) or {})
    )
    entry: dict[str, Any] = {"name": field.name, SIDE.value: location}
    codes = {code: {SIDE.value: forms} for code, forms in drafted_codes(field, path, values).items()}
    entry |= {"codes": codes} if codes else {}
    entry |= {"examples": []} if formats or codes else {}
    is_certain = plain_name(path) == plain_name(field.name) or path.startswith("medmost.")
    if path.startswith("medmost.") and field.name in ("status", "category"):
        return entry  # the system file defines these codes
    if is_certain and not field.codes and (formats or not unread):
        return entry
    note = _(t"verify the system's value for each code: {', '.join(field.codes)}")
    return Guess(entry, note if field.codes else _("matched by name or format"))


def _writing_formats(field: RowField, lens: Lens, value: Any) -> tuple[str, ...]:
    """Return the formats that write a value as the system does, unless the field's own format does."""
    if lens.write(lens.read(value)) == value:
        return ()
    candidates = formats_for(field, SIDE, value)
    return tuple(name for name in candidates if LENSES[name].write(LENSES[name].read(value)) == value)


def drafted_codes(field: RowField, path: str, values: list[Any]) -> dict[str, Any]:
    """Return the system's values for the codes that it does not spell as the built-in mapping does.

    Only a well-known word for a code is copied from the input, so no personal value can be.
    """
    if field.withhold and named(RESTRICTED, [path]) and any(isinstance(value, bool) for value in values):
        return {"normal": False, "restricted": True}
    lens = lens_of(field, SIDE)
    assert lens is not None
    words = sorted({value for value in values if isinstance(value, str) and not reads(lens, value)})
    found: dict[str, list[str]] = {}
    for code, forms in field.codes.items():
        known = [plain_name(str(word)) for word in (code, *forms.wire(SIDE))]
        patterns = " ".join([*filter(None, known), CODES.get(code, "")])
        while word := named(patterns, words):
            found.setdefault(code, []).append(word)
            words.remove(word)
    if field.name == "status" and found and all(spellings[0].islower() for spellings in found.values()):
        # A sample seldom has every status, and a cancellation must be written in the system's style.
        absent = {code: [code] for code in field.codes if code not in found}
        found |= absent | ({"cancelled": ["cancelled", "canceled"]} if "cancelled" in absent else {})
    return {
        code: {"writes": first, "reads": rest} if rest else first for code, (first, *rest) in found.items()
    }
