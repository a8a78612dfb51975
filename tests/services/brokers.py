"""PostgreSQL, brokers and FHIR servers for a whole run of tests: each starts once, when first asked for.

`make services` ones are taken where their addresses are in the environment. A server that is missing is a
skipped test with its reason, and a failed one where MEDMOST_REQUIRE_SERVICES=1 (as `.ci/run` sets it).
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from fcntl import LOCK_EX, flock
from pathlib import Path
from typing import Any

import pytest

from support.paths import ROOT

TOOL = ROOT / "tools" / "services.py"
FOLDER = "MEDMOST_TEST_SERVICES"
"""Where the run's servers are noted: one folder for all processes of the run."""
SLOW = {"hapi": 880, "medplum": 280}
"""FHIR servers and the seconds that each may take;
noted apart, because one start in a folder waits for another.
"""


def announce() -> None:
    """Called by the run's first process, before others inherit its environment."""
    os.environ.setdefault(FOLDER, str(Path(tempfile.gettempdir()) / f"medmost-test-services-{os.getpid()}"))


def broker(name: str) -> str:
    """The address of "postgresql", "rabbitmq", "kafka", "vault", "hapi" or "medplum", started if need be."""
    given = os.environ.get(f"MEDMOST_{name.upper()}_URL")
    if given:
        return given
    done = _services(_folder(name), "start", name)
    if done.returncode:
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail(f"{name} is required here: {done.stderr}")
        pytest.skip(f"{name} cannot run here: {done.stderr.strip()[:200]}")
    lines = dict(line.split("=", 1) for line in done.stdout.splitlines())
    return lines[f"MEDMOST_{name.upper()}_URL"]


@contextmanager
def alone_at(name: str) -> Iterator[str]:
    """Yields the server's address while no other test of the run does so.

    For records that another test would carry or count.
    """
    url = broker(name)
    folder = Path(os.environ[FOLDER])
    folder.mkdir(exist_ok=True)
    with (folder / f"{name}.alone").open("w") as lock:
        flock(lock, LOCK_EX)
        yield url


def noted(name: str) -> Path:
    """The folder where the server that `broker` tells of is noted,
    with its process and its secure address.
    """
    url = broker(name)
    for folder in (Path(os.environ[FOLDER]), ROOT / ".services"):
        file = folder / "state.json"
        if file.exists() and json.loads(file.read_text()).get(name, {}).get("url") == url:
            return folder
    pytest.skip(f"nothing more is known of {name} than its address")


def secure(name: str) -> tuple[str, str]:
    """Its address with TLS and a password, and the file of the authority that signed its certificate."""
    entry = entry_of(name)
    return entry["tls"], entry["ca"]


def entry_of(name: str) -> dict[str, Any]:
    """All that is noted of a server."""
    return dict(json.loads((noted(name) / "state.json").read_text())[name])


def end() -> None:
    """Called by the run's last process;
    a run inside a test of another run leaves that one's servers alone.
    """
    folder = Path(os.environ[FOLDER])
    if folder.exists() and folder.name.endswith(f"-{os.getpid()}"):
        for place in (folder, *(_folder(name) for name in SLOW)):
            if place.exists():
                _services(place, "stop")
        shutil.rmtree(folder, ignore_errors=True)


def _folder(name: str) -> Path:
    common = Path(os.environ[FOLDER])
    return common / name if name in SLOW else common


def _services(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(TOOL), *arguments, "--folder", str(folder)]
    seconds = SLOW.get(folder.name, 280)
    return subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=False)
