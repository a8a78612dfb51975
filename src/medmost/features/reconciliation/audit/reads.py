"""Read single records for an audit, so that one that fails does not end it."""

from contextvars import ContextVar
from functools import partial

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.placeholders import unreadable_record
from medmost.domain.record import Observation, Side
from medmost.store.database import Database
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.rereads.witnesses import require_witness
from medmost.systems.contract import System
from medmost.systems.isolation import may_concern_one_record
from medmost.systems.retries import with_retries

SHARED_READS: ContextVar[dict[tuple[Side, str, str], Observation | None]] = ContextVar("shared_reads")
"""If set, the records that the current task has read. A user's request reads each of them only once."""


async def read_once(system: System, kind: str, ref: str) -> Observation | None:
    shared = SHARED_READS.get({})
    if (location := (system.side, kind, ref)) not in shared:
        shared[location] = await with_retries(partial(system.read, kind, ref))
    return shared[location]


async def read_record(
    context: Context, database: Database, system: System, kind: str, ref: str
) -> Observation | None:
    """Return a record, or a placeholder if the clinic fails to return it but returns others of its kind."""
    try:
        return await read_once(system, kind, ref)
    except MedmostError as error:
        if system.side is not Side.EMIAS or not may_concern_one_record(error):
            raise
        try:
            is_other_kind = await require_witness(context, database, system, kind, {ref}) is not None
        except Transient:
            raise error from None
        if is_other_kind:
            raise
    return unreadable_record(system.side, kind, ref)


async def read_current(
    context: Context, database: Database, system: System, kind: str, ref: str
) -> MappedObservation | None:
    """Return a record as a repair ingests it, with the time of its request."""
    started_at = context.clock.now()
    if (observation := await read_record(context, database, system, kind, ref)) is None:
        return None
    record = context.map_observation(observation)
    record.read_at = started_at
    return record
