"""Helpers for starting a service: finding its executable, a free port and a directory, and waiting for it."""

import os
import pwd
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from fcntl import LOCK_EX, flock
from pathlib import Path
from typing import Any

import ports

from servers.background import is_running, launch

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / ".services"
MIN_NODE_VERSION = 20
START_SECONDS = 90.0
FETCH_SECONDS = 600.0
Entry = dict[str, Any]
"""The recorded state of one service: its `url`, `port`, `home` directory and `processes`."""


class ServiceError(Exception):
    """Raised if a service cannot run. The message explains why and what to do."""


def execute(command: list[str], description: str, timeout: float = 120.0, **options: Any) -> None:
    """Run a command to completion. If it fails, raise `ServiceError` with the last lines of its output."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False, **options)
    if result.returncode:
        last_lines = (result.stderr or result.stdout).strip().splitlines()[-5:]
        raise ServiceError(
            f"{description} failed with exit code {result.returncode}: " + " / ".join(last_lines)
        )


def free_port() -> int:
    """Reserve a port for a service and return its number."""
    return ports.free_port(ports.SERVICE_PORT_RANGE)


def program_path(name: str, service: str, *folders: str) -> str:
    """Return the newest version of an executable in `folders`, or else the one on `PATH`."""
    candidates = [path for folder in folders for path in Path("/").glob(f"{folder.lstrip('/')}/{name}")]
    program = str(max(candidates, key=_version)) if candidates else shutil.which(name)
    if program is None:
        raise ServiceError(
            f"{service} is not installed ({name} not found): run `make system` as root and try again"
        )
    return program


def _version(path: Path) -> list[int]:
    return [int(part) for part in path.parts if part.isdigit()]


def unprivileged() -> dict[str, Any]:
    """Return the `Popen` arguments that run a server as `nobody` if the current user is root."""
    if os.geteuid() != 0:
        return {}
    nobody = pwd.getpwnam("nobody")
    return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


def make_home(service: str, run_as: Mapping[str, Any]) -> Path:
    """Create a temporary data directory that is owned by the user in `run_as`."""
    home = Path(tempfile.mkdtemp(prefix=f"medmost-{service}-"))
    if run_as:
        os.chown(home, run_as["user"], run_as["group"])
    return home


def serve(entry: Entry, command: list[str], log: Path, **options: Any) -> None:
    """Launch the main process of a service, and record the command so that `restart` can repeat it."""
    entry["again"] = {"command": command, "log": str(log), **options}
    entry["processes"].insert(0, launch(command, log, **options))


def is_ready(entry: Entry) -> bool:
    """Return whether the service became ready and all of its processes are still running."""
    return "answers" in entry and _alive(entry)


def _alive(entry: Entry) -> bool:
    return all(map(is_running, entry["processes"])) and all(map(_alive, entry.get("nodes", ())))


def wait(
    name: str, folder: Path, entry: Entry, is_ready: Callable[[Entry], bool], seconds: float = START_SECONDS
) -> None:
    """Wait until `is_ready` returns true.

    Raise `ServiceError` if the server exits or is not ready within `seconds`.
    """
    deadline = time.monotonic() + seconds
    while not is_ready(entry):
        if not _alive(entry):
            raise ServiceError(
                f"{name} exited during startup; end of its log:\n{_tail(folder / f'{name}.log')}"
            )
        if time.monotonic() > deadline:
            raise ServiceError(
                f"{name} did not respond within {seconds:g} s:\n{_tail(folder / f'{name}.log')}"
            )
        time.sleep(0.1)


def _tail(log: Path) -> str:
    return "\n".join(log.read_text(errors="replace").splitlines()[-15:]) if log.exists() else "(no log)"


def first_response(port: int, request: bytes) -> bytes | None:
    """Send `request` to a local port and return the start of the response, or None if there is none."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
            connection.sendall(request)
            return connection.recv(64) or None
    except OSError:
        return None


def maven_libraries(name: str, pom: Path, libraries: Path) -> Path:
    """Fetch the JAR files of a POM from Maven Central, once per checkout. Return their directory."""
    fetched = libraries / "pom.xml"
    if fetched.is_file() and fetched.read_bytes() == pom.read_bytes():
        return libraries
    maven = program_path("mvn", f"Maven, which fetches {name},")
    shutil.rmtree(libraries, ignore_errors=True)
    command = [maven, "-B", "-q", "-f", str(pom), "dependency:copy-dependencies", "-DincludeScope=runtime"]
    environ = {"MAVEN_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC", **os.environ}  # halves the CPU time
    execute([*command, f"-DoutputDirectory={libraries}"], f"fetching {name}", FETCH_SECONDS, env=environ)
    shutil.copyfile(pom, fetched)  # written last, to mark this version as complete
    return libraries


@contextmanager
def build_lock(name: str) -> Iterator[None]:
    """Hold a server's build lock, because several test runs may share this checkout."""
    BUILT.mkdir(exist_ok=True)
    with (BUILT / f"{name}.lock").open("w") as lock:
        flock(lock, LOCK_EX)
        yield


def npm_packages(name: str, source: Path) -> Path:
    """Install the locked packages and the `server.mjs` of a directory, and return where they are."""
    installed = BUILT / source.name
    lock = source / "package-lock.json"
    with build_lock(source.name):
        marker = installed / "installed.json"
        if not marker.is_file() or marker.read_bytes() != lock.read_bytes():
            npm = program_path("npm", f"npm, which fetches {name},")
            shutil.rmtree(installed, ignore_errors=True)
            installed.mkdir()
            for file in ("package.json", "package-lock.json"):
                shutil.copyfile(source / file, installed / file)
            quiet = ["--no-audit", "--no-fund", "--ignore-scripts", "--loglevel=error"]
            execute([npm, "ci", *quiet], f"fetching {name}", FETCH_SECONDS, cwd=installed)
            shutil.copyfile(lock, marker)  # written last, to mark this version as installed
        shutil.copyfile(source / "server.mjs", installed / "server.mjs")
    return installed


def node_path(name: str) -> str:
    """Return the path of Node.js, or raise `ServiceError` if it is too old for the server `name`."""
    node = program_path("node", f"Node.js, which {name} runs on,")
    version = subprocess.run(
        [node, "--version"], capture_output=True, text=True, timeout=30, check=False
    ).stdout.strip()
    if int(version.lstrip("v").partition(".")[0] or 0) < MIN_NODE_VERSION:
        raise ServiceError(
            f"{name} needs Node.js {MIN_NODE_VERSION} or newer, found {version or 'an unknown version'}"
        )
    return node
