"""Startup of each test service, on free loopback ports and with its data in a temporary directory."""

import base64
import os
import secrets
import signal
import struct
import subprocess
import uuid
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import certificates

from servers import deployed, fhir, openid, tls, vault
from servers.background import children, end, launch
from servers.startup import (
    ROOT,
    START_SECONDS,
    Entry,
    ServiceError,
    execute,
    first_response,
    free_port,
    make_home,
    maven_libraries,
    program_path,
    serve,
    unprivileged,
    wait,
)

KAFKA_POM = ROOT / "tools" / "servers" / "kafka" / "pom.xml"
USER = "medmost"


# ---------------------------------------------------------------- PostgreSQL
def _start_postgresql(folder: Path, entry: Entry) -> None:
    initdb, postgres, psql = (
        program_path(name, "PostgreSQL", "/usr/lib/postgresql/*/bin")
        for name in ("initdb", "postgres", "psql")
    )
    run_as = unprivileged()
    home = make_home("postgresql", run_as)
    port = free_port()
    password = secrets.token_hex(16)
    entry |= {
        "home": str(home),
        "port": port,
        "url": f"postgresql://{USER}:{password}@127.0.0.1:{port}/{USER}",
    }
    password_file = home / "password"
    data = home / "data"
    password_file.write_text(password)
    if run_as:
        os.chown(password_file, run_as["user"], run_as["group"])
    password_file.chmod(0o600)
    execute(
        [
            initdb,
            "--pgdata",
            str(data),
            "--username",
            USER,
            "--pwfile",
            str(password_file),
            "--auth",
            "scram-sha-256",
            "--encoding",
            "UTF8",
            "--locale",
            "C.UTF-8",
            "--no-instructions",
        ],
        "initdb",
        cwd=home,
        **run_as,
    )
    tls_files = certificates.make(home, run_as.get("user"))
    entry |= {
        "ca": str(tls_files["ca"]),
        "tls": f"{entry['url']}?sslmode=verify-full&sslrootcert={tls_files['ca']}",
    }
    settings = {
        "listen_addresses": "127.0.0.1",
        "port": port,
        "unix_socket_directories": "",
        "max_connections": 200,
        "ssl": "on",
        "ssl_cert_file": tls_files["certificate"],
        "ssl_key_file": tls_files["key"],
    }
    options = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
    serve(entry, [postgres, "-D", str(data), *options], folder / "postgresql.log", cwd=str(home), **run_as)
    wait("postgresql", folder, entry, HEALTH_CHECKS["postgresql"])
    if _sql(psql, _maintenance_url(entry), f"CREATE DATABASE {USER}") is None:
        raise ServiceError(
            "PostgreSQL is running, but creating the database failed; see .services/postgresql.log"
        )


def _maintenance_url(entry: Entry) -> str:
    return str(entry["url"]).rpartition("/")[0] + "/postgres"


def _sql(psql: str, url: str, statement: str) -> str | None:
    result = subprocess.run(
        [psql, url, "-XAtqc", statement], capture_output=True, text=True, timeout=30, check=False
    )
    return result.stdout if result.returncode == 0 else None


