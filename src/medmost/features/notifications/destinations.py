"""Where notices may go.

People at the console may enter any address of Apprise. Whatever its plugin then asks for is checked before a
connection is made: the host, the address that this host has at that moment, and where a redirect leads.
Addresses in the configuration file go wherever they say; only their redirects are checked.
"""

from __future__ import annotations

import ipaddress
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cache, lru_cache
from typing import Any, Final, NoReturn
from urllib.parse import urljoin, urlsplit

import msgspec
import structlog

from medmost.features.notifications.apprise_urls import plugin_of

log = structlog.get_logger("medmost.notify")
Place = tuple[str, int]
"""A host and its port."""
PORTS: Final = {"http": 80, "https": 443}
STAYS_HERE: Final = ("syslog.syslog", "subprocess.Popen")
"""What a plugin does in place of a connection."""


class Forbidden(PermissionError):
    """The settings let no notice go to `host`. To a plugin it is a server that cannot be reached."""

    def __init__(self, host: str) -> None:
        super().__init__(host)
        self.host = host


class _FirstPlace(BaseException):
    """Ends a rehearsal at the first connection that a plugin wants. None: it stays on this machine."""

    def __init__(self, place: Place | None) -> None:
        super().__init__()
        self.place = place


class Destinations(msgspec.Struct, frozen=True, kw_only=True):
    """Where addresses may lead that were entered at the console.

    `hosts`: `notices.hosts`; None: wherever the internet is. `configured`: the addresses of the configuration
    file, whose hosts are allowed, too. `stand`: so is this machine.
    """

    hosts: tuple[str, ...] | None = None
    configured: tuple[str, ...] = ()
    stand: bool = False

    def names(self, place: Place) -> bool:
        """Whether the configuration file names this host, with any port or with this one."""
        host, port = place
        named = {name.lower() for name in self.hosts or ()}
        return not named.isdisjoint((host, f"{host}:{port}")) or place in map(first_place, self.configured)

    def allows(self, address: str, *, unchecked: bool = False) -> bool:
        """Whether a host that the file does not name may be reached at this address.

        `unchecked`: it was entered before there was this rule. It goes on working, but never leads to the
        address by which a cloud tells its machines their passwords.
        """
        from apprise.utils.http import is_public_ip_address

        try:
            ip = ipaddress.ip_address(address)
        except ValueError:  # a name that the machine would look up unseen
            return False
        if self.stand and ip.is_loopback:
            return True
        public: bool = is_public_ip_address(address)  # type: ignore[no-untyped-call]  # Apprise has no types
        plain = getattr(ip, "ipv4_mapped", None) or ip
        return self.hosts is None and (public or (unchecked and not plain.is_link_local))

    def check(self, url: str) -> None:
        """Raises Forbidden where an address of Apprise leads to a host that is not allowed now.

        Asks only for the host's address. A host without one passes: it is checked again at each sending.
        """
        if (place := first_place(url)) is not None:
            _Watch(self).look_up(place)

    @contextmanager
    def watch(self, *, entered: bool, unchecked: bool = False) -> Iterator[None]:
        """Checks every connection of the plugins that are called within. `entered`: at the console."""
        _listen()
        before = _watch.set(_Watch(self, entered=entered, unchecked=unchecked))
        try:
            yield
        finally:
            _watch.reset(before)


ANYWHERE: Final = Destinations()
"""What holds without settings: addresses of the console lead to the internet, not into a private network."""


