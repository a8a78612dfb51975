"""In-memory third-party FHIR R4 servers for tests and the demo: HAPI FHIR and Medplum.

Each server is built once into `.services/` from its locked dependencies. Later starts reuse that build.
"""

import shutil
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from servers.startup import (
    BUILT,
    ROOT,
    Entry,
    build_lock,
    execute,
    first_response,
    free_port,
    make_home,
    maven_libraries,
    node_path,
    npm_packages,
    program_path,
    serve,
    wait,
)

HAPI = ROOT / "tools" / "servers" / "hapi"
MEDPLUM = ROOT / "tools" / "servers" / "medplum"
START_SECONDS = {"hapi": 600.0, "hapi_on_disk": 600.0}
"""HAPI takes 45 seconds to start on an idle core, and longer while tests are running."""


def is_responding(entry: Entry) -> bool:
    """Return whether a server responds to HTTP requests. Both servers listen only once they are ready."""
    request = b"GET /fhir/Patient/nobody HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n"
    return (first_response(entry["port"], request) or b"").startswith(b"HTTP/1.1 404")


# ---------------------------------------------------------------- HAPI FHIR
def build_hapi() -> Path:
    """Download HAPI's JARs, compile the server and return the directory that contains all JARs."""
    source = HAPI / "ServeHapi.java"
    with build_lock("hapi"):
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
    return npm_packages("Medplum", MEDPLUM)


def _medplum(folder: Path, entry: Entry) -> None:
    node = node_path("Medplum")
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
