"""A synchronization without changes, which reads both sides and writes nothing."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from benchmarks.peers.copying import bare_calls, run_medmost, town
from benchmarks.peers.install import Peers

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


async def medmost(peers: Peers, number: int, rounds: int) -> dict[str, float]:
    """Return the median seconds of polling the change lists, and of an audit that reads all records."""
    async with town(number) as setup:
        await bare_calls(setup, peers)  # copy the new slots, so that both systems have them
        run_medmost(setup.stand, "sync")
        commands = {"medmost sync": ("sync", "--kind", "slot"), "medmost audit": ("audit", "--kind", "slot")}
        return {
            name: median(partial(run_medmost, setup.stand, *arguments), rounds)
            for name, arguments in commands.items()
        }


def median(action: Callable[[], object], rounds: int) -> float:
    return statistics.median(_seconds(action) for _ in range(rounds))


def _fill(folder: Path, number: int) -> None:
    for name in ("one", "other"):
        (folder / name).mkdir(parents=True)
    for record in range(number):
        (folder / "one" / f"{record}.vcf").write_text(CARD.format(record))


def _seconds(action: Callable[[], object]) -> float:
    started = time.perf_counter()
    action()
    return time.perf_counter() - started
