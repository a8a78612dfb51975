"""A circuit breaker for organizations whose documents РЭМД rejects as a whole.

While an organization is blocked, its documents wait because they would all be rejected. One document is sent
as a probe after a minute, and then with exponential backoff of up to 15 minutes. When РЭМД registers a
document, the others resume automatically.
"""

from __future__ import annotations

from typing import Final

import msgspec

from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.history import events, journal
from medmost.store.records import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

FIRST_PROBE_SECONDS: Final = 60.0
"""Seconds before the first probe of a blocked organization. Later intervals are longer."""
MAX_PROBE_INTERVAL_SECONDS: Final = 900.0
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


def _load_blocks(tx: Transaction) -> dict[str, OrganizationBlock]:
    stored = settings.setting(tx, _SETTING)
    return msgspec.json.decode(stored, type=dict[str, OrganizationBlock]) if stored else {}


def _save_blocks(tx: Transaction, blocks: dict[str, OrganizationBlock]) -> None:
    settings.set_setting(tx, _SETTING, msgspec.json.encode(blocks).decode())


def active_blocks(tx: Transaction) -> dict[str, OrganizationBlock]:
    """Return the active blocks by organization OID."""
    return {organization: block for organization, block in _load_blocks(tx).items() if not block.ended}


def reserve_probe(tx: Transaction, organization: str, now: float) -> float:
    """Return the seconds that a document of this organization must wait, or 0.0 if it can be sent.

    If a probe is due, the caller gets to send it and the next probe is scheduled.
    """
    blocks = _load_blocks(tx)
    block = blocks.get(organization)
    if block is None or block.ended:
        return 0.0
    if now < block.next_try:
        return block.next_try - now
    block.pause = min(2 * block.pause, MAX_PROBE_INTERVAL_SECONDS)
    block.next_try = now + block.pause
    _save_blocks(tx, blocks)
    return 0.0


def block_organization(
    tx: Transaction, context: Context, organization: str, code: str, sent_at: float
) -> None:
    """Block an organization and notify an operator once.

    `sent_at` is the time when the rejected document was sent. A rejection is ignored if the document was sent
    before the previous block ended.
    """
    blocks = _load_blocks(tx)
    now = context.clock.now()
    block = blocks.get(organization)
    if block is not None and (not block.ended or sent_at <= block.ended):
        return
    if all(other.ended for other in blocks.values()):
        events.add_event(tx, now, EVENT, system=Side.GOSUSLUGI, kind="", code=CODE)
    blocks[organization] = OrganizationBlock(code=code, since=now, next_try=now + FIRST_PROBE_SECONDS)
    _save_blocks(tx, blocks)
    journal.append(tx, context.writer, now, {"act": "document.stopped", "code": code}, [])


def unblock_organization(tx: Transaction, context: Context, organization: str, sent_at: float) -> None:
    """Unblock an organization if the document that РЭМД registered was sent after the block started."""
    blocks = _load_blocks(tx)
    now = context.clock.now()
    block = blocks.get(organization)
    if block is None or block.ended or sent_at < block.since:
        return
    block.ended = now
    _save_blocks(tx, blocks)
    wakeups.release(tx, Side.GOSUSLUGI, [WaitReason.ORGANIZATION])
    if all(other.ended for other in blocks.values()):
        events.add_event(tx, now, f"{EVENT}-ok", system=Side.GOSUSLUGI, kind="", code=CODE)
    journal.append(tx, context.writer, now, {"act": "document.go_on"}, [])
