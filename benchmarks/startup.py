"""The run time of commands, compared with the startup time of an empty interpreter."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

from benchmarks.measure import Row, Size, Wanted, in_turns
from benchmarks.simulator import run_simulator

MEDMOST = ("-m", "medmost")


def startup(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the startup benchmarks.

    `start.help` only loads the program. `start.status` runs with a configuration, a database and both
    simulated systems.
    """
    with (
        tempfile.TemporaryDirectory(prefix="medmost-bench-") as directory,
        run_simulator(Path(directory)) as simulator,
    ):
        folder = simulator.folder
        environ = {**os.environ, "MEDMOST_CONFIG": str(folder)}
        environ.pop("PYTHONDONTWRITEBYTECODE", None)  # users have cached bytecode after the first run
        _run(environ, *MEDMOST, "status", "--json")  # creates the database
        for name, arguments in (("start.help", ("--help",)), ("start.status", ("status", "--json"))):
            if not wanted(name):
                continue
            seconds, empty_seconds = in_turns(
                size.starts,
                lambda arguments=arguments: _run(environ, *MEDMOST, *arguments),  # type: ignore[misc]  # lambda defaults are untyped
                lambda: _run(environ, "-c", "pass"),
                warm=False,
            )
            yield Row(
                name=name,
                value=round(seconds, 3),
                unit="s",
                ceiling=round(empty_seconds, 3),
                ratio=round(empty_seconds / seconds, 3),
            )


def _run(environ: Mapping[str, str], *arguments: str) -> None:
    result = subprocess.run([sys.executable, *arguments], env=dict(environ), capture_output=True, check=False)
    if result.returncode not in (0, 1):  # `status` exits with 1 if it is unhealthy
        raise RuntimeError(
            f"{' '.join(arguments)}: exit {result.returncode}\n{result.stderr.decode()[-2000:]}"
        )
