"""Test servers that are configured from the files in `deploy/`: nginx, PostgreSQL and PgBouncer."""

import os
import secrets
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import certificates

from servers.startup import (
    ROOT,
    Entry,
    ServiceError,
    execute,
    first_response,
    free_port,
    make_home,
    program_path,
    serve,
    unprivileged,
    wait,
)

DEPLOY = ROOT / "deploy"
STAFF_ADDRESS = "127.0.0.3"
"""The only client address that the test nginx treats as internal."""
POOLS = {
    "session": "pool_mode=session",
    "pair": "pool_mode=session pool_size=2",
    "transaction": "pool_mode=transaction",
    "statement": "pool_mode=statement",
}
"""The database names that PgBouncer offers. All of them lead to the same database."""


def _postgresql_program(name: str) -> str:
    return program_path(name, "PostgreSQL", "/usr/lib/postgresql/*/bin")


def _start_nginx(folder: Path, entry: Entry) -> None:
    """Start nginx with the shipped configuration, in front of a free port that is recorded as `upstream`."""
    run_as = unprivileged()
    home = make_home("nginx", run_as)
    port = free_port()
    upstream = free_port()
    entry |= {"home": str(home), "port": port, "url": f"https://127.0.0.1:{port}", "upstream": upstream}
    tls_files = certificates.make(home, run_as.get("user"), strict=True)
    entry |= {"ca": str(tls_files["ca"]), "staff": STAFF_ADDRESS}
    edits = {
        "listen 443": f"listen 127.0.0.1:{port}",
        "127.0.0.1:8800": f"127.0.0.1:{upstream}",
        "/etc/ssl/medmost/fullchain.pem": str(tls_files["certificate"]),
        "/etc/ssl/medmost/key.pem": str(tls_files["key"]),
        "/var/log/nginx": str(home),
        "10.0.0.0/8": STAFF_ADDRESS,
    }
    serve_nginx("nginx", folder, entry, edited("nginx/medmost.conf", edits))


def edited(name: str, edits: Mapping[str, str]) -> str:
    """Return the text of a file in `deploy/`, with its example values replaced."""
    text = (DEPLOY / name).read_text()
    for shipped, local in edits.items():
        if shipped not in text:
            raise ServiceError(f"deploy/{name} no longer contains {shipped!r}")
        text = text.replace(shipped, local)
    return text


def _start_gateway(folder: Path, entry: Entry) -> None:
    """Start nginx as a system's gateway. The caller writes `routes.conf` in its home and reloads it."""
    home = make_home("gateway", unprivileged())
    port = free_port()
    entry |= {"home": str(home), "port": port, "url": f"http://127.0.0.1:{port}"}
    (home / "routes.conf").write_text("return 404;\n")
    site = f"access_log off;\nserver {{ listen 127.0.0.1:{port}; include {home}/routes.conf; }}\n"
    serve_nginx("gateway", folder, entry, site)


def _start_limiting_gateway(folder: Path, entry: Entry) -> None:
    """Start nginx with the usual request and connection limits, in front of MEDMOST_HAPI_URL."""
    upstream = urlsplit(os.environ.get("MEDMOST_HAPI_URL", ""))
    if not upstream.netloc:
        raise ServiceError("limiting_gateway needs MEDMOST_HAPI_URL: start hapi first, and set this variable")
    home = make_home("gateway", unprivileged())
    port = free_port()
    entry |= {"home": str(home), "port": port, "url": f"http://127.0.0.1:{port}{upstream.path}"}
    site = f"""
        limit_req_zone $binary_remote_addr zone=requests:1m rate=10r/s;
        limit_conn_zone $binary_remote_addr zone=connections:1m;
        log_format limits '$status requests=$limit_req_status connections=$limit_conn_status';
        access_log {home}/access.log limits;
        server {{
            listen 127.0.0.1:{port};
            limit_req zone=requests burst=5 nodelay;
            limit_conn connections 2;
            location / {{ proxy_pass http://{upstream.netloc}; proxy_set_header Host $http_host; }}
        }}
    """
    serve_nginx("limiting_gateway", folder, entry, site)


