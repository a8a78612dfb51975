"""An RFC 3161 timestamping service on a free port. OpenSSL signs its responses."""

import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

SETTINGS = """
[tsa]
default_tsa = main
[main]
serial = {folder}/serial
signer_cert = {folder}/certificate.pem
certs = {folder}/certificate.pem
signer_key = {folder}/key.pem
signer_digest = sha256
default_policy = 1.2.3.4.1
digests = sha256
ordering = yes
tsa_name = yes
[certificate]
extendedKeyUsage = critical,timeStamping
basicConstraints = CA:FALSE
[req]
distinguished_name = name
[name]
"""


@dataclass
class TimeStamps:
    """The service. `certificate` verifies its timestamps. If `failing` is true, every request fails."""

    url: str
    certificate: Path
    failing: bool = False


def openssl(*arguments: str | Path) -> None:
    subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True, timeout=60)


@contextmanager
def time_stamps(folder: Path) -> Iterator[TimeStamps]:
    folder.mkdir()
    settings = folder / "openssl.cnf"
    certificate = folder / "certificate.pem"
    settings.write_text(SETTINGS.format(folder=folder))
    (folder / "serial").write_text("01\n")
    openssl(
        "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", folder / "key.pem", "-out", certificate,
        "-days", "30", "-subj", "/CN=Time stamps for tests",
        "-config", settings, "-extensions", "certificate",
    )  # fmt: skip

    class Service(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            query = folder / "query"
            reply = folder / "reply"
            query.write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
            openssl("ts", "-reply", "-config", settings, "-queryfile", query, "-out", reply)
            body = reply.read_bytes()
            self.send_response(503 if service.failing else 200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Disable request logging."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Service)
    service = TimeStamps(f"http://127.0.0.1:{server.server_port}/", certificate)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield service
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
