"""Determine from a policy number whether clerks must still enter a patient's records in both systems."""

from typing import Any

from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.rollout.stages import bucket_of
from medmost.store.controls import stages as kind_stages
from medmost.store.records.consents.links import patient_index
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


def needed(tx: Transaction, context: Context, policy_number: str) -> dict[str, Any]:
    """Return `twice` for each kind that users enter in both systems, and `once` if medmost synchronizes it.

    The policy number is not stored.
    """
    bucket = bucket_of(context.cipher.stable_index(patient_index(context.cipher, policy_number)))
    stages = kind_stages.stages(tx)
    return {
        kind: "once" if stages[kind].stage.writes(bucket) else "twice"
        for kind in DOUBLE_ENTRY_KINDS
        if kind in context.mappings
    }
