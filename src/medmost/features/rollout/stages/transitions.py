"""Changes of a kind's rollout stage.

Promoting a kind that is on trial requires an open gate and a decision by users. A rollback is automatic.
Users can also cancel a trial that they started (see `cancellation`).

A `plan_*` function validates a request and returns a `StageChange` without writing. `apply` carries it out.
"""

from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from medmost.config.settings import GateSettings
from medmost.domain.errors import Fatal
from medmost.domain.reasons import UNLINKED_REQUEST
from medmost.domain.record import BOTH
from medmost.domain.requests.progress import REQUEST
from medmost.domain.rollout import criteria
from medmost.domain.rollout.criteria import Count, TrialStatistics
from medmost.domain.rollout.stages import SHARES, Stage, stage_named, trial_of
from medmost.domain.wait_reasons import TRIAL_WAIT_REASONS
from medmost.features.rollout.stages import cancellation
from medmost.features.rollout.stages import gate as stage_gate
from medmost.mapping.version import kind_hash
from medmost.operations.results import Proposal
from medmost.store.controls import comparisons, held_changes, safety_stops, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.controls.trials import Trial
from medmost.store.history import events, journal
from medmost.store.records.outbox import deliveries, wakeups
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.stops import safety_stops as safety_stop_checks
from medmost.sync.stops.safety_stops import THRESHOLD_CODES
from medmost.translation import Message
from medmost.translation import gettext as _

ROLLBACK_CODE = "MM-GATE-BACK"
"""The code of the notification for an automatic rollback. It is resolved when a user changes the stage."""


class StageChange(Struct, frozen=True, kw_only=True):
    """A validated request for one kind.

    Attributes:
        action: `keep` changes nothing, and `withdraw` only removes the pending proposal.
        proposal: The pending proposal, which the change approves, replaces or withdraws.
        trial: The current round of the kind's trial.
        cancels: Whether the change cancels that trial.
        ended_stops: The safety stops that the change releases.
        held_deletions: The number of deletions that these stops hold.
    """

    action: Literal["keep", "withdraw", "propose", "set", "approve"]
    kind: str
    current: Stage
    stage: Stage
    proposal: Proposal | None
    trial: Trial | None
    cancels: bool = False
    ended_stops: tuple[SafetyStopRow, ...] = ()
    held_deletions: int = 0

    @property
    def sets_stage(self) -> bool:
        return self.action in ("set", "approve")

    @property
    def keeps_stage(self) -> bool:
        return self.stage == self.current and not self.cancels

    @property
    def starts_round(self) -> bool:
        return self.sets_stage and not self.cancels and self.stage == trial_of(self.kind)


def plan_change(
    tx: Transaction,
    context: Context,
    gate: GateSettings,
    *,
    kind: str,
    stage_name: str,
    actor: str,
    deletes: bool = True,
) -> StageChange:
    """Plan a user's request to change a kind's stage.

    A change that does not increase the share of writes takes effect immediately. Any other change becomes a
    proposal for a second user to approve, unless the `gate.people` setting is 1. Choosing the current stage
    only withdraws a pending proposal. See `_with_ended_stops` for `deletes`.

    Raises:
        Fatal: MM-STAGE if the stage is invalid, or MM-GATE-SHUT or MM-GATE-STEP if the gate does not allow
            the change.
    """
    change = _draft(tx, kind, stage_named(stage_name, kind))
    if change.stage == change.current:
        return replace(change, action="withdraw" if change.proposal else "keep")
    if change.stage.share > change.current.share:
        change = replace(change, cancels=_needs_cancellation(tx, context, gate, kind, change.stage))
        if gate.people > 1:
            return _as_proposal(tx, change, actor)
    return _with_ended_stops(tx, change, deletes=deletes)


def plan_cancellation(tx: Transaction, gate: GateSettings, *, kind: str, actor: str) -> StageChange:
    """Plan a proposal to cancel a kind's trial, or the cancellation itself if `gate.people` is 1.

    Raises:
        Fatal: MM-STAGE-CANCEL if the trial cannot be canceled.
    """
    change = replace(_draft(tx, kind, cancellation.check(tx, kind).stage), cancels=True)
    return _as_proposal(tx, change, actor) if gate.people > 1 else change


