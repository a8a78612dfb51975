"""A service with a small private file system, which fills up or hides the target of a backup.

`tests/disk` injects a full disk at every write.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from support.e2e import prefork
from support.e2e.processes import Process, command, simulator_process, until, wait_until_ready
from support.e2e.production import FAST, TIMEOUT_SECONDS, Load, link_and_migrate

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def volume(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, int]]:
    """Mount a file system in a private namespace. Yield its path and the ID of the process that holds it."""
    path = tmp_path_factory.mktemp("volume")
    script = 'mount -t tmpfs -o size=64m volume "$0" && echo mounted && read -r _'
    holder = ["unshare", "--mount", "sh", "-c", script, str(path)]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        if not process.stdout.readline():
            pytest.skip("creating a mount namespace requires CAP_SYS_ADMIN")
        yield path, process.pid


def in_namespace(holder: int) -> dict[str, str]:
    """Return the environment variable that moves a forked program into the mount namespace of a process."""
    namespace = f"os.open('/proc/{holder}/ns/mnt', os.O_RDONLY)"
    return prefork.setup(f"import ctypes, os; assert ctypes.CDLL(None).setns({namespace}, 0) == 0")


def fill(path: Path) -> None:
    with path.open("ab", buffering=0) as file, suppress(OSError):
        while True:
            file.write(bytes(1 << 20))


async def test_full_disk_is_reported_and_loses_nothing(tmp_path: Path, volume: tuple[Path, int]) -> None:
    path, holder = volume
    filler = Path(f"/proc/{holder}/root{path}/filler")
    async with simulator_process(tmp_path, people=10, seed=46) as systems:
        systems.environ |= {"MEDMOST_STATE__URL": f"sqlite:///{path}/state.db", "MEDMOST_NOTICES__QUIET": "1"}
        environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **FAST}
        environ |= in_namespace(holder)
        service = Process("medmost", ["medmost.cli.main", "run"], tmp_path / "medmost.log", environ)

        async def warned() -> bool:
            return "MM-NTF-DISK" in service.log.read_text()

        async def exited() -> bool:
            return not service.running

        try:
            await service.start()
            await wait_until_ready(f"{systems.console}/health/live", service, TIMEOUT_SECONDS)
            await until(warned, "the warning about the database's volume", TIMEOUT_SECONDS)
            load = Load(systems, await link_and_migrate(systems))
            async with load.applied():
                await load.is_delivered()
                fill(filler)
                await until(exited, "the service to stop", TIMEOUT_SECONDS)
                assert (service.code, "MM-STATE-WRITE" in service.tail(10)) == (1, True), service.tail()
            filler.unlink()
            await service.start()
            await load.verify()
            await wait_until_ready(f"{systems.console}/health/live", service, TIMEOUT_SECONDS)
            assert (await command(systems, "journal", "verify")).code == 0
            unreachable = await command(systems, "backup", str(path / "copy.db"))
            assert (unreachable.code, "MM-STATE-BACKUP" in unreachable.err) == (1, True), str(unreachable)
        finally:
            if service.running:
                await service.stop()


async def test_backup_reaches_a_directory_that_the_service_cannot_see(
    tmp_path: Path, volume: tuple[Path, int]
) -> None:
    """The private mount has the same effect as `PrivateTmp` in the systemd unit."""
    path, holder = volume
    async with simulator_process(tmp_path, people=10) as systems:
        environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder)}
        environ |= in_namespace(holder)
        service = Process("medmost", ["medmost.cli.main", "run"], tmp_path / "medmost.log", environ)
        await service.start()
        try:
            await wait_until_ready(f"{systems.console}/health/live", service, TIMEOUT_SECONDS)
            assert (await command(systems, "backup", str(path / "copy.db"))).code == 0
        finally:
            await service.stop()
        assert (await command(systems, "restore", str(path / "copy.db"))).code == 0
