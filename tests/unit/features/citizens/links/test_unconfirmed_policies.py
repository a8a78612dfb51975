"""Tests that a consent is linked only to a policy that the system has confirmed."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Observation
from support.console.server import ConsoleEnv, console_env, policy

pytestmark = pytest.mark.slow

NUMBER = "7700000000000010"


@pytest.fixture
async def harness(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as env:
        yield env


async def test_search_result_with_another_number_does_not_confirm_policy(
    harness: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some servers ignore unknown search parameters and return unrelated records."""
    emias = harness.backend.emias
    ref = emias.put("policy", policy(1))
    born = policy(1)["birthDate"]

    async def ignores_the_search(kind: str, **_: Any) -> list[Observation]:
        observation = await emias.read(kind, ref)
        assert observation is not None
        return [observation]

    monkeypatch.setattr(emias, "find", ignores_the_search)
    row = {"oid": "1001", "policy_number": NUMBER, "consent": {"text": "на бумаге"}}
    code, response = await harness.operate("link.import", rows=[row])
    assert (code, response["linked"]) == (1, [])
    assert [(rejection["code"], rejection["field"]) for rejection in response["refused"]] == [
        ("MM-LINK-PERSON", "birth_date")
    ]
    _, response = await harness.operate("link.import", rows=[row | {"birth_date": born}])
    assert len(response["linked"]) == 1, "a number that has changed is confirmed by the birth date"
