"""Delete all records that a test run created, even if the system's responses are faulty.

If a create got an invalid response or none, the record is looked up by its key. If a record cannot be read,
deletion is attempted with its last known version and then with the following versions.
"""

import asyncio
import secrets
import time
from collections.abc import Callable, Mapping

from medmost.domain.errors import MedmostError, Refused, Stale, Transient
from medmost.domain.record import Fields, Observation, Side
from medmost.features.setup.acceptance.isolation import TestRecordsOnly
from medmost.mapping.compiler import KindMapping

MAX_VERSION_GUESSES = 6
"""The number of versions to try, starting at the last known one. Only the test run changes its records."""
RETRY_TIMEOUT_SECONDS = 35.0
"""The number of seconds to retry an unavailable system. Permanent failures do not cause a retry."""


async def clear(
    systems: Mapping[Side, TestRecordsOnly],
    mappings: Mapping[str, KindMapping],
    rank: Callable[[str], int],
    pause: float,
) -> list[str]:
    """Delete the test records, children first, and return the remaining ones as `side kind ref`.

    `pause` is the number of seconds between attempts.
    """
    deadline = time.monotonic() + RETRY_TIMEOUT_SECONDS
    remaining = ["?"]
    while remaining:
        remaining = []
        retry = False
        for side, system in systems.items():
            unclear = await _find_lost(system, mappings)
            retry = retry or bool(unclear)
            remaining += [f"{side} {kind} ?" for kind in unclear]
            for kind, ref in sorted(system.created, key=lambda item: rank(item[0]), reverse=True):
                gone = await _try_delete(system, kind, ref)
                if gone:
                    system.created.pop((kind, ref))
                else:
                    remaining.append(f"{side} {kind} {ref}")
                    retry = retry or gone is None
        if not retry or time.monotonic() > deadline:
            break
        await asyncio.sleep(pause)
    return remaining


async def _find_lost(end: TestRecordsOnly, mappings: Mapping[str, KindMapping]) -> list[str]:
    """Find records whose creation was never confirmed, and register them for deletion.

    Return the kinds that could not be searched.
    """
    unsearched = []
    for write in list(end.unconfirmed_creates):
        mapping = mappings[write.kind]
        fields = mapping.read(end.side, write.doc).fields
        natural = mapping.write(end.side, {name: fields.get(name) for name in mapping.kind.key}, None)
        try:
            found = await end.system.find(write.kind, natural=natural)
        except MedmostError:
            try:
                found = [
                    record async for record in end.changed(write.kind) if _same_key(mapping, fields, record)
                ]
            except MedmostError:
                unsearched.append(write.kind)
                continue
        end.unconfirmed_creates.remove(write)
        end.created.update({(write.kind, record.ref): None for record in found if not record.gone})
    return unsearched


def _same_key(mapping: KindMapping, fields: Fields, observation: Observation) -> bool:
    remote_fields = {} if observation.doc is None else mapping.read(observation.side, observation.doc).fields
    return observation.doc is not None and all(
        remote_fields.get(name) == fields.get(name) for name in mapping.kind.key
    )


async def _try_delete(end: TestRecordsOnly, kind: str, ref: str) -> bool | None:
    """Delete a record. Return True on success, False on a permanent failure, or None to retry later."""
    known = end.versions.get((kind, ref), 0)
    absent = False
    versions = list(range(known, known + MAX_VERSION_GUESSES))
    try:
        record = await end.system.read(kind, ref)
        if record is not None and record.gone and record.ref == ref:
            return True
        absent = record is None
        if record is not None and record.ref == ref:
            versions.insert(0, record.version)
    except MedmostError:
        pass  # try to delete it without knowing its current version
    for expected in dict.fromkeys(versions):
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
