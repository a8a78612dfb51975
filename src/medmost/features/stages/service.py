"""Stages of kinds and the gate in front of them."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import UNSET

from medmost.app import App
from medmost.features.common.service import field_titles, known_kinds
from medmost.features.stages import gate, pause_store, transitions
from medmost.features.stages.pause_store import pause_told
from medmost.features.stages.schemas import ApproveStage, Gate, KindState, SetStage, ShowGates, ShowStages
from medmost.store.controls import stages, trials
from medmost.store.transaction import Transaction


async def show_stages(app: App, request: ShowStages) -> dict[str, KindState]:
    """Returns how each kind stands."""

    def look(tx: Transaction) -> dict[str, KindState]:
        proposals, paused_by = trials.proposals(tx), pause_store.standing(tx)
        return {
            kind: KindState(
                stage, brake, paused,
                pause_told(paused_by[kind]) if kind in paused_by else None,
                proposals.get(kind),
                transitions.possible(tx, app.context, app.config.gate, kind) if request.possible else UNSET,
            )
            for kind, (stage, brake, paused) in stages.stages(tx).items()
        }  # fmt: skip

    return await app.database.read(look)


async def set_stage(app: App, request: SetStage) -> dict[str, str]:
    """Sets it at once where the kind then writes no more than now; else proposes it.

    Raises Fatal as `stage_changes.ask`.
    """
    (kind,), settings = known_kinds(app, request.kind), app.config.gate
    return await _change(
        app,
        lambda tx: transitions.ask(
            tx, app.context, settings, kind, request.stage, request.actor, deletes=request.alone
        ),
    )


async def approve_stage(app: App, request: ApproveStage) -> dict[str, str]:
    """Opens what another person proposed. Raises Fatal as `stage_changes.approve`."""
    (kind,), settings = known_kinds(app, request.kind), app.config.gate
    return await _change(app, lambda tx: transitions.approve(tx, app.context, settings, kind, request.actor))


async def _change(app: App, change: Callable[[Transaction], dict[str, str]]) -> dict[str, str]:
    changed = await app.database.write(change)
    app.bell.ring("deliver.gosuslugi", "deliver.emias", "trials", "notify")
    return changed


async def show_gates(app: App, request: ShowGates) -> list[Gate]:
    """Returns the gates of one kind or of all: every condition with threshold and present value."""
    kinds = known_kinds(app, request.kind)

    gates = await app.database.read(
        lambda tx: [gate.look(tx, app.context, app.config.gate, kind) for kind in kinds]
    )
    for shown in gates:
        shown.titles = field_titles(app, shown.kind)
    return gates
