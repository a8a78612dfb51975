"""Turn an edit of a normalized record into an edit of the stored resource.

The mapping edits the normalized form, which contains derived values and lacks some entries. Only the
differences are applied to the server's resource, so nothing else is added or lost.
"""

from collections.abc import Callable
from typing import Any

from medmost.domain.record import Doc
from medmost.systems.fhir.comments import with_citizens_part
from medmost.systems.fhir.contacts import current_contact, current_name, full_name, name_parts
from medmost.systems.fhir.datatypes import UnreadableError, copied, element, elements, strings
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.identifiers import (
    N3_INSURERS,
    N3_POLICIES,
    N3_SNILS,
    OMS,
    POLICY_TYPES,
    SNILS,
    belongs_to,
    current_identifier,
    value_of,
)

_RUCORE = "https://fhir.ru/ig/core/CodeSystem/"
_N3_SYSTEMS = {code: system for system, code in N3_POLICIES.items()}
_REFERENCE_LISTS = ("participant", "supportingInformation")
_QUALIFIERS = frozenset({"system", "use", "type", "url", "period", "rank"})


def updated(stored: Doc, base: Doc, edited: Doc, graph: Graph, normalized: Doc) -> Doc:
    """Return a copy of `stored` with the changes from `base` to `edited`.

    `normalized` is the current form of `stored`. An earlier release may have chosen other actors for `base`.

    Raises:
        UnreadableError: The changed value is not stored in this resource.
    """
    result: Doc = copied(stored)
    for name in [name for name in {**base, **edited} if base.get(name) != edited.get(name)]:
        if name == "telecom":
            _update_entries(
                result,
                name,
                base,
                edited=edited,
                key_of=_system,
                current=lambda s: current_contact(result, s, graph.today),
            )
        elif name == "identifier":
            _update_entries(
                result,
                name,
                base,
                edited=edited,
                key_of=_system,
                current=lambda s: _identifier(result, base, s, graph),
            )
        elif name == "name" and stored.get("resourceType") == "Patient":
            _update_name(result, base, edited, graph.today)
        elif name == "comment" and stored.get("resourceType") == "Appointment":
            result[name] = with_citizens_part(stored.get(name), edited.get(name))
        elif name in _REFERENCE_LISTS:
            _update_entries(
                result,
                name,
                base,
                edited=edited,
                key_of=_actor_type,
                current=_stored_actor(result, name, normalized),
            )
        else:
            result[name] = _merged(result.get(name), base.get(name), edited.get(name))
    if result.get("resourceType") == "Appointment" and result.get("status") not in ("cancelled", "noshow"):
        result.pop("cancelationReason", None)  # R4 invariant app-4
    changed = {name for name in result if result[name] != stored.get(name)}
    cleaned = {name: pruned(value) if name in changed else value for name, value in result.items()}
    return {name: value for name, value in cleaned.items() if value is not None}


def pruned(value: Any) -> Any:
    """Return a JSON value without nulls, empty strings, empty lists and empty objects, which R4 forbids."""
    if isinstance(value, dict):
        return {name: kept for name, item in value.items() if (kept := pruned(item)) is not None} or None
    if isinstance(value, list):
        return [kept for item in value if (kept := pruned(item)) is not None] or None
    return None if value == "" else value


def apply_profile(patient: Doc, profile: str) -> None:
    """Write the identifiers of a new Patient as the national profile requires."""
    for identifier in elements(patient, "identifier"):
        codings = elements(element(identifier, "type"), "coding")
        code = next((coding.get("code") for coding in codings if coding.get("system") == POLICY_TYPES), None)
        if profile == "n3" and identifier.get("system") == SNILS:
            identifier |= {"system": N3_SNILS, "assigner": {"display": "ПФР"}}
        elif profile == "n3" and identifier.get("system") == OMS and code in _N3_SYSTEMS:
            identifier["system"] = _N3_SYSTEMS[code]
            del identifier["type"]
            if insurer := value_of(element(element(identifier, "assigner"), "identifier")):
                identifier["assigner"] = {"display": N3_INSURERS + insurer}
        elif profile == "rucore" and identifier.get("system") == OMS and codings:
            codings.insert(0, {"system": f"{_RUCORE}core-cs-semd-identifier-type", "code": "oms-policy"})


def _merged(stored: Any, base: Any, edited: Any) -> Any:
    """Apply the difference between `base` and `edited` to one stored value."""
    if base == edited:
        return stored
    if isinstance(edited, list) and isinstance(base, list) and isinstance(stored, list):
        if len(edited) == len(base) == len(stored):
            return [_merged(*values) for values in zip(stored, base, edited, strict=True)]
    elif isinstance(edited, dict) and isinstance(base, dict) and isinstance(stored, dict):
        is_reference = isinstance(base.get("identifier"), dict)
        if is_reference and base["identifier"] != edited.get("identifier"):
            # The reference has a new target, so the previous link and names no longer apply.
            kept = {name: value for name, value in edited.items() if value != base.get(name)}
            has_target = bool(value_of(element(edited, "identifier")))
            return kept | {"type": edited.get("type")} if has_target else None
        if base.get("text") != edited.get("text") and base.get("coding") == edited.get("coding"):
            stored = {name: value for name, value in stored.items() if name != "coding"}  # a new concept
        changed = [name for name in {**base, **edited} if base.get(name) != edited.get(name)]
        return stored | {
            name: _merged(stored.get(name), base.get(name), edited.get(name)) for name in changed
        }
    return copied(edited)


