"""Request handlers for rollout stages and their promotion criteria."""

from contextlib import suppress
from functools import partial

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.features.common.service import field_titles, resolve_kinds
from medmost.features.federal.documents.visibility import visibility_warnings
from medmost.features.rollout.stages import cancellation, gate, pause_store, transitions
from medmost.features.rollout.stages.effects import describe_change
from medmost.features.rollout.stages.pause_store import pause_details
from medmost.features.rollout.stages.schemas import (
    ALL_KINDS,
    CHANGE_DETAILS,
    ApproveStage,
    CancelTrial,
    Gate,
    KindState,
    RestartTrial,
    SetStage,
    ShowGates,
    ShowStages,
    StageRequest,
)
from medmost.features.rollout.stages.warnings import stage_warnings
from medmost.i18n.system_titles import apply_system_titles
from medmost.operations.effects import Effect, combined
from medmost.store.controls import stages, trials
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _


async def show_stages(app: App, _request: ShowStages) -> dict[str, KindState]:
    """Return the stage, safety stop, pause and pending proposal of each kind."""

    def query(tx: Transaction) -> dict[str, KindState]:
        proposals = trials.proposals(tx)
        current_trials = trials.all_trials(tx)
        pauses = pause_store.active(tx)
        states = {
            kind: KindState(
                stage=stage,
                obstacles=cancellation.obstacles(tx, current_trials.get(kind)),
                brake=safety_stop,
                paused=paused,
                pause=pause_details(pauses[kind]) if kind in pauses else None,
                proposal=proposals.get(kind),
                proposal_cancels_trial=kind in proposals and cancellation.is_proposed(tx, kind),
                can_cancel_trial=cancellation.cancelable_origin(tx, current_trials.get(kind)) is not None,
            )
            for kind, (stage, safety_stop, paused) in stages.stages(tx).items()
        }
        for kind in proposals.keys() & app.context.mappings.keys():
            change = transitions.proposed_change(tx, proposals[kind])
            states[kind].proposal_id = describe_change(tx, app, change).digest
        return states

    states = await app.database.read(query)
    has_slots = "slot" in states and bool(Stage(states["slot"].stage).share)
    for kind, state in states.items():
        proposed = [state.proposal.stage] if state.proposal else []
        if warnings := stage_warnings(app.config, kind, state.stage, proposed, may_have_slots=has_slots):
            state.warnings = [warning.map(apply_system_titles).as_dict() for warning in warnings]
    return states


async def set_stage(app: App, request: SetStage) -> dict[str, str]:
    """Change or propose the stage of the selected kinds. Raise the same errors as `plan_change`."""
    return await _apply_changes(app, request)


async def cancel_trial(app: App, request: CancelTrial) -> dict[str, str]:
    """Propose to cancel trials. Raise the same errors as `plan_cancellation`."""
    return await _apply_changes(app, request)


async def restart_trial(app: App, request: RestartTrial) -> dict[str, str]:
    """Start a new round of the selected trials. Raise the same errors as `plan_restart`."""
    return await _apply_changes(app, request)


async def approve_stage(app: App, request: ApproveStage) -> dict[str, str]:
    """Approve the stages that another user proposed. Raise the same errors as `plan_approval`."""
    return await _apply_changes(app, request)


def stage_effect(tx: Transaction, app: App, request: StageRequest) -> Effect:
    return combined([describe_change(tx, app, change) for change in _plan(tx, app, request)])


def _plan(tx: Transaction, app: App, request: StageRequest) -> list[transitions.StageChange]:
    kinds = _selected_kinds(app, request.kind)
    context, settings, actor = app.context, app.config.gate, request.actor
    if isinstance(request, SetStage):
        plan = partial(transitions.plan_change, stage_name=request.stage, deletes=request.from_cli)
        return [plan(tx, context, settings, kind=kind, actor=actor) for kind in kinds]
    if isinstance(request, ApproveStage):
        if request.kind == ALL_KINDS:
            proposals = trials.proposals(tx)
            kinds = [kind for kind in kinds if kind in proposals]
            if not kinds:
                raise Fatal("MM-STAGE-NONE", _("no stage change has been proposed"))
        return [transitions.plan_approval(tx, context, settings, kind, actor) for kind in kinds]
    if request.kind == ALL_KINDS:
        current = stages.stages(tx)
        kinds = [kind for kind in kinds if current[kind].stage == trial_of(kind)] or kinds
    if isinstance(request, RestartTrial):
        return [transitions.plan_restart(tx, kind) for kind in kinds]
    return [transitions.plan_cancellation(tx, settings, kind=kind, actor=actor) for kind in kinds]


def _selected_kinds(app: App, selection: str) -> list[str]:
    """Return the kinds in a comma-separated list, or every kind for `all`."""
    if selection == ALL_KINDS:
        return resolve_kinds(app, None)
    with suppress(Fatal):  # a kind's title may contain a comma
        return resolve_kinds(app, selection)
    return list(dict.fromkeys(resolve_kinds(app, name.strip())[0] for name in selection.split(",")))


async def _apply_changes(app: App, request: StageRequest) -> dict[str, str]:
    """Change all the kinds or none, wake the affected workers, and combine the results."""

    def write(tx: Transaction) -> dict[str, dict[str, str]]:
        changes = _plan(tx, app, request)
        request.confirm_all([describe_change(tx, app, change) for change in changes])
        return {
            change.kind: transitions.apply(tx, app.context, app.config.gate, change, request.actor)
            for change in changes
        }

    results = await app.database.write(write)
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias", "trials", "notify")
    response = {kind: result[kind] for kind, result in results.items()}
    for key in CHANGE_DETAILS:
        if values := dict.fromkeys(result[key] for result in results.values() if key in result):
            response[key] = ",".join(values)
    if proposed := [kind for kind, result in results.items() if "proposed" in result]:
        response["next"] = f"medmost stage approve {','.join(proposed)}"
    return response


async def show_gates(app: App, request: ShowGates) -> list[Gate]:
    """Return the gates of one or all kinds, with the threshold and current value of each criterion."""
    kinds = resolve_kinds(app, request.kind)

    gates = await app.database.read(
        lambda tx: [gate.evaluate(tx, app.context, app.config.gate, kind) for kind in kinds]
    )
    for kind_gate in gates:
        kind_gate.titles = field_titles(app, kind_gate.kind)
        if kind_gate.kind in app.context.document_kinds:
            read = partial(visibility_warnings, drafts=app.drafts, kinds=[kind_gate.kind])
            kind_gate.warnings += await app.database.read(read)
    return gates
