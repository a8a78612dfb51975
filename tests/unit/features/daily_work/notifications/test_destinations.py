"""Tests for the allowed destinations of notifications.

Host names are resolved from a table, and only servers that these tests start are contacted.
"""

import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import pytest

from medmost.features.daily_work.notifications.destinations import PUBLIC_HOSTS, Destinations, Forbidden
from medmost.features.daily_work.notifications.sender import apprise_send

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
PUBLIC = "93.184.215.14"
LOOPBACK = "127.0.0.1"


@pytest.fixture(autouse=True)
def names(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Resolve host names from the returned table only, so that no DNS query leaves the machine."""
    addresses = {
        "hooks.example.org": PUBLIC,
        "mail.clinic.example": "10.0.0.5",
        "proxy.clinic.example": LOOPBACK,
    }
    real_getaddrinfo = socket.getaddrinfo

    def fake_getaddrinfo(host: Any, port: Any, *args: Any, **options: Any) -> Any:
        host = host.decode() if isinstance(host, bytes) else host
        if host in addresses:
            sys.audit("socket.getaddrinfo", host, port, 0, 0, 0)  # like the real function
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (addresses[host], int(port)))]
        return real_getaddrinfo(host, port, *args, **options | {"flags": socket.AI_NUMERICHOST})

    monkeypatch.setattr(socket, "getaddrinfo", fake_getaddrinfo)
    return addresses


@contextmanager
def server(
    respond: Callable[[str], tuple[int, str]] = lambda _: (200, ""),
) -> Iterator[tuple[int, list[str]]]:
    """Run a local HTTP server, and yield its port and the list of requested paths.

    `respond` maps a path to a status code and a redirect location.
    """
    requests: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            requests.append(self.path)
            status, location = respond(self.path)
            self.send_response(status)
            if location:
                self.send_header("location", location)
            self.send_header("content-length", "0")
            self.end_headers()

        do_GET = do_POST  # noqa: N815

        def log_message(self, *args: Any) -> None:
            pass

    with ThreadingHTTPServer((LOOPBACK, 0), Handler) as http_server:
        Thread(target=http_server.serve_forever, daemon=True).start()
        yield http_server.server_port, requests
        http_server.shutdown()


async def send(
    url: str, destinations: Destinations = PUBLIC_HOSTS, *, user_entered: bool = True, unchecked: bool = False
) -> bool:
    with destinations.watch(entered=user_entered, unchecked=unchecked):
        return await apprise_send(url, "Проверка", "Текст")


@pytest.mark.parametrize(
    "url",
    [
        "json://10.0.0.5/x",
        "jsons://192.168.1.1",
        "json://127.0.0.1:5432",
        "json://2130706433",
        "json://169.254.169.254/latest/meta-data",
        "json://[::1]:8800",
        "json://[::ffff:10.0.0.1]",
        "json://100.64.0.1",
        "mailto://user:pass@mail.clinic.example",
        "mailto://user:pass@example.org?smtp=10.0.0.7",
        "rsyslog://10.0.0.5",
        "ntfy://10.0.0.5/topic",
    ],
)
def test_private_address_from_the_console_is_rejected(url: str) -> None:
    with pytest.raises(Forbidden):
        PUBLIC_HOSTS.check(url)


@pytest.mark.parametrize(
    "url",
    [
        "jsons://hooks.example.org/x",
        "mailto://user:pass@example.org?smtp=93.184.215.14",
        "tgram://123456789:abcdefghijklmnopqrstuvwxyzabcdefghi/12315544",
        "syslog://",
    ],
)
def test_public_urls_and_local_syslog_are_accepted(url: str) -> None:
    PUBLIC_HOSTS.check(url)


def test_host_allowlist_rejects_all_other_hosts() -> None:
    destinations = Destinations(
        hosts=("Mail.clinic.example:587", "10.0.0.9"), configured=("json://10.0.0.8:81/x",)
    )
    for url in ("mailtos://u:p@mail.clinic.example:587", "json://10.0.0.9", "json://10.0.0.8:81/other"):
        destinations.check(url)
    for url in (
        "json://mail.clinic.example",
        "jsons://hooks.example.org",
        "json://10.0.0.8",
        "json://unknown",
    ):
        with pytest.raises(Forbidden):
            destinations.check(url)


async def test_dns_rebinding_to_a_private_address_is_blocked(names: dict[str, str]) -> None:
    with server() as (port, requests):
        url = f"json://hooks.example.org:{port}/x"
        PUBLIC_HOSTS.check(url)
        names["hooks.example.org"] = LOOPBACK
        assert not await send(url)
        assert requests == []
        assert await send(url, Destinations(hosts=("hooks.example.org",)))
        assert requests == ["/x"]


async def test_simulator_environment_allows_loopback() -> None:
    with server() as (port, requests):
        assert not await send(f"json://{LOOPBACK}:{port}/x")
        assert await send(f"json://{LOOPBACK}:{port}/x", Destinations(stand=True))
    assert requests == ["/x"]


async def test_configured_and_legacy_addresses_still_work() -> None:
    with server() as (port, requests):
        assert await send(f"json://{LOOPBACK}:{port}/file", user_entered=False)
        assert await send(f"json://{LOOPBACK}:{port}/before", unchecked=True)
        assert not await send(f"json://{LOOPBACK}:{port}/before", Destinations(hosts=()), unchecked=True)
    assert requests == ["/file", "/before"]
    for address in ("169.254.169.254", "::ffff:169.254.169.254"):
        assert not PUBLIC_HOSTS.allows(address, unchecked=True)


@pytest.mark.parametrize("user_entered", [True, False])
async def test_redirect_to_another_host_is_blocked(names: dict[str, str], user_entered: bool) -> None:
    names["hooks.example.org"] = LOOPBACK
    with ExitStack() as stack:
        other_port, other_requests = stack.enter_context(server())
        redirects = {"/away": (307, f"http://{LOOPBACK}:{other_port}/"), "/on": (307, "/here")}
        port, requests = stack.enter_context(server(lambda path: redirects.get(path, (200, ""))))
        destinations = Destinations(hosts=("hooks.example.org",))
        assert not await send(
            f"json://hooks.example.org:{port}/away", destinations, user_entered=user_entered
        )
        assert await send(f"json://hooks.example.org:{port}/on", destinations, user_entered=user_entered)
        assert (other_requests, requests) == ([], ["/away", "/on", "/here"])


async def test_private_addresses_are_not_requested_through_a_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    with server() as (port, requests):
        monkeypatch.setenv("http_proxy", f"http://proxy.clinic.example:{port}")
        monkeypatch.setenv("no_proxy", "")
        assert await send("json://hooks.example.org/x")
        assert not await send("json://mail.clinic.example/x")
        assert not await send("json://169.254.169.254/x")
    assert requests == ["http://hooks.example.org/x"]
