"""A case for every query about a whole kind, because the other cases may not reach it."""

import inspect
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import product
from typing import Any

from benchmarks.city.population import DAY
from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import Installation
from benchmarks.scale.multiply import KINDS, LAST_COPY
from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.operations.discovery import modules_of
from medmost.store import records
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.systems.contract import STANDALONE_PREFIX


def _arguments() -> dict[str, list[Any]]:
    """Return the values to try, by parameter name."""
    now = time.time()
    period_ms = (int(1000 * (now - 3 * DAY)), int(1000 * now))
    return {
        "kind": list(KINDS),
        "side": list(BOTH),
        "state": [PairState.IN_SYNC.value],
        "since_ms": [period_ms[0]],
        "until_ms": [period_ms[1]],
        "period_ms": [period_ms],
        "now": [now],
        "at": [now],
        "after": [0],
        "before": [LAST_COPY],
        "limit": [pairs.READ_BATCH_SIZE],
        "size": [pairs.READ_BATCH_SIZE],
        "prefix": [STANDALONE_PREFIX],
        "ref": ["unknown"],
        "refs": [["unknown"]],
        "ids": [[1]],
        "keys": [[b"unknown"]],
        "patients": [[b"unknown"]],
    }


async def _call(city: Installation, function: Callable[..., Any]) -> None:
    """Call a function of a transaction or a database with every combination of its required arguments."""
    _, *parameters = inspect.signature(function).parameters.values()
    names = [parameter.name for parameter in parameters if parameter.default is parameter.empty]
    for values in product(*(_arguments()[name] for name in names)):
        call = partial(function, **dict(zip(names, values, strict=True)))
        database = city.app.database
        await (call(database) if inspect.iscoroutinefunction(function) else database.read(call))


async def _read_pages(city: Installation) -> None:
    def read(tx: Transaction, kind: str) -> None:
        for state in PairState:
            pairs.ids_in_states(tx, [kind], [state], pairs.READ_BATCH_SIZE)
        pairs.open_ids(tx, kind, 0, pairs.READ_BATCH_SIZE)

    for kind in KINDS:
        await city.app.database.read(partial(read, kind=kind))


def cases(city: Installation) -> Iterator[Case]:
    yield Case("query pages of pair IDs", Phase.READS, partial(_read_pages, city))
    for module in modules_of(records, "pairs|pair_.+"):
        for name, function in inspect.getmembers(module, inspect.isfunction):
            is_own = function.__module__ == module.__name__ and not name.startswith("_")
            if is_own and "kind" in inspect.signature(function).parameters:
                yield Case(f"query {name}", Phase.READS, partial(_call, city, function))
