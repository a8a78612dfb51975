"""Derive the increasing integer that the engine needs from FHIR's opaque version IDs.

A counter is used as it is. Otherwise, the version is the time of the change in microseconds. A record that
consists of several resources always uses the time of the latest change to any of them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from medmost.domain.record import Doc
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


def microseconds(moment: datetime) -> int:
    return (moment - BEGINNING) // timedelta(microseconds=1)


def version_of(resource: Doc, parts: Sequence[Doc] = (), *, by_time: bool = False) -> int | None:
    """Return a record's version, or None if the resource has neither a counter nor a timestamp."""
    number = counter(member(resource, "meta", "versionId"))
    if number is not None and not by_time:
        return number
    resources = [resource, *parts]
    stamps = [stamp for r in resources if (stamp := instant(member(r, "meta", "lastUpdated")))]
    tie_break = sum(counter(member(r, "meta", "versionId")) or 0 for r in resources)
    return microseconds(max(stamps)) + min(tie_break, MAX_TIE_BREAK) if stamps else None


def version_of_deletion(deleted_at: datetime) -> int:
    """Return a version that is later than any change up to that time, at the precision of the timestamp."""
    return microseconds(deleted_at) + (MAX_TIE_BREAK if deleted_at.microsecond else 999_999)
