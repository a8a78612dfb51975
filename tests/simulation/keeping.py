"""What medmost keeps of the records, and whom it calls:
true copies, nothing of a stranger, nobody for nothing.

Imports nothing of medmost: its account comes as plain values.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from simulation.log import Log
from simulation.model import Portal
from simulation.papers import BOTH, KIND, PERSONAL, hour_of, meant, natural, patient_of

COLLECTION = {kind: collection for collection, kind in KIND.items()}
Account = dict[str, Any]
Bodies = dict[int, dict[str, Any]]
"""Pair -> side -> all that is kept of its record."""
Place = tuple[str, str, str]
"""Side, collection, ref."""
HELD = ("ambiguous", "quarantined")


def kept(log: Log, portals: dict[str, Portal], account: Account) -> list[str]:
    bodies = account["bodies"]()
    return [
        *_untrue(portals, account, bodies),
        *_of_strangers(log, portals, account, bodies),
        *_needless(log, portals, account),
        *_held_alone(portals, account),
    ]


def _untrue(portals: dict[str, Portal], account: Account, bodies: Bodies) -> Iterator[str]:
    """A version is known as the system shows it: of an older one nothing is left, nor of another record."""
    for id_, kind, state, _, g_ref, g_version, _, e_ref, e_version, _ in account["pairs"]:
        if state in (*HELD, "closed", "no_consent"):
            continue
        for side, ref, version in (("gosuslugi", g_ref, g_version), ("emias", e_ref, e_version)):
            there = portals[side].of(COLLECTION[kind]).get(ref or "")
            known = bodies[id_][side]["doc"]
            if there is None or there.doc is None or there.version != version or known is None:
                continue
            if wrong := [name for name, value in there.doc.items() if known.get(name) != value]:
                yield (
                    f"stale: {kind} pair {id_} is known at {side} with another {', '.join(wrong)} than "
                    f"v{version} has"
                )


def _of_strangers(log: Log, portals: dict[str, Portal], account: Account, bodies: Bodies) -> Iterator[str]:
    """Whatever a system once answered, nothing of one patient is kept in another's pair."""
    for id_, kind, _, _, g_ref, _, _, e_ref, _, _ in account["pairs"]:
        collection = COLLECTION[kind]
        if collection not in PERSONAL:
            continue
        places = zip(BOTH, (g_ref, e_ref), strict=True)
        docs = [
            (side, one.doc) for side, ref in places if (one := portals[side].of(collection).get(ref or ""))
        ]
        whose = {log.person(patient_of(side, collection, doc)) for side, doc in docs if doc is not None}
        if len(whose) != 1:
            continue
        for value in set(_texts(bodies[id_])):
            entry = log.tokens.get(meant("text", value) or "")
            if (
                entry is not None
                and entry.patient is not None
                and not any(log.is_about(entry, one) for one in whose)
            ):
                yield f"wrong-patient: {entry.name} of another patient is kept in {kind} pair {id_}"


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _texts(one)


def _needless(log: Log, portals: dict[str, Portal], account: Account) -> Iterator[str]:
    """A person is called over a record only where two were one thing, or where somebody else's was shown."""
    refs: dict[int, set[Place]] = defaultdict(set)
    for kind, side, ref, pair in account["aliases"]:
        refs[pair].add((side, COLLECTION[kind], ref))
    held = {row[0]: row for row in account["pairs"] if row[2] in HELD and row[1] != "policy"}
    called = [pair for pair in held if not refs[pair] & log.strange]
    things = _things(portals) if called else []
    pair_of = {place: pair for pair, places in refs.items() for place in places}
    for pair in called:
        _, kind, state, *_ = held[pair]
        if state == "quarantined" and pair not in account["met"] and _two_patients(log, portals, held[pair]):
            # a clinic has corrected one of them before medmost knew both: only people know who is right
            continue
        if state == "quarantined" and _moved_and_reassigned(portals["emias"], held[pair]):
            continue
        if state == "quarantined":
            yield f"conflict: {kind} pair {pair} is quarantined, and no stranger's record was shown for it"
            continue
        # What shows this record's key at one system has another half, which is to follow: that one stands
        # here, too.
        alike = {place for thing in things if thing & refs[pair] for place in thing}
        alike |= {other for place in alike if place in pair_of for other in refs[pair_of[place]]}
        if max(Counter(side for side, _, _ in alike).values(), default=0) < 2:
            yield f"conflict: {kind} pair {pair} is held as one of two, and there never were two at one side"


def _two_patients(log: Log, portals: dict[str, Portal], row: tuple[Any, ...]) -> bool:
    """Whether both systems have a pair's record now, each for another person."""
    _, kind, _, _, g_ref, _, _, e_ref, _, _ = row
    there = [
        (side, portals[side].of(COLLECTION[kind]).get(ref or ""))
        for side, ref in zip(BOTH, (g_ref, e_ref), strict=True)
    ]
    people = {
        log.person(patient_of(side, COLLECTION[kind], one.doc)) for side, one in there if one and one.doc
    }
    return len(people) == len(BOTH)


def _moved_and_reassigned(emias: Portal, row: tuple[Any, ...]) -> bool:
    """Return whether a visit got both another time and another patient since medmost last read it.

    medmost cannot distinguish that from a response with another patient's visit.
    """
    _, kind, _, _, _, _, _, ref, known_version, _ = row
    versions = [
        hour_of("emias", effect.after)
        for effect in emias.effects
        if (effect.collection, effect.ref) == ("visits", ref)
        and effect.version >= known_version
        and effect.after
    ]
    return kind == "visit" and any(
        later[0] != versions[0][0] and later[1:] != versions[0][1:] for later in versions
    )


def _held_alone(portals: dict[str, Portal], account: Account) -> Iterator[str]:
    """A visit waits for a person only while another claims its hour, or may be its other half."""
    by_hour: dict[Any, list[tuple[int, set[str], bool]]] = defaultdict(list)
    for id_, kind, state, _, g_ref, _, _, e_ref, _, _ in account["pairs"]:
        if kind == "visit" and state != "closed":
            refs = {side: ref for side, ref in (("emias", e_ref), ("gosuslugi", g_ref)) if ref is not None}
            shown = [
                (side, one.doc) for side, ref in refs.items() if (one := portals[side].of("visits").get(ref))
            ]
            # EMIAS' first, as the key is known by
            for side, doc in [one for one in shown if one[1] is not None][:1]:
                by_hour[hour_of(side, doc)].append((id_, set(refs), natural(side, "visits", doc) is not None))
    for there in by_hour.values():
        for id_, sides, claims in there:
            rivals = [one for one in there if one[0] != id_ and ((claims and one[2]) or not sides & one[1])]
            if account["held"].get(id_) == "duplicate" and not rivals:
                yield f"conflict: visit pair {id_} is held for another, and that one has given its hour up"


def _things(portals: dict[str, Portal]) -> list[set[Place]]:
    """The records that ever stood for each real thing, whatever became of them."""
    found: dict[tuple[str, Any], set[Place]] = defaultdict(set)
    for side, portal in portals.items():
        for one in portal.effects:
            if one.after is not None:
                visit = one.collection == "visits"
                key = hour_of(side, one.after) if visit else natural(side, one.collection, one.after)
                found[one.collection, key].add((side, one.collection, one.ref))
    return list(found.values())
