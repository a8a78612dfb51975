"""Request handlers for rollout stages and their promotion criteria."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec import UNSET

from medmost.app import App
from medmost.features.common.service import field_titles, resolve_kinds
from medmost.features.documents.visibility import document_kinds, visibility_warnings
from medmost.features.stages import gate, pause_store, transitions
from medmost.features.stages.pause_store import pause_details
from medmost.features.stages.schemas import ApproveStage, Gate, KindState, SetStage, ShowGates, ShowStages
from medmost.store.controls import stages, trials
from medmost.store.transaction import Transaction


async def show_stages(app: App, request: ShowStages) -> dict[str, KindState]:
    """Return the stage, safety stop, pause and pending proposal of each kind."""

    def query(tx: Transaction) -> dict[str, KindState]:
        proposals = trials.proposals(tx)
        pauses = pause_store.active(tx)
        return {
            kind: KindState(
                stage=stage,
                brake=safety_stop,
                paused=paused,
                pause=pause_details(pauses[kind]) if kind in pauses else None,
                proposal=proposals.get(kind),
                possible=transitions.allowed_stages(tx, app.context, app.config.gate, kind)
                if request.possible
                else UNSET,
            )
            for kind, (stage, safety_stop, paused) in stages.stages(tx).items()
        }

    return await app.database.read(query)


async def set_stage(app: App, request: SetStage) -> dict[str, str]:
    """Change a kind's stage, or propose the change if it needs a second user's approval.

    A change that does not increase the share of writes takes effect immediately. Raise the same errors as
    `transitions.request_change`.
    """
    (kind,) = resolve_kinds(app, request.kind)
    settings = app.config.gate
    return await _apply_change(
        app,
        lambda tx: transitions.request_change(
            tx,
            app.context,
            settings,
            kind=kind,
            stage_name=request.stage,
            actor=request.actor,
            deletes=request.from_cli,
        ),
    )


async def approve_stage(app: App, request: ApproveStage) -> dict[str, str]:
    """Approve the stage that another user proposed. Raise the same errors as `transitions.approve`."""
    (kind,) = resolve_kinds(app, request.kind)
    settings = app.config.gate
    return await _apply_change(
        app, lambda tx: transitions.approve(tx, app.context, settings, kind, request.actor)
    )


async def _apply_change(app: App, change: Callable[[Transaction], dict[str, str]]) -> dict[str, str]:
    """Run a stage change in a transaction, then wake the workers that it affects."""
    result = await app.database.write(change)
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias", "trials", "notify")
    return result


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
            kind_gate.warnings = await app.database.read(read)
    return gates
