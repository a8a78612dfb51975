"""Whom clerks still enter at both systems, and whom medmost carries: told by a policy's number."""

from __future__ import annotations

from typing import Any

from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.stages import bucket_of
from medmost.store.controls import stages as kind_stages
from medmost.store.records.links import patient_index
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


def needed(tx: Transaction, context: Context, policy_number: str) -> dict[str, Any]:
    """kind -> `twice` (people enter at both sides) or `once` (medmost carries it).

    Nothing is kept of the number.
    """
    bucket = bucket_of(context.cipher.steady(patient_index(context.cipher, policy_number)))
    stages = kind_stages.stages(tx)
    return {
        kind: "once" if stages[kind].stage.writes(bucket) else "twice"
        for kind in DOUBLE_ENTRY_KINDS
        if kind in context.mappings
    }
