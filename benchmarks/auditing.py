"""The audit's comparison of two full-size sets of 15-field records. It must find every injected difference.

    python -m benchmarks.auditing --pairs 5000000 --seed 7 --memory 512

The sets are generated inside the database, which is not timed. The comparison is the production code.
"""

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
from medmost.features.reconciliation.audit.digest import Digester
from medmost.features.reconciliation.audit.known_state import KnownPair, refine_finding_type
from medmost.features.reconciliation.audit.scratch_db import ScratchDb
from medmost.features.reconciliation.audit.sql_compare import ComparedObject, SqlComparison

FIELDS = 15
CHUNK = 500_000
DIFFERENCE_RATES = {
    "differing": 0.001,
    "neither_changed": 0.0002,
    "missing_at_gosuslugi": 0.0005,
    "missing_at_emias": 0.0005,
    "duplicate": 0.0002,
}
"""The fraction of the pairs that gets each type of difference."""
KIND = Kind(
    name="record",
    collection="records",
    title_ru="",
    title_en="",
    key=("f0",),
    fields=tuple(Field(name=f"f{at}") for at in range(FIELDS)),
)


class Result(msgspec.Struct, kw_only=True):
    pairs: int
    seed: int
    planted: dict[str, int]
    reported: dict[str, int]
    equal: bool  # whether the keys, the types of difference and the affected fields all match
    seconds: float
    processor_seconds: float
    ceiling_seconds: float  # the time to group the row digests by key once, without any other work
    peak_mb: float


def auditing(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `compare` and `compare.memory`, using a subprocess so that its peak memory can be measured."""
    if not (wanted("compare") or wanted("compare.memory")):
        return
    command = [sys.executable, "-m", "benchmarks.auditing", "--pairs", str(size.pairs)]
    result = msgspec.json.decode(subprocess.run(command, check=True, capture_output=True).stdout, type=Result)
    if not result.equal:
        raise RuntimeError(f"differences do not match: injected {result.planted}, reported {result.reported}")
    ratio = round(result.ceiling_seconds / result.seconds, 3)
    yield Row(name="compare", value=result.seconds, unit="s", ceiling=result.ceiling_seconds, ratio=ratio)
    yield Row(name="compare.memory", value=result.peak_mb, unit="MB")


def measure(pairs: int, seed: int, memory: int) -> Result:
    differences = choose_differences(pairs, Random(seed))
    with ScratchDb(memory) as database:
        comparison = SqlComparison(database, Digester(KIND))
        fill(database, comparison, pairs, seed, differences)
        comparison.end_adding()
        started = time.perf_counter()
        cpu_started = time.process_time()
        comparison.classify()
        found = {classify(finding, differences) for batch in comparison.mismatches() for finding in batch}
        seconds = time.perf_counter() - started
        cpu_seconds = time.process_time() - cpu_started
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
        started = time.perf_counter()
        table = comparison.seen_table
        ceiling_query = (
            f"SELECT count(*) FROM (SELECT key FROM {table} GROUP BY key HAVING bit_xor(row) <> 0)"
        )
        database.run(ceiling_query).fetchall()
        ceiling_seconds = time.perf_counter() - started
    expected = {(category, number, field) for number, (category, field) in differences.items()}
    return Result(
        pairs=pairs,
        seed=seed,
        planted=_count_by_category(expected),
        reported=_count_by_category(found),
        equal=found == expected,
        seconds=round(seconds, 2),
        processor_seconds=round(cpu_seconds, 2),
        ceiling_seconds=round(ceiling_seconds, 2),
        peak_mb=round(peak),
    )


def _count_by_category(differences: set[tuple[str, int, str]]) -> dict[str, int]:
    return {
        category: sum(difference[0] == category for difference in differences)
        for category in DIFFERENCE_RATES
    }


def choose_differences(pairs: int, rng: Random) -> dict[int, tuple[str, str]]:
    """Return the differences to inject, as a map from pair number to category and affected field."""
    counts = {category: max(3, int(pairs * share)) for category, share in DIFFERENCE_RATES.items()}
    numbers = iter(rng.sample(range(pairs), sum(counts.values())))
    return {
        next(numbers): (
            category,
            f"f{rng.randrange(1, FIELDS)}" if category in ("differing", "neither_changed") else "",
        )
        for category, count in counts.items()
        for _ in range(count)
    }


def fill(
    database: ScratchDb,
    comparison: SqlComparison,
    pairs: int,
    seed: int,
    differences: dict[int, tuple[str, str]],
) -> None:
    """Insert the rows that reading both sets would produce, with the digests of their values."""
    database.run("CREATE TEMP TABLE planted (i BIGINT, what VARCHAR, field VARCHAR)")
    numbers = list(differences)
    details = list(differences.values())
    database.run(
        "INSERT INTO planted SELECT unnest($1::BIGINT[]), unnest($2::VARCHAR[]), unnest($3::VARCHAR[])",
        [numbers, [category for category, _ in details], [field for _, field in details]],
    )
    value = (
        "hash({seed}, i, {at}, CASE WHEN {side} = 1 AND field = 'f{at}' THEN 'x' ELSE concat('v', "
        "i % {many}) END)"
    )
    names = ", ".join(f"f{at}" for at in range(FIELDS))
    for side, missing_category in enumerate(("missing_at_gosuslugi", "missing_at_emias")):
        values = ", ".join(
            f"{value.format(seed=seed, at=at, side=side, many=7 + at)} AS f{at}" for at in range(FIELDS)
        )
        for start in range(0, pairs, CHUNK):
            database.run(
                f"INSERT INTO {comparison.seen_table} SELECT {side}, ref, hash({side}, ref), 7, NULL, "
                "'live', NULL, "
                f"hash({seed}, i), 0, false, false, hash({names}), {names} FROM ("
                f"SELECT i, '{'ge'[side]}-' || i || twin AS ref, {values} "
                f"FROM range({start}, {min(start + CHUNK, pairs)}) r(i) LEFT JOIN planted USING (i), "
                f"(VALUES (''), ('-twin')) t(twin) WHERE coalesce(what, '') <> '{missing_category}' "
                f"AND (twin = '' OR (what = 'duplicate' AND i % 2 = {side})))"
            )


def classify(finding: ComparedObject, differences: dict[int, tuple[str, str]]) -> tuple[str, int, str]:
    """Return the audit's finding for an object, after checking the stored pair as the audit does."""
    refs = [ref for ref in finding.refs.values() if ref]
    number = int(refs[0].split("-")[1])
    # The stored version determines whether Gosuslugi changed the record since it was last in sync.
    stored_version = 7 if differences.get(number, ("", ""))[0] == "neither_changed" else 6
    stored_pair = KnownPair(
        number, "level", {}, {Side.GOSUSLUGI: stored_version, Side.EMIAS: 7}, frozenset(), False
    )
    category = refine_finding_type(finding.what, finding.versions, stored_pair)
    return category, number, ",".join(finding.fields)


def main() -> None:
    """Run the comparison. Exit with 1 if it misses an injected difference or reports any other."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.auditing", description=__doc__)
    parser.add_argument("--pairs", type=int, default=5_000_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--memory", type=int, default=512, help="memory limit of the database, in megabytes")
    args = parser.parse_args()
    result = measure(args.pairs, args.seed, args.memory)
    print(orjson.dumps(json.loads(msgspec.json.encode(result)), option=orjson.OPT_INDENT_2).decode())
    sys.exit(0 if result.equal else 1)


if __name__ == "__main__":
    main()
