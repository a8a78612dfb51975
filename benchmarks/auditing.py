"""The audit's comparison at full size: two sets of 15-field records with planted differences,
all of them to be named.

    python -m benchmarks.auditing --pairs 5000000 --seed 7 --memory 512

The sets are made inside the database, which is no part of the time; the comparison is the product's own.
"""

from __future__ import annotations

import argparse
import json
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from random import Random

import msgspec
import orjson

from benchmarks.measure import Row, Size, Wanted
from medmost.domain.kinds import Field, Kind
from medmost.domain.record import Side
from medmost.features.runs.audit.digest import Digester
from medmost.features.runs.audit.known_state import KnownPair, named
from medmost.features.runs.audit.scratch_db import NotesDb
from medmost.features.runs.audit.sql_compare import Comparison, Judged

FIELDS = 15
CHUNK = 500_000
SETS = {"differing": 0.001, "neither_changed": 0.0002, "missing_at_gosuslugi": 0.0005,
        "missing_at_emias": 0.0005,
        "duplicate": 0.0002}  # fmt: skip
"""Share of the pairs that each trouble befalls."""
KIND = Kind(
    name="record", collection="records", title_ru="", title_en="", key=("f0",),
    fields=tuple(Field(name=f"f{at}") for at in range(FIELDS)),
)  # fmt: skip


class Measured(msgspec.Struct, kw_only=True):
    pairs: int
    seed: int
    planted: dict[str, int]
    reported: dict[str, int]
    equal: bool  # the very keys, the troubles they have and the fields they have them in
    seconds: float
    processor_seconds: float
    ceiling_seconds: float  # of gathering key and row digest once, and nothing else
    peak_mb: float


def auditing(size: Size, wanted: Wanted) -> Iterator[Row]:
    """`compare`: in a process of its own, so that its memory can be told."""
    if not (wanted("compare") or wanted("compare.memory")):
        return
    command = [sys.executable, "-m", "benchmarks.auditing", "--pairs", str(size.pairs)]
    told = msgspec.json.decode(subprocess.run(command, check=True, capture_output=True).stdout, type=Measured)
    if not told.equal:
        raise RuntimeError(f"planted {told.planted}, reported {told.reported}")
    ratio = round(told.ceiling_seconds / told.seconds, 3)
    yield Row(name="compare", value=told.seconds, unit="s", ceiling=told.ceiling_seconds, ratio=ratio)
    yield Row(name="compare.memory", value=told.peak_mb, unit="MB")


def measure(pairs: int, seed: int, memory: int) -> Measured:
    troubles = plant(pairs, Random(seed))
    with NotesDb(memory) as shelf:
        comparison = Comparison(shelf, Digester(KIND))
        fill(shelf, comparison, pairs, seed, troubles)
        comparison.end_adding()
        started, cpu = time.perf_counter(), time.process_time()
        comparison.judge()
        found = {reported(one, troubles) for batch in comparison.unsettled() for one in batch}
        seconds, processor = time.perf_counter() - started, time.process_time() - cpu
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
        started = time.perf_counter()
        ceiling = (
            f"SELECT count(*) FROM (SELECT key FROM {comparison.seen} GROUP BY key HAVING bit_xor(row) <> 0)"
        )
        shelf.run(ceiling).fetchall()
        least = time.perf_counter() - started
    wanted = {(what, number, field) for number, (what, field) in troubles.items()}
    return Measured(
        pairs=pairs, seed=seed, planted=_counted(wanted), reported=_counted(found), equal=found == wanted,
        seconds=round(seconds, 2), processor_seconds=round(processor, 2), ceiling_seconds=round(least, 2),
        peak_mb=round(peak),
    )  # fmt: skip


def _counted(found: set[tuple[str, int, str]]) -> dict[str, int]:
    return {what: sum(one[0] == what for one in found) for what in SETS}


def plant(pairs: int, rng: Random) -> dict[int, tuple[str, str]]:
    """Number of a pair -> its trouble, and the field it is in."""
    counts = {what: max(3, int(pairs * share)) for what, share in SETS.items()}
    numbers = iter(rng.sample(range(pairs), sum(counts.values())))
    return {
        next(numbers): (
            what,
            f"f{rng.randrange(1, FIELDS)}" if what in ("differing", "neither_changed") else "",
        )
        for what, count in counts.items()
        for _ in range(count)
    }


def fill(
    shelf: NotesDb, comparison: Comparison, pairs: int, seed: int, troubles: dict[int, tuple[str, str]]
) -> None:
    """Both sets, as if they had been read: values, their digests, the notes."""
    shelf.run("CREATE TEMP TABLE planted (i BIGINT, what VARCHAR, field VARCHAR)")
    numbers, told = list(troubles), list(troubles.values())
    shelf.run(
        "INSERT INTO planted SELECT unnest($1::BIGINT[]), unnest($2::VARCHAR[]), unnest($3::VARCHAR[])",
        [numbers, [what for what, _ in told], [field for _, field in told]],
    )
    value = (
        "hash({seed}, i, {at}, CASE WHEN {side} = 1 AND field = 'f{at}' THEN 'x' ELSE concat('v', "
        "i % {many}) END)"
    )
    names = ", ".join(f"f{at}" for at in range(FIELDS))
    for side, lacks in enumerate(("missing_at_gosuslugi", "missing_at_emias")):
        values = ", ".join(
            f"{value.format(seed=seed, at=at, side=side, many=7 + at)} AS f{at}" for at in range(FIELDS)
        )
        for start in range(0, pairs, CHUNK):
            shelf.run(
                f"INSERT INTO {comparison.seen} SELECT {side}, ref, hash({side}, ref), 7, NULL, "
                "'live', NULL, "
                f"hash({seed}, i), false, false, hash({names}), {names} FROM ("
                f"SELECT i, '{'ge'[side]}-' || i || twin AS ref, {values} "
                f"FROM range({start}, {min(start + CHUNK, pairs)}) r(i) LEFT JOIN planted USING (i), "
                f"(VALUES (''), ('-twin')) t(twin) WHERE coalesce(what, '') <> '{lacks}' "
                f"AND (twin = '' OR (what = 'duplicate' AND i % 2 = {side})))"
            )


def reported(judged: Judged, troubles: dict[int, tuple[str, str]]) -> tuple[str, int, str]:
    """What the audit says of an object, after it has asked the state about it, as the product does."""
    refs = [ref for ref in judged.refs.values() if ref]
    number = int(refs[0].split("-")[1])
    at_gosuslugi = (
        7 if troubles.get(number, ("", ""))[0] == "neither_changed" else 6
    )  # who changed it since it was level
    standing = KnownPair(
        number, "level", {}, {Side.GOSUSLUGI: at_gosuslugi, Side.EMIAS: 7}, frozenset(), False
    )
    what = named(judged.what, judged.versions, standing)
    return what, number, ",".join(judged.fields)


def main() -> None:
    """Exit code 1: something planted was not named, or something else was."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.auditing", description=__doc__)
    parser.add_argument("--pairs", type=int, default=5_000_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--memory", type=int, default=512, help="megabytes for the database")
    given = parser.parse_args()
    told = measure(given.pairs, given.seed, given.memory)
    print(orjson.dumps(json.loads(msgspec.json.encode(told)), option=orjson.OPT_INDENT_2).decode())
    sys.exit(0 if told.equal else 1)


if __name__ == "__main__":
    main()
