"""Tests that the acceptance trial reports exactly the violated guarantee and leaves no test records."""

from collections.abc import AsyncIterator, Callable
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Observation, Side
from medmost.features.setup.connect import service
from medmost.features.setup.connect.schemas import TrySystem
from medmost.features.setup.connect.system_probe import PAGE_SIZE, SystemProbe
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.contract import Cursor, Page, Write
from support.console.server import app_of
from support.memory.app import memory_env
from support.memory.systems import MemorySystem

MAPPINGS = load_mappings()


def now() -> datetime:
    return datetime.now(UTC)


class IgnoresVersions(MemorySystem):
    """A system that accepts every write, regardless of the expected version."""

    async def write(self, write: Write) -> Any:
        if write.ref is not None:
            write = msgspec.structs.replace(write, expected=self.observation(write.kind, write.ref).version)
        return await super().write(write)


class CreatesDuplicates(MemorySystem):
    """A system that creates a duplicate whenever a create request is repeated."""

    async def write(self, write: Write) -> Any:
        if write.ref is None:
            self._responses.clear()
        return await super().write(write)


class IgnoresOriginFilter(MemorySystem):
    """A system that returns all records for every search by origin ID."""

    async def find(self, kind: str, *, origin: str | None = None, natural: Any = None) -> list[Observation]:
        if origin is not None:
            return [self.observation(kind, ref) for ref in self.refs(kind)]
        return await super().find(kind, natural=natural)


class DeletesUnconditionally(MemorySystem):
    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        return await super().delete(kind, ref, self.observation(kind, ref).version, key)


class RepeatsItsFirstPage(MemorySystem):
    """A system that ignores the page number and always returns the first page."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in super().changes(kind, cursor):
            while True:
                yield page


class TruncatesList(MemorySystem):
    """A system that returns the first page without indicating that more pages exist."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in super().changes(kind, cursor):
            yield page
            return


class OmitsDeletes(MemorySystem):
    """A system that returns an error when a deleted record is requested."""

    async def read(self, kind: str, ref: str) -> Observation | None:
        if ref not in self.refs(kind):
            raise Transient("MM-SYS-DOWN", "ошибка на стороне системы", "the system failed")
        return await super().read(kind, ref)


async def run_trial(
    factory: Callable[..., MemorySystem], kind: str = "policy"
) -> tuple[SystemProbe, MemorySystem]:
    system = factory(Side.EMIAS, now, PAGE_SIZE)
    trial = SystemProbe(system, MAPPINGS[kind])
    await trial.read_only()
    await trial.check_writes()
    return trial, system


@pytest.mark.parametrize("kind", ["policy", "organization"])
async def test_conforming_system_passes(kind: str) -> None:
    trial, system = await run_trial(MemorySystem, kind)
    assert [step.en for step in trial.steps if not step.kept] == [
        "paging through a list works"
    ]  # an empty list
    assert not any(step.broken for step in trial.steps)
    assert len(trial.steps) == 17
    assert system.refs(kind) == []


@pytest.mark.parametrize(
    ("factory", "failed_step"),
    [
        (IgnoresVersions, "an update of an outdated version is rejected"),
        (CreatesDuplicates, "a repeated create returns the same record"),
        (IgnoresOriginFilter, "a search for an unused origin ID finds nothing"),
        (DeletesUnconditionally, "a delete of an outdated version is rejected"),
        (OmitsDeletes, "the deleted record is reported as deleted"),
    ],
)
async def test_violated_guarantee_is_reported(factory: Callable[..., MemorySystem], failed_step: str) -> None:
    trial, system = await run_trial(factory)
    assert next(step.en for step in trial.steps if step.broken) == failed_step
    assert system.refs("policy") == []


@pytest.mark.parametrize(
    ("factory", "failed_step"),
    [
        (RepeatsItsFirstPage, "paging through a list works"),
        (TruncatesList, "paging through a list works"),
    ],
)
async def test_broken_pagination_is_reported(factory: Callable[..., MemorySystem], failed_step: str) -> None:
    """The trial requests three records per page, because a single large page would hide the defect."""
    system = MemorySystem(Side.EMIAS, now)
    in_small_pages = factory(Side.EMIAS, now, PAGE_SIZE)
    in_small_pages._records = system._records
    for number in range(PAGE_SIZE + 1):
        system.put("policy", {"policyNumber": str(number)})
    trial = SystemProbe(system, MAPPINGS["policy"], in_small_pages=in_small_pages)
    await trial.read_only()
    await trial.check_writes()
    assert next(step.en for step in trial.steps if not step.kept) == failed_step


async def test_failure_reason_is_in_both_languages() -> None:
    trial, _ = await run_trial(OmitsDeletes)
    step = next(step for step in trial.steps if step.why)
    assert step.why_ru
    assert step.why_ru != step.why


async def test_trial_stops_if_the_system_is_unreachable() -> None:
    system = MemorySystem(Side.EMIAS, now)
    system.start_outage()
    trial = SystemProbe(system, MAPPINGS["policy"])
    await trial.read_only()
    await trial.check_writes()
    assert [step.kept for step in trial.steps] == [False]


@pytest.mark.parametrize(
    ("stage", "kind", "code"), [("observe", None, 0), ("observe", "all", 1), ("shadow", None, 1)]
)
async def test_a_type_that_is_not_synchronized_fails_only_on_request(
    tmp_path, monkeypatch, stage, kind, code
):
    async def connect(*_, **__):
        return env.systems

    monkeypatch.setattr(service, "connect_exchanges", connect)
    async with memory_env(tmp_path, stage) as env:
        env.emias._list_errors["result"] = Transient("MM-SYS-PAGE", "ошибка", "error")
        request = TrySystem(side=Side.EMIAS, kind=kind)
        result = await service.try_system(app_of(env, tmp_path), request)
    assert request.exit_code(result) == code
    assert any("MM-SYS-PAGE" in step.why for step in result.steps if step.kind == "result")


@pytest.mark.parametrize("python", ["", "clinic:connect"])
async def test_undeclared_search_is_not_reported_as_passed(python: str) -> None:
    replace = msgspec.structs.replace
    file = shipped("emias")
    file = replace(file, find=replace(file.find, origin=None), python=python, kinds={})
    trial = SystemProbe(MemorySystem(Side.EMIAS, now, PAGE_SIZE), MAPPINGS["policy"], file=file)
    await trial.check_writes()
    (step,) = (step for step in trial.steps if "unused origin ID" in step.en)
    assert (step.kept, step.why.startswith("not tested"), step.broken) == (bool(python), not python, False)
