"""The service reports readiness to its supervisor."""

import asyncio
import os
import socket
from pathlib import Path

import pytest

from support.e2e.processes import Process, run_operation, simulator_process

pytestmark = pytest.mark.slow


async def test_service_accepts_requests_as_soon_as_it_reports_readiness(tmp_path: Path) -> None:
    name = f"medmost-test-{os.getpid()}"
    async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
        environ = os.environ | {"MEDMOST_CONFIG": str(systems.folder), "NOTIFY_SOCKET": f"@{name}"}
        service = Process("medmost", ["medmost.cli.main", "run"], tmp_path / "run.log", environ)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.bind(f"\0{name}")
            systemd.setblocking(False)
            await service.start()
            try:
                async with asyncio.timeout(120):
                    while b"READY=1" not in await asyncio.get_running_loop().sock_recv(systemd, 1000):
                        pass
                async with systems.session.get(f"{systems.console}/health/live") as response:
                    assert response.status == 200
                await run_operation(systems, "shift.show")
            finally:
                await service.stop()
