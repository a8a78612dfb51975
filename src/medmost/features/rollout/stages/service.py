"""Request handlers for rollout stages and their promotion criteria."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from msgspec import UNSET

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.features.common.service import field_titles, resolve_kinds
from medmost.features.federal.documents.visibility import document_kinds, visibility_warnings
from medmost.features.rollout.stages import cancellation, gate, pause_store, transitions
from medmost.features.rollout.stages.pause_store import pause_details
from medmost.features.rollout.stages.schemas import (
    ALL_KINDS,
    CHANGE_DETAILS,
    ApproveStage,
    CancelTrial,
    Gate,
    KindState,
    SetStage,
    ShowGates,
    ShowStages,
)
from medmost.features.rollout.stages.warnings import stage_warnings
from medmost.i18n.system_titles import apply_system_titles
from medmost.store.controls import stages, trials
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _


async def show_stages(app: App, request: ShowStages) -> dict[str, KindState]:
    """Return the stage, safety stop, pause and pending proposal of each kind."""

    def query(tx: Transaction) -> dict[str, KindState]:
        proposals = trials.proposals(tx)
        current_trials = trials.all_trials(tx)
        pauses = pause_store.active(tx)
        return {
            kind: KindState(
                stage=stage,
                brake=safety_stop,
                paused=paused,
                pause=pause_details(pauses[kind]) if kind in pauses else None,
                proposal=proposals.get(kind),
                proposal_cancels_trial=kind in proposals and cancellation.is_proposed(tx, kind),
                can_cancel_trial=cancellation.cancelable_origin(tx, current_trials.get(kind)) is not None,
                possible=transitions.allowed_stages(tx, app.context, app.config.gate, kind)
                if request.possible
                else UNSET,
            )
            for kind, (stage, safety_stop, paused) in stages.stages(tx).items()
        }

    states = await app.database.read(query)
    has_slots = "slot" in states and bool(Stage(states["slot"].stage).share)
    for kind, state in states.items():
        proposed = [state.proposal.stage] if state.proposal else []
        if warnings := stage_warnings(app.config, kind, state.stage, proposed, may_have_slots=has_slots):
            state.warnings = [warning.map(apply_system_titles).as_dict() for warning in warnings]
    return states


async def set_stage(app: App, request: SetStage) -> dict[str, str]:
    """Change the stage of the selected kinds, or propose the change if it needs a second user's approval.

    A change that does not increase the share of writes takes effect immediately. Raise the same errors as
    `transitions.request_change`.
    """
    kinds = _selected_kinds(app, request.kind)

    def change(tx: Transaction, kind: str) -> dict[str, str]:
        if len(kinds) > 1 and stages.stages(tx)[kind].stage == request.stage:
            # Setting the stage again would restart the kind's trial and release its safety stops.
            trials.withdraw(tx, kind)
            return {kind: request.stage}
        return transitions.request_change(
            tx,
            app.context,
            app.config.gate,
            kind=kind,
            stage_name=request.stage,
            actor=request.actor,
            deletes=request.from_cli,
        )

    return await _apply_changes(app, kinds, change)


async def cancel_trial(app: App, request: CancelTrial) -> dict[str, str]:
    """Propose to cancel trials. Raise the same errors as `transitions.request_cancellation`."""
    kinds = _selected_kinds(app, request.kind)
    if request.kind == ALL_KINDS:
        current = await app.database.read(stages.stages)
        kinds = [kind for kind in kinds if current[kind].stage == trial_of(kind)] or kinds
    return await _apply_changes(
        app,
        kinds,
        lambda tx, kind: transitions.request_cancellation(
            tx, app.context, app.config.gate, kind=kind, actor=request.actor
        ),
    )


async def approve_stage(app: App, request: ApproveStage) -> dict[str, str]:
    """Approve the stages that another user proposed. Raise the same errors as `transitions.approve`."""
    kinds = _selected_kinds(app, request.kind)
    if request.kind == ALL_KINDS:
        proposals = await app.database.read(trials.proposals)
        kinds = [kind for kind in kinds if kind in proposals]
        if not kinds:
            raise Fatal("MM-STAGE-NONE", _("no stage change has been proposed"))
    return await _apply_changes(
        app,
        kinds,
        lambda tx, kind: transitions.approve(tx, app.context, app.config.gate, kind, request.actor),
    )


def _selected_kinds(app: App, selection: str) -> list[str]:
    """Return the kinds in a comma-separated list, or every kind for `all`."""
    if selection == ALL_KINDS:
        return resolve_kinds(app, None)
    with suppress(Fatal):  # a kind's title may contain a comma
        return resolve_kinds(app, selection)
    return list(dict.fromkeys(resolve_kinds(app, name.strip())[0] for name in selection.split(",")))


async def _apply_changes(
    app: App, kinds: list[str], change: Callable[[Transaction, str], dict[str, str]]
) -> dict[str, str]:
    """Change all the kinds or none, wake the affected workers, and combine the results."""
    results = await app.database.write(lambda tx: {kind: change(tx, kind) for kind in kinds})
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias", "trials", "notify")
    combined = {kind: result[kind] for kind, result in results.items()}
    for key in CHANGE_DETAILS:
        if values := dict.fromkeys(result[key] for result in results.values() if key in result):
            combined[key] = ",".join(values)
    if proposed := [kind for kind, result in results.items() if "proposed" in result]:
        combined["next"] = f"medmost stage approve {','.join(proposed)}"
    return combined


async def show_gates(app: App, request: ShowGates) -> list[Gate]:
    """Return the gates of one or all kinds, with the threshold and current value of each criterion."""
    kinds = resolve_kinds(app, request.kind)

    gates = await app.database.read(
        lambda tx: [gate.evaluate(tx, app.context, app.config.gate, kind) for kind in kinds]
    )
    for kind_gate in gates:
        kind_gate.titles = field_titles(app, kind_gate.kind)
        if kind_gate.kind in document_kinds(app.context):
            read = partial(visibility_warnings, drafts=app.drafts, kinds=[kind_gate.kind])
            kind_gate.warnings += await app.database.read(read)
    return gates
