"""Sends writes that leave at the same moment in one call, where the system has such calls.

Each write keeps its own key, condition and answer, so that whoever sends one need not know of the others.
"""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.definition.language import Bulk
from medmost.systems.adapter.templates import Values, filled_body
from medmost.systems.http.client import Answer, Call, Http
from medmost.systems.http.limits import PURPOSE

ALONE_SECONDS = 60.0
"""How long the writes of a kind go alone after a call for many has failed as a whole.

One of its records may be to blame: that one fails by itself then, and the others get through.
"""


class _Gathered:
    """Writes of one kind that will leave together."""

    def __init__(self) -> None:
        self.writes: list[Any] = []
        self.until: list[float] = []
        self.answers: asyncio.Task[tuple[Call, list[Answer]] | None] | None = None


class BulkWrites:
    """Gathers the writes of one system."""

    def __init__(self, http: Http, requests: Requests, words: Bulk) -> None:
        self._http, self._requests, self._words = http, requests, words
        self._gathered: dict[str, _Gathered] = {}
        self._alone_until: dict[str, float] = {}

    async def write(
        self, kind: str, ref: str | None, values: Values, record: Any, until: float, ok: tuple[int, ...]
    ) -> Answer | None:
        """Returns the answer to this write, or raises what it means, as a call of its own does.

        None where the write has to leave alone: nothing else leaves now, or a call for many has just failed.
        A write for which a person waits never joins others, nor does a repetition.
        """
        form = self._words.create if ref is None else self._words.change
        if form is None or PURPOSE.get() != "sync" or self._goes_alone(kind):
            return None
        group = self._gathered.get(kind)
        if group is None:
            group = self._gathered[kind] = _Gathered()
            group.answers = asyncio.create_task(self._leave(kind, group))
        place = len(group.writes)
        group.writes.append(filled_body(form, {**values, "record": record}))
        group.until.append(until)
        if len(group.writes) == self._words.most:
            del self._gathered[kind]
        assert group.answers is not None
        came = await asyncio.shield(group.answers)
        if came is None:
            return None
        call, answers = came
        return self._http.judged(msgspec.structs.replace(call, ok=ok), answers[place])

    async def _leave(self, kind: str, group: _Gathered) -> tuple[Call, list[Answer]] | None:
        """Sends what has gathered by the time that this task begins: all that was ready at that moment."""
        if self._gathered.get(kind) is group:
            del self._gathered[kind]
        if len(group.writes) == 1:
            return None
        try:
            return await self._requests.in_bulk(self._words, kind, group.writes, min(group.until))
        except MedmostError as error:
            self._alone_until[kind] = self._http.clock.monotonic() + ALONE_SECONDS
            if isinstance(error, Transient):
                raise
            return None  # the call as a whole was refused: none of the writes was done

    def _goes_alone(self, kind: str) -> bool:
        return self._http.clock.monotonic() < self._alone_until.get(kind, 0.0)
