"""Collect the conditions that every console page displays, and sample the data for the overview's charts.

The conditions are read for every page, so this module runs only a few small queries instead of the status.
"""

from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.record import BOTH
from medmost.features.daily_work.status.collect import is_reachable
from medmost.features.rollout.double_entry import review
from medmost.features.rollout.stages import pause_store
from medmost.operations.conditions import Conditions, Disruption
from medmost.store.channels import documents
from medmost.store.controls import comparisons, safety_stops, stages
from medmost.store.database import Reader, reading_on
from medmost.store.history import activity, incidents
from medmost.store.transaction import Transaction

_STAGES_WITHOUT_DOUBLE_ENTRY: Final = ("observe", "shadow", "full", "stopped")


async def current_conditions(app: App) -> Conditions:
    """Return the outages, safety stops and pauses that are in effect, and the features that are not used.

    A feature counts as used while it has pending work, even if it has been turned off.
    """
    # A system that is down during its maintenance window is not an outage.
    down = [
        side for side in BOTH if not is_reachable(app.engine, side) and not app.context.in_maintenance(side)
    ]
    has_registry = "remd" in app.config.systems.gosuslugi.channels.values()

    def query(tx: Transaction) -> Conditions:
        disruptions = [
            Disruption(
                what="outage",
                system=side.value,
                since=incidents.outage_start(tx, side.value),
                queued=activity.queued(tx, side.value),
            )
            for side in down
        ]
        denials = {incident.system: incident for incident in incidents.ongoing(tx, ["token"])}
        disruptions += [
            Disruption(what="denied", system=system, code=incident.code, since=incident.since)
            for system, incident in denials.items()
        ]
        disruptions += [
            Disruption(
                what="brake", kind=safety_stop.kind, code=safety_stop.code, since=safety_stop.opened_at
            )
            for safety_stop in safety_stops.active(tx)
        ]
        disruptions += [
            Disruption(
                what="pause",
                system=pause.of if pause.of in BOTH else "",
                kind="" if pause.of in BOTH else pause.of,
                until=pause.until,
                by=pause.by,
                reason=pause.reason,
            )
            for pause in pause_store.active(tx).values()
        ]
        unused = set[str]()
        if not (has_registry or documents.count_unsigned(tx)):
            unused |= {"/documents", "/signing"}
        in_trial = any(stage not in _STAGES_WITHOUT_DOUBLE_ENTRY for stage, *_ in stages.stages(tx).values())
        if not (in_trial or comparisons.count(tx, review.OPEN_VERDICTS)):
            unused.add("/entries")
        return Conditions(disruptions, frozenset(unused), len(app.context.mappings))

    with reading_on(Reader.OPERATIONS):
        return await app.database.read(query)


async def save_activity(app: App, *, samples_backlog: bool) -> None:
    """Store the failed requests of this process since the last call, and optionally the current backlog."""
    with reading_on(Reader.OPERATIONS):
        backlog = await app.database.read(activity.backlog) if samples_backlog else {}
    errors = app.throughput.take_errors()
    if errors or backlog:
        now = app.context.clock.now()
        await app.database.write(partial(activity.add, at=now, errors=errors, backlogs=backlog))
