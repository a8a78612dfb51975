"""A pytest plugin that fixes the order of sets, so that a seed gives the same run as in `make simulate`.

Python reads `PYTHONHASHSEED` only at startup, so pytest restarts itself unless the variable is set.
"""

import os
import sys
from pathlib import Path

VARIABLE = "PYTHONHASHSEED"

_program = Path(sys.argv[0])
if VARIABLE not in os.environ and "pytest" in (_program.name, _program.parent.name):
    os.execve(sys.executable, sys.orig_argv, os.environ | {VARIABLE: "0"})  # noqa: S606  # restarts this program


def pytest_collection_finish() -> None:
    """Let the processes that tests start use random hashes, as in production."""
    os.environ.pop(VARIABLE, None)
