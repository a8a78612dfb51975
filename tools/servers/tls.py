"""Servers that require a client certificate or GOST TLS, in front of the two systems.

`systems` records the public `url` of each system and the `upstream` port on which the caller starts it.
"""

import os
import socket
from collections.abc import Callable, Mapping
from pathlib import Path

import certificates

from servers.background import launch
from servers.deployed import edited, responds_to_http, serve_nginx
from servers.startup import Entry, execute, free_port, make_home, program_path, unprivileged, wait

GOST_OPENSSL_CONFIG = """openssl_conf = init
[init]
engines = engines
[engines]
gost = gost
[gost]
default_algorithms = ALL
"""


def _sites(entry: Entry, tls: str) -> str:
    """Allocate the ports of both systems, and return their nginx configuration."""
    sites = f"access_log off;\nssl_verify_client on;\n{tls}\n"
    entry["systems"] = {}
    for system in ("gosuslugi", "emias"):
        port = free_port()
        upstream = free_port()
        url = f"https://localhost:{port}"
        entry["systems"][system] = {"url": url, "port": port, "upstream": upstream}
        entry |= {"url": url, "port": port}
        sites += (
            f"server {{ listen 127.0.0.1:{port} ssl; location / {{ proxy_pass http://127.0.0.1:{upstream}; "
            "proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Proto https; } }\n"
        )
    return sites


def _start_mutual_tls(folder: Path, entry: Entry) -> None:
    """Start nginx. It accepts only clients with the certificate that is recorded in `files`."""
    run_as = unprivileged()
    home = make_home("mutual-tls", run_as)
    files = certificates.make(home, run_as.get("user"))
    entry |= {"home": str(home), "files": {name: str(path) for name, path in files.items()}}
    tls = (
        "ssl_protocols TLSv1.3; ssl_certificate certificate.pem; ssl_certificate_key key.pem; "
        "ssl_client_certificate ca.pem;"
    )
    serve_nginx("mutual_tls", folder, entry, _sites(entry, tls))


def _start_gost_tls(folder: Path, entry: Entry) -> None:
    """Start nginx with only GOST ciphers, and the shipped stunnel configuration as each system's `gateway`.

    The gateways `wrong_name` and `wrong_ca` expect another server certificate.
    """
    stunnel = program_path("stunnel", "stunnel")
    run_as = unprivileged()
    home = make_home("gost-tls", run_as)
    entry["home"] = str(home)
    (home / "openssl.cnf").write_text(GOST_OPENSSL_CONFIG)
    environ = {"PATH": os.defpath, "OPENSSL_CONF": str(home / "openssl.cnf")}
    for name in ("ca", "other-ca", "localhost", "client"):
        issuer = "-addext basicConstraints=CA:TRUE" if name.endswith("ca") else "-CA ca.pem -CAkey ca.pem"
        command = (
            f"openssl req -x509 -newkey gost2012_256 -pkeyopt paramset:A -noenc -subj /CN={name} "
            f"-keyout {name}.pem -out {name}.pem {issuer}"
        )
        execute(command.split(), "creating a GOST certificate", cwd=home, env=environ, **run_as)
    tls = (
        "ssl_protocols TLSv1.2; ssl_ciphers GOST2012-KUZNYECHIK-KUZNYECHIKOMAC; "
        "ssl_certificate localhost.pem; ssl_certificate_key localhost.pem; ssl_client_certificate ca.pem;"
    )
    serve_nginx("gost_tls", folder, entry, _sites(entry, tls), environ=environ)

    def start_gateway(server_port: int, host: str = "localhost", ca: str = "ca") -> str:
        port = free_port()
        edits = {
            "127.0.0.1:8443": f"127.0.0.1:{port}",
            "emias.example.ru:443": f"127.0.0.1:{server_port}",
            "emias.example.ru": host,
            "/etc/stunnel/emias-ca.pem": f"{home}/{ca}.pem",
            "/etc/stunnel/emias-client.pem": f"{home}/client.pem",
        }
        config = home / f"stunnel-{port}.conf"
        config.write_text(edited("stunnel/medmost.conf", edits))
        log = folder / "gost_tls.log"
        entry["processes"].append(launch([stunnel, str(config)], log, cwd=str(home), **run_as))
        wait("gost_tls", folder, entry, lambda _: _is_listening(port))
        return f"http://127.0.0.1:{port}"

    for system in entry["systems"].values():
        system["gateway"] = start_gateway(system["port"])
    emias_port = entry["systems"]["emias"]["port"]
    entry["wrong_name"] = start_gateway(emias_port, host="other.invalid")
    entry["wrong_ca"] = start_gateway(emias_port, ca="other-ca")


def _is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


STARTS: Mapping[str, Callable[[Path, Entry], None]] = {
    "mutual_tls": _start_mutual_tls,
    "gost_tls": _start_gost_tls,
}
HEALTH_CHECKS: Mapping[str, Callable[[Entry], bool]] = dict.fromkeys(STARTS, responds_to_http)
