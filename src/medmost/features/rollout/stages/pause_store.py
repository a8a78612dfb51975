"""Storage for pauses of kinds and systems.

The author, reason and end time of a pause are stored separately from the pause flag.
"""

import msgspec

from medmost.domain.record import Side
from medmost.i18n.names import iso
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.transaction import Transaction

_SETTING_PREFIX = "pause-note."


class Pause(msgspec.Struct, frozen=True, kw_only=True):
    """A pause of the kind or system named by `of`.

    `until` is the Unix time at which the pause ends automatically, or None if a user has to end it.
    """

    of: str
    by: str = ""
    since: float | None = None
    until: float | None = None
    reason: str = ""


def start_pause(tx: Transaction, pause: Pause) -> None:
    """Set the pause flag and store the details of the pause."""
    _set_pause_flag(tx, pause.of, paused=True)
    settings.set_setting(tx, _SETTING_PREFIX + pause.of, msgspec.json.encode(pause).decode())


def end(tx: Transaction, of: str) -> None:
    """Clear the pause flag of a kind or system and delete the details of the pause."""
    _set_pause_flag(tx, of, paused=False)
    settings.delete(tx, _SETTING_PREFIX + of)


def active(tx: Transaction) -> dict[str, Pause]:
    """Return the current pauses, keyed by kind or system. A pause may have no author."""
    stored = [msgspec.json.decode(text, type=Pause) for text in settings.with_prefix(tx, _SETTING_PREFIX)]
    details = {pause.of: pause for pause in stored}
    paused = [kind for kind, (_, _, is_paused) in stages.stages(tx).items() if is_paused]
    return {of: details.get(of, Pause(of=of)) for of in [*sorted(settings.paused_systems(tx)), *paused]}


def _set_pause_flag(tx: Transaction, of: str, *, paused: bool) -> None:
    if of in tuple(Side):
        settings.pause_system(tx, of, paused)
    else:
        stages.set_paused(tx, of, paused)


def pause_details(pause: Pause) -> dict[str, str]:
    """Return the author, start and end times (ISO 8601) and reason of a pause."""
    return {"by": pause.by, "since": iso(pause.since), "until": iso(pause.until), "reason": pause.reason}
