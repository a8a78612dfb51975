"""Find the client's IP address behind trusted reverse proxies."""

from collections.abc import Sequence
from typing import Final

import structlog

from medmost.systems.soap.envelope import NetworkAllowlist

log = structlog.get_logger("medmost.console")
LOOPBACK: Final = ("127.0.0.1", "::1")
_MAX_REPORTED_PEERS: Final = 100


class TrustedProxies:
    """The peers whose `X-Forwarded-For` header is trusted. Any client can send that header."""

    def __init__(self, networks: Sequence[str] = LOOPBACK) -> None:
        self._networks = NetworkAllowlist(networks) if networks else ()
        self._reported: set[str] = set()

    def client_address(self, peer: str, forwarded_for: str) -> str:
        """Return the nearest address that is not a trusted proxy.

        Each proxy appends the address of its own peer, so entries further to the left are unverified.
        """
        hops = [hop.strip() for hop in forwarded_for.split(",") if hop.strip()]
        if hops and peer not in self._networks:
            self._report(peer)
        address = peer
        while hops and address in self._networks:
            address = hops.pop()
        return address

    def _report(self, peer: str) -> None:
        if peer not in self._reported and len(self._reported) < _MAX_REPORTED_PEERS:
            self._reported.add(peer)
            log.warning(
                "ignoring X-Forwarded-For from a peer that is not a trusted proxy",
                peer=peer,
                setting="console.trusted_proxies",
            )
