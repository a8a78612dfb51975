"""Long work of pages and commands uses neither the event loop nor the reader of synchronization."""

import threading
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost import dispatch
from medmost.features.administration.exports import service, views
from medmost.features.administration.exports.schemas import Export
from medmost.features.administration.journal.schemas import ListJournal, VerifyJournal
from medmost.features.daily_work.status.collect import status
from medmost.store.database import READER, Reader
from medmost.store.history.journal import INCIDENTS
from support.memory.app import MemoryEnv, memory_env
from support.memory.citizen import operator_app
from support.memory.patients import register_patients


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        yield env


@pytest.fixture
def readers(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch) -> set[Reader]:
    """The readers that have been used since the start of the test."""
    used = set()
    read = env.database.read

    async def recording_read(work: Any) -> Any:
        used.add(READER.get())
        return await read(work)

    monkeypatch.setattr(env.database, "read", recording_read)
    return used


@pytest.mark.parametrize(
    ("operation", "reader"),
    [
        (ListJournal(), Reader.OPERATIONS),
        (ListJournal(act=INCIDENTS), Reader.OPERATIONS),
        (VerifyJournal(), Reader.LONG),
    ],
)
async def test_operation_does_not_use_the_reader_of_synchronization(
    env: MemoryEnv, readers: set[Reader], tmp_path: Path, operation: Any, reader: Reader
) -> None:
    app = operator_app(env, tmp_path)
    app.config.references = {}
    await dispatch.run(app, operation)
    assert readers == {reader}
    readers.clear()
    await env.engine.poll_once()
    assert readers == {Reader.SYNC}


async def test_status_does_not_use_the_reader_of_synchronization(
    env: MemoryEnv, readers: set[Reader]
) -> None:
    await status(env.engine)
    assert readers == {Reader.OPERATIONS}


@pytest.mark.parametrize(
    ("file_format", "for_api", "builder"),
    [("xlsx", False, "workbook"), ("csv", False, "as_sheet_csv"), ("csv", True, "as_csv")],
)
async def test_export_is_built_on_another_thread(
    env: MemoryEnv,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    file_format: Any,
    for_api: bool,
    builder: str,
) -> None:
    threads = {}

    def recording(function: Callable[..., Any]) -> Callable[..., Any]:
        def run(*arguments: Any, **keywords: Any) -> Any:
            threads[function.__name__] = threading.current_thread()
            return function(*arguments, **keywords)

        return run

    async def run(request: Export) -> Any:
        return await dispatch.run(operator_app(env, tmp_path), request)

    user = SimpleNamespace(name="inspector", organization="", may=lambda _: True)
    monkeypatch.setattr(views, "current_user", lambda _: user)
    monkeypatch.setattr(views, "page_language", lambda _: "en")
    monkeypatch.setattr(views, "to_operation_fields", lambda _, __: {"format": file_format})
    monkeypatch.setattr(views, builder, recording(getattr(views, builder)))
    monkeypatch.setattr(service, "_cell", recording(service._cell))
    options = views.ExportRequest(format=file_format)
    ports = SimpleNamespace(run=run, kinds={}, titles={})
    response = await views.file_of(None, ports, "journal", options, for_api=for_api)
    assert response.content
    assert set(threads) == {"_cell", builder}
    assert threading.current_thread() not in threads.values()
