"""The JSON API does what its OpenAPI says, for every role: no server error, no answer that is not described.

Values of records reach only those who may see them, whatever is asked and however.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

import pytest
import requests
from schemathesis.generation import GenerationMode

from medmost.auth.roles import RIGHTS, Right, Role
from support.console.server import Office, office
from support.console.users import PASSWORD
from support.fuzzing import loop_beside, misdescribed

FULL = bool(os.environ.get("MEDMOST_FULL"))
THOROUGH = 40 if FULL else 3
"""Examples a call for the roles that may most; the others meet each call once or twice."""
MODES = (GenerationMode.POSITIVE, GenerationMode.NEGATIVE) if FULL else (GenerationMode.POSITIVE,)
ENDS_THE_SESSION = {"DELETE /api/v1/session"}
PERSONAL = ("Рыбова", "Ежова", "Чижова", "1979-11-08", "08.11.1979", "7700000000000001")


@dataclass
class Served:
    url: str
    known: dict[str, list[Any]]  # ids that there are, by the name of a path parameter
    tokens: dict[Role, str] = field(default_factory=dict)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    stack = AsyncExitStack()

    async def begin() -> Served:
        here: Office = await stack.enter_async_context(office(tmp_path_factory.mktemp("api")))
        await here.disagree(6)
        await here.does("bulk.propose", act="conflicts.resolve", take="emias", reason="Рыбова")
        _, told = await here.does("conflicts.page")
        ids, pairs = [one["id"] for one in told["rows"]], [one["pair"] for one in told["rows"]]
        return Served(here.url, {"id_": ids, "pair": pairs, "kind": ["policy", "visit"], "name": ["viewer"]})

    with loop_beside() as run:
        made = run(begin())
        for role in Role:  # at once: wrong passwords, of which the fuzzer has many, close a name for a while
            told = requests.post(
                f"{made.url}/api/v1/session", json={"name": role, "password": PASSWORD}, timeout=20
            )
            made.tokens[role] = told.json()["token"]
        yield made
        run(stack.aclose())


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("mode", MODES, ids=lambda mode: mode.value)
@pytest.mark.parametrize("role", list(Role))
def test_every_call_is_as_described(served: Served, role: Role, mode: GenerationMode) -> None:
    headers, heard = {"Authorization": f"Bearer {served.tokens[role]}"}, list[str]()

    def call(case: Any) -> Any:
        if len(heard) % 3 and mode == GenerationMode.POSITIVE:  # oftener what is there than what is not
            for name, value in (case.path_parameters or {}).items():
                there = served.known.get(name, [value])
                case.path_parameters[name] = there[len(heard) % len(there)]
        response = case.call(headers=headers, timeout=20)
        heard.append(response.text)
        return response

    examples = THOROUGH if role in (Role.SENIOR, Role.ADMIN) else 1 + FULL
    number, wrong = misdescribed(f"{served.url}/api/openapi.json", mode, examples, call, ENDS_THE_SESSION)
    assert number > 50
    assert not wrong, "\n\n".join(wrong)
    if Right.VALUES not in RIGHTS[role]:
        everything = "\n".join(heard)
        assert [word for word in PERSONAL if word in everything] == []
