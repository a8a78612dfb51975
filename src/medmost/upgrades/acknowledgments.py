"""Apply the last acknowledgment of an earlier release, if its notifier stopped before it did."""

from datetime import datetime
from typing import Final

import msgspec

from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

_TIME: Final = "notices.acknowledged"
"""Releases up to 0.11.0 stored an acknowledgment as a time, and the last applied one as `heeded`."""


def convert(tx: Transaction, context: Context, _after: int) -> None:
    stored_time = settings.setting(tx, _TIME)
    stored_state = settings.credential(tx, context.cipher, "notices")
    settings.delete(tx, _TIME)
    if not stored_time or not stored_state:
        return
    until = datetime.fromisoformat(stored_time)
    state = msgspec.json.decode(stored_state)
    if state.get("heeded") and datetime.fromisoformat(state["heeded"]) >= until:
        return
    later = set()
    for key, incident in state["spells"].items():
        if datetime.fromisoformat(incident["event"]["at"]) > until:
            later.add(key)
        else:
            incident["acknowledged"] = incident["announced"]
    for key, digest in state["digests"].items():
        if digest["sent"] and datetime.fromisoformat(digest["sent"]) <= until:
            digest["acknowledged"] = True
        else:
            later.add(key)
    state["outbox"] = [
        entry for entry in state["outbox"] if not entry["waits"] or entry["notice"]["incident"] in later
    ]
    settings.set_credential(tx, context.cipher, "notices", msgspec.json.encode(state))
