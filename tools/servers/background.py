"""Background processes that outlive the command that started them and are stopped only by process ID."""

import os
import signal
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

STOP_SECONDS = 20.0


def _stat(pid: int) -> tuple[str, int, int, int] | None:
    """Return the state letter, process group, start time (ticks since boot) and parent of a process.

    Return None if the process does not exist.
    """
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return None
    return fields[0], int(fields[2]), int(fields[19]), int(fields[1])


def _group_is_alive(group: int) -> bool:
    """Return whether the group contains a process that is not a zombie."""
    stats = (_stat(int(entry.name)) for entry in Path("/proc").iterdir() if entry.name.isdigit())
    return any(stat is not None and stat[0] != "Z" and stat[1] == group for stat in stats)


def is_running(process: Mapping[str, int]) -> bool:
    """Return whether a recorded process is still running.

    The process ID may have been reused, so the start time must match. If the group leader has exited, the
    remaining members of its group count instead.
    """
    leader = _stat(process["pid"])
    return (
        _group_is_alive(process["pid"])
        if leader is None or leader[0] == "Z"
        else leader[2] == process["started"]
    )


def launch(
    command: list[str], log: Path, environ: Mapping[str, str] | None = None, **options: Any
) -> dict[str, int]:
    """Start a command in a new process group. Return its ID and start time, for use with `is_running`."""
    with log.open("ab") as output:
        process = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env={**os.environ, **(environ or {})},
            start_new_session=True,
            **options,
        )
    stat = _stat(process.pid)
    return {"pid": process.pid, "started": stat[2] if stat else 0}


def children(process: Mapping[str, int]) -> list[dict[str, int]]:
    """Return the direct children of a process, in the format that `end` accepts.

    PostgreSQL's children leave its process group and can outlive it.
    """
    pids = [int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdigit()]
    return [
        {"pid": pid, "started": stat[2]}
        for pid in pids
        if (stat := _stat(pid)) is not None and stat[3] == process["pid"]
    ]


def end(process: Mapping[str, int], first: signal.Signals = signal.SIGTERM) -> None:
    """Send the signal `first` to a recorded process group, and kill the group if it does not stop in time."""
    for signum in (first, signal.SIGKILL):
        deadline = time.monotonic() + STOP_SECONDS
        if not is_running(process):
            return
        with suppress(ProcessLookupError):
            os.killpg(process["pid"], signum)
        while _group_is_alive(process["pid"]) and time.monotonic() < deadline:
            time.sleep(0.05)
