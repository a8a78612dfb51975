"""Run a command with a terminal as its output, and append the command and its output to a JSON Lines file.

    python terminal_recorder.py FILE COMMAND...

Many commands print JSON to a pipe, so only a terminal gets the text that the manual shows.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from contextlib import suppress
from pathlib import Path


def main(transcript: str, *command: str) -> int:
    screen, terminal = os.openpty()
    environ = os.environ | {"TERM": "dumb", "COLUMNS": "500", "LINES": "50"}
    # The launchers of `prefork` need an inherited descriptor.
    process = subprocess.Popen(command, stdout=terminal, stderr=terminal, env=environ, close_fds=False)
    os.close(terminal)
    received = b""
    with suppress(OSError):  # Linux reports a closed terminal as EIO
        while chunk := os.read(screen, 65536):
            received += chunk
    output = re.sub(r"\x1b\[[\d;?]*[A-Za-z]", "", received.decode()).replace("\r\n", "\n")
    sys.stdout.write(output)
    with Path(transcript).open("a", encoding="utf-8") as file:
        file.write(json.dumps([shlex.join(command), output]) + "\n")
    return process.wait()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
