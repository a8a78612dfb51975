"""Assemble and write the files of a draft."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from medmost.domain.appointments.specialties import POST
from medmost.domain.errors import Fatal
from medmost.domain.record import POLICY, Side
from medmost.features.rollout.mappings.members import Members, likely_members, rows_in
from medmost.features.setup.connect.draft import vocabulary
from medmost.features.setup.connect.draft.api_description import Api, draft_error, read_api
from medmost.features.setup.connect.draft.marked_yaml import UNKNOWN, Guess, marked_yaml
from medmost.features.setup.connect.draft.overlays import draft_overlay, drafted_codes
from medmost.features.setup.connect.draft.relations import (
    Drafted,
    doctor_matches,
    draft_depends,
    draft_ids,
    reference_in,
    separate_doctors,
    slot_copies,
    status_signs,
)
from medmost.features.setup.connect.draft.shared_settings import extract_shared
from medmost.features.setup.connect.draft.system_keys import Resource, find_resource, shared_keys
from medmost.files.access import make_directory, write_new
from medmost.mapping import load_mappings
from medmost.mapping.language import KindRule
from medmost.systems.adapter.definition.load import shipped_names
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

HEADER = _(
    "A draft by `medmost system draft`. Replace each TODO, and test it with `medmost system try emias`.\n"
    "Verify each line that has a GUESS comment, then delete the comment. Until then, medmost writes nothing."
)
MAX_LISTED_PATHS = 30


class Draft(NamedTuple):
    files: list[Path]
    missing_kinds: list[str]
    skipped_references: int
    unused_paths: list[str]


def write_draft(inputs: Sequence[Path], folder: Path, name: str, lang: str) -> Draft:
    """Write `systems/NAME.yaml` and its overlays into a configuration directory. No file is overwritten."""
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9_-]{0,63}", name) or name in set(shipped_names()) - {"emias"}:
        message = _(
            'invalid name "{name}": use Latin letters, digits and hyphens, and no name of another system'
        )
        raise Fatal("MM-SYSTEM-DRAFT", message.format(name=name))
    api = read_api(inputs)
    drafted, kinds, overlays = _draft_kinds(api)
    collections = {kind: resource.name for kind, (resource, __) in drafted.items()}
    if not kinds:
        reason = _("no list of a known data type was found, such as /patients or /appointments")
        advice = missing_list_advice(list(vocabulary.KINDS), api.unused_paths)
        raise draft_error(inputs[0], join(verbatim("\n"), [reason, advice]))
    system = {
        "system": name,
        "title": _("EMIAS").as_dict() if name == "emias" else {"ru": name, "en": name},
        **shared_keys(api),
        "collections": Guess(collections, _("only these data types are synchronized")),
        **extract_shared(kinds, [kind for kind, (resource, __) in drafted.items() if resource.per_patient]),
        "kinds": {kind: keys for kind, keys in kinds.items() if keys} or {next(iter(kinds)): {}},
    }
    files = {folder / "systems" / f"{name}.yaml": system}
    files |= {folder / "systems" / name / "kinds" / f"{kind}.yaml": keys for kind, keys in overlays.items()}
    if existing := next((path for path in files if path.exists() or path.is_symlink()), None):
        raise draft_error(existing, _("it already exists: move it away, or choose another --name"))
    for path, keys in files.items():
        make_directory(path.parent)
        write_new(path, marked_yaml(HEADER, keys, lang).encode(), 0o644)
    return Draft(
        list(files),
        [kind for kind in vocabulary.KINDS if kind not in kinds],
        len(api.skipped_references),
        api.unused_paths,
    )


def missing_list_advice(kinds: Sequence[str], unused_paths: Sequence[str]) -> Message:
    """Explain how to draft the data types whose lists have names that are not recognized."""
    advice = _("To select a list's data type, pass its saved response under one of these names: {files}")
    lines = [advice.format(files=", ".join(vocabulary.SAVED_LISTS[kind] for kind in kinds))]
    if unused_paths:
        paths = ", ".join(unused_paths[:MAX_LISTED_PATHS]) + ("…" if unused_paths[MAX_LISTED_PATHS:] else "")
        lines.insert(0, _(t"These paths match no data type: {paths}"))
    return join(verbatim("\n"), lines)


def _draft_kinds(api: Api) -> tuple[dict[str, Drafted], dict[str, Any], dict[str, Any]]:
    """Return the matches, the section of the system file and the overlay of each kind found."""
    drafted: dict[str, Drafted] = {}
    kinds, overlays = {}, {}
    doctors = separate_doctors(api)
    for kind, mapping in load_mappings().items():  # a kind follows those that it refers to
        rule = mapping.rule
        resource = find_resource(api, kind, personal=rule.personal)
        if resource is None:
            continue
        ids, provided = draft_ids(kind, resource, drafted, doctors)
        patient_id = vocabulary.named(vocabulary.PATIENT_ID, resource.members) if rule.patient else None
        references = [patient_id, *(entry["id"] for entry in ids.values() if "through" not in entry)]
        references += [reference_in(resource, "department"), *vocabulary.resource_types(resource.members)]
        metadata = (resource.id, resource.version, resource.changed, resource.deleted, resource.origin)
        members = {
            path: values for path, values in resource.members.items() if path not in (*metadata, *references)
        }
        matches = _matches(rule, resource, members, provided)
        if rule.patient and rule.patient not in matches and "policy" in drafted:
            policies, policy_matches = drafted["policy"]
            if patient_id:
                number_path = policy_matches.get("policy_number", UNKNOWN)
                ids = {"patient": {"id": patient_id, "of": policies.name, "shows": number_path}} | ids
            else:
                resource.nested = resource.per_patient  # only the list shows whose record it is
            if patient_id or resource.nested:
                matches[rule.patient] = "medmost.patient"
        signs = {} if "status" in matches else status_signs(kind, resource)
        if signs:
            matches["status"] = "medmost.status"
        constants = _constants(kind, resource, matches, drafted.get("organization"))
        matches |= {name: f"medmost.{name}" for name in constants}
        drafted[kind] = Drafted(resource, matches)
        lists = [path for path in matches.values() if rows_in(members.get(path, ()))]
        nested = [path.partition(".")[0] for path in matches.values() if path in members and "." in path]
        keys = kinds[kind] = resource.keys(
            writable=rule.source is not Side.EMIAS, embedded=[*dict.fromkeys(lists + nested)]
        )
        note = _("the member with the ID, and the values that identify the record that it refers to")
        keys |= {"ids": {name: Guess(entry, note) for name, entry in ids.items()}} if ids else {}
        if signs:
            keys["signs"] = Guess({"status": signs}, _("matched by name or format"))
            members["medmost.status"] = list(signs)
        keys |= {"constants": Guess(constants, _("every record has these values"))} if constants else {}
        if "change" in keys and resource.only_cancels:
            keys["change"].value["when"] = _cancellation(rule, members, matches.get("status", UNKNOWN))
        if depends := draft_depends(api, resource, lists, ids):
            keys["depends"] = Guess(depends, _("the collections whose changes also change this record"))
        can_search = "create" in keys and "find" not in keys and patient_id and "patient" in ids
        if can_search and (search := resource.search_by_patient(kind, patient_id or "")):
            keys["find"] = Guess(search, _("the search that prevents duplicates"))
        overlays[kind] = draft_overlay(
            rule,
            _with_matched(
                members, resource.members | _referenced_values(ids, [*drafted.values(), doctors]), matches
            ),
            matches,
            ignored=_ignored(
                resource, members, [*references, *(path for sign in signs.values() for path in sign)]
            ),
            copies=slot_copies(ids, matches),
            is_complete=not resource.listing.is_saved,
        )
        if "change" in keys and not ("create" in keys and ("find" in keys or resource.per_patient)):
            note = _("to create records in this system, define `create` and `find.key`, and delete this line")
            overlays[kind]["creates"] = Guess(
                [side.value for side in rule.creates if side is not Side.EMIAS], note
            )
    return drafted, kinds, overlays


def _ignored(resource: Resource, members: Members, read: Sequence[str | None]) -> list[str]:
    """Return the members that need no field. `read` has those that the system file reads."""
    return [
        *dict.fromkeys([*filter(None, read), *vocabulary.bookkeeping(members), *resource.embedded_references])
    ]


def _with_matched(members: Members, others: Members, matches: dict[str, str]) -> Members:
    return members | {path: others[path] for path in matches.values() if path in others}


def _referenced_values(ids: dict[str, Any], drafted: Sequence[Drafted | None]) -> Members:
    """Return the samples of the values that `ids` provides, which reveal their formats."""
    members = {each.resource.name: each.resource.members for each in drafted if each}
    return {
        f"medmost.{name}.{member}": members[entry["of"]].get(path, [])
        for name, entry in ids.items()
        if isinstance(entry["shows"], dict)
        for member, path in entry["shows"].items()
    }


def _cancellation(rule: KindRule, members: Members, path: str) -> dict[str, Any]:
    """Return the condition for a visit that medmost cancels or withdraws."""
    status = next(field for field in rule.fields if field.name == "status")
    codes = drafted_codes(status, path, members.get(path, []))
    forms = [codes.get(code, status.codes[code].wire(Side.EMIAS)[0]) for code in ("cancelled", "rejected")]
    return {path: [form["writes"] if isinstance(form, dict) else form for form in forms]}


def _constants(
    kind: str, resource: Resource, matches: dict[str, str], clinics: Drafted | None
) -> dict[str, str]:
    """Return the values that the records lack, and that their list's name or the only clinic implies."""
    constants = {}
    if kind == "result" and vocabulary.named(vocabulary.LABORATORY, [resource.name]):
        constants["category"] = "LAB"
    if kind == POLICY:
        constants["status"] = "ACTIVE"
    if kind in ("schedule", "visit", "result") and clinics and len(clinics.resource.rows) == 1:
        oids = clinics.resource.members.get(clinics.matches.get("oid", ""), [])
        is_known = clinics.resource.listing.is_saved and oids and re.fullmatch(r"[\d.]+", str(oids[0]))
        if is_known or kind != "result":  # only a result is valid without a clinic
            constants["organization_oid"] = str(oids[0]) if is_known else UNKNOWN
    return {name: value for name, value in constants.items() if name not in matches}


