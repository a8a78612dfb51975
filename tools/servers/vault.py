"""HashiCorp Vault for tests: in memory, unsealed, and with a transit key named `medmost`."""

import json
import shutil
import urllib.request
from collections.abc import Mapping
from fcntl import LOCK_EX, flock
from pathlib import Path
from typing import Any

import certificates

from servers.startup import (
    FETCH_SECONDS,
    ROOT,
    Entry,
    ServiceError,
    execute,
    free_port,
    make_home,
    serve,
    wait,
)

VERSION = "2.0.1"
BUILT = ROOT / ".services"


def fetch_vault() -> str:
    """Return the path of the Vault executable.

    If Vault is not installed, fetch it from conda-forge, once per checkout.
    """
    if installed := shutil.which("vault"):
        return installed
    program = BUILT / "vault" / "bin" / "vault"
    BUILT.mkdir(exist_ok=True)
    with (BUILT / "vault.lock").open("w") as lock:
        flock(lock, LOCK_EX)
        if not program.is_file():
            micromamba = shutil.which("micromamba")
            if micromamba is None:
                raise ServiceError(
                    "Vault is not installed: install it, or install micromamba to fetch it from conda-forge"
                )
            options = ["--yes", "--quiet", "--prefix", str(BUILT / "vault"), "--channel", "conda-forge"]
            execute([micromamba, "create", *options, f"vault={VERSION}"], "fetching Vault", FETCH_SECONDS)
    return str(program)


def start_vault(folder: Path, entry: Entry) -> None:
    """Start Vault, and store its root token (`token`) and unseal key (`unseal`) in `entry`."""
    program = fetch_vault()
    home = make_home("vault", {})
    port = free_port()
    tls_files = certificates.make(home)
    listener = {
        "address": f"127.0.0.1:{port}",
        "cluster_address": f"127.0.0.1:{free_port()}",
        "tls_cert_file": str(tls_files["certificate"]),
        "tls_key_file": str(tls_files["key"]),
    }
    settings = {"storage": {"inmem": {}}, "listener": {"tcp": listener}, "disable_mlock": True, "ui": False}
    config = home / "vault.json"
    config.write_text(json.dumps(settings))
    entry |= {"home": str(home), "port": port, "url": f"https://127.0.0.1:{port}", "ca": str(tls_files["ca"])}
    serve(entry, [program, "server", f"-config={config}"], folder / "vault.log", cwd=str(home))
    wait("vault", folder, entry, is_responding)
    keys = call(entry, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
    entry |= {"token": keys["root_token"], "unseal": keys["keys_base64"][0]}
    call(entry, "PUT", "sys/unseal", {"key": entry["unseal"]})
    call(entry, "POST", "sys/mounts/transit", {"type": "transit"})
    call(entry, "POST", "transit/keys/medmost", {})


def call(entry: Mapping[str, Any], method: str, path: str, body: Mapping[str, Any] | None = None) -> Any:
    """Send a request to the Vault API and return the decoded response."""
    request = urllib.request.Request(  # noqa: S310  # the local test server
        f"{entry['url']}/v1/{path}",
        None if body is None else json.dumps(body).encode(),
        {"X-Vault-Token": entry.get("token", "")},
        method=method,
    )
    tls_handler = urllib.request.HTTPSHandler(context=certificates.trusting(entry["ca"]))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls_handler)
    with opener.open(request, timeout=30) as response:
        return json.loads(response.read() or b"null")


def is_responding(entry: Entry) -> bool:
    """Return whether Vault responds to requests."""
    try:
        call(entry, "GET", "sys/seal-status")
    except OSError:
        return False
    return True
