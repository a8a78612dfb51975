"""The three-way merge of policies, compared with a plain equality check of both sides."""

from collections.abc import Iterator
from copy import deepcopy

from benchmarks.measure import Row, Size, Wanted, in_turns, rates
from benchmarks.records import policies
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.record import SideState
from medmost.mapping import load_mappings


def merging(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `merge.level` (no changes) and `merge.changed` (one field changed on one side)."""
    kind = load_mappings()["policy"].kind
    in_sync = [_pair(number, fields) for number, fields in enumerate(policies(size.records), 1)]
    changed = deepcopy(in_sync)
    for pair in changed:
        assert pair.emias.current is not None
        pair.emias.current["insurer_name"] = "АО «Другая»"
    for name, pairs in (("merge.level", in_sync), ("merge.changed", changed)):
        if not wanted(name):
            continue
        medians = in_turns(
            size.rounds,
            lambda pairs=pairs: [merge(pair, kind) for pair in pairs],  # type: ignore[misc]  # lambda defaults are untyped
            lambda pairs=pairs: [pair.gosuslugi.current == pair.emias.current for pair in pairs],  # type: ignore[misc]  # as above
        )
        yield rates(name, "records/s", len(pairs), *medians)


def _pair(number: int, fields: dict[str, object]) -> Pair:
    def side() -> SideState:
        return SideState(
            ref=str(number),
            version=1,
            presence="here",
            current=deepcopy(fields),
            baseline=deepcopy(fields),
        )

    return Pair(id=number, kind="policy", gosuslugi=side(), emias=side())
