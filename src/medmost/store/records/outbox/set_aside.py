"""Find the deliveries that change only fields in `gate.set_aside`, without decrypting their pairs.

`sync.pairs.outbox.trial_holds` defines them. They are ignored only while their kind is on trial.
"""

from collections.abc import Iterable
from typing import Final

from medmost.domain.rollout.stages import Stage
from medmost.domain.wait_reasons import WaitReason
from medmost.store.transaction import Transaction, query_in

_TRIAL_STAGES: Final = ", ".join(f"'{stage}'" for stage in Stage if stage.compares)
IS_SET_ASIDE: Final = (
    f"(reason = '{WaitReason.SET_ASIDE}' "
    f"AND kind IN (SELECT stage.kind FROM stage WHERE stage.stage IN ({_TRIAL_STAGES})))"
)
"""The condition on a row of `delivery`."""


def among(tx: Transaction, pairs: Iterable[int]) -> set[int]:
    query = f"SELECT pair FROM delivery WHERE {IS_SET_ASIDE} AND pair IN (?…)"
    return {pair for (pair,) in query_in(tx, query, (), sorted(pairs))}


def count_pairs(tx: Transaction, kind: str) -> int:
    query = (
        "SELECT COUNT(DISTINCT pair) FROM delivery WHERE state IN ('due', 'waiting') "
        f"AND side IN ('gosuslugi', 'emias') AND kind = ? AND {IS_SET_ASIDE}"
    )
    return int(tx.execute(query, (kind,)).fetchone()[0])
