"""Fuzz both systems against their OpenAPI descriptions, to find server errors and undocumented responses."""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
import requests
from schemathesis.generation import GenerationMode

from medmost_stand.simulator import Simulator, SimulatorSettings, SystemName
from support.fuzzing import background_loop, contract_violations

EXAMPLES = 20 if os.environ.get("MEDMOST_FULL") else 2
MODES = (GenerationMode.POSITIVE, GenerationMode.NEGATIVE)
EXCLUDED_PATHS = {"/stand/reset", "/stand/life", "/stand/clock", "/stand/faults", "/stand/tokens"}
"""These endpoints reconfigure the simulator, which would affect the rest of the run."""


@dataclass
class ApiServer:
    addresses: dict[SystemName, str]
    headers: dict[SystemName, dict[str, str]]


@pytest.fixture(scope="module")
def api_server() -> Iterator[ApiServer]:
    simulator = Simulator(SimulatorSettings(ports={"gosuslugi": 0, "emias": 0}, people=10, seed=3))
    with background_loop() as run:
        run(simulator.start())
        headers: dict[SystemName, dict[str, str]] = {}
        for name, system in simulator.servers.items():
            token, _ = system.state.tokens.issue(system.state.client)
            headers[name] = {"Authorization": f"Bearer {token}"}
        headers["emias"]["X-API-Key"] = simulator.credentials.emias_api_key
        yield ApiServer(dict(simulator.addresses), headers)
        run(simulator.stop())


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("name", ["gosuslugi", "emias"])
def test_every_response_matches_the_description(
    api_server: ApiServer, name: SystemName, mode: GenerationMode
) -> None:
    def call(case: Any) -> Any:
        session.cookies.clear()
        return case.call(headers=api_server.headers[name], timeout=20, session=session)

    openapi = api_server.addresses[name] + "/openapi.json"
    with requests.Session() as session:
        session.trust_env = False  # looking up the proxy settings takes longer than a request
        count, failures = contract_violations(openapi, mode, EXAMPLES, call, EXCLUDED_PATHS)
    assert count > 40
    assert not failures, "\n\n".join(failures)