def serve_nginx(name: str, folder: Path, entry: Entry, site: str, **options: Any) -> None:
    """Start nginx with `site` as its `http` block. `options` are passed to `launch`."""
    nginx = program_path("nginx", "nginx", "/usr/sbin")
    home = Path(entry["home"])
    run_as = unprivileged()
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = "".join(f"{kind}_temp_path {home}/{kind};\n" for kind in kinds)
    config = home / "nginx.conf"
    config.write_text(f"daemon off;\npid {home}/pid;\nevents {{}}\nhttp {{\n{temporary}{site}}}\n")
    serve(
        entry,
        [nginx, "-e", "stderr", "-c", str(config)],
        folder / f"{name}.log",
        cwd=str(home),
        **run_as,
        **options,
    )
    wait(name, folder, entry, responds_to_http)


def responds_to_http(entry: Entry) -> bool:
    return first_response(entry["port"], b"GET / HTTP/1.0\r\n\r\n") is not None


def _start_compose_postgresql(folder: Path, entry: Entry) -> None:
    """Initialize PostgreSQL as its container image does, with `deploy/postgresql/init.sql`.

    `url` belongs to the unprivileged role, and `admin` to the superuser, who needs the Unix socket.
    """
    initdb, postgres, psql = map(_postgresql_program, ("initdb", "postgres", "psql"))
    run_as = unprivileged()
    home = make_home("postgresql", run_as)
    port = free_port()
    password = secrets.token_hex(16)
    entry |= {
        "home": str(home),
        "port": port,
        "password": password,
        "url": f"postgresql://medmost:{password}@127.0.0.1:{port}/medmost",
        "admin": f"postgresql://postgres@/postgres?host={home}&port={port}",
    }
    (home / "password").write_text(password)
    (home / "password").chmod(0o644)  # the directory is private
    authentication = ["--pwfile=password", "--auth-local=trust", "--auth-host=scram-sha-256"]
    command = [initdb, "--pgdata=data", "--username=postgres", "--locale=C.UTF-8", "--no-sync"]
    execute([*command, *authentication], "initdb", cwd=home, **run_as)
    server = [postgres, "-D", "data", "-h", "127.0.0.1", "-p", str(port), "-k", str(home)]
    serve(entry, server, folder / "compose_postgresql.log", cwd=str(home), **run_as)
    wait("compose_postgresql", folder, entry, HEALTH_CHECKS["compose_postgresql"])
    script = [psql, entry["admin"], "-X", "-v", "ON_ERROR_STOP=1", "-f", str(DEPLOY / "postgresql/init.sql")]
    execute(script, "init.sql", env={"POSTGRES_PASSWORD": password})


def _start_pgbouncer(folder: Path, entry: Entry) -> None:
    """Start PgBouncer in front of its own PostgreSQL server, whose URL is recorded as `direct`."""
    pgbouncer = program_path("pgbouncer", "PgBouncer", "/usr/sbin")
    _start_compose_postgresql(folder, entry)
    home = Path(entry["home"])
    port = free_port()
    password = entry["password"]
    target = f"host=127.0.0.1 port={entry['port']} dbname=medmost"
    databases = "".join(f"{name} = {target} {options}\n" for name, options in POOLS.items())
    (home / "users").write_text(f'"medmost" "{password}"\n')
    (home / "pgbouncer.ini").write_text(
        f"[databases]\n{databases}[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
        "unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = users\nadmin_users = medmost\n"
    )
    url = f"postgresql://medmost:{password}@127.0.0.1:{port}/session"
    entry |= {"direct": entry["url"], "url": url, "port": port}
    serve(entry, [pgbouncer, "pgbouncer.ini"], folder / "pgbouncer.log", cwd=str(home), **unprivileged())
    wait("pgbouncer", folder, entry, HEALTH_CHECKS["pgbouncer"])


def _accepts_queries(url: str) -> bool:
    command = [_postgresql_program("psql"), url, "-XAtqc", "SELECT 1"]
    return subprocess.run(command, capture_output=True, timeout=30, check=False).returncode == 0


HEALTH_CHECKS: Mapping[str, Callable[[Entry], bool]] = {
    "nginx": responds_to_http,
    "gateway": responds_to_http,
    "limiting_gateway": responds_to_http,
    "compose_postgresql": lambda entry: _accepts_queries(entry["admin"]),
    "pgbouncer": lambda entry: _accepts_queries(entry["url"]),
}
STARTS: Mapping[str, Callable[[Path, Entry], None]] = {
    "nginx": _start_nginx,
    "gateway": _start_gateway,
    "limiting_gateway": _start_limiting_gateway,
    "compose_postgresql": _start_compose_postgresql,
    "pgbouncer": _start_pgbouncer,
}
