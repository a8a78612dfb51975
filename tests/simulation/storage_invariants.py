"""Invariants on medmost's stored data: copies are accurate, patients are separate, and every hold has a
cause.

This module imports nothing from medmost. It receives the database contents as plain values.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from simulation.documents import BOTH, KIND, PERSONAL, natural_key, normalize_value, patient_of, slot_of
from simulation.effect_log import EffectLog
from simulation.system_model import Doc, SystemModel

COLLECTION = {kind: collection for collection, kind in KIND.items()}
StateDump = dict[str, Any]
Bodies = dict[int, dict[str, Any]]
"""Pair ID -> side -> everything stored for that record."""
RecordKey = tuple[str, str, str]
"""(side, collection, ref)"""
HELD = ("ambiguous", "quarantined")


def check_stored_data(log: EffectLog, systems: dict[str, SystemModel], snapshot: StateDump) -> list[str]:
    bodies = snapshot["bodies"]()
    return [
        *_stale_copies(systems, snapshot, bodies),
        *_wrong_patient_values(log, systems, snapshot, bodies),
        *_unnecessary_holds(log, systems, snapshot),
        *_obsolete_holds(systems, snapshot),
    ]


def _stale_copies(systems: dict[str, SystemModel], snapshot: StateDump, bodies: Bodies) -> Iterator[str]:
    """Report stored documents that differ from the same version in the system."""
    for id_, kind, state, _, g_ref, g_version, _, e_ref, e_version, _ in snapshot["pairs"]:
        if state in (*HELD, "closed", "no_consent"):
            continue
        for side, ref, version in (("gosuslugi", g_ref, g_version), ("emias", e_ref, e_version)):
            stored = systems[side].records_in(COLLECTION[kind]).get(ref or "")
            known = bodies[id_][side]["doc"]
            if stored is None or stored.doc is None or stored.version != version or known is None:
                continue
            if differing := [name for name, value in stored.doc.items() if known.get(name) != value]:
                yield (
                    f"stale: {kind} pair {id_} stores a different {', '.join(differing)} for {side} than "
                    f"v{version} has"
                )


def _wrong_patient_values(
    log: EffectLog, systems: dict[str, SystemModel], snapshot: StateDump, bodies: Bodies
) -> Iterator[str]:
    """Report pairs that store a value entered for another patient."""
    for id_, kind, state, _, g_ref, g_version, _, e_ref, e_version, _ in snapshot["pairs"]:
        collection = COLLECTION[kind]
        if collection not in PERSONAL:
            continue
        docs = []
        for side, ref, version in zip(BOTH, (g_ref, e_ref), (g_version, e_version), strict=True):
            if record := systems[side].records_in(collection).get(ref or ""):
                # A quarantined pair remains with the patient of the version that it stored last.
                stored = _version(systems[side], collection, ref, version) if state == "quarantined" else None
                docs.append((side, stored or record.doc))
        patients = {
            log.current_number(patient_of(side, collection, doc)) for side, doc in docs if doc is not None
        }
        if len(patients) != 1:
            continue
        for value in set(_texts(bodies[id_])):
            entry = log.tokens.get(normalize_value("text", value) or "")
            if (
                entry is not None
                and entry.patient is not None
                and not any(log.is_about(entry, record) for record in patients)
            ):
                yield f"wrong-patient: {entry.name} of another patient is stored in {kind} pair {id_}"


def _version(system: SystemModel, collection: str, ref: str, version: int) -> Doc | None:
    """Return the document that a record had in this version, or None if there was none."""
    key = (collection, ref, version)
    return next((e.after for e in system.effects if (e.collection, e.ref, e.version) == key), None)


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts(item)


def _unnecessary_holds(log: EffectLog, systems: dict[str, SystemModel], snapshot: StateDump) -> Iterator[str]:
    """Report pairs that are held although there was no duplicate and no response with a wrong patient."""
    refs: dict[int, set[RecordKey]] = defaultdict(set)
    for kind, side, ref, pair in snapshot["aliases"]:
        refs[pair].add((side, COLLECTION[kind], ref))
    held = {row[0]: row for row in snapshot["pairs"] if row[2] in HELD and row[1] != "policy"}
    unexplained = [pair for pair in held if not refs[pair] & log.substituted_records]
    groups = _records_by_key(systems) if unexplained else []
    pair_of = {record_key: pair for pair, record_keys in refs.items() for record_key in record_keys}
    for pair in unexplained:
        _, kind, state, *_ = held[pair]
        if (
            state == "quarantined"
            and pair not in snapshot["first_versions"]
            and _two_patients(log, systems, held[pair])
        ):
            # A clinic corrected one record before medmost had both, so only an operator can decide.
            continue
        if state == "quarantined" and (
            _moved_and_reassigned(systems["emias"], held[pair])
            or _reassigned_while_invalid(systems["emias"], held[pair])
        ):
            continue
        if state == "quarantined":
            yield f"conflict: {kind} pair {pair} is quarantined although no wrong record was returned"
            continue
        if any(_has_shared_number(log, record) for record in refs[pair]):
            continue
        # Include the counterparts of records with this key, because they will be updated to the same key.
        related = {record_key for group in groups if group & refs[pair] for record_key in group}
        related |= {
            other for record_key in related if record_key in pair_of for other in refs[pair_of[record_key]]
        }
        if max(Counter(side for side, _, _ in related).values(), default=0) < 2:
            yield f"conflict: {kind} pair {pair} is held although neither system had a duplicate"


def _has_shared_number(log: EffectLog, record: RecordKey) -> bool:
    """Return whether the scenario registered a second person under the record's policy number."""
    return any(
        patient_of(effect.side, effect.collection, effect.after) in log.shared_numbers
        for effect in log.history.versions[record]
        if effect.after
    )


