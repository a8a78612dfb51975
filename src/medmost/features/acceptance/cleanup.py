"""Removes all that a run has made, also where the system's answers are what is broken.

A record whose making was answered with nonsense, or not at all, is looked for by its key. One that cannot be
read is removed against the version known last, or one of the next.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Callable, Mapping

from medmost.domain.errors import MedmostError, Refused, Stale, Transient
from medmost.domain.record import Fields, Observation, Side
from medmost.features.acceptance.isolation import TestRecordsOnly
from medmost.mapping.compiler import KindMapping

AHEAD = 6
"""Versions tried beyond the last one known: nobody else changes a test record."""
PATIENCE = 35.0
"""Seconds for a system that is away; one that says no for good is not asked again."""


async def clear(
    systems: Mapping[Side, TestRecordsOnly],
    mappings: Mapping[str, KindMapping],
    rank: Callable[[str], int],
    pause: float,
) -> list[str]:
    """What could not be removed, as `side kind ref`; children go first. `pause`: seconds between tries."""
    until, left = time.monotonic() + PATIENCE, ["?"]
    while left:
        left, again = [], False
        for side, end in systems.items():
            unclear = await _find_lost(end, mappings)
            again = again or bool(unclear)
            left += [f"{side} {kind} ?" for kind in unclear]
            for kind, ref in sorted(end.made, key=lambda one: rank(one[0]), reverse=True):
                gone = await _removed(end, kind, ref)
                if gone:
                    end.made.pop((kind, ref))
                else:
                    left.append(f"{side} {kind} {ref}")
                    again = again or gone is None
        if not again or time.monotonic() > until:
            break
        await asyncio.sleep(pause)
    return left


async def _find_lost(end: TestRecordsOnly, mappings: Mapping[str, KindMapping]) -> list[str]:
    """Records that may have been made though the answer said nothing of it.

    Kinds that cannot be looked through now.
    """
    unclear = []
    for write in list(end.lost):
        mapping = mappings[write.kind]
        fields = mapping.read(end.side, write.doc).fields
        natural = mapping.write(end.side, {name: fields.get(name) for name in mapping.kind.key}, None)
        try:
            found = await end.system.find(write.kind, natural=natural)
        except MedmostError:
            try:
                found = [one async for one in end.changed(write.kind) if _same_key(mapping, fields, one)]
            except MedmostError:
                unclear.append(write.kind)
                continue
        end.lost.remove(write)
        end.made.update({(write.kind, one.ref): None for one in found if not one.gone})
    return unclear


def _same_key(mapping: KindMapping, fields: Fields, seen: Observation) -> bool:
    shown = {} if seen.doc is None else mapping.read(seen.side, seen.doc).fields
    return seen.doc is not None and all(shown.get(name) == fields.get(name) for name in mapping.kind.key)


async def _removed(end: TestRecordsOnly, kind: str, ref: str) -> bool | None:
    """False: the system says no for good; None: it may be asked again."""
    known, absent = end.versions.get((kind, ref), 0), False
    tried = list(range(known, known + AHEAD))
    try:
        seen = await end.system.read(kind, ref)
        if seen is not None and seen.gone and seen.ref == ref:
            return True
        absent = seen is None
        if seen is not None and seen.ref == ref:
            tried.insert(0, seen.version)
    except MedmostError:
        pass  # removed unseen
    for expected in dict.fromkeys(tried):
        try:
            await end.system.delete(kind, ref, expected, secrets.token_hex(16))
        except Stale:
            continue
        except Refused:
            return absent
        except Transient:
            return None
        except MedmostError:
            return False
        return True
    return None
