"""Assemble and write the files of a draft."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.connect.draft import vocabulary
from medmost.features.connect.draft.api_description import Api, draft_error, read_api
from medmost.features.connect.draft.marked_yaml import UNKNOWN, Guess, marked_yaml
from medmost.features.connect.draft.overlays import draft_overlay
from medmost.features.connect.draft.system_keys import find_resource, shared_keys
from medmost.features.mappings.members import likely_members
from medmost.files.access import make_directory, write_new
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.load import shipped_names
from medmost.translation import gettext as _

HEADER = _(
    "A draft by `medmost system draft`. Replace each TODO, and test it with `medmost system try emias`.\n"
    "Verify each line that has a GUESS comment, then delete the comment. Until then, medmost writes nothing."
)


class Draft(NamedTuple):
    files: list[Path]
    missing_kinds: list[str]
    skipped_references: int


def write_draft(inputs: Sequence[Path], folder: Path, name: str, lang: str) -> Draft:
    """Write `systems/NAME.yaml` and its overlays into a configuration directory. No file is overwritten."""
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9_-]{0,63}", name) or name in set(shipped_names()) - {"emias"}:
        message = _(
            'invalid name "{name}": use Latin letters, digits and hyphens, and no name of another system'
        )
        raise Fatal("MM-SYSTEM-DRAFT", message.format(name=name))
    api = read_api(inputs)
    collections, kinds, overlays = _draft_kinds(api)
    if not kinds:
        raise draft_error(
            inputs[0], _("no list of a known data type was found, such as /patients or /appointments")
        )
    system = {
        "system": name,
        "title": _("EMIAS").as_dict() if name == "emias" else {"ru": name, "en": name},
        **shared_keys(api),
        "collections": Guess(collections, _("only these data types are synchronized")),
        "kinds": kinds,
    }
    files = {folder / "systems" / f"{name}.yaml": system}
    files |= {folder / "systems" / name / "kinds" / f"{kind}.yaml": keys for kind, keys in overlays.items()}
    if existing := next((path for path in files if path.exists() or path.is_symlink()), None):
        raise draft_error(existing, _("it already exists: move it away, or choose another --name"))
    for path, keys in files.items():
        make_directory(path.parent)
        write_new(path, marked_yaml(HEADER, keys, lang).encode(), 0o644)
    return Draft(
        list(files), [kind for kind in vocabulary.KINDS if kind not in kinds], len(api.skipped_references)
    )


def _draft_kinds(api: Api) -> tuple[dict[str, str], dict[str, Any], dict[str, Any]]:
    """Return the collection name, the section of the system file and the overlay of each kind found."""
    collections: dict[str, str] = {}
    kinds, overlays, number_path = {}, {}, UNKNOWN
    for kind, mapping in load_mappings().items():  # policies precede the kinds that refer to them
        rule = mapping.rule
        resource = find_resource(api, kind, personal=rule.personal)
        if resource is None:
            continue
        metadata = (resource.id, resource.version, resource.changed, resource.deleted, resource.origin)
        patient_id = vocabulary.named(vocabulary.PATIENT_ID, resource.members) if rule.patient else None
        members = {
            path: values for path, values in resource.members.items() if path not in (*metadata, patient_id)
        }
        matches = likely_members([field for field in rule.fields if field.emias], Side.EMIAS, members)
        # An unmatched field may retain its built-in path, whose section no other field can read.
        sections = {
            field.emias.at.rpartition(".")[0]
            for field in rule.fields
            if field.emias and field.name not in matches
        }
        matches = {name: path for name, path in matches.items() if path not in sections}
        if rule.source is Side.EMIAS and rule.key[0].endswith("_id") and len(rule.key) == 1:
            matches.setdefault(rule.key[0], resource.id)
        if kind == "policy":
            number_path = matches.get("policy_number", UNKNOWN)
        ids = {}
        if rule.patient and rule.patient not in matches and "policy" in collections:
            if patient_id:
                reference = {"id": patient_id, "of": collections["policy"], "shows": number_path}
                ids["ids"] = Guess(
                    {"patient": reference}, _("the reference to the patient, and the policy number there")
                )
            else:
                resource.nested = resource.per_patient  # only the list shows whose record it is
            if patient_id or resource.nested:
                matches[rule.patient] = "medmost.patient"
        collections[kind] = resource.name
        keys = kinds[kind] = resource.keys(writable=rule.source is not Side.EMIAS) | ids
        overlays[kind] = draft_overlay(rule, members, matches, ignored=[patient_id] if patient_id else [])
        if "change" in keys and not ("create" in keys and ("find" in keys or resource.per_patient)):
            note = _("to create records in this system, define `create` and `find.key`, and delete this line")
            overlays[kind]["creates"] = Guess(
                [side.value for side in rule.creates if side is not Side.EMIAS], note
            )
    return collections, kinds, overlays
