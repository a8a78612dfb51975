"""Trials of kinds (double entry, shadow mode and rollout), and stage changes that await approval."""

import msgspec

from medmost.domain.record import Side
from medmost.operations.results import Proposal
from medmost.store import settings
from medmost.store.rows import insert, put, select_rows
from medmost.store.transaction import Transaction

_CANCELED_PREFIX = "trial.canceled."
PATIENCE_SETTING = "trial.patience"
"""A copy of `gate.patience`, for the queries of tasks."""


class Trial(msgspec.Struct, frozen=True, kw_only=True):
    """The current round of counting for a kind, with its promotion criteria. Times are in Unix time.

    Attributes:
        profile: The JSON of the `domain.rollout.Profile` that applied when the round started.
        digest: The SHA-256 of `profile`.
    """

    kind: str
    round: int
    began_at: float
    began_by: str
    mapping: str
    profile: str
    digest: str
    stage_at: float
    reached: int = 0  # percent
    never: int = 0
    outages_g: int = 0
    outages_e: int = 0
    sampled_at: float | None = None


class Cancellation(msgspec.Struct, frozen=True, kw_only=True):
    """The time at which users canceled a trial, and its last round."""

    at: float
    round: int


# ---------------------------------------------------------------- trials
def all_trials(tx: Transaction) -> dict[str, Trial]:
    """Return the current or most recent trial of every kind that has had one."""
    return {trial.kind: trial for trial in select_rows(tx, Trial, "trial", "ORDER BY kind")}


def save(tx: Transaction, trial: Trial) -> None:
    put(tx, "trial", "kind", **msgspec.structs.asdict(trial))


def cancel(tx: Transaction, kind: str, cancellation: Cancellation) -> None:
    tx.execute("DELETE FROM trial WHERE kind = ?", (kind,))
    settings.set_setting(tx, _CANCELED_PREFIX + kind, msgspec.json.encode(cancellation).decode())


def last_cancellation(tx: Transaction, kind: str) -> Cancellation | None:
    stored = settings.setting(tx, _CANCELED_PREFIX + kind)
    return msgspec.json.decode(stored, type=Cancellation) if stored else None


def next_round(tx: Transaction, kind: str) -> int:
    """Return an unused round number. The counters of a canceled trial remain under its numbers."""
    earlier = (all_trials(tx).get(kind), last_cancellation(tx, kind))
    return 1 + max(trial.round if trial else 0 for trial in earlier)


def count_never_event(tx: Transaction, kind: str) -> None:
    """Count a never event, such as a record of the wrong patient or a duplicate record."""
    tx.execute("UPDATE trial SET never = never + 1 WHERE kind = ?", (kind,))


def count_outage(tx: Transaction, side: Side) -> None:
    """Count an outage that has ended toward the trial of every kind."""
    column = "outages_g" if side is Side.GOSUSLUGI else "outages_e"
    tx.execute(f"UPDATE trial SET {column} = {column} + 1")


def set_sampled(tx: Transaction, kind: str, at: float) -> None:
    tx.execute("UPDATE trial SET sampled_at = ? WHERE kind = ?", (at, kind))


# ---------------------------------------------------------------- proposals
def propose(tx: Transaction, proposal: Proposal) -> None:
    """Store a proposal, replacing any existing proposal for the same kind."""
    tx.execute("DELETE FROM proposal WHERE kind = ?", (proposal.kind,))
    insert(tx, "proposal", **msgspec.structs.asdict(proposal))


def proposals(tx: Transaction) -> dict[str, Proposal]:
    return {proposal.kind: proposal for proposal in select_rows(tx, Proposal, "proposal", "ORDER BY kind")}


def withdraw(tx: Transaction, kind: str) -> None:
    tx.execute("DELETE FROM proposal WHERE kind = ?", (kind,))
