"""Derive the increasing integer that the engine needs from FHIR's opaque version IDs.

A counter is used as it is. Otherwise, the version is the time of the change in microseconds. A record that
consists of several resources always uses the time of the latest change to any of them.
"""

import re
from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import dropwhile
from typing import Any

from msgspec.structs import replace

from medmost.domain.reads.restores import compare_times
from medmost.domain.record import Doc, Observation, StoredVersion
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.datatypes import instant

_COUNTER = re.compile(r"0|[1-9][0-9]{0,6}")
_ETAG = re.compile(r'(?:W/)?"(.*)"')
MAX_TIE_BREAK = 999
"""Counters are added to a time so that two changes in the same millisecond have different versions."""


def counter(version_id: Any) -> int | None:
    """Return the number in a version ID or an ETag. A long run of digits may be random, so it is ignored."""
    tag = _ETAG.fullmatch(str(version_id))
    text = tag[1] if tag else str(version_id)
    return int(text) if _COUNTER.fullmatch(text) else None


def counter_of(resource: Doc) -> int | None:
    return counter(member(resource, "meta", "versionId"))


def is_time(version: int) -> bool:
    """Return whether a version was derived from a time and not from a counter."""
    return version > 0 and counter(version) is None


def microseconds(moment: datetime) -> int:
    return (moment - BEGINNING) // timedelta(microseconds=1)


def version_of(resource: Doc, parts: Sequence[Doc] = (), *, by_time: bool = False) -> int | None:
    """Return a record's version, or None if the resource has neither a counter nor a timestamp."""
    number = counter_of(resource)
    if number is not None and not by_time:
        return number
    resources = [resource, *parts]
    stamps = [stamp for r in resources if (stamp := instant(member(r, "meta", "lastUpdated")))]
    tie_break = sum(counter_of(r) or 0 for r in resources)
    return microseconds(max(stamps)) + min(tie_break, MAX_TIE_BREAK) if stamps else None


def version_of_deletion(deleted_at: datetime) -> int:
    """Return a version that is later than any change up to that time, at the precision of the timestamp."""
    return microseconds(deleted_at) + (MAX_TIE_BREAK if deleted_at.microsecond else 999_999)


def version_of_undated_deletion(
    requested_at: datetime, history: Sequence[Doc], stored: StoredVersion | None
) -> int:
    """Return a version that follows the deleted ones, and precedes a resource that is stored again.

    Args:
        requested_at: A time on the server's clock before the read that found the resource deleted.
        history: The entries of the resource's history, the newest first.
        stored: The version that medmost had before that read.
    """
    earlier = dropwhile(lambda entry: member(entry, "request", "method") != "DELETE", history)
    stamps = (instant(member(entry, "resource", "meta", "lastUpdated")) for entry in earlier)
    version = microseconds(max([requested_at, *filter(None, stamps)])) + MAX_TIE_BREAK
    if stored is None or not stored.exists:
        return version
    return max(version, stored.version + 1, (stored.modified_ms or 0) * 1000 + MAX_TIE_BREAK)


def orders_deletion(version: int, stored: StoredVersion | None) -> bool:
    """Return whether a deletion's version can be compared with those of its record.

    A deletion is never the first version, so only a server that does not count gives it that number.
    """
    return is_time(version) or (version > 1 and not (stored and is_time(stored.version)))


def repeats_counter(record: Observation, stored: StoredVersion) -> bool:
    """Return whether a record has changed although its counter has not."""
    return record.version == stored.version and compare_times(stored.modified_ms, record.modified_ms) > 0


def after_stored(record: Observation, stored: StoredVersion | None) -> Observation:
    """Raise the version of a tombstone above the stored one, if it is later than that resource itself."""
    if stored is None or not (stored.exists and record.gone) or record.superseded:
        return record
    is_later = compare_times(stored.modified_ms, record.modified_ms or _deletion_ms(record.version)) > 0
    return replace(record, version=max(record.version, stored.version + 1)) if is_later else record


def has_outdated_resource(record: Observation, stored: StoredVersion | None) -> bool:
    """Return whether a record's own resource precedes the stored resource or its tombstone."""
    if stored is None or record.gone:
        return False
    stored_ms = stored.modified_ms if stored.exists else _deletion_ms(stored.version)
    return compare_times(stored_ms, record.modified_ms) < 0


def _deletion_ms(version: int) -> int:
    """Return the time from which `version_of_deletion` has derived a version."""
    seconds, fraction = divmod(version, 1_000_000)
    return seconds * 1000 if fraction == 999_999 else version // 1000
