"""The cost of reading all policies from both systems again if none has changed."""

import resource
import sqlite3
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from benchmarks.measure import Row, Size, Wanted, rates
from benchmarks.simulator import run_simulator


def rereading(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `reread`: policies per second of the CPU time that `medmost sync` uses.

    The benchmark uses only commands, so it can measure any release. It subtracts the time for the few
    organizations, which approximates the startup time. Other load on the machine can only slow a command
    down, so the minimum of all rounds is used. The difference of two medians would vary by a third.
    """
    if not wanted("reread"):
        return
    with (
        tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder,
        run_simulator(Path(folder), size.stand, programs=size.programs) as simulator,
    ):
        environ = simulator.environ()
        environ.pop("PYTHONDONTWRITEBYTECODE", None)  # otherwise, every start recompiles the modules

        def cpu_seconds(command: str, kind: str) -> float:
            before = resource.getrusage(resource.RUSAGE_CHILDREN)
            arguments = [size.programs / "medmost", command, "--kind", kind]
            subprocess.run(arguments, env=environ, capture_output=True, check=True)
            after = resource.getrusage(resource.RUSAGE_CHILDREN)
            return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

        cpu_seconds("migrate", "policy")
        samples = []
        for _ in range(1 + size.rounds):
            with closing(sqlite3.connect(Path(folder) / "state.db")) as state, state:
                state.execute("DELETE FROM cursor")
                count_query = "SELECT COUNT(*) FROM alias WHERE kind = 'policy' AND pair IS NOT NULL"
                count = state.execute(count_query).fetchone()[0]
            samples.append((cpu_seconds("sync", "policy"), cpu_seconds("sync", "organization")))
        warm_samples = samples[1:]  # the first round ingests the organizations as new records
        policies, organizations = map(min, zip(*warm_samples, strict=True))
    min_seconds = 0.001  # with little data, both commands may take the same time
    yield rates("reread", "records/s", count, max(min_seconds, policies - organizations), None)
