"""A stop signal ends the process in time, even if a job or a thread is blocked."""

import subprocess
import sys

import pytest

PROCESS = """
import asyncio, os, signal, sys, time, types
from medmost.queue.embedded import Wakeup
from medmost.server import run

in_thread = sys.argv[1] == "thread"
run.CANCEL_AFTER_SECONDS, run.EXIT_AFTER_SECONDS = 0.05, 0.5 if in_thread else 600

async def blocked():
    os.kill(os.getpid(), signal.SIGTERM)
    await (asyncio.to_thread(time.sleep, 600) if in_thread else asyncio.sleep(600))

async def main():
    await run.run_until_stop(types.SimpleNamespace(wakeup=Wakeup()), [blocked()], run.stop_on_signals())

asyncio.run(main())
"""


@pytest.mark.parametrize(("blocked", "exit_code"), [("job", 0), ("thread", 1)])
@pytest.mark.slow
def test_blocked_work_does_not_prevent_the_exit(blocked: str, exit_code: int) -> None:
    command = [sys.executable, "-c", PROCESS, blocked]
    process = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    assert (process.returncode, process.stderr) == (exit_code, "")
    assert ("shutdown timed out" in process.stdout) == bool(exit_code)
