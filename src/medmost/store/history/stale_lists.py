"""The lists that the running service has found stale, for the status and notifications of every process."""

from collections.abc import Sequence
from typing import Final

import msgspec

from medmost.store import settings
from medmost.store.transaction import Transaction

STALE: Final = "MM-STALE"
UNVERIFIED: Final = "MM-UNVERIFIED"
ROWS_SKIPPED: Final = "MM-ROWS-SKIPPED"


class StaleList(msgspec.Struct, frozen=True):
    """A list that polling (`STALE`) or verification (`UNVERIFIED`) has not read to its end in time."""

    system: str
    kind: str
    code: str
    read_at: float
    last_error: str  # empty if the list is only slow


def save(tx: Transaction, code: str, lists: Sequence[StaleList]) -> None:
    """Replace the lists that have a code."""
    settings.set_setting(tx, f"stale.{code}", msgspec.json.encode(lists).decode())


def load(tx: Transaction) -> list[StaleList]:
    stored = sorted(settings.with_prefix(tx, "stale."))
    return [entry for value in stored for entry in msgspec.json.decode(value, type=list[StaleList])]


def record_poll_error(tx: Transaction, system: str, kind: str, code: str, now: float) -> None:
    settings.set_setting(tx, f"poll_error.{system}.{kind}", f"{now} {code}")


def poll_error(tx: Transaction, system: str, kind: str, since: float) -> str:
    """Return the code of a list's last polling error after a time, or an empty string."""
    at, _, code = (settings.setting(tx, f"poll_error.{system}.{kind}") or "0").partition(" ")
    return code if float(at) >= since else ""