def _update_entries(
    result: Doc,
    name: str,
    base: Doc,
    *,
    edited: Doc,
    key_of: Callable[[Doc], str],
    current: Callable[[str], Doc | None],
) -> None:
    """Update a list in which the mapping reads the first entry for each key."""
    before, after = ({key_of(e): e for e in reversed(elements(doc, name))} for doc in (base, edited))
    for key in [key for key in {**before, **after} if before.get(key) != after.get(key)]:
        target = current(key)
        entry = after.get(key, {})
        content = element(entry, "actor") or entry
        is_cleared = not (pruned(content) or {}).keys() - _QUALIFIERS or (
            "value" in before.get(key, {}) and not entry.get("value")
        )
        entries = result.setdefault(name, [])
        if target is None and name in _REFERENCE_LISTS and key in before:
            target = _bare(before[key])  # the entry was derived, and is stored from now on
            entries.append(target)
        if target is None:
            entries += [] if is_cleared else [copied(entry)]
            continue
        index = next(index for index, stored in enumerate(entries) if stored is target)
        merged = None if is_cleared else _merged(target, before.get(key, {}), entry)
        is_empty = merged is None or ("actor" in merged and merged["actor"] is None)
        entries[index : index + 1] = [] if is_empty else [merged]


def _bare(entry: Doc) -> Doc:
    """Return a derived entry with nothing but its target."""
    if "actor" in entry:
        return entry | {"actor": _bare(entry["actor"])}
    is_literal = not str(entry.get("reference", "#")).startswith("#")
    return {name: entry.get(name) for name in (("reference",) if is_literal else ("type", "identifier"))}


def _system(entry: Doc) -> str:
    return str(entry.get("system"))


def _actor_type(entry: Doc) -> str:
    return str((element(entry, "actor") or entry).get("type"))


def _stored_actor(result: Doc, name: str, normalized: Doc) -> Callable[[str], Doc | None]:
    """Return a function that finds the stored entry behind the normalized entry of a type."""

    def find(type_: str) -> Doc | None:
        chosen = next((entry for entry in elements(normalized, name) if _actor_type(entry) == type_), None)
        return next((entry for entry in elements(result, name) if chosen and _is_source(entry, chosen)), None)

    return find


def _is_source(stored: Doc, normalized: Doc) -> bool:
    """Return whether a stored entry has the target of a normalized one, in the same role."""
    if "actor" in normalized and any(stored.get(n) != normalized.get(n) for n in ("type", "required")):
        return False
    reference, wanted = (element(entry, "actor") or entry for entry in (stored, normalized))
    if "reference" in reference or "reference" in wanted:
        return reference.get("reference") == wanted.get("reference")
    if "type" in reference:
        return str(reference["type"]).removesuffix("Role") == wanted.get("type")
    value = value_of(element(reference, "identifier"))
    return bool(value) and value == value_of(element(wanted, "identifier"))


def _identifier(result: Doc, base: Doc, system: str, graph: Graph) -> Doc | None:
    """Return the stored identifier that the mapping read in a system."""
    remote_entry = next(
        (entry for entry in elements(base, "identifier") if entry.get("system") == system), None
    )
    if remote_entry is None or not value_of(remote_entry):
        return current_identifier(result, system, graph.today)
    for entry in elements(result, "identifier"):
        if belongs_to(entry, system) and value_of(entry).replace(":", "") == value_of(remote_entry).replace(
            ":", ""
        ):
            return entry
    raise UnreadableError("Coverage.identifier")


def _update_name(result: Doc, base: Doc, edited: Doc, today: str) -> None:
    before, after = (
        next((name for name in elements(doc, "name") if name.get("use") == "official"), {})
        for doc in (base, edited)
    )
    name = current_name(result, today)
    if name is None:
        result.setdefault("name", []).append(copied(after))
        return
    family, given = name_parts(name)
    if before.get("family") != after.get("family"):
        family = str(after.get("family") or "")
        name.pop("_family", None)  # its extensions describe the previous value
    if before.get("given") != after.get("given"):
        given = strings(after, "given")
        name.pop("_given", None)
    elif isinstance(name.get("family"), str):
        given = strings(name, "given")
    if isinstance(name.get("family"), list):  # older N3.Health services
        name |= {"family": [family, *given[1:]], "given": given[:1]}
    else:
        name |= {"family": family, "given": given}
    if "text" in name:
        name["text"] = full_name(name)