def _matches(
    rule: KindRule, resource: Resource, members: Members, provided: dict[str, str]
) -> dict[str, str]:
    """Return the path of each field that was found. `provided` has the paths of referenced values."""
    fields = [field for field in rule.fields if field.emias]
    matches = likely_members(fields, Side.EMIAS, members)
    # An unmatched field may retain its built-in path, whose section no other field can read.
    sections = {
        field.emias.at.rpartition(".")[0] for field in fields if field.emias and field.name not in matches
    }
    matches = {name: path for name, path in matches.items() if path not in sections}
    if rule.source is Side.EMIAS and rule.key[0].endswith("_id") and len(rule.key) == 1:
        matches.setdefault(rule.key[0], resource.id)
    parent = matches.get("parent_oid", "")
    if vocabulary.named("parent(id|uu?id|guid)?", [parent]) and "." not in str(members[parent]):
        del matches["parent_oid"]  # the system's own ID
    if "last_name" in matches and "name" in members and "name" not in matches.values():
        matches.setdefault("first_name", "name")
    others = provided | (doctor_matches(resource) if rule.kind == "schedule" else {})
    for field in fields:
        if field.name in others and others[field.name] not in matches.values():
            matches.setdefault(field.name, others[field.name])
    if rule.kind == "schedule" and POST in others:
        matches = {name: path for name, path in matches.items() if path != others[POST]} | {
            POST: others[POST]
        }
    if rule.kind == "schedule" and matches.keys() & {POST, "speciality_name"}:
        matches.pop("speciality_code", None)  # the built-in positions would take it for a code of EMIAS
    return matches
