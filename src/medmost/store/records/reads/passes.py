"""The progress of the verification passes over each group of a kind's records."""

import msgspec

from medmost.domain.reads.rereads import Group
from medmost.store import settings
from medmost.store.transaction import Transaction


class Passes(msgspec.Struct, omit_defaults=True):
    """The last complete pass over a group, and the pass in progress."""

    verified_at: float | None = None
    seconds: float = 0.0
    rows_per_page: int = 0
    is_indexed: bool = False  # the index of upcoming appointments contains those of earlier releases
    started_at: float | None = None
    resume_ms: int = 0
    attempted_at: float | None = None  # the start of the running attempt
    failed_seconds: float = 0.0  # the duration of the last attempt, if it failed
    last_error: str = ""  # the code of that failure

    def attempt_seconds(self, now: float) -> float:
        return now - (self.attempted_at or now)


def load_passes(tx: Transaction, kind: str, group: Group) -> Passes:
    stored = settings.setting(tx, f"verified.{kind}.{group}")
    return Passes() if stored is None else msgspec.json.decode(stored, type=Passes)


def save_passes(tx: Transaction, kind: str, group: Group, passes: Passes) -> None:
    settings.set_setting(tx, f"verified.{kind}.{group}", msgspec.json.encode(passes).decode())