def plan_restart(tx: Transaction, kind: str) -> StageChange:
    """Plan a new round of a kind's trial. It releases no safety stop.

    Raises:
        Fatal: MM-STAGE if the kind is not in its trial stage.
    """
    change = _draft(tx, kind, trial_of(kind))
    if change.current != change.stage:
        message = _("{kind} has no trial to restart, because its stage is not {stage}")
        raise Fatal("MM-STAGE", message.format(kind=kind, stage=change.stage.value))
    return change


def plan_approval(
    tx: Transaction, context: Context, gate: GateSettings, kind: str, actor: str
) -> StageChange:
    """Plan the stage that another user proposed, after checking the gate again.

    Raises:
        Fatal: MM-STAGE-NONE if there is no proposal, MM-STAGE-SAME if `actor` made the proposal, or
            MM-GATE-SHUT, MM-GATE-STEP or MM-STAGE-CANCEL if the change is no longer allowed.
    """
    proposal = trials.proposals(tx).get(kind)
    if proposal is None:
        raise Fatal("MM-STAGE-NONE", _(t"no stage change has been proposed for {kind}"))
    if proposal.proposed_by == actor:
        raise Fatal(
            "MM-STAGE-SAME",
            _(t"the same user ({actor}) proposed this stage; a different user must approve it"),
        )
    change = proposed_change(tx, proposal)
    if change.cancels:
        cancellation.check(tx, kind)
    else:
        _check_promotion(tx, context, gate, kind, change.stage)
    return change


def proposed_change(tx: Transaction, proposal: Proposal) -> StageChange:
    """Return the change that approving a proposal makes, without checking that it is allowed."""
    change = _draft(tx, proposal.kind, Stage(proposal.stage))
    change = replace(change, action="approve", cancels=cancellation.is_proposed(tx, proposal.kind))
    return _with_ended_stops(tx, change, deletes=True)


def _draft(tx: Transaction, kind: str, stage: Stage) -> StageChange:
    return StageChange(
        action="set",
        kind=kind,
        current=_current_stage(tx, kind),
        stage=stage,
        proposal=trials.proposals(tx).get(kind),
        trial=trials.all_trials(tx).get(kind),
    )


def _as_proposal(tx: Transaction, change: StageChange, actor: str) -> StageChange:
    pending = change.proposal
    is_repeat = (
        pending is not None
        and (pending.stage, pending.proposed_by) == (change.stage, actor)
        and cancellation.is_proposed(tx, change.kind) == change.cancels
    )
    return replace(change, action="keep" if is_repeat else "propose")


def _with_ended_stops(tx: Transaction, change: StageChange, *, deletes: bool) -> StageChange:
    """Add the kind's safety stops that an exceeded threshold caused, because a new stage releases them.

    They stay active if the change cancels a trial, or if `deletes` is False and they hold deletions.
    """
    stops = [
        stop for stop in safety_stops.active(tx) if stop.kind == change.kind and stop.code in THRESHOLD_CODES
    ]
    if change.cancels or not stops:
        return change
    deletions = sum(held_changes.count(tx, held_changes.Selection([change.kind], "deletes")).values())
    if deletions and not deletes:
        return change
    return replace(change, ended_stops=tuple(stops), held_deletions=deletions)


def apply(
    tx: Transaction, context: Context, gate: GateSettings, change: StageChange, actor: str
) -> dict[str, str]:
    """Carry out a change that was planned in this transaction, and return the kind's stage and proposal."""
    kind = change.kind
    details = {"cancels_trial": kind} if change.cancels else {}
    if change.sets_stage:
        _change_stage(tx, context, gate, change, actor)
        return {kind: change.stage, **details}
    if change.action == "withdraw":
        trials.withdraw(tx, kind)
        journal.append(
            tx,
            context.writer,
            context.clock.now(),
            {"act": "stage.withdrawn", "kind": kind, "actor": actor},
            [],
        )
    if change.action == "propose":
        proposal = Proposal(kind=kind, stage=change.stage, proposed_by=actor, proposed_at=context.clock.now())
        trials.propose(tx, proposal)
        cancellation.record_proposal(tx, kind, cancels=change.cancels)
        entry = {"act": "stage.proposed", "kind": kind, "stage": change.stage, "actor": actor}
        journal.append(tx, context.writer, proposal.proposed_at, entry | details, [])
    if kind in trials.proposals(tx):
        details = {"proposed": change.stage, "by": actor, "next": f"medmost stage approve {kind}"} | details
    return {kind: change.current, **details}


