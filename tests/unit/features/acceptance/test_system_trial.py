"""Tests that the acceptance trial reports exactly the violated guarantee and leaves no test records."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Observation, Side
from medmost.features.acceptance.system_probe import FEW, SystemTrial
from medmost.mapping import load_mappings
from medmost.systems.contract import Cursor, Page, Write
from support.memory.systems import MemorySystem

MAPPINGS = load_mappings()


def now() -> datetime:
    return datetime.now(UTC)


class NoConditions(MemorySystem):
    """A system that accepts every write, regardless of the expected version."""

    async def write(self, write: Write) -> Any:
        if write.ref is not None:
            write = msgspec.structs.replace(write, expected=self.seen(write.kind, write.ref).version)
        return await super().write(write)


class MakesTwins(MemorySystem):
    """A system that creates a duplicate whenever a create request is repeated."""

    async def write(self, write: Write) -> Any:
        if write.ref is None:
            self._answers.clear()
        return await super().write(write)


class IgnoresTheMark(MemorySystem):
    """A system that returns all records for every search by origin ID."""

    async def find(self, kind: str, *, origin: str | None = None, natural: Any = None) -> list[Observation]:
        if origin is not None:
            return [self.seen(kind, ref) for ref in self.refs(kind)]
        return await super().find(kind, natural=natural)


class DeletesInAnyCase(MemorySystem):
    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        return await super().delete(kind, ref, self.seen(kind, ref).version, key)


class RepeatsItsFirstPage(MemorySystem):
    """A system that ignores the page number and always returns the first page."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in super().changes(kind, cursor):
            while True:
                yield page


class HidesTheRest(MemorySystem):
    """A system that returns the first page without indicating that more pages exist."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in super().changes(kind, cursor):
            yield page
            return


class LosesSightOfDeletes(MemorySystem):
    """A system that returns an error when a deleted record is requested."""

    async def read(self, kind: str, ref: str) -> Observation | None:
        if ref not in self.refs(kind):
            raise Transient("MM-SYS-DOWN", "ошибка на стороне системы", "the system failed")
        return await super().read(kind, ref)


async def tried(make: Callable[..., MemorySystem], kind: str = "policy") -> tuple[SystemTrial, MemorySystem]:
    system = make(Side.EMIAS, now, FEW)
    trial = SystemTrial(system, MAPPINGS[kind])
    await trial.whole()
    return trial, system


@pytest.mark.parametrize("kind", ["policy", "organization"])
async def test_a_system_that_keeps_its_word_passes(kind: str) -> None:
    trial, system = await tried(MemorySystem, kind)
    assert [step.en for step in trial.steps if not step.kept] == []
    assert len(trial.steps) == 17
    assert system.refs(kind) == []


@pytest.mark.parametrize(
    ("make", "broken"),
    [
        (NoConditions, "an update of an outdated version is rejected"),
        (MakesTwins, "a repeated create returns the same record"),
        (IgnoresTheMark, "a search for an unused marker finds nothing"),
        (DeletesInAnyCase, "a delete of an outdated version is rejected"),
        (LosesSightOfDeletes, "reads as deleted afterwards"),
    ],
)
async def test_the_broken_promise_is_named(make: Callable[..., MemorySystem], broken: str) -> None:
    trial, system = await tried(make)
    assert next(step.en for step in trial.steps if not step.kept) == broken
    assert system.refs("policy") == []


@pytest.mark.parametrize(
    ("make", "broken"),
    [
        (RepeatsItsFirstPage, "the pages of a list follow one another"),
        (HidesTheRest, "the pages of a list follow one another"),
    ],
)
async def test_a_list_that_does_not_go_on_is_named(make: Callable[..., MemorySystem], broken: str) -> None:
    """The trial requests three records per page, because a single large page would hide the defect."""
    system, in_small_pages = MemorySystem(Side.EMIAS, now), make(Side.EMIAS, now, FEW)
    in_small_pages._records = system._records
    for number in range(FEW + 1):
        system.put("policy", {"policyNumber": str(number)})
    trial = SystemTrial(system, MAPPINGS["policy"], in_small_pages=in_small_pages)
    await trial.whole()
    assert next(step.en for step in trial.steps if not step.kept) == broken


async def test_a_reason_is_told_in_both_languages() -> None:
    trial, _ = await tried(LosesSightOfDeletes)
    step = next(step for step in trial.steps if step.why)
    assert step.why_ru
    assert step.why_ru != step.why


async def test_a_system_that_is_away_is_asked_nothing_more() -> None:
    system = MemorySystem(Side.EMIAS, now)
    system.goes_down()
    trial = SystemTrial(system, MAPPINGS["policy"])
    await trial.whole()
    assert [step.kept for step in trial.steps] == [False]
