"""Fuzz tests of the JSON API against its OpenAPI schema, for every role.

No request may cause a server error or an undocumented response. Record values must never be returned to a
role that is not allowed to see them.
"""

import itertools
import os
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

import pytest
import requests
from schemathesis.generation import GenerationMode

from medmost.auth.roles import RIGHTS, Right, Role
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD
from support.fuzzing import CHECKS, background_loop, contract_violations

pytestmark = pytest.mark.slow

FULL = bool(os.environ.get("MEDMOST_FULL"))
PRIVILEGED_ROLES = (Role.SENIOR, Role.ADMIN)
OTHER_ROLES = tuple(role for role in Role if role not in PRIVILEGED_ROLES)
EXAMPLES = {OTHER_ROLES: 2 if FULL else 1, PRIVILEGED_ROLES: 40 if FULL else 3}
"""Examples per operation. Generating an example is slow, so each one is sent by all roles of a group."""
MODES = (GenerationMode.POSITIVE, GenerationMode.NEGATIVE) if FULL else (GenerationMode.POSITIVE,)
SIGN_OUT_OPERATIONS = {"DELETE /api/v1/session"}
PERSONAL_VALUES = ("Рыбова", "Ежова", "Чижова", "1979-11-08", "08.11.1979", "7700000000000001")


@dataclass
class ApiServer:
    url: str
    known_values: dict[str, list[Any]]  # existing values for each path parameter
    tokens: dict[Role, str] = field(default_factory=dict)


@pytest.fixture(scope="module")
def api_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    stack = AsyncExitStack()

    async def start() -> ApiServer:
        env: ConsoleEnv = await stack.enter_async_context(console_env(tmp_path_factory.mktemp("api")))
        await env.create_conflicts(6)
        await env.operate("bulk.propose", act="conflicts.resolve", take="emias", reason="Рыбова")
        _, page = await env.operate("conflicts.page")
        ids = [row["id"] for row in page["rows"]]
        pairs = [row["pair"] for row in page["rows"]]
        return ApiServer(
            env.url, {"id_": ids, "pair": pairs, "kind": ["policy", "visit"], "name": ["viewer"]}
        )

    with background_loop() as run:
        server = run(start())
        # Sign in up front, because the fuzzer's wrong passwords temporarily lock the accounts.
        for role in Role:
            response = requests.post(
                f"{server.url}/api/v1/session", json={"name": role, "password": PASSWORD}, timeout=20
            )
            server.tokens[role] = response.json()["token"]
        yield server
        run(stack.aclose())


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("mode", MODES, ids=lambda mode: mode.value)
@pytest.mark.parametrize("roles", EXAMPLES, ids=["other", "privileged"])
def test_api_conforms_to_openapi_schema(
    api_server: ApiServer, roles: tuple[Role, ...], mode: GenerationMode
) -> None:
    bodies = {role: list[str]() for role in roles}
    case_numbers = itertools.count()

    def call(case: Any) -> Any:
        number = next(case_numbers)
        if number % 3 and mode == GenerationMode.POSITIVE:  # mostly request objects that exist
            for name, value in (case.path_parameters or {}).items():
                candidates = api_server.known_values.get(name, [value])
                case.path_parameters[name] = candidates[number % len(candidates)]
        for role in roles:
            response = case.call(headers={"Authorization": f"Bearer {api_server.tokens[role]}"}, timeout=20)
            bodies[role].append(response.text)
            case.validate_response(response, checks=CHECKS)
        return response

    operation_count, failures = contract_violations(
        f"{api_server.url}/api/openapi.json", mode, EXAMPLES[roles], call, SIGN_OUT_OPERATIONS
    )
    assert operation_count > 50
    assert not failures, "\n\n".join(failures)
    for role in roles:
        if Right.VALUES not in RIGHTS[role]:
            all_text = "\n".join(bodies[role])
            assert [value for value in PERSONAL_VALUES if value in all_text] == [], role
