"""Allocation of local ports for the servers that tests, benchmarks and tools start.

Both ranges are below the ephemeral range. An ephemeral port that is chosen in advance can be taken by any
outgoing connection before the server starts, even by the one that checks whether it has started.
"""

import atexit
import random
import socket
from collections import deque

PORT_RANGE = range(20_000, 32_000)
SERVICE_PORT_RANGE = range(10_000, 20_000)
"""A separate range for services, because they outlive the process that reserves their ports."""
MAX_RESERVATIONS = 200

_RANDOM = random.SystemRandom()  # a seeded generator would choose the same port in every process
_RESERVATIONS: deque[socket.socket] = deque()
"""UDP sockets that are bound to the recently allocated port numbers, oldest first.

They do not block a TCP server, but every other process skips these numbers. A port therefore stays
reserved while its server has not started yet, or has been stopped to simulate an outage.
"""


def free_port(candidates: range = PORT_RANGE) -> int:
    """Reserve a port for this process and return its number."""
    while True:
        port = _RANDOM.choice(candidates)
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
