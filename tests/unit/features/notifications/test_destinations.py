"""Where notices may go. Names are looked up in a table, and only servers of this file are reached."""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import pytest

from medmost.features.notifications.destinations import ANYWHERE, Destinations, Forbidden
from medmost.features.notifications.sender import apprise_send

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
PUBLIC = "93.184.215.14"
HERE = "127.0.0.1"


@pytest.fixture(autouse=True)
def names(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Name -> address. No other name is known, so that nobody outside is asked."""
    known = {"hooks.example.org": PUBLIC, "mail.clinic.example": "10.0.0.5", "proxy.clinic.example": HERE}
    look_up = socket.getaddrinfo

    def found(host: Any, port: Any, *args: Any, **options: Any) -> Any:
        host = host.decode() if isinstance(host, bytes) else host
        if host in known:
            sys.audit("socket.getaddrinfo", host, port, 0, 0, 0)  # as the real one does
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (known[host], int(port)))]
        return look_up(host, port, *args, **options | {"flags": socket.AI_NUMERICHOST})

    monkeypatch.setattr(socket, "getaddrinfo", found)
    return known


@contextmanager
def server(answer: Callable[[str], tuple[int, str]] = lambda _: (200, "")) -> Iterator[tuple[int, list[str]]]:
    """A web server here: its port and the addresses that it was asked for. `answer`: status, where next."""
    heard: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            heard.append(self.path)
            status, location = answer(self.path)
            self.send_response(status)
            if location:
                self.send_header("location", location)
            self.send_header("content-length", "0")
            self.end_headers()

        do_GET = do_POST  # noqa: N815

        def log_message(self, *args: Any) -> None:
            pass

    with ThreadingHTTPServer((HERE, 0), Handler) as running:
        Thread(target=running.serve_forever, daemon=True).start()
        yield running.server_port, heard
        running.shutdown()


async def send(
    url: str, rule: Destinations = ANYWHERE, *, entered: bool = True, unchecked: bool = False
) -> bool:
    with rule.watch(entered=entered, unchecked=unchecked):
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
def test_no_private_address_is_taken_from_the_console(url: str) -> None:
    with pytest.raises(Forbidden):
        ANYWHERE.check(url)


@pytest.mark.parametrize(
    "url",
    [
        "jsons://hooks.example.org/x",
        "mailto://user:pass@example.org?smtp=93.184.215.14",
        "tgram://123456789:abcdefghijklmnopqrstuvwxyzabcdefghi/12315544",
        "syslog://",
    ],
)
def test_what_the_first_release_took_from_the_internet_is_taken(url: str) -> None:
    ANYWHERE.check(url)


def test_a_list_of_hosts_is_the_whole_list() -> None:
    rule = Destinations(hosts=("Mail.clinic.example:587", "10.0.0.9"), configured=("json://10.0.0.8:81/x",))
    for url in ("mailtos://u:p@mail.clinic.example:587", "json://10.0.0.9", "json://10.0.0.8:81/other"):
        rule.check(url)
    for url in (
        "json://mail.clinic.example",
        "jsons://hooks.example.org",
        "json://10.0.0.8",
        "json://unknown",
    ):
        with pytest.raises(Forbidden):
            rule.check(url)


async def test_a_name_that_moves_into_the_private_network_is_not_followed(names: dict[str, str]) -> None:
    with server() as (port, heard):
        url = f"json://hooks.example.org:{port}/x"
        ANYWHERE.check(url)
        names["hooks.example.org"] = HERE
        assert not await send(url)
        assert heard == []
        assert await send(url, Destinations(hosts=("hooks.example.org",)))
        assert heard == ["/x"]


async def test_a_stand_reaches_this_machine() -> None:
    with server() as (port, heard):
        assert not await send(f"json://{HERE}:{port}/x")
        assert await send(f"json://{HERE}:{port}/x", Destinations(stand=True))
    assert heard == ["/x"]


async def test_addresses_of_the_file_and_of_the_first_release_go_on_working() -> None:
    with server() as (port, heard):
        assert await send(f"json://{HERE}:{port}/file", entered=False)
        assert await send(f"json://{HERE}:{port}/before", unchecked=True)
        assert not await send(f"json://{HERE}:{port}/before", Destinations(hosts=()), unchecked=True)
    assert heard == ["/file", "/before"]
    for address in ("169.254.169.254", "::ffff:169.254.169.254"):
        assert not ANYWHERE.allows(address, unchecked=True)


@pytest.mark.parametrize("entered", [True, False])
async def test_a_redirect_leads_nowhere_else(names: dict[str, str], entered: bool) -> None:
    names["hooks.example.org"] = HERE
    with ExitStack() as stack:
        secret, reached = stack.enter_context(server())
        ways = {"/away": (307, f"http://{HERE}:{secret}/"), "/on": (307, "/here")}
        port, heard = stack.enter_context(server(lambda path: ways.get(path, (200, ""))))
        rule = Destinations(hosts=("hooks.example.org",))
        assert not await send(f"json://hooks.example.org:{port}/away", rule, entered=entered)
        assert await send(f"json://hooks.example.org:{port}/on", rule, entered=entered)
        assert (reached, heard) == ([], ["/away", "/on", "/here"])


async def test_a_proxy_is_asked_for_nothing_private(monkeypatch: pytest.MonkeyPatch) -> None:
    with server() as (port, heard):
        monkeypatch.setenv("http_proxy", f"http://proxy.clinic.example:{port}")
        monkeypatch.setenv("no_proxy", "")
        assert await send("json://hooks.example.org/x")
        assert not await send("json://mail.clinic.example/x")
        assert not await send("json://169.254.169.254/x")
    assert heard == ["http://hooks.example.org/x"]