def _two_patients(log: EffectLog, systems: dict[str, SystemModel], row: tuple[Any, ...]) -> bool:
    """Return whether the two records of a pair currently belong to different patients."""
    _, kind, _, _, g_ref, _, _, e_ref, _, _ = row
    stored = [
        (side, systems[side].records_in(COLLECTION[kind]).get(ref or ""))
        for side, ref in zip(BOTH, (g_ref, e_ref), strict=True)
    ]
    patients = {
        log.current_number(patient_of(side, COLLECTION[kind], record.doc))
        for side, record in stored
        if record and record.doc
    }
    return len(patients) == len(BOTH)


def _moved_and_reassigned(emias: SystemModel, row: tuple[Any, ...]) -> bool:
    """Return whether a visit got both another time and another patient since medmost last read it.

    medmost cannot distinguish that from a response with another patient's visit.
    """
    _, kind, _, _, _, _, _, ref, known_version, _ = row
    versions = [
        slot_of("emias", effect.after)
        for effect in emias.effects
        if (effect.collection, effect.ref) == ("visits", ref)
        and effect.version >= known_version
        and effect.after
    ]
    return kind == "visit" and any(
        later[0] != versions[0][0] and later[1:] != versions[0][1:] for later in versions
    )


def _reassigned_while_invalid(emias: SystemModel, row: tuple[Any, ...]) -> bool:
    """Return whether a version after the stored one has both a different patient and an invalid code.

    medmost cannot compare the identifying fields of an invalid record, so an operator must review it.
    """
    _, kind, _, _, _, _, _, ref, known_version, _ = row
    collection = COLLECTION[kind]
    docs = [
        effect.after
        for effect in emias.effects
        if (effect.collection, effect.ref) == (collection, ref)
        and effect.version >= known_version
        and effect.after
    ]
    patients = [patient_of("emias", collection, doc) for doc in docs]
    return any(
        patient != patients[0] and "?" in doc.values() for patient, doc in zip(patients, docs, strict=True)
    )


def _obsolete_holds(systems: dict[str, SystemModel], snapshot: StateDump) -> Iterator[str]:
    """Report visits held as duplicates although no other pair claims their slot or could be their
    counterpart.
    """
    by_slot: dict[Any, list[tuple[int, set[str], bool]]] = defaultdict(list)
    for id_, kind, state, _, g_ref, _, _, e_ref, _, _ in snapshot["pairs"]:
        if kind == "visit" and state != "closed":
            refs = {side: ref for side, ref in (("emias", e_ref), ("gosuslugi", g_ref)) if ref is not None}
            docs = [
                (side, record.doc)
                for side, ref in refs.items()
                if (record := systems[side].records_in("visits").get(ref))
            ]
            # Prefer the EMIAS record, as medmost does when it derives the key.
            for side, doc in [record for record in docs if record[1] is not None][:1]:
                by_slot[slot_of(side, doc)].append(
                    (id_, set(refs), natural_key(side, "visits", doc) is not None)
                )
    for candidates in by_slot.values():
        for id_, sides, claims in candidates:
            rivals = [
                record
                for record in candidates
                if record[0] != id_ and ((claims and record[2]) or not sides & record[1])
            ]
            if snapshot["held"].get(id_) == "duplicate" and not rivals:
                yield f"conflict: visit pair {id_} is still held although the other visit released its slot"


def _records_by_key(systems: dict[str, SystemModel]) -> list[set[RecordKey]]:
    """Return, for each natural key, all records that have ever had it."""
    result: dict[tuple[str, Any], set[RecordKey]] = defaultdict(set)
    for side, system in systems.items():
        for effect in system.effects:
            if effect.after is not None:
                visit = effect.collection == "visits"
                key = (
                    slot_of(side, effect.after)
                    if visit
                    else natural_key(side, effect.collection, effect.after)
                )
                result[effect.collection, key].add((side, effect.collection, effect.ref))
    return list(result.values())
