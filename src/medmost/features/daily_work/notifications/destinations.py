"""Restrict the hosts that notifications can be sent to, to prevent server-side request forgery.

Console users can enter any Apprise URL, so every connection that its plugin attempts is validated first: the
host, the IP address that the host currently resolves to, and the target of any redirect. URLs from the
configuration file are trusted, and only their redirects are validated.
"""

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

from medmost.features.daily_work.notifications.apprise_urls import load_plugin

log = structlog.get_logger("medmost.notify")
HostPort = tuple[str, int]
"""A host and a port."""
DEFAULT_PORTS: Final = {"http": 80, "https": 443}
LOCAL_DELIVERY_EVENTS: Final = ("syslog.syslog", "subprocess.Popen")
"""Audit events raised by plugins that deliver locally instead of opening a connection."""


class Forbidden(PermissionError):
    """The error raised if the settings do not allow notifications to `host`.

    Plugins handle it as an unreachable server.
    """

    def __init__(self, host: str) -> None:
        super().__init__(host)
        self.host = host


class _ConnectionAttempt(BaseException):
    """The exception that stops a dry run at the plugin's first connection attempt.

    `endpoint` is None if the plugin delivers locally.
    """

    def __init__(self, endpoint: HostPort | None) -> None:
        super().__init__()
        self.endpoint = endpoint


class Destinations(msgspec.Struct, frozen=True, kw_only=True):
    """The allowed destinations for URLs entered in the console.

    Attributes:
        hosts: The `notices.hosts` setting. If None, any public internet host is allowed.
        configured: The URLs from the configuration file. Their hosts are also allowed.
        stand: Whether medmost runs against the simulator. If so, loopback addresses are also allowed.
    """

    hosts: tuple[str, ...] | None = None
    configured: tuple[str, ...] = ()
    stand: bool = False

    def names(self, endpoint: HostPort) -> bool:
        """Return whether the configuration lists this host, either with this port or without a port."""
        host, port = endpoint
        allowed_hosts = {name.lower() for name in self.hosts or ()}
        return not allowed_hosts.isdisjoint((host, f"{host}:{port}")) or endpoint in map(
            target_host, self.configured
        )

    def allows(self, address: str, *, unchecked: bool = False) -> bool:
        """Return whether a host that the configuration does not list may be reached at this IP address.

        `unchecked` is true for a contact that was saved before destinations were validated. Such a contact
        may also use private addresses, but never link-local ones, because cloud metadata services provide
        credentials there.
        """
        from apprise.utils.http import is_public_ip_address

        try:
            ip = ipaddress.ip_address(address)
        except ValueError:  # a host name, which the OS would resolve without this check
            return False
        if self.stand and ip.is_loopback:
            return True
        is_public: bool = is_public_ip_address(address)  # type: ignore[no-untyped-call]  # Apprise is untyped
        unmapped_ip = getattr(ip, "ipv4_mapped", None) or ip
        return self.hosts is None and (is_public or (unchecked and not unmapped_ip.is_link_local))

    def check(self, url: str) -> None:
        """Raise `Forbidden` if an Apprise URL points to a host that is currently not allowed.

        This only performs a DNS lookup. A host that does not resolve is accepted, because it is validated
        again on every send.
        """
        if (endpoint := target_host(url)) is not None:
            _ConnectionGuard(self).resolve_and_check(endpoint)

    @contextmanager
    def watch(self, *, entered: bool, unchecked: bool = False) -> Iterator[None]:
        """Validate every connection that plugins open inside this context.

        `entered` is true if the URL was entered in the console.
        """
        _install_hooks()
        token = _current_guard.set(_ConnectionGuard(self, entered=entered, unchecked=unchecked))
        try:
            yield
        finally:
            _current_guard.reset(token)


PUBLIC_HOSTS: Final = Destinations()
"""The default policy: URLs from the console may point to the internet, but not to a private network."""