def _store_stage(tx: Transaction, kind: str, stage: Stage) -> None:
    kind_stages.set_stage(tx, kind, stage)
    trials.withdraw(tx, kind)
    if kind == REQUEST and stage.share:  # it may now include the requests that wait to be forwarded
        rechecks.add_with_cause(tx, kind, UNLINKED_REQUEST)
    # A correction that the stage no longer permits becomes a retraction (rule: trials-withdraw).
    if stage.share < Stage.FULL.share:
        deliveries.end_backoff_of_replacements(tx, kind)


def _current_stage(tx: Transaction, kind: str) -> Stage:
    return kind_stages.stages(tx)[kind].stage


def _needs_cancellation(
    tx: Transaction, context: Context, gate: GateSettings, kind: str, stage: Stage
) -> bool:
    """Return whether a promotion is possible only by canceling the trial. Raise `Fatal` if it is impossible.

    A promotion implies a cancellation only if it leads to or from the stage before the trial. Any other
    promotion is an attempt to pass the trial.
    """
    try:
        _check_promotion(tx, context, gate, kind, stage)
    except Fatal:
        origin = cancellation.cancelable_origin(tx, trials.all_trials(tx).get(kind))
        if origin is None or origin.stage not in (stage, _current_stage(tx, kind)):
            raise
        if _is_gated(origin.trial, stage):
            raise
        return True
    return False


def _is_gated(trial: Trial | None, stage: Stage) -> bool:
    return trial is not None and stage.share > trial.reached


def _check_promotion(tx: Transaction, context: Context, gate: GateSettings, kind: str, stage: Stage) -> None:
    """Raise `Fatal` unless the kind can be promoted to `stage`.

    A kind on trial advances one share at a time, and only if its gate is open. A kind that has never been on
    trial can be promoted at the users' discretion.
    """
    trial = trials.all_trials(tx).get(kind)
    if trial is None or not _is_gated(trial, stage):
        return
    step = next(step for step in SHARES if step.share > trial.reached)
    if stage.share > step.share:
        if cancellation.cancelable_origin(tx, trial):
            message = _(
                "{kind} is on trial, so its next stage is {step}; "
                "to cancel the trial, run medmost stage cancel {kind}"
            )
        else:
            message = _("the percentage increases one step at a time; the next stage for {kind} is {step}")
        raise Fatal("MM-GATE-STEP", message.format(kind=kind, step=step.value))
    evaluation = stage_gate.evaluate(tx, context, gate, kind)
    if not evaluation.open:
        unmet = [condition for condition in evaluation.conditions if not condition.holds]
        raise Fatal(
            "MM-GATE-SHUT",
            _("the promotion criteria for {kind} are not met: {unmet}").format(
                kind=kind,
                unmet=Message(
                    "; ".join(condition.ru for condition in unmet),
                    "; ".join(condition.en for condition in unmet),
                ),
            ),
        )


def _change_stage(
    tx: Transaction, context: Context, gate: GateSettings, change: StageChange, actor: str
) -> None:
    """Change the stage and write the journal entry in the same transaction."""
    now = context.clock.now()
    kind, stage, trial = change.kind, change.stage, change.trial
    if change.cancels:
        trial = _cancel_trial(tx, context, gate, kind, stage)
    elif change.starts_round:
        trial = stage_gate.start_round(tx, context, gate, kind, actor)
        cancellation.record_start(tx, change.current, change.trial, trial)
    elif trial is not None:
        trials.save(tx, replace(trial, stage_at=now, reached=max(trial.reached, stage.share)))
    _store_stage(tx, kind, stage)
    safety_stop_checks.release(tx, context, list(change.ended_stops), actor)
    for side in BOTH:
        wakeups.release(tx, side.value, TRIAL_WAIT_REASONS)
    events.add_event(tx, now, "brake-ok", system="", kind=kind, code=ROLLBACK_CODE)
    entry = {"act": "stage.set", "kind": kind, "stage": stage, "from": change.current, "actor": actor}
    if change.action == "approve" and change.proposal:
        entry["proposed_by"] = change.proposal.proposed_by
    entry |= {"gate": trial.digest} if trial is not None else {}
    entry |= {"cancels_trial": kind} if change.cancels else {}
    journal.append(tx, context.writer, now, entry, [])