# ---------------------------------------------------------------- RabbitMQ
def _start_rabbitmq(folder: Path, entry: Entry) -> None:
    # Debian's wrapper on PATH rejects all users except root and rabbitmq, so use the underlying script.
    server = program_path("rabbitmq-server", "RabbitMQ", "/usr/lib/rabbitmq/bin")
    run_as = unprivileged()
    home = make_home("rabbitmq", run_as)
    port = free_port()
    node_port = free_port()
    password = secrets.token_hex(16)
    config = home / "rabbitmq.conf"
    plugins = home / "enabled_plugins"
    tls_files = certificates.make(home, run_as.get("user"))
    tls_port = free_port()
    config.write_text(
        f"listeners.ssl.1 = 127.0.0.1:{tls_port}\nssl_options.cacertfile = {tls_files['ca']}\n"
        f"ssl_options.certfile = {tls_files['certificate']}\nssl_options.keyfile = {tls_files['key']}\n"
        f"listeners.tcp.1 = 127.0.0.1:{port}\ndefault_user = {USER}\ndefault_pass = {password}\n"
        "loopback_users = none\nlog.console = true\nlog.file = false\ndisk_free_limit.absolute = 50MB\n"
    )
    plugins.write_text("[].\n")
    environ = {
        "RABBITMQ_NODENAME": f"medmost{port}@localhost",
        "RABBITMQ_DIST_PORT": str(node_port),
        "RABBITMQ_MNESIA_BASE": str(home / "mnesia"),
        "RABBITMQ_LOG_BASE": str(home / "log"),
        "RABBITMQ_CONFIG_FILE": str(config),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(plugins),
        "RABBITMQ_CONF_ENV_FILE": os.devnull,
    }
    entry |= {
        "home": str(home),
        "port": port,
        "url": f"amqp://{USER}:{password}@127.0.0.1:{port}/",
        "tls": f"amqps://{USER}:{password}@127.0.0.1:{tls_port}/",
        "ca": str(tls_files["ca"]),
    }
    environ |= start_epmd("rabbitmq", folder, entry, run_as)
    serve(entry, [server], folder / "rabbitmq.log", environ=environ, cwd=str(home), **run_as)
    wait("rabbitmq", folder, entry, HEALTH_CHECKS["rabbitmq"])


def start_epmd(name: str, folder: Path, entry: Entry, run_as: Mapping[str, Any]) -> dict[str, str]:
    """Start Erlang's port mapper, and return the environment of the nodes that use it.

    Otherwise, Erlang starts its own, which could only be stopped by name.
    """
    port = free_port()
    environ = {"HOME": entry["home"], "ERL_EPMD_PORT": str(port), "ERL_EPMD_ADDRESS": "127.0.0.1"}
    command = [program_path("epmd", "RabbitMQ"), "-port", str(port), "-address", "127.0.0.1"]
    entry["processes"].append(launch(command, folder / f"{name}.log", environ, cwd=entry["home"], **run_as))
    wait(name, folder, entry, lambda _: first_response(port, b"\x00\x01n") is not None)  # NAMES_REQ
    return environ


# ---------------------------------------------------------------- Kafka
def kafka_java(main: str, *arguments: str, memory: str = "256m") -> list[str]:
    """Return the command that runs the Kafka program with the given main class."""
    java = program_path("java", "Java, which Kafka runs on,")
    classes = f"{maven_libraries('Kafka', KAFKA_POM, ROOT / '.services' / 'kafka-libs')}/*"
    return [
        java,
        f"-Xmx{memory}",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UnlockDiagnosticVMOptions",
        "-XX:-BytecodeVerificationRemote",  # shortens the startup
        "-cp",
        classes,
        main,
        *arguments,
    ]


