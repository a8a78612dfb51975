"""The sessions of proxied booking calls use a bounded amount of memory."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.features.federal.booking import proxied_calls
from support.memory.app import ManualClock, memory_env


async def test_oldest_and_expired_sessions_are_evicted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxied_calls, "MAX_SESSIONS", 3)
    clock = ManualClock()
    patient: Any = SimpleNamespace(pair=SimpleNamespace(id=1))
    directory: Any = SimpleNamespace(patient=lambda *_: patient)
    async with memory_env(tmp_path, clock=clock) as env:
        observer = proxied_calls.ProxiedCallObserver(env.context, env.database, directory)
        for session in "abcde":
            await observer._start_session(session, patient)
        assert list(observer._sessions) == ["c", "d", "e"]
        clock.at += proxied_calls.SESSION_TTL_SECONDS
        await observer._start_session("f", patient)
        assert list(observer._sessions) == ["f"]
