"""Allocation of free local ports for test servers."""

from __future__ import annotations

import atexit
import random
import socket
from collections import deque

PORT_RANGE = range(20_000, 32_000)
"""Ports below the ephemeral range, so that an outgoing connection cannot take one before a server starts."""
MAX_RESERVATIONS = 200

_RANDOM = random.SystemRandom()  # a seeded generator would choose the same port in every process
_RESERVATIONS: deque[socket.socket] = deque()
"""UDP sockets that are bound to the recently allocated port numbers, oldest first.

They do not block a TCP server, but every other test process skips these numbers. A port therefore stays
reserved while its server has not started yet, or has been stopped to simulate an outage.
"""


def free_port() -> int:
    """Reserve a port for this process and return its number."""
    while True:
        port = _RANDOM.choice(PORT_RANGE)
        if _is_free(port) and _reserve(port):
            return port


def _reserve(port: int) -> bool:
    reservation = socket.socket(type=socket.SOCK_DGRAM)
    try:
        reservation.bind(("127.0.0.1", port))
    except OSError:
        reservation.close()
        return False
    _RESERVATIONS.append(reservation)
    if len(_RESERVATIONS) > MAX_RESERVATIONS:
        _RESERVATIONS.popleft().close()
    return True


@atexit.register
def _release_all() -> None:
    while _RESERVATIONS:
        _RESERVATIONS.pop().close()


def _is_free(port: int) -> bool:
    """Return whether a server can bind the port. An open or recently closed connection also blocks it."""
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
