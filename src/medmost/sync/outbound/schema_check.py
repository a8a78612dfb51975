"""Sees to it that no document is written back in a form that its system has given up.

A change replaces the whole record. It is written upon the document that was read last, which may be from
before a release: the system then takes a field by its new name only, and the old one that we send back
empties it. The record's version says nothing of that. So the system shows a record first, unless it has shown
all of these places just now.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Hashable
from typing import Any

from medmost.domain.errors import Transient
from medmost.domain.record import Doc, Observation
from medmost.mapping.drift.profile import NULL, places
from medmost.systems.contract import System

TRUSTED_SECONDS = 5.0
"""How long a place that was shown is taken to be there.

While much is written, one record in that time is read.
"""

Place = tuple[str, str]
"""Where a value stands, and of which type it is."""


class ShownForm:
    """Remembers which places one system has shown, and when. `now`: UTC seconds."""

    def __init__(self, system: System, now: Callable[[], float]) -> None:
        self._system, self._now = system, now
        self._shown: dict[str, dict[Place, float]] = defaultdict(dict)
        self._trusted: dict[tuple[str, Hashable], tuple[float, float]] = {}
        """From when until when all places of such a document are taken to be there."""
        self._asking: dict[str, asyncio.Event] = {}

    async def outdated(self, kind: str, ref: str, base: Doc) -> Observation | None:
        """Returns the record as its system shows it now where it has another form than `base`, else None.

        The answer may have another version, too. Raises what reading raises; nothing has been written then.
        """
        while not self._trusts(kind, base):
            asked = self._asking.get(kind)
            if asked is None:
                return await self._ask(kind, ref, _places(base))
            await asked.wait()  # of many writes at once one asks for all, and the others go on together
        return None

    async def _ask(self, kind: str, ref: str, wanted: frozenset[Place]) -> Observation | None:
        """Reads the record, and returns it where it lacks one of the places."""
        asked = self._asking[kind] = asyncio.Event()
        try:
            seen = await self._system.read(kind, ref)
        except Transient as error:
            error.arrived = False
            raise
        finally:
            del self._asking[kind]
            asked.set()
        if seen is None or seen.doc is None:
            return seen
        there, now = _places(seen.doc), self._now()
        for gone in wanted - there:
            self._shown[kind].pop(gone, None)
        self._shown[kind].update(dict.fromkeys(there, now))
        self._trusted.clear()
        return None if wanted <= there else seen

    def _trusts(self, kind: str, base: Doc) -> bool:
        form, now = (kind, _outline(base)), self._now()
        if form not in self._trusted:
            shown = [self._shown[kind].get(place, 0.0) for place in _places(base)] or [now]
            self._trusted[form] = max(shown), min(shown) + TRUSTED_SECONDS
        since, until = self._trusted[form]
        return since <= now < until


def _outline(value: Any) -> Hashable:
    """Returns keys and types: documents that are alike in them have the same places."""
    if isinstance(value, dict):
        return tuple(value), tuple(map(_outline, value.values()))
    if isinstance(value, list) and value:
        return list, _outline(value[0])
    return type(value).__name__


def _places(doc: Doc) -> frozenset[Place]:
    return frozenset((at, type_) for at, type_ in places(doc).items() if type_ != NULL)
