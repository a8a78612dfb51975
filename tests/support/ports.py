"""Allocation of free local ports for test servers."""

from __future__ import annotations

import os
import random
import socket
from collections import deque

PORT_RANGE = range(20_000, 32_000)
"""Ports below the ephemeral range, so that an outgoing connection cannot take one before a server starts."""

PARTITIONS = 16
"""Each xdist worker uses its own partition of the range, so that two workers never choose the same port."""

_RANDOM = random.SystemRandom()  # a seeded generator would choose the same port in every process
_RECENT: deque[int] = deque(maxlen=200)
"""Recently allocated ports, which are not reused because their servers may not have bound them yet."""


def free_port() -> int:
    number = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % PARTITIONS
    while True:
        port = _RANDOM.choice(PORT_RANGE[number::PARTITIONS])
        if port not in _RECENT and _is_free(port):
            _RECENT.append(port)
            return port


def _is_free(port: int) -> bool:
    """Return whether a server can bind the port. An open or recently closed connection also blocks it."""
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
