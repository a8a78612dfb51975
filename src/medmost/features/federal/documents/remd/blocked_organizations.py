"""A circuit breaker for organizations whose signature or registration РЭМД rejects.

The first such rejection opens an incident, but delays only its own document. After a second record is
rejected, all documents of the organization wait. One document is sent as a probe after a minute, and then
with exponential backoff of up to 15 minutes. When РЭМД registers a document, the others resume automatically.
"""

from functools import partial
from typing import Final

import msgspec

from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.history import events, journal
from medmost.store.records.outbox import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

FIRST_PROBE_SECONDS: Final = 60.0
"""Seconds before the first probe of a blocked organization. Later intervals are longer."""
MAX_PROBE_INTERVAL_SECONDS: Final = 900.0
HEAD_START_SECONDS: Final = 10.0
"""A document that has not been rejected is due as the probe this much earlier than the rejected ones."""
IDLE_SECONDS: Final = 86_400.0
"""A block ends if no document has been waiting for this long."""
EVENT = "registry"
CODE = "MM-REMD-ORGANIZATION"
_SETTING: Final = "remd.stopped"


class OrganizationBlock(msgspec.Struct):
    """A block on one organization. Times are Unix timestamps, and `ended` is 0.0 while it is active."""

    code: str  # the РЭМД error code
    since: float
    next_try: float
    pause: float = FIRST_PROBE_SECONDS
    ended: float = 0.0
    only_pair: int | None = None  # set while РЭМД has rejected only this record


def _load_blocks(tx: Transaction) -> dict[str, OrganizationBlock]:
    stored = settings.setting(tx, _SETTING)
    return msgspec.json.decode(stored, type=dict[str, OrganizationBlock]) if stored else {}


def _save_blocks(tx: Transaction, blocks: dict[str, OrganizationBlock]) -> None:
    settings.set_setting(tx, _SETTING, msgspec.json.encode(blocks).decode())


def active_blocks(tx: Transaction) -> dict[str, OrganizationBlock]:
    """Return the active blocks by organization OID."""
    return {organization: block for organization, block in _load_blocks(tx).items() if not block.ended}


def reserve_probe(tx: Transaction, organization: str, now: float, *, was_rejected: bool) -> float:
    """Return the seconds that a document of this organization must wait, or 0.0 if it can be sent.

    If a probe is due, the caller gets to send it and the next probe is scheduled.
    """
    blocks = _load_blocks(tx)
    block = blocks.get(organization)
    if block is None or block.ended or (block.only_pair is not None and not was_rejected):
        return 0.0
    due_at = block.next_try - (0.0 if was_rejected else HEAD_START_SECONDS)
    if now < due_at:
        return due_at - now
    block.pause = min(2 * block.pause, MAX_PROBE_INTERVAL_SECONDS)
    block.next_try = now + block.pause
    _save_blocks(tx, blocks)
    return 0.0


def block_organization(
    tx: Transaction, context: Context, organization: str, code: str, sent_at: float, *, pair: int
) -> None:
    """Block an organization and notify an operator once.

    `sent_at` is the time when the rejected document was sent. A rejection is ignored if the document was sent
    before the previous block ended.
    """
    blocks = _load_blocks(tx)
    now = context.clock.now()
    block = blocks.get(organization)
    if block is not None and not block.ended:
        if block.only_pair not in (None, pair):
            block.only_pair = None
            _save_blocks(tx, blocks)
        return
    if block is not None and sent_at <= block.ended:
        return
    if all(other.ended for other in blocks.values()):
        events.add_event(tx, now, EVENT, system=Side.GOSUSLUGI, kind="", code=CODE)
    blocks[organization] = OrganizationBlock(
        code=code, since=now, next_try=now + FIRST_PROBE_SECONDS, only_pair=pair
    )
    _save_blocks(tx, blocks)
    journal.append(tx, context.writer, now, {"act": "document.stopped", "code": code}, [])


def has_accepted_others(tx: Transaction, organization: str, *, since: float, until: float) -> bool:
    """Return whether a registration has ended a block between a document's first rejection and its retry."""
    block = _load_blocks(tx).get(organization)
    return block is not None and 0.0 < since <= block.ended < until


def unblock_organization(tx: Transaction, context: Context, organization: str, sent_at: float) -> None:
    """Unblock an organization if the document that РЭМД registered was sent after the block started."""
    blocks = _load_blocks(tx)
    now = context.clock.now()
    block = blocks.get(organization)
    if block is None or block.ended or sent_at < block.since:
        return
    block.ended = now
    _resume(tx, context, blocks)


async def end_idle_blocks(context: Context, database: Database) -> None:
    """End the blocks that no probe can end, for example because their clinic was disconnected."""
    if await database.read(partial(_idle_organizations, now=context.clock.now())):
        await database.write(partial(_delete_idle_blocks, context=context))


def _idle_organizations(tx: Transaction, now: float) -> list[str]:
    return [oid for oid, block in active_blocks(tx).items() if block.next_try + IDLE_SECONDS < now]


def _delete_idle_blocks(tx: Transaction, context: Context) -> None:
    if idle := _idle_organizations(tx, context.clock.now()):
        _resume(tx, context, {oid: block for oid, block in _load_blocks(tx).items() if oid not in idle})


def _resume(tx: Transaction, context: Context, blocks: dict[str, OrganizationBlock]) -> None:
    """Save the blocks after one has ended, and make the waiting documents due."""
    now = context.clock.now()
    _save_blocks(tx, blocks)
    wakeups.release(tx, Side.GOSUSLUGI, [WaitReason.ORGANIZATION])
    if all(other.ended for other in blocks.values()):
        events.add_event(tx, now, f"{EVENT}-ok", system=Side.GOSUSLUGI, kind="", code=CODE)
    journal.append(tx, context.writer, now, {"act": "document.go_on"}, [])
