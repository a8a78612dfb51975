"""Kinds on trial (double entry, shadow, roll-out), and stages that wait for a second person."""

from __future__ import annotations

import msgspec

from medmost.domain.record import Side
from medmost.operations.results import Proposal
from medmost.store.rows import insert, put, rows_of
from medmost.store.transaction import Transaction


class Trial(msgspec.Struct, frozen=True, kw_only=True):
    """Since when a kind's entries are counted, and by which thresholds. Times are seconds since 1970.

    `profile` is the JSON of `domain.rollout.Profile` as it
    stood when the counting began; `digest` its SHA-256.
    """

    kind: str
    round: int
    began_at: float
    began_by: str
    mapping: str
    profile: str
    digest: str
    stage_at: float
    reached: int = 0  # per cent
    never: int = 0
    outages_g: int = 0
    outages_e: int = 0
    sampled_at: float | None = None


# ---------------------------------------------------------------- trials
def all_trials(tx: Transaction) -> dict[str, Trial]:
    """Every kind that ever was on trial, with what its present or last counting rests on."""
    return {one.kind: one for one in rows_of(tx, Trial, "trial", "ORDER BY kind")}


def keep(tx: Transaction, trial: Trial) -> None:
    put(tx, "trial", "kind", **msgspec.structs.asdict(trial))


def count_never(tx: Transaction, kind: str) -> None:
    """Something happened that never may: another patient's record, a record made twice."""
    tx.execute("UPDATE trial SET never = never + 1 WHERE kind = ?", (kind,))


def count_outage(tx: Transaction, side: Side) -> None:
    """A system was away and is back: every kind on trial has lived through it."""
    column = "outages_g" if side is Side.GOSUSLUGI else "outages_e"
    tx.execute(f"UPDATE trial SET {column} = {column} + 1")  # noqa: S608  # one of two constants


def set_sampled(tx: Transaction, kind: str, at: float) -> None:
    tx.execute("UPDATE trial SET sampled_at = ? WHERE kind = ?", (at, kind))


# ---------------------------------------------------------------- proposals
def propose(tx: Transaction, one: Proposal) -> None:
    """One proposal stands for a kind: a newer one takes the place of the former."""
    tx.execute("DELETE FROM proposal WHERE kind = ?", (one.kind,))
    insert(tx, "proposal", **msgspec.structs.asdict(one))


def proposals(tx: Transaction) -> dict[str, Proposal]:
    return {one.kind: one for one in rows_of(tx, Proposal, "proposal", "ORDER BY kind")}


def withdraw(tx: Transaction, kind: str) -> None:
    tx.execute("DELETE FROM proposal WHERE kind = ?", (kind,))
