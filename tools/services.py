"""Manage local servers for tests and benchmarks on free loopback ports (`make services`).

    services.py start [postgresql] [rabbitmq] [kafka]    start these (default: all three); idempotent
    services.py start hapi medplum                       start FHIR R4 servers (never by default)
    services.py start oidc_provider keycloak             start ESIA gateways (see servers/openid.py)
    services.py start hapi_on_disk gateway               start the servers of the maintenance drill
    services.py start limiting_gateway                   start nginx with rate limits before MEDMOST_HAPI_URL
    services.py start vault                              start a key service (never by default)
    services.py start nginx compose_postgresql pgbouncer start servers configured from deploy/
    services.py start mutual_tls gost_tls                start servers that need a certificate or a gateway
    services.py start rabbitmq_cluster kafka_cluster     start three nodes each; NAME.0 is a node to restart
    services.py build                                    fetch hapi, medplum, oidc_provider and vault
    services.py env                                      print MEDMOST_POSTGRESQL_URL and the other URLs
    services.py restart NAME…                            kill and restart with the same data
    services.py stop                                     stop the servers started here and delete their data

Running servers are recorded in `.services/state.json`. Their data is stored in a temporary directory, because
PostgreSQL refuses to run as root and the unprivileged user may not have access to this directory. Processes
are never looked up or killed by name.
"""

import argparse
import fcntl
import json
import shutil
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from servers import clusters, single_nodes
from servers.background import end
from servers.fhir import build_hapi, build_medplum
from servers.openid import build_oidc_provider
from servers.startup import ROOT, Entry, ServiceError, is_ready
from servers.vault import fetch_vault

STARTS = {**single_nodes.STARTS, **clusters.STARTS}
NAMES = tuple(STARTS)
USUAL = ("postgresql", "rabbitmq", "kafka")
State = dict[str, Entry]


@contextmanager
def _state(folder: Path) -> Iterator[State]:
    """Yield the record of running services under an exclusive lock, and save it even after an error."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / "state.json"
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        state: State = json.loads(path.read_text()) if path.exists() else {}
        try:
            yield state
        finally:
            fresh = path.with_suffix(".new")
            fresh.touch(mode=0o600)
            fresh.write_text(json.dumps(state, indent=1))
            fresh.replace(path)


def start(folder: Path, names: list[str]) -> None:
    """Start the services and wait until they respond.

    Raises:
        ServiceError: A service failed to start. The others are left running.
    """
    with _state(folder) as state, ThreadPoolExecutor() as pool:
        missing = [name for name in names if name not in state or not is_ready(state[name])]
        for started in [pool.submit(_start_one, folder, name, state) for name in missing]:
            started.result()


def _start_one(folder: Path, name: str, state: State) -> None:
    """Start a service, recording its processes immediately so that an interruption leaves no orphans."""
    _clear(state.pop(name, {}))
    entry = state[name] = {"processes": []}
    try:
        STARTS[name](folder, entry)
    except BaseException:
        _clear(state.pop(name))
        raise
    entry["answers"] = True


def _clear(entry: Entry) -> None:
    for node in entry.get("nodes", ()):
        for process in node["processes"]:  # without a majority, a graceful stop waits for its timeout
            end(process, signal.SIGKILL)
    for process in entry.get("processes", ()):  # each server precedes its dependencies
        end(process)
    if "home" in entry:
        shutil.rmtree(entry["home"], ignore_errors=True)


def stop(folder: Path) -> None:
    with _state(folder) as state:
        for name in list(state):
            _clear(state[name])
            del state[name]


def restart_services(folder: Path, names: list[str]) -> None:
    """Restart the services. Raise ServiceError if a service fails to start again."""
    with _state(folder) as state:
        for name in names:
            service, __, number = name.partition(".")
            for entry in _nodes(state[service], number):
                single_nodes.restart(entry.get("name", service), folder, entry)


def _nodes(entry: Entry, number: str) -> list[Entry]:
    """Return the node with this number, or without a number, all of the service's nodes."""
    nodes = entry.get("nodes", [entry])
    return [node for index, node in enumerate(nodes) if number in ("", str(index))]


def env(folder: Path) -> list[str]:
    """Return an environment assignment for each running service. Raise ServiceError if none is running."""
    with _state(folder) as state:
        alive = {name: entry for name, entry in state.items() if is_ready(entry)}
    if not alive:
        raise ServiceError('no service runs: start them with `make services ARGS="start"`')
    return [f"MEDMOST_{name.upper()}_URL={alive[name]['url']}" for name in NAMES if name in alive]


def main() -> None:
    parser = argparse.ArgumentParser(prog="make services", description="servers for tests")
    parser.add_argument("do", choices=("start", "stop", "restart", "env", "build"))
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help=f"of {', '.join(NAMES)}; without: {', '.join(USUAL)}"
    )
    parser.add_argument("--folder", type=Path, default=ROOT / ".services", help="the state directory")
    args = parser.parse_args()
    if unknown := {name.partition(".")[0] if args.do == "restart" else name for name in args.names} - set(
        NAMES
    ):
        parser.error(f"no such service: {', '.join(sorted(unknown))}")
    folder = args.folder.resolve()
    # Handle SIGTERM like SIGINT, so that the state is saved in both cases.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        if args.do == "start":
            start(folder, [name for name in NAMES if name in (args.names or USUAL)])
        elif args.do == "restart":
            restart_services(folder, args.names)
        elif args.do == "stop":
            stop(folder)
        elif args.do == "build":
            fetch_vault()
            build_oidc_provider()
            build_medplum()
            build_hapi()
        if args.do not in ("stop", "build"):
            sys.stdout.write("".join(f"{line}\n" for line in env(folder)))
    except ServiceError as trouble:
        sys.stderr.write(f"services: {trouble}\n")
        sys.exit(1)


if __name__ == "__main__":
    main()
