"""The throughput and memory use of streaming a synthetic data set."""

import json
import subprocess
import sys
from collections.abc import Iterator

from benchmarks.measure import Row, Size, Wanted


def worlds(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `world.stream` and `world.memory`.

    `world.stream` is the rate at which records for both systems are generated and written as JSON.
    `world.memory` is the peak memory of the process.
    """
    command = [sys.executable, "-m", "medmost_stand.world", "--people", str(size.people), "--seed", "7"]
    result = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=True)
    stats = json.loads(result.stderr)
    if wanted("world.stream"):
        yield Row(name="world.stream", value=stats["objects_per_second"], unit="objects/s")
    if wanted("world.memory"):
        yield Row(name="world.memory", value=stats["peak_rss_mb"], unit="MB")