class _Watch:
    """Follows one plugin while it sends a notice."""

    def __init__(self, rule: Destinations, *, entered: bool = True, unchecked: bool = False) -> None:
        self.rule, self.entered, self.unchecked = rule, entered, unchecked
        self.host = ""  # asked for last
        self.free = not entered  # this host may have any address
        self.proxy: Place | None = None

    def ask(self, place: Place) -> None:
        """The plugin wants to reach a host."""
        self.host = place[0]
        self.free = not self.entered or place == self.proxy or self.rule.names(place)
        if not self.free and self.rule.hosts is not None and not self.rule.stand:
            self.refuse(self.host)  # without asking anybody for its address

    def connect(self, address: str) -> None:
        """The plugin is about to connect to an address of the host that it has asked for."""
        if not self.free and not self.rule.allows(address, unchecked=self.unchecked):
            self.refuse(self.host or address)

    def look_up(self, place: Place) -> None:
        """Somebody else will connect to the host, such as a proxy: its addresses are looked up here."""
        self.ask(place)
        if self.free:
            return
        known = []
        with suppress(socket.gaierror, UnicodeError):  # a closed network knows no names of the outside
            known = socket.getaddrinfo(*place, type=socket.SOCK_STREAM)
        for *_, address in known:
            self.connect(str(address[0]))

    def refuse(self, host: str) -> NoReturn:
        log.warning("no notice may go there: notices.hosts does not name it", host=host)
        raise Forbidden(host)

    def redirect(self, source: str, target: str) -> None:
        """An answer leads on: to the same host, or to one that the file names."""
        place = _place(urljoin(source, target))
        if place[0] != _place(source)[0] and not self.rule.names(place):
            self.refuse(place[0])


class _Rehearsal(_Watch):
    """Stops a plugin before its first connection."""

    def ask(self, place: Place) -> None:
        raise _FirstPlace(place)


_watch: ContextVar[_Watch | None] = ContextVar("watch", default=None)


@lru_cache(maxsize=256)
def first_place(url: str) -> Place | None:
    """Returns the host to which an address of Apprise leads. Its plugin is called and stopped in time.

    None: it reaches nobody, or stays on this machine.
    """
    if (plugin := plugin_of(url)) is None:
        return None
    _listen()
    before = _watch.set(_Rehearsal(ANYWHERE))
    try:
        plugin.notify(title="medmost", body="medmost")
    except _FirstPlace as stop:
        return stop.place
    finally:
        _watch.reset(before)
    return None


def _place(url: str) -> Place:
    parts = urlsplit(url)
    return (parts.hostname or "").rstrip("."), parts.port or PORTS.get(parts.scheme, 0)


def _hear(event: str, args: tuple[Any, ...]) -> None:
    """Python calls it with whatever a program does (https://docs.python.org/3/library/audit_events.html)."""
    watch = _watch.get()
    if watch is None:  # most of what a program does
        return
    if event == "socket.getaddrinfo":
        host = args[0].decode() if isinstance(args[0], bytes) else args[0] or ""
        port = int(args[1]) if str(args[1]).isdigit() else 0  # a name of a service
        watch.ask((host.lower().rstrip("."), port))
    elif event in ("socket.connect", "socket.sendto") and isinstance(args[1], tuple):
        if isinstance(watch, _Rehearsal):
            args[0].close()
            watch.ask(args[1][:2])
        watch.connect(args[1][0])
    elif event in STAYS_HERE and isinstance(watch, _Rehearsal):
        raise _FirstPlace(None)


@cache
def _listen() -> None:
    """Has Python and `requests`, by which most plugins send, tell what is about to be reached."""
    from requests import ConnectionError as Unreachable
    from requests import PreparedRequest, Response
    from requests.adapters import HTTPAdapter
    from requests.utils import select_proxy

    send = HTTPAdapter.send

    def watched(self: HTTPAdapter, request: PreparedRequest, *args: Any, **options: Any) -> Response:
        watch, url = _watch.get(), request.url or ""
        if watch is None:
            return send(self, request, *args, **options)
        try:
            if proxy := select_proxy(url, options.get("proxies")):
                watch.look_up(_place(url))
                watch.proxy = _place(proxy)
            else:
                watch.ask(_place(url))
            answer = send(self, request, *args, **options)
            if answer.is_redirect:
                watch.redirect(url, answer.headers["location"])
        except Forbidden as refusal:
            raise Unreachable(refusal, request=request) from refusal
        return answer

    HTTPAdapter.send = watched  # type: ignore[method-assign]  # requests offers no place for it
    sys.addaudithook(_hear)
