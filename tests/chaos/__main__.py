"""Entry point of `make chaos`, which runs for ten minutes per broker and prints a summary.

make chaos ARGS="--broker rabbitmq --seconds 60 --workers 2 --seed 7"
make chaos ARGS="--alone --kills 100"    repeatedly kill a single process that uses SQLite
make chaos ARGS=--faults                 inject each fault of the two systems in turn
make chaos ARGS=--maintenance            restart and switch over every component
make chaos ARGS=--replicated             kill and freeze the nodes of three-node brokers in turn
"""

import argparse
import asyncio
import secrets
import subprocess
import sys
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path

from chaos import maintenance
from chaos.driver import run_chaos
from chaos.replicated import NodeFaults
from chaos.servers import TOOL, engines
from support.e2e import every_fault, kills
from support.e2e.processes import simulator_process

BROKERS = ("rabbitmq", "kafka")


async def run_with_broker(broker: str, args: argparse.Namespace, seed: int) -> int:
    """Run the chaos test against one broker on dedicated servers, and return the exit code."""
    with tempfile.TemporaryDirectory(prefix="medmost-chaos-") as temp_dir:
        directory = Path(temp_dir)
        servers = Path(temp_dir) / "servers"
        prefix = f"chaos-{secrets.token_hex(4)}"
        tool = [sys.executable, str(TOOL)]
        folder_args = ["--folder", str(servers)]
        service = f"{broker}_cluster" if args.replicated else broker
        try:
            start = [*tool, "start", "postgresql", service, *folder_args]
            started = subprocess.run(start, capture_output=True, text=True, check=False)
            if started.returncode:
                sys.stderr.write(started.stderr)
                return 2
            lines = dict(line.split("=", 1) for line in started.stdout.splitlines())
            state_url = lines["MEDMOST_POSTGRESQL_URL"]
            (directory / "simulator").mkdir()
            async with (
                simulator_process(directory / "simulator", people=args.people, seed=seed) as systems,
                engines(
                    service, state_url, servers, dict.fromkeys(("postgresql", service), servers), prefix
                ) as backends,
            ):
                sys.stdout.write(
                    f"chaos with {await backends.versions()}, {args.workers} workers, seed {seed}\n"
                )
                sys.stdout.flush()
                options = {name: getattr(args, name) for name in ("workers", "kills", "seconds")}
                async with AsyncExitStack() as stack:
                    if args.replicated:
                        faults = NodeFaults(systems, backends)
                        stack.push_async_callback(faults.probe.close)
                        options |= {"kills": 0, "inject": faults.inject}
                    verdict = await run_chaos(
                        systems, backends, seed=seed, timeout_seconds=args.patience, **options
                    )
        finally:
            subprocess.run([*tool, "stop", *folder_args], check=False, capture_output=True)
    for line in [*verdict.errors[:50], *verdict.waiting]:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(f"{broker}: {verdict}\n")
    return 1 if verdict.errors else 0


def main() -> int:
    modes = {
        "--faults": every_fault.main,
        "--alone": lambda: asyncio.run(kills.main()),
        "--maintenance": maintenance.main,
    }
    for flag, entry_point in modes.items():
        if flag in sys.argv:
            sys.argv.remove(flag)
            return entry_point() or 0
    parser = argparse.ArgumentParser(prog="make chaos", description=__doc__)
    parser.add_argument(
        "--broker", choices=BROKERS, action="append", help="the broker to use (default: each in turn)"
    )
    parser.add_argument("--seconds", type=float, default=600.0, help="for each broker")
    parser.add_argument("--kills", type=int, default=200, help="the minimum number of kills")
    parser.add_argument("--workers", type=int, default=3, choices=(2, 3, 4))
    parser.add_argument(
        "--patience", type=float, default=60.0, help="fail after this many seconds without progress"
    )
    parser.add_argument("--replicated", action="store_true", help="fail broker nodes instead of workers")
    parser.add_argument("--people", type=int, default=100)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    args = parser.parse_args()
    return max([asyncio.run(run_with_broker(broker, args, args.seed)) for broker in args.broker or BROKERS])


if __name__ == "__main__":
    sys.exit(main())
