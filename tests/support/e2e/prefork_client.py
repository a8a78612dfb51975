"""The client of the prefork server. As a script, it is a proxy for the program that it starts.

    python prefork_client.py DESCRIPTOR MODULE ARGUMENTS...

It imports only the standard library, so that it starts quickly.
"""

import json
import os
import signal
import socket
import sys

SETUP_VARIABLE = "PREFORK_SETUP"


def request_fork(
    server: socket.socket, module: str, arguments: list[str], environ: dict[str, str], streams: list[int]
) -> socket.socket:
    """Ask the server to start a program with the three standard `streams`.

    Return a socket that receives the process ID and then the exit code. Closing it kills the program.
    """
    replies, server_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    request = {"module": module, "arguments": arguments, "environ": environ, "folder": os.getcwd()}  # noqa: PTH109  # pathlib is slow to import
    with server_end:
        socket.send_fds(server, [json.dumps(request).encode()], [*streams, server_end.fileno()])
    return replies


def main() -> int:
    """Start the program, forward signals to it and return its exit code as a shell reports it."""
    descriptor, module, *arguments = sys.argv[1:]
    with socket.socket(fileno=int(descriptor)) as server:
        replies = request_fork(server, module, arguments, dict(os.environ), [0, 1, 2])
    with replies:
        pid = int(replies.recv(16))
        for forwarded in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(forwarded, lambda number, _: os.kill(pid, number))
        code = int(replies.recv(16) or -signal.SIGKILL)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main())
