"""The effect of a stage change, as pages and commands show it before the change is made."""

from collections.abc import Iterator
from typing import Final

from medmost.app import App
from medmost.domain.rollout.stages import trial_of
from medmost.features.common.service import kind_heading
from medmost.features.rollout.stages.transitions import StageChange
from medmost.features.rollout.stages.warnings import stage_warnings
from medmost.i18n.choices import stage_name
from medmost.i18n.system_titles import apply_system_titles
from medmost.operations.effects import Effect, Loss
from medmost.store.controls import stages
from medmost.store.transaction import Transaction
from medmost.translation import Message, join
from medmost.translation import gettext as _

_SUMMARIES: Final = {
    "withdraw": _("{kind}: the stage remains “{current}”."),
    "propose": _("{kind}: proposes to change the stage from “{current}” to “{stage}”."),
    "set": _("{kind}: changes the stage from “{current}” to “{stage}”."),
    "approve": _("{kind}: changes the stage from “{current}” to “{stage}”, as {user} proposed."),
}


def describe_change(tx: Transaction, app: App, change: StageChange) -> Effect:
    """Return the effect of a change. The digest of an approval is the ID of its proposal."""
    if change.action == "keep":
        return Effect()
    proposal = change.proposal
    kind = kind_heading(app, change.kind)
    names = {
        "kind": kind,
        "current": _stage_label(change.current),
        "stage": _stage_label(change.stage),
        "user": proposal.proposed_by if proposal else "",
    }
    target = f"{change.action} {change.kind}: {change.current} -> {change.stage}, cancels: {change.cancels}"
    if proposal:
        target += f", proposal: {proposal.stage} by {proposal.proposed_by} at {proposal.proposed_at}"
    summary = _SUMMARIES["withdraw" if change.keeps_stage else change.action]
    return Effect(
        targets=(target,),
        losses=(
            *(Loss(f"{change.kind} {key}", text.format(**names)) for key, text in _lost_work(change)),
            *_ended_stops(change, kind),
            *_stopped_bookings(tx, app, change),
        ),
        summary=summary.format(**names),
    )


def _stage_label(stage: str) -> Message:
    return Message(stage_name(stage, "ru"), stage_name(stage, "en"))


def _lost_work(change: StageChange) -> Iterator[tuple[str, Message]]:
    if change.proposal and change.keeps_stage:
        yield "proposal", _("{kind}: withdraws the proposal of {user}.")
    if change.trial is None:
        return
    if change.starts_round:
        yield (
            f"round {change.trial.round}",
            _("{kind}: restarts the trial, so its comparisons no longer count toward a promotion."),
        )
    elif change.sets_stage and change.cancels:
        yield f"trial {change.trial.round}", _("{kind}: cancels the trial without meeting its criteria.")
    elif change.sets_stage and change.current == trial_of(change.kind) and not change.stage.share:
        yield (
            f"round {change.trial.round}",
            _("{kind}: interrupts the trial. If you return to it, its comparisons so far no longer count."),
        )


def _ended_stops(change: StageChange, kind: Message) -> Iterator[Loss]:
    for stop in change.ended_stops:
        text = _("{kind}: ends safety stop {id}. Its held changes are sent as soon as the stage allows it.")
        yield Loss(f"stop {stop.id}", text.format(kind=kind, id=stop.id))
    if change.held_deletions:
        text = _("{kind}: releases held deletions: {count}.")
        yield Loss(f"{change.kind} deletions", text.format(kind=kind, count=change.held_deletions))


def _stopped_bookings(tx: Transaction, app: App, change: StageChange) -> Iterator[Loss]:
    """Yield the warnings of the new stage that do not apply to the current one."""
    if not change.sets_stage:
        return
    slots = stages.stages(tx).get("slot")
    before, after = (
        stage_warnings(app.config, change.kind, stage, may_have_slots=bool(slots and slots.stage.share))
        for stage in (change.current, change.stage)
    )
    if new := [warning for warning in after if warning not in before]:
        yield Loss(f"{change.kind} bookings", join(" ", new).map(apply_system_titles))