def _start_kafka(folder: Path, entry: Entry) -> None:
    server = kafka_java("kafka.Kafka", memory="512m")  # fails early if Java or the JARs are missing
    home = make_home("kafka", {})
    tls_files = certificates.make(home)
    port, controller, tls_port, upstream_port, proxy_port = (free_port() for _ in range(5))
    password = secrets.token_hex(16)
    # Clients connect to the address that the broker advertises. To route them through a proxy, an additional
    # listener advertises the proxy's address.
    ports = {"PLAINTEXT": port, "CONTROLLER": controller, "SASL_SSL": tls_port, "PROXIED": upstream_port}
    advertised = {"PLAINTEXT": port, "SASL_SSL": tls_port, "PROXIED": proxy_port}
    scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    plain = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{password}";'
    settings = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "controller.quorum.voters": f"1@127.0.0.1:{controller}",
        "controller.listener.names": "CONTROLLER",
        "listeners": ",".join(f"{name}://127.0.0.1:{number}" for name, number in ports.items()),
        "advertised.listeners": ",".join(
            f"{name}://127.0.0.1:{number}" for name, number in advertised.items()
        ),
        "listener.security.protocol.map": ",".join(
            f"{name}:{name if name == 'SASL_SSL' else 'PLAINTEXT'}" for name in ports
        ),
        "inter.broker.listener.name": "PLAINTEXT",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": tls_files["both"],
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": plain,
        "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": scram,
        "log.dirs": home / "data",
        "num.partitions": 4,
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 4,
        "transaction.state.log.replication.factor": 1,
        "transaction.state.log.min.isr": 1,
        "group.initial.rebalance.delay.ms": 0,
    }
    config = home / "server.properties"
    config.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    entry |= {"home": str(home), "port": port, "url": f"kafka://127.0.0.1:{port}", "ca": str(tls_files["ca"])}
    entry |= {
        "tls": f"kafkas://{USER}:{password}@127.0.0.1:{tls_port}",
        "proxy": {"at": proxy_port, "to": upstream_port},
    }
    cluster = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
    user = f"SCRAM-SHA-512=[name={USER},password={password}]"
    format_arguments = ("format", f"--cluster-id={cluster}", "-c", str(config), "--add-scram", user)
    execute(kafka_java("kafka.tools.StorageTool", *format_arguments), "Kafka's format")
    serve(entry, [*server, str(config)], folder / "kafka.log", cwd=str(home))
    wait("kafka", folder, entry, HEALTH_CHECKS["kafka"])


# ---------------------------------------------------------------- health checks and restarts
def _postgresql_is_ready(entry: Entry) -> bool:
    psql = program_path("psql", "PostgreSQL", "/usr/lib/postgresql/*/bin")
    return _sql(psql, _maintenance_url(entry), "SELECT 1") is not None


API_VERSIONS_REQUEST = struct.pack(">ihhih", 10, 18, 0, 7, -1)
"""A Kafka ApiVersions request: version 0, correlation ID 7, no client ID."""
HEALTH_CHECKS: Mapping[str, Callable[[Entry], bool]] = {
    "vault": vault.is_responding,
    **deployed.HEALTH_CHECKS,
    **tls.HEALTH_CHECKS,
    **dict.fromkeys(fhir.STARTS, fhir.is_responding),
    **dict.fromkeys(openid.STARTS, openid.is_responding),
    "postgresql": _postgresql_is_ready,
    "rabbitmq": lambda entry: (first_response(entry["port"], b"AMQP\x00\x00\x09\x01") or b"")[:1] == b"\x01",
    "kafka": lambda entry: (
        (first_response(entry["port"], API_VERSIONS_REQUEST) or b"")[4:10] == b"\x00\x00\x00\x07\x00\x00"
    ),
}
STARTS: Mapping[str, Callable[[Path, Entry], None]] = {
    "postgresql": _start_postgresql,
    "rabbitmq": _start_rabbitmq,
    "kafka": _start_kafka,
    "vault": vault.start_vault,
    **fhir.STARTS,
    **openid.STARTS,
    **deployed.STARTS,
    **tls.STARTS,
}


def restart(name: str, folder: Path, entry: Entry) -> None:
    """Kill a server and start it again with the same data and address."""
    server = entry["processes"].pop(0)
    # A new server cannot start while an old process still uses the data.
    for process in (server, *children(server)):
        end(process, signal.SIGKILL)
    # PostgreSQL mistakes a killed server that has not been reaped yet for a running one.
    home = Path(entry["home"])
    for lock in (home / "data" / "postmaster.pid", *home.glob(".s.PGSQL.*.lock")):
        lock.unlink(missing_ok=True)
    options = dict(entry["again"])
    serve(entry, options.pop("command"), Path(options.pop("log")), **options)
    health_check = HEALTH_CHECKS[entry.get("broker", name)]
    wait(
        name,
        folder,
        entry,
        health_check,
        (fhir.START_SECONDS | openid.START_SECONDS).get(name, START_SECONDS),
    )
