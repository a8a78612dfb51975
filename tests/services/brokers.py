"""Servers shared by a test run: PostgreSQL, brokers, Vault, FHIR and OpenID. Each starts on first use.

The servers from `make services` are used if their URLs are set in the environment. If a server is
unavailable, the test is skipped with the reason, or fails if MEDMOST_REQUIRE_SERVICES=1 (as in `.ci/run`).
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from fcntl import LOCK_EX, flock
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from support.paths import ROOT

TOOL = ROOT / "tools" / "services.py"
FOLDER = "MEDMOST_TEST_SERVICES"
"""The environment variable with the servers' state directory, which all processes of the run share."""
START_TIMEOUT_SECONDS = {"hapi": 880, "medplum": 280, "oidc_provider": 280, "keycloak": 880}
"""The startup timeouts of the FHIR and OpenID servers, in seconds.

Each has its own state directory, because servers that share a directory wait for each other to start.
"""


def choose_state_directory() -> None:
    """Choose the state directory. The main process calls this before workers inherit its environment."""
    os.environ.setdefault(FOLDER, str(Path(tempfile.gettempdir()) / f"medmost-test-services-{os.getpid()}"))


def broker(name: str) -> str:
    """Return the URL of a server, starting it if necessary.

    `name` is "postgresql", "rabbitmq", "kafka", "vault", "hapi", "medplum", "oidc_provider" or "keycloak".
    """
    return os.environ.get(f"MEDMOST_{name.upper()}_URL") or _start(name, _folder(name))


@cache
def _start(name: str, folder: Path) -> str:
    """Start a server unless it is running, and return its URL. The server runs until the end of the run."""
    result = _services(folder, "start", name)
    if result.returncode:
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail(f"{name} is required here: {result.stderr}")
        pytest.skip(f"{name} cannot run here: {result.stderr.strip()[:200]}")
    variables = dict(line.split("=", 1) for line in result.stdout.splitlines())
    return variables[f"MEDMOST_{name.upper()}_URL"]


@contextmanager
def exclusive_server(name: str) -> Iterator[str]:
    """Yield the server's URL under a lock that excludes other callers in this run.

    Use this for records that another test would otherwise synchronize or count.
    """
    url = broker(name)
    with exclusive(name):
        yield url


@contextmanager
def own_server(name: str, folder: Path) -> Iterator[str]:
    """Yield the URL of a new, empty server, and stop it at the end. `folder` is its state directory."""
    try:
        yield _start(name, folder)
    finally:
        _services(folder, "stop")


@contextmanager
def exclusive(name: str) -> Iterator[None]:
    """Hold a lock that all workers of this run share."""
    folder = Path(os.environ[FOLDER])
    folder.mkdir(exist_ok=True)
    with (folder / f"{name}.alone").open("w") as lock:
        flock(lock, LOCK_EX)
        yield


def state_directory(name: str) -> Path:
    """Return the state directory that records the processes and TLS URL of the server from `broker`."""
    url = broker(name)
    for folder in (Path(os.environ[FOLDER]), ROOT / ".services"):
        file = folder / "state.json"
        if file.exists() and json.loads(file.read_text()).get(name, {}).get("url") == url:
            return folder
    pytest.skip(f"{name} is an external server; only its URL is known")


def secure(name: str) -> tuple[str, str]:
    """Return the server's TLS URL with credentials, and the path of its CA certificate."""
    entry = entry_of(name)
    return entry["tls"], entry["ca"]


def entry_of(name: str) -> dict[str, Any]:
    """Return the recorded state of a server."""
    return dict(json.loads((state_directory(name) / "state.json").read_text())[name])


def end() -> None:
    """Stop the servers at the end of the run. A nested run does not stop the servers of the outer run."""
    folder = Path(os.environ[FOLDER])
    if folder.exists() and folder.name.endswith(f"-{os.getpid()}"):
        for directory in (folder, *(_folder(name) for name in START_TIMEOUT_SECONDS)):
            if directory.exists():
                _services(directory, "stop")
        shutil.rmtree(folder, ignore_errors=True)


def _folder(name: str) -> Path:
    common = Path(os.environ[FOLDER])
    return common / name if name in START_TIMEOUT_SECONDS else common


def _services(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(TOOL), *arguments, "--folder", str(folder)]
    seconds = START_TIMEOUT_SECONDS.get(folder.name, 280)
    return subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=False)
