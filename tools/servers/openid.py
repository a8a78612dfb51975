"""Third-party OpenID Connect servers that play a gateway to ESIA: oidc-provider and Keycloak.

A service's URL is its issuer. Both have the client `medmost` with the secret `test-only`, accept the redirect
URI `http://127.0.0.1:PORT/link/esia`, and return the person in the UserInfo claim `info`. They start without
accounts. `oidc_provider/server.mjs` shows how to add one. Keycloak's administrator is `admin`, with the same
secret. Its realm `esia` plays ESIA, and its realm `gateway` is a broker that also has local passwords.
That realm may have only the settings that `docs/en/registration.md` names.
"""

import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from urllib.parse import urlsplit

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

OIDC_PROVIDER = ROOT / "tools" / "servers" / "oidc_provider"
KEYCLOAK = ROOT / "tools" / "servers" / "keycloak"
START_SECONDS = {"keycloak": 600.0}
"""Keycloak's first start takes over a minute on an idle core, and longer while tests are running."""


def is_responding(entry: Entry) -> bool:
    path = f"{urlsplit(entry['url']).path}/.well-known/openid-configuration"
    request = f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n"
    return (first_response(entry["port"], request.encode()) or b"").startswith(b"HTTP/1.1 200")


def build_oidc_provider() -> Path:
    return npm_packages("oidc-provider", OIDC_PROVIDER)


def _oidc_provider(folder: Path, entry: Entry) -> None:
    command = [node_path("oidc-provider"), str(build_oidc_provider() / "server.mjs")]
    port = free_port()
    entry |= {"home": str(make_home("oidc-provider", {})), "port": port, "url": f"http://127.0.0.1:{port}"}
    serve(entry, [*command, str(port)], folder / "oidc_provider.log", cwd=entry["home"])
    wait("oidc_provider", folder, entry, is_responding)


def _keycloak(folder: Path, entry: Entry) -> None:
    program_path("java", "Java, which Keycloak runs on,")
    with build_lock("keycloak"):
        (archive,) = maven_libraries("Keycloak", KEYCLOAK / "pom.xml", BUILT / "keycloak").glob("*.tar.gz")
    home = make_home("keycloak", {})
    port = free_port()
    origin = f"http://127.0.0.1:{port}"
    entry |= {"home": str(home), "port": port, "url": f"{origin}/realms/gateway"}
    execute(["tar", "-xzf", str(archive), "-C", str(home), "--strip-components=1"], "unpacking Keycloak")
    shutil.copytree(KEYCLOAK, home / "data" / "import", ignore=shutil.ignore_patterns("pom.xml"))
    environ = {
        "KEYCLOAK_URL": origin,  # for the realm files
        "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
        "KC_BOOTSTRAP_ADMIN_PASSWORD": "test-only",
        "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1",  # reduces the CPU time of the startup
    }
    options = ["--import-realm", "--http-host=127.0.0.1", f"--http-port={port}"]
    command = [str(home / "bin" / "kc.sh"), "start-dev", *options]
    serve(entry, command, folder / "keycloak.log", environ=environ, cwd=entry["home"])
    wait("keycloak", folder, entry, is_responding, START_SECONDS["keycloak"])


STARTS: Mapping[str, Callable[[Path, Entry], None]] = {"oidc_provider": _oidc_provider, "keycloak": _keycloak}