class _ConnectionGuard:
    """A validator for the connections that one plugin opens while it sends a notification."""

    def __init__(self, destinations: Destinations, *, entered: bool = True, unchecked: bool = False) -> None:
        self.destinations = destinations
        self.entered = entered
        self.unchecked = unchecked
        self.host = ""  # the most recently requested host
        self.trusted = not entered  # if true, the host may resolve to any IP address
        self.proxy: HostPort | None = None

    def check_host(self, endpoint: HostPort) -> None:
        """Validate the host that the plugin is about to connect to."""
        self.host = endpoint[0]
        self.trusted = not self.entered or endpoint == self.proxy or self.destinations.names(endpoint)
        if not self.trusted and self.destinations.hosts is not None and not self.destinations.stand:
            self.reject(self.host)  # reject without a DNS lookup

    def check_address(self, address: str) -> None:
        """Validate an IP address of the most recently requested host."""
        if not self.trusted and not self.destinations.allows(address, unchecked=self.unchecked):
            self.reject(self.host or address)

    def resolve_and_check(self, endpoint: HostPort) -> None:
        """Resolve a host and validate its addresses, if a proxy or other code will connect to it."""
        self.check_host(endpoint)
        if self.trusted:
            return
        resolved = []
        # An isolated network may be unable to resolve external names.
        with suppress(socket.gaierror, UnicodeError):
            resolved = socket.getaddrinfo(*endpoint, type=socket.SOCK_STREAM)
        for *_, address in resolved:
            self.check_address(str(address[0]))

    def reject(self, host: str) -> NoReturn:
        log.warning("notification blocked: the host is not listed in notices.hosts", host=host)
        raise Forbidden(host)

    def check_redirect(self, source: str, target: str) -> None:
        """Reject a redirect unless it points to the same host or to a host listed in the configuration."""
        endpoint = _host_and_port(urljoin(source, target))
        if endpoint[0] != _host_and_port(source)[0] and not self.destinations.names(endpoint):
            self.reject(endpoint[0])


class _DryRunGuard(_ConnectionGuard):
    """A guard that stops a plugin before its first connection."""

    def check_host(self, endpoint: HostPort) -> None:
        raise _ConnectionAttempt(endpoint)


_current_guard: ContextVar[_ConnectionGuard | None] = ContextVar("watch", default=None)


@lru_cache(maxsize=256)
def target_host(url: str) -> HostPort | None:
    """Return the host and port that an Apprise URL points to.

    The plugin is called and then stopped before it connects. Return None if the URL is invalid, or if the
    plugin opens no connection or delivers locally.
    """
    if (plugin := load_plugin(url)) is None:
        return None
    _install_hooks()
    token = _current_guard.set(_DryRunGuard(PUBLIC_HOSTS))
    try:
        plugin.notify(title="medmost", body="medmost")
    except _ConnectionAttempt as attempt:
        return attempt.endpoint
    finally:
        _current_guard.reset(token)
    return None


def _host_and_port(url: str) -> HostPort:
    parts = urlsplit(url)
    return (parts.hostname or "").rstrip("."), parts.port or DEFAULT_PORTS.get(parts.scheme, 0)


def _audit_hook(event: str, args: tuple[Any, ...]) -> None:
    """Handle a Python audit event (https://docs.python.org/3/library/audit_events.html)."""
    guard = _current_guard.get()
    if guard is None:  # the common case: no notification is being sent
        return
    if event == "socket.getaddrinfo":
        host = args[0].decode() if isinstance(args[0], bytes) else args[0] or ""
        port = int(args[1]) if str(args[1]).isdigit() else 0  # the port may be a service name
        guard.check_host((host.lower().rstrip("."), port))
    elif event in ("socket.connect", "socket.sendto") and isinstance(args[1], tuple):
        if isinstance(guard, _DryRunGuard):
            args[0].close()
            guard.check_host(args[1][:2])
        guard.check_address(args[1][0])
    elif event in LOCAL_DELIVERY_EVENTS and isinstance(guard, _DryRunGuard):
        raise _ConnectionAttempt(None)


@cache
def _install_hooks() -> None:
    """Install the audit hook and patch `requests`, which most plugins use, to intercept connections."""
    from requests import ConnectionError as Unreachable
    from requests import PreparedRequest, Response
    from requests.adapters import HTTPAdapter
    from requests.utils import select_proxy

    original_send = HTTPAdapter.send

    def guarded_send(self: HTTPAdapter, request: PreparedRequest, *args: Any, **options: Any) -> Response:
        guard = _current_guard.get()
        url = request.url or ""
        if guard is None:
            return original_send(self, request, *args, **options)
        try:
            if proxy := select_proxy(url, options.get("proxies")):
                guard.resolve_and_check(_host_and_port(url))
                guard.proxy = _host_and_port(proxy)
            else:
                guard.check_host(_host_and_port(url))
            response = original_send(self, request, *args, **options)
            if response.is_redirect:
                guard.check_redirect(url, response.headers["location"])
        except Forbidden as error:
            raise Unreachable(error, request=request) from error
        return response

    HTTPAdapter.send = guarded_send  # type: ignore[method-assign]  # requests has no hook for this
    sys.addaudithook(_audit_hook)
