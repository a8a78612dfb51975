"""In-memory third-party FHIR R4 servers for tests and the demo: HAPI FHIR and Medplum.

Each server is built once into `.services/` from its locked dependencies. Later starts reuse that build.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable, Mapping
from contextlib import contextmanager
from fcntl import LOCK_EX, flock
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from servers.startup import (
    FETCH_SECONDS,
    ROOT,
    Entry,
    ServiceError,
    execute,
    first_response,
    free_port,
    make_home,
    maven_libraries,
    program_path,
    serve,
    wait,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

BUILT = ROOT / ".services"
HAPI = ROOT / "tools" / "servers" / "hapi"
MEDPLUM = ROOT / "tools" / "servers" / "medplum"
START_SECONDS = {"hapi": 600.0, "hapi_on_disk": 600.0}
"""HAPI takes 45 seconds to start on an idle core, and longer while tests are running."""
MIN_NODE_VERSION = 20


def is_responding(entry: Entry) -> bool:
    """Return whether a server responds to HTTP requests. Both servers listen only once they are ready."""
    request = b"GET /fhir/Patient/nobody HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n"
    return (first_response(entry["port"], request) or b"").startswith(b"HTTP/1.1 404")


@contextmanager
def _build_lock(name: str) -> Iterator[None]:
    """Hold a server's build lock, because several test runs may share this checkout."""
    BUILT.mkdir(exist_ok=True)
    with (BUILT / f"{name}.lock").open("w") as lock:
        flock(lock, LOCK_EX)
        yield


# ---------------------------------------------------------------- HAPI FHIR
def build_hapi() -> Path:
    """Download HAPI's JARs, compile the server and return the directory that contains all JARs."""
    source = HAPI / "ServeHapi.java"
    with _build_lock("hapi"):
        libraries = maven_libraries("HAPI FHIR", HAPI / "pom.xml", BUILT / "hapi-libs")
        jar = libraries / "serve-hapi.jar"
        compiled = libraries / source.name
        if compiled.is_file() and compiled.read_bytes() == source.read_bytes():
            return libraries
        classes = libraries / "classes"
        javac, packer = (program_path(name, "A Java development kit") for name in ("javac", "jar"))
        execute(
            [javac, "-proc:none", "-cp", f"{libraries}/*", "-d", str(classes), str(source)],
            "compiling HAPI FHIR",
        )
        execute([packer, "--create", "--file", str(jar), "-C", str(classes), "."], "packing HAPI FHIR")
        shutil.rmtree(classes)
        shutil.copyfile(source, compiled)  # written last, to mark the JAR as complete and current
        return libraries


def _hapi(folder: Path, entry: Entry, name: str = "hapi") -> None:
    java = program_path("java", "Java, which HAPI FHIR runs on,")
    libraries = build_hapi()
    port = free_port()
    entry |= {"home": str(make_home("hapi", {})), "port": port, "url": f"http://127.0.0.1:{port}/fhir"}
    # Growing the heap and verifying the bytecode of HAPI's classes would take a quarter of the startup.
    options = ["-Xms1200m", "-Xmx1200m", "-XX:MetaspaceSize=300m", "-XX:+UseSerialGC"]
    options += ["-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]
    options += ["-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    options += ["-Dhapi.disk=true"] if name == "hapi_on_disk" else []
    command = [java, *options, "-cp", f"{libraries}/*", "ServeHapi", str(port)]
    serve(entry, command, folder / f"{name}.log", cwd=entry["home"])
    wait(name, folder, entry, is_responding, START_SECONDS[name])


# ---------------------------------------------------------------- Medplum
def build_medplum() -> Path:
    """Install Medplum's locked packages and the server script, and return their directory."""
    installed = BUILT / "medplum"
    lock = MEDPLUM / "package-lock.json"
    with _build_lock("medplum"):
        marker = installed / "installed.json"
        if not marker.is_file() or marker.read_bytes() != lock.read_bytes():
            npm = program_path("npm", "npm, which fetches Medplum,")
            shutil.rmtree(installed, ignore_errors=True)
            installed.mkdir()
            for name in ("package.json", "package-lock.json"):
                shutil.copyfile(MEDPLUM / name, installed / name)
            quiet = ["--no-audit", "--no-fund", "--ignore-scripts", "--loglevel=error"]
            execute([npm, "ci", *quiet], "fetching Medplum", FETCH_SECONDS, cwd=installed)
            shutil.copyfile(lock, marker)  # written last, to mark this version as installed
        shutil.copyfile(MEDPLUM / "server.mjs", installed / "server.mjs")
    return installed


def _node() -> str:
    node = program_path("node", "Node.js, which Medplum runs on,")
    version = subprocess.run(
        [node, "--version"], capture_output=True, text=True, timeout=30, check=False
    ).stdout.strip()
    if int(version.lstrip("v").partition(".")[0] or 0) < MIN_NODE_VERSION:
        raise ServiceError(
            f"Medplum needs Node.js {MIN_NODE_VERSION} or newer, found {version or 'an unknown version'}"
        )
    return node


def _medplum(folder: Path, entry: Entry) -> None:
    node = _node()
    installed = build_medplum()
    port = free_port()
    entry |= {"home": str(make_home("medplum", {})), "port": port, "url": f"http://127.0.0.1:{port}/fhir"}
    serve(entry, [node, str(installed / "server.mjs"), str(port)], folder / "medplum.log", cwd=entry["home"])
    wait("medplum", folder, entry, is_responding)


STARTS: Mapping[str, Callable[[Path, Entry], None]] = {
    "hapi": _hapi,
    "hapi_on_disk": partial(_hapi, name="hapi_on_disk"),
    "medplum": _medplum,
}