def _cancel_trial(
    tx: Transaction, context: Context, gate: GateSettings, kind: str, stage: Stage
) -> Trial | None:
    """Cancel a kind's trial, and return the round that applies from now on, if any."""
    origin = cancellation.check(tx, kind)
    if origin.is_return:  # the rollout resumes with the current round
        trial = replace(trials.all_trials(tx)[kind], stage_at=context.clock.now(), reached=origin.stage.share)
        trials.cancel(tx, kind, trials.Cancellation(at=trial.stage_at, round=trial.round))
        trials.save(tx, trial)
        return trial
    cancellation.restore(tx, kind, origin, context.clock.now())
    if origin.trial is not None and origin.trial.mapping != kind_hash(context.mappings[kind].rule):
        return stage_gate.start_round(tx, context, gate, kind, "mapping", reached=stage.share)
    return origin.trial


# ---------------------------------------------------------------- automatic transitions
def kinds_to_roll_back(tx: Transaction, context: Context) -> dict[str, str]:
    """Return the kinds that must stop writing, each with the criterion that requires the rollback."""
    stages = kind_stages.stages(tx)
    reasons = {}
    for kind, trial in trials.all_trials(tx).items():
        if kind not in context.mappings or not stages[kind].stage.share:
            continue
        compared = Count(*comparisons.since(tx, kind, trial.round, trial.stage_at))
        reason = criteria.rollback_reason(
            TrialStatistics(whole=compared, never=trial.never), stage_gate.recorded_profile(trial)
        )
        if reason is not None:
            reasons[kind] = str(reason)
    return reasons


def roll_back(tx: Transaction, context: Context, gate: GateSettings) -> dict[str, str]:
    """Roll the failing kinds back to their trial stage and start new rounds. Return the reasons by kind."""
    reasons = kinds_to_roll_back(tx, context)
    for kind, reason in reasons.items():
        now = context.clock.now()
        stage = _current_stage(tx, kind)
        _store_stage(tx, kind, trial_of(kind))
        events.add_event(tx, now, "brake", system="", kind=kind, code=ROLLBACK_CODE)
        entry = {"act": "stage.back", "kind": kind, "stage": trial_of(kind), "from": stage, "why": reason}
        details = {"gate": trials.all_trials(tx)[kind].digest, cancellation.CONFIRMED: True}
        journal.append(tx, context.writer, now, entry | details, [])
        stage_gate.start_round(tx, context, gate, kind, "medmost")
    return reasons


def start_needed_rounds(tx: Transaction, context: Context, gate: GateSettings) -> list[str]:
    """Start the trial rounds that are needed at startup, and return the affected kinds.

    A kind gets a new round if its mapping has changed, because results from the previous mapping no longer
    apply. A kind in its trial stage gets a first round if it has none.
    """
    stages = kind_stages.stages(tx)
    started = []
    current_trials = trials.all_trials(tx)
    if current_trials:
        stage_gate.store_patience(tx, gate)
    for kind, mapping in context.mappings.items():
        stage = stages[kind].stage
        trial = current_trials.get(kind)
        if not stage.compares and stage != Stage.FULL:
            continue
        if trial is None and stage == trial_of(kind):  # the settings selected this stage on first startup
            stage_gate.start_round(tx, context, gate, kind, "settings")
            started.append(kind)
        elif trial is not None and trial.mapping != kind_hash(mapping.rule):
            restarted = stage_gate.start_round(tx, context, gate, kind, "mapping", reached=stage.share)
            cancellation.record_restart(tx, trial, restarted)
            started.append(kind)
    return started
