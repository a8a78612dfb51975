"""Guess how a kind's records refer to slots, doctors and clinics, and which collections they embed."""

import re
from dataclasses import replace
from typing import Any, Final, NamedTuple

from medmost.domain.appointments.specialties import POST
from medmost.domain.record import POLICY
from medmost.features.rollout.mappings.members import plain_name, rows_in
from medmost.features.setup.connect.draft import vocabulary as names
from medmost.features.setup.connect.draft.api_description import Api, sampled_members
from medmost.features.setup.connect.draft.marked_yaml import UNKNOWN
from medmost.features.setup.connect.draft.system_keys import (
    Resource,
    find_resource,
    lists_departments,
    lists_doctors,
    records_in,
)
from medmost.features.setup.connect.draft.vocabulary import named

_REFERENCES: Final = {
    "slot": ("slot", "(time)?slot"),
    "doctor": ("schedule", "doctor practitioner physician schedule"),
    "clinic": ("organization", "clinic organi[sz]ation lpu facility hospital"),
    "department": ("organization", "department branch"),
}
"""The kind that each reference leads to, and the names of its member."""
_DOCTOR_FIELDS: Final = {
    "doctor_snils": "snils",
    "doctor_last_name": "lastname surname family fullname fio doctor(full)?name name",
    "doctor_first_name": "firstname given(name)?",
    "doctor_patronymic": "patronymic middlename",
    "speciality_name": "speciali?ty(name)?",
    POST: "(doctor)?(position|post)(code|nsi|nsicode)? nsi(position|post)(code)?",
}
_STATUS_FLAGS: Final = {
    "slot": (("(is)?(booked|busy|taken)", "busy", "free"), ("(is)?(free|available)", "free", "busy")),
    "policy": (("(is)?active", "active", "closed"),),
}
"""The names of a boolean that stands for a status, and the codes for true and false."""


class Drafted(NamedTuple):
    """A kind that has been drafted, with the path of each matched field."""

    resource: Resource
    matches: dict[str, str]


def reference_in(resource: Resource, name: str) -> str | None:
    """Return the member with the ID of a slot, a doctor, a clinic or a department."""
    words = _REFERENCES[name][1].split()
    patterns = [*(f"{word}(id|uu?id|guid)?" for word in words), *map(names.RELATIONSHIP.format, words)]
    return named(" ".join(patterns), resource.members)


def doctor_matches(resource: Resource) -> dict[str, str]:
    """Return the fields of a schedule that a doctor's record has under shorter names."""
    paths = {field: named(patterns, resource.members) for field, patterns in _DOCTOR_FIELDS.items()}
    return {field: path for field, path in paths.items() if path is not None}


def separate_doctors(api: Api) -> Drafted | None:
    """Return the doctors if the API has them as well as schedules, which then only refer to them."""
    schedules = find_resource(api, "schedule", personal=False)
    if schedules is None or lists_doctors(schedules.listing):
        return None
    endpoints = [endpoint for endpoint in api.endpoints if lists_doctors(endpoint)]
    doctors = find_resource(replace(api, endpoints=endpoints), "schedule", personal=False)
    return None if doctors is None else Drafted(doctors, doctor_matches(doctors))


def status_signs(kind: str, resource: Resource) -> dict[str, Any]:
    """Return the conditions for `signs.status` if the record has a flag instead of a status."""
    for patterns, if_true, if_false in _STATUS_FLAGS.get(kind, ()):
        if path := named(patterns, resource.members):
            return {if_true: {path: True}, if_false: {path: False}}
    return {}


