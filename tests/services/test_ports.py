"""Tests for the allocation of ports to test servers."""

import socket
import subprocess
import sys

from tools import ports

from support.paths import ROOT


def test_another_process_skips_a_reserved_port_without_a_server() -> None:
    reserved = ports.free_port()
    script = (
        "from tools import ports\n"
        f"candidates = iter([{reserved}, *ports.PORT_RANGE])\n"
        "ports._RANDOM.choice = lambda _: next(candidates)\n"
        "print(ports.free_port())"
    )
    chosen = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, check=True)
    assert int(chosen.stdout) != reserved
    socket.create_server(("127.0.0.1", reserved)).close()  # the reservation does not block a server
