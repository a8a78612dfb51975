"""`make chaos`: ten minutes for each broker, and a line that says what came of it.

make chaos ARGS="--broker rabbitmq --seconds 60 --workers 2 --seed 7"
make chaos ARGS="--alone --kills 100"    one process over a file, killed again and again
make chaos ARGS=--faults                 each fault of the two systems in turn
"""

from __future__ import annotations

import argparse
import asyncio
import secrets
import subprocess
import sys
import tempfile
from pathlib import Path

from chaos.driver import run_chaos
from chaos.servers import TOOL, engines
from support.e2e import every_fault, kills
from support.e2e.processes import stand

BROKERS = ("rabbitmq", "kafka")


async def play(broker: str, given: argparse.Namespace, seed: int) -> int:
    """One broker, with servers of its own."""
    with tempfile.TemporaryDirectory(prefix="medmost-chaos-") as told:
        folder, servers = Path(told), Path(told) / "servers"
        prefix = f"chaos-{secrets.token_hex(4)}"
        tool, noted = [sys.executable, str(TOOL)], ["--folder", str(servers)]
        try:
            start = [*tool, "start", "postgresql", broker, *noted]
            started = subprocess.run(start, capture_output=True, text=True, check=False)
            if started.returncode:
                sys.stderr.write(started.stderr)
                return 2
            lines = dict(line.split("=", 1) for line in started.stdout.splitlines())
            state = lines["MEDMOST_POSTGRESQL_URL"]
            (folder / "town").mkdir()
            async with (
                stand(folder / "town", people=given.people, seed=seed) as systems,
                engines(
                    broker, state, servers, dict.fromkeys(("postgresql", broker), servers), prefix
                ) as under,
            ):
                sys.stdout.write(
                    f"chaos with {await under.versions()}, {given.workers} workers, seed {seed}\n"
                )
                sys.stdout.flush()
                wanted = {name: getattr(given, name) for name in ("workers", "kills", "seconds", "patience")}
                verdict = await run_chaos(systems, under, seed=seed, **wanted)
        finally:
            subprocess.run([*tool, "stop", *noted], check=False, capture_output=True)
    for line in [*verdict.trouble[:50], *verdict.waiting]:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(f"{broker}: {verdict}\n")
    return 1 if verdict.trouble else 0


def main() -> int:
    for flag, other in (("--faults", every_fault.main), ("--alone", lambda: asyncio.run(kills.main()))):
        if flag in sys.argv:
            sys.argv.remove(flag)
            return other() or 0
    parser = argparse.ArgumentParser(prog="make chaos", description=__doc__)
    parser.add_argument(
        "--broker", choices=BROKERS, action="append", help="one of them; else both, one after another"
    )
    parser.add_argument("--seconds", type=float, default=600.0, help="for each broker")
    parser.add_argument("--kills", type=int, default=200, help="at least so many")
    parser.add_argument("--workers", type=int, default=3, choices=(2, 3, 4))
    parser.add_argument(
        "--patience", type=float, default=60.0, help="seconds of calm in which something has to get on"
    )
    parser.add_argument("--people", type=int, default=100)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    given = parser.parse_args()
    return max([asyncio.run(play(broker, given, given.seed)) for broker in given.broker or BROKERS])


if __name__ == "__main__":
    sys.exit(main())
