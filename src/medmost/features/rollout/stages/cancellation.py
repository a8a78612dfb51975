"""The conditions for canceling a trial, and the state that a cancellation restores.

Users may cancel a trial that they could have skipped. The stage and the round that it replaced return, so the
criteria of an earlier trial, such as one after an automatic rollback, apply again.

Releases up to 0.8.0 also rolled a kind back for unreviewed differences. Users may cancel such a trial too.
"""

from typing import Any

import msgspec
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.store import settings
from medmost.store.controls import comparisons, trials
from medmost.store.controls.trials import Trial
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

_SETTING_PREFIX = "trial.origin."
CONFIRMED = "confirmed"
"""The journal key of a rollback that counted only never events and reviewed errors."""
MAX_JOURNAL_ENTRIES = 1000


class Origin(msgspec.Struct, frozen=True, kw_only=True):
    """The stage and the round that a kind had before a user started its trial.

    The trial consists of the rounds from `first_round` to `last_round`. Restarting the count therefore does
    not hide its errors.
    """

    stage: Stage
    trial: Trial | None
    first_round: int
    last_round: int
    never: int = 0  # never events before the last round
    is_proposed: bool = False  # whether the kind's latest proposal cancels the trial
    is_return: bool = False  # whether an unconfirmed rollback started the trial


def origin_of(tx: Transaction, trial: Trial | None) -> Origin | None:
    """Return the origin of a trial, or None if a confirmed rollback started it or its rollout has begun."""
    if trial is None or trial.reached:
        return None
    if stored := settings.setting(tx, _SETTING_PREFIX + trial.kind):
        origin = msgspec.json.decode(stored, type=Origin)
    else:  # the settings or an earlier release started the trial; a first round never follows a rollback
        origin = Origin(stage=_stage_before(tx, trial), trial=None, first_round=1, last_round=1)
    if origin.last_round == trial.round:
        return origin
    if (stage := _stage_before_unconfirmed_return(tx, trial.kind)) is None:
        return None
    return Origin(
        stage=stage, trial=None, first_round=1, last_round=trial.round, never=origin.never, is_return=True
    )


def _stage_before_unconfirmed_return(tx: Transaction, kind: str) -> Stage | None:
    """Return the stage that a rollback ended, unless any was confirmed or writes have resumed since."""
    returns = _journal_entries(tx, "stage.back", kind)
    if not returns or any(entry["why"] == "never" or CONFIRMED in entry for entry in returns):
        return None
    later = _journal_entries(tx, "stage.set", kind, since=returns[0]["at"])
    return None if any(Stage(entry["stage"]).share for entry in later) else Stage(returns[0]["from"])


def _journal_entries(tx: Transaction, action: str, kind: str, since: float = 0.0) -> list[dict[str, Any]]:
    entries = journal.newest(tx, act=action, since=since, limit=MAX_JOURNAL_ENTRIES)
    return [entry for entry in map(msgspec.json.decode, entries) if entry["kind"] == kind]


def _stage_before(tx: Transaction, trial: Trial) -> Stage:
    """Return the stage from which the journal says that a round was started, or `observe`."""
    entries = journal.newest(tx, act="stage.set", since=trial.began_at - 60, before=trial.began_at + 1)
    for entry in map(msgspec.json.decode, entries):
        if entry["kind"] == trial.kind and entry["stage"] == trial_of(trial.kind):
            return Stage(entry["from"])
    return Stage.OBSERVE


def record_start(tx: Transaction, stage: Stage, previous: Trial | None, trial: Trial) -> None:
    """Store the origin of the round that a user started while the kind was at `stage`."""
    if previous is not None and origin_of(tx, previous) is not None:
        record_restart(tx, previous, trial)
    elif stage != trial_of(trial.kind):
        origin = Origin(stage=stage, trial=previous, first_round=trial.round, last_round=trial.round)
        _save(tx, trial.kind, origin)


def record_restart(tx: Transaction, previous: Trial, trial: Trial) -> None:
    """Add a new round to the trial of the previous round."""
    if origin := origin_of(tx, previous):
        _save(tx, trial.kind, replace(origin, last_round=trial.round, never=origin.never + previous.never))


def record_proposal(tx: Transaction, kind: str, *, cancels: bool) -> None:
    if origin := origin_of(tx, trials.all_trials(tx).get(kind)):
        _save(tx, kind, replace(origin, is_proposed=cancels))


def is_proposed(tx: Transaction, kind: str) -> bool:
    """Return whether the kind has a proposal that cancels its trial."""
    if kind not in trials.proposals(tx):
        return False
    origin = origin_of(tx, trials.all_trials(tx).get(kind))
    return origin is not None and origin.is_proposed


def cancelable_origin(tx: Transaction, trial: Trial | None) -> Origin | None:
    """Return the origin of a trial if it can be canceled now."""
    origin = origin_of(tx, trial)
    if trial is None or origin is None or any(_count_obstacles(tx, trial, origin)):
        return None
    return origin


def obstacles(tx: Transaction, trial: Trial | None) -> dict[str, int]:
    """Return the counts that prevent a cancellation that is otherwise possible, without those that are 0."""
    origin = origin_of(tx, trial)
    if trial is None or origin is None:
        return {}
    counts = zip(("errors", "unreviewed"), _count_obstacles(tx, trial, origin), strict=True)
    return {name: count for name, count in counts if count}


def check(tx: Transaction, kind: str) -> Origin:
    """Return the origin of the kind's trial. Raise `Fatal` with the reason if it cannot be canceled."""
    trial = trials.all_trials(tx).get(kind)
    origin = origin_of(tx, trial)
    if trial is None or origin is None:
        message = _(
            "{kind} has no trial to cancel: only a trial that a user started can be canceled, "
            "and only before its rollout"
        )
        raise Fatal("MM-STAGE-CANCEL", message.format(kind=kind))
    errors, unreviewed = _count_obstacles(tx, trial, origin)
    if errors or unreviewed:
        message = _(
            "the trial of {kind} cannot be canceled; errors by medmost: {errors}, "
            "unreviewed differences: {unreviewed}"
        )
        raise Fatal("MM-STAGE-CANCEL", message.format(kind=kind, errors=errors, unreviewed=unreviewed))
    return origin


def restore(tx: Transaction, kind: str, origin: Origin, now: float) -> None:
    """Discard the trial's pending comparisons, and restore the round that preceded it."""
    comparisons.void_pending(tx, kind, origin.first_round, now)
    trials.cancel(tx, kind, trials.Cancellation(at=now, round=origin.last_round))
    if origin.trial is not None:
        trials.save(tx, origin.trial)


def _count_obstacles(tx: Transaction, trial: Trial, origin: Origin) -> tuple[int, int]:
    """Return the numbers of medmost's errors and of unreviewed differences in all rounds of a trial."""
    all_rounds = comparisons.sum_counters(tx, [trial.kind], ("round",))
    rounds = [row for row in all_rounds if row["round"] >= origin.first_round]
    errors = origin.never + trial.never + sum(row["medmost"] for row in rounds)
    return errors, sum(row["undecided"] for row in rounds)


def _save(tx: Transaction, kind: str, origin: Origin) -> None:
    settings.set_setting(tx, _SETTING_PREFIX + kind, msgspec.json.encode(origin).decode())