def draft_ids(
    kind: str, resource: Resource, drafted: dict[str, Drafted], doctors: Drafted | None
) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the entries of `ids` for a kind, and the path of each field that they provide."""
    ids: dict[str, Any] = {}
    fields: dict[str, str] = {}
    sources: dict[str | None, Resource] = {None: resource}  # by the reference that leads to it
    references = {
        "visit": ("slot", "doctor", "clinic"),
        "result": ("doctor", "clinic"),
        "schedule": ("doctor", "clinic"),
    }
    for name in references.get(kind, ("clinic",)):
        target = drafted.get(_REFERENCES[name][0])
        found = _references_in(sources, name)
        is_other_list = False
        if name == "clinic" and target and not found:
            # A department's ID must not be taken for a clinic's. The only clinic needs no reference.
            is_other_list = not lists_departments(target.resource.listing)
            if not is_other_list or (len(target.resource.rows) > 1 and kind != POLICY):
                found = _references_in(sources, "department")
        if name == "doctor" and doctors and found and "schedule" not in found[0][1].casefold():
            target = doctors
        if target is None or not found or kind in ("organization", "slot"):
            continue
        through, path = found[0]
        if name == "doctor" and not through and _names_doctor_itself(resource, path):
            continue
        entry: dict[str, Any] = ({"through": through} if through else {}) | {
            "id": path,
            "of": UNKNOWN if is_other_list else target.resource.name,
        }
        sources[name] = target.resource
        if name == "slot":
            paths = {"start": "starts_at", "end": "ends_at", "schedule": "schedule_id"}
            shown = {member: field for member, field in paths.items() if field in target.matches}
            entry["shows"] = {member: target.matches[field] for member, field in shown.items()} or UNKNOWN
            entry |= {"match": [member for member in shown if member != "end"]} if shown else {}
            fields |= {field: f"medmost.slot.{member}" for member, field in shown.items()}
        elif name == "doctor" and kind == "result":
            entry["shows"] = _signer_paths(target) or UNKNOWN
            fields |= {f"doctor_{part}": f"medmost.doctor.{part}" for part in _signer_paths(target)}
        elif name == "doctor" and kind == "schedule":
            shown = {
                field.removeprefix("doctor_"): field for field in _DOCTOR_FIELDS if field in target.matches
            }
            entry["shows"] = {member: target.matches[field] for member, field in shown.items()} or UNKNOWN
            fields |= {field: f"medmost.doctor.{member}" for member, field in shown.items()}
        elif name == "doctor":
            entry["shows"] = target.matches.get("doctor_snils", UNKNOWN)
            fields["doctor_snils"] = "medmost.doctor"
            if not through and target is not doctors:
                fields["schedule_id"] = path
            if not through and "schedule" in path.casefold():
                entry["match"] = []  # a booking has this ID, and the SNILS would match several schedules
        else:
            entry["shows"] = target.matches.get("oid", UNKNOWN)
            fields["clinic_oid" if kind == POLICY else "organization_oid"] = "medmost.clinic"
        ids[name] = entry
    if kind == "slot" and (doctor := reference_in(resource, "doctor")):
        fields["schedule_id"] = doctor
    return ids, fields


def _references_in(sources: dict[str | None, Resource], name: str) -> list[tuple[str | None, str]]:
    return [(through, path) for through, source in sources.items() if (path := reference_in(source, name))]


def _signer_paths(doctors: Drafted) -> dict[str, str]:
    """Return the paths of the values that a document needs in a doctor's record."""
    matches = doctors.matches
    paths = {
        name.removeprefix("doctor_"): path for name, path in matches.items() if name.startswith("doctor_")
    }
    if "last_name" in paths and "first_name" not in paths:
        paths["name"] = paths.pop("last_name")
    return paths


def slot_copies(ids: dict[str, Any], matches: dict[str, str]) -> dict[str, str]:
    """Return the paths that select a booking's slot, for the fields that are read from the visit itself."""
    fields = {"start": "starts_at", "schedule": "schedule_id"}
    paths = {fields[member]: f"medmost.slot.{member}" for member in ids.get("slot", {}).get("match", ())}
    return {name: path for name, path in paths.items() if matches.get(name, path) != path}


def _names_doctor_itself(resource: Resource, reference: str) -> bool:
    """Return whether a record has the doctor's SNILS beside the ID of a schedule, so it needs no lookup."""
    has_snils = any(re.search("doctor.*snils", path, re.IGNORECASE) for path in resource.members)
    return has_snils and "schedule" in reference.casefold()


def draft_depends(
    api: Api, resource: Resource, lists: list[str], ids: dict[str, Any]
) -> list[dict[str, Any]]:
    """Return the entries of `depends`: the slot, and each collection that has the rows of one of `lists`."""
    depends = [{"on": "slot", "at": ids["slot"]["id"]}] if "slot" in ids else []
    own_names = [plain_name(resource.name) + "?", *names.KINDS[names.kind_named(resource.name) or ""].split()]
    parent_patterns = " ".join(f"({name})(id|uu?id|guid)?" for name in (*own_names, "parent", "up"))
    for path in lists:
        row_members = sampled_members(rows_in(resource.members[path])).keys()
        for endpoint in api.other_lists:
            collection = endpoint.path.rstrip("/").rpartition("/")[2]
            members = sampled_members(records_in(endpoint.response, collection)[1]).keys()
            parent = named(parent_patterns, members)
            changed = named(names.CHANGED, members)
            if parent and changed and row_members and 2 * len(row_members & members) > len(row_members):
                entry = {"on": collection, "parent": parent}
                depends.append(entry if changed == resource.changed else entry | {"changed": changed})
                break
    return [] if resource.per_patient else depends
