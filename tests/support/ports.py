"""A port of this machine for a server that a test starts."""

from __future__ import annotations

import os
import random
import socket
from collections import deque

OURS = range(20_000, 32_000)
"""Below the ports that the system hands to outgoing connections:
one of those may be taken before our server starts.
"""

SHARES = 16
"""Test processes side by side draw from ports of their own:
two that start a server each would meet now and then.
"""

_DRAWN = random.SystemRandom()  # a test's seed would draw the same port in every process
_GIVEN: deque[int] = deque(maxlen=200)
"""A server takes its port a while after it was drawn: nobody else is to draw it meanwhile."""


def free_port() -> int:
    number = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % SHARES
    while True:
        port = _DRAWN.choice(OURS[number::SHARES])
        if port not in _GIVEN and _is_free(port):
            _GIVEN.append(port)
            return port


def _is_free(port: int) -> bool:
    """Whether a server could take it: a connection that has just ended, or one under way,
    may hold it, too.
    """
    with socket.socket() as tried:
        try:
            tried.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
