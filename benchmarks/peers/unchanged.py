"""A synchronization without changes, which reads both sides and writes nothing."""

import asyncio
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

from benchmarks.measure import Stopwatch, Usage
from benchmarks.peers.copying import CopyEnv, count_calls, run_medmost
from benchmarks.peers.install import Peers
from medmost.domain.record import Side

SHORT_OVERLAP_SECONDS = 1
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{0}\r\nFN:Record {0}\r\nN:Record;{0};;;\r\nEND:VCARD\r\n"
VDIRSYNCER = """
[general]
status_path = "{folder}/status/"

[pair records]
a = "one"
b = "other"
collections = null

[storage one]
type = "filesystem"
path = "{folder}/one/"
fileext = ".vcf"

[storage other]
type = "filesystem"
path = "{folder}/other/"
fileext = ".vcf"
"""


def vdirsyncer(folder: Path, peers: Peers, number: int) -> Callable[[], object]:
    """Synchronize two directories of vCards, and return a function that synchronizes them again."""
    _fill(folder, number)
    settings = folder / "vdirsyncer"
    settings.write_text(VDIRSYNCER.format(folder=folder))
    command = peers.program("vdirsyncer/bin/vdirsyncer", "--config", str(settings))
    peers.run([*command, "discover"])
    peers.run([*command, "sync"])
    return lambda: peers.run([*command, "sync"])


def rclone(folder: Path, peers: Peers, number: int) -> Callable[[], object]:
    """Do the same as `vdirsyncer` with rclone, which compares sizes and modification times."""
    _fill(folder, number)
    folders = [str(folder / name) for name in ("one", "other")]
    settings = ["--config", str(folder / "rclone.conf"), "--workdir", str(folder / "status")]
    command = peers.program("rclone/usr/bin/rclone", "bisync", *folders, *settings)
    peers.run([*command, "--resync"])
    return lambda: peers.run(command)


async def medmost(setup: CopyEnv, rounds: int) -> dict[str, Usage]:
    """Measure polling cycles and an audit after the new slots were copied.

    A cycle lists the records that changed within the overlap of the previous one. With the default overlap,
    these are all slots, because they were just created. A short overlap gives the cycle that follows later.
    """
    short = {f"MEDMOST_SYSTEMS__{side.name}__OVERLAP": str(SHORT_OVERLAP_SECONDS) for side in Side}
    sync = partial(run_medmost, setup.stand, "sync", "--kind", "slot")
    audit = partial(run_medmost, setup.stand, "audit", "--kind", "slot")

    async def measure(command: Callable[[], object]) -> Usage:
        calls = await count_calls(setup)
        usage = median(command, rounds)
        usage.calls = (await count_calls(setup) - calls) / rounds
        return usage

    sync()  # reads the copies back
    results = {"medmost sync, recent": await measure(sync), "medmost audit": await measure(audit)}
    await asyncio.sleep(2 * SHORT_OVERLAP_SECONDS)
    sync(**short)  # moves the cursors past the slots
    return {"medmost sync": await measure(partial(sync, **short)), **results}


def median(action: Callable[[], object], rounds: int) -> Usage:
    return Usage.median([_usage(action) for _ in range(rounds)])


def _fill(folder: Path, number: int) -> None:
    for name in ("one", "other"):
        (folder / name).mkdir(parents=True)
    for record in range(number):
        card = folder / "one" / f"{record}.vcf"
        card.write_text(CARD.format(record))
        shutil.copy2(card, folder / "other")


def _usage(action: Callable[[], object]) -> Usage:
    stopwatch = Stopwatch()
    action()
    return stopwatch.usage()
