"""The SQLite database under disk faults: a full disk, an I/O error, and power loss with lost or torn writes.

Every write, truncation and sync of a short workload is a fault point. By default, every 50th point is tested;
`MEDMOST_FULL=1` tests all of them. At each point, no acknowledged commit may be lost or partial, the process
must fail visibly, and both systems must be in sync after a restart.
"""

import json
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest

from medmost.store.schema import upgrade

HERE = Path(__file__).parent
STRIDE = 1 if os.environ.get("MEDMOST_FULL") else 50
STOPPED = 3
POWER_FAILED = 86
POWER_LOSS_MODES = ("lost", "torn")

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]


class Disk:
    """The child process that runs the workload on a faulty disk."""

    def __init__(self, folder: Path, shim: Path) -> None:
        self.folder = folder
        self.template = folder / "template.db"
        upgrade.upgrade(self.template)
        self.log = (folder / "child.log").open("w", encoding="utf-8")
        paths = [str(HERE.parents[1] / "src"), str(HERE.parent), str(HERE.parent / "simulation")]
        env = {**os.environ, "LD_PRELOAD": str(shim), "PYTHONPATH": os.pathsep.join(paths)}
        self.child = subprocess.Popen(
            [sys.executable, str(HERE / "child.py"), str(self.template)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.log,
            env=env,
            text=True,
        )

    def run(self, mode: str, at: int = 0) -> dict[str, Any]:
        """Run the workload and fail operation number `at` in the given mode.

        Return the exit status and the problems found afterward.
        """
        assert self.child.stdin is not None
        assert self.child.stdout is not None
        request = {
            "folder": str(self.folder / "life"),
            "mode": mode,
            "at": at,
            "seed": at,
        }
        self.child.stdin.write(json.dumps(request) + "\n")
        self.child.stdin.flush()
        response: dict[str, Any] = json.loads(self.child.stdout.readline())
        return response

    @cached_property
    def healthy_result(self) -> dict[str, Any]:
        """The result of the workload without a fault."""
        return self.run("none")

    def close(self) -> None:
        assert self.child.stdin is not None
        assert self.child.stdout is not None
        self.child.stdin.close()
        self.child.wait(30)
        self.child.stdout.close()
        self.log.close()


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Disk]:
    compiler = shutil.which("cc") or shutil.which("gcc")
    if compiler is None:
        if os.environ.get("MEDMOST_REQUIRE_SERVICES"):
            pytest.fail("disk fault injection requires a C compiler: run `make system`")
        pytest.skip("disk fault injection requires a C compiler")
    folder = tmp_path_factory.mktemp("disk")
    shim = folder / "faulty_disk.so"
    command = [
        compiler,
        "-shared",
        "-fPIC",
        "-O2",
        "-o",
        str(shim),
        str(HERE / "faulty_disk.c"),
        "-ldl",
        "-lpthread",
    ]
    subprocess.run(command, check=True)
    faulty_disk = Disk(folder, shim)
    yield faulty_disk
    faulty_disk.close()


def test_workload_succeeds_on_a_healthy_disk(disk: Disk) -> None:
    result = disk.healthy_result
    assert result["problems"] == []
    assert result["exit"] == 0
    assert result["count"] > 500
    assert result["fired"] == 0


@pytest.mark.parametrize("mode", ["full", "ioerr", "lost", "torn"])
def test_disk_fault_loses_no_acknowledged_commit(
    disk: Disk, mode: str, capsys: pytest.CaptureFixture[str]
) -> None:
    points = range(1 + len(mode) % STRIDE, disk.healthy_result["count"] + 1, STRIDE)
    exit_codes: Counter[int] = Counter()
    for at in points:
        result = disk.run(mode, at)
        exit_codes[result["exit"]] += 1
        assert result["problems"] == [], (mode, at, result)
        if mode in POWER_LOSS_MODES:
            assert result["exit"] == POWER_FAILED, (mode, at, result)
        else:
            assert result["fired"] > 0 or mode == "full", (mode, at, result)
            assert result["exit"] in (0, STOPPED), (mode, at, result)
            # The workload must not continue after a fault as if nothing had happened.
            assert not result.get("unheard"), (mode, at, result)
    # A fault in the last few operations may be harmless, because all data is already on disk.
    assert exit_codes[POWER_FAILED if mode in POWER_LOSS_MODES else STOPPED] >= 0.8 * len(points)
    with capsys.disabled():
        print(f"\n{mode}: {len(points)} points, exit codes {dict(exit_codes)}, 0 acknowledged rows lost")  # noqa: T201  # the counts are part of the test's report
