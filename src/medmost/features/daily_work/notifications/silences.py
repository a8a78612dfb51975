"""Notification preferences entered by users: additional contacts, silences and acknowledgments.

They are stored in the database, so that any process can update them and the process that sends notifications
can apply them.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

import msgspec

from medmost.config.settings import Recipient
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.features.daily_work.notifications import store as contacts
from medmost.features.daily_work.notifications.state import Notification
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

ACKNOWLEDGED: Final = "notices.acknowledged_ids"
MAX_ACKNOWLEDGED: Final = 500
"""The number of earlier acknowledgments to retain. The notifier applies each within seconds."""
SILENCES: Final = "notices.silences"
MAX_SILENCES: Final = 100


class SilenceRule(msgspec.Struct, frozen=True, kw_only=True):
    """A rule that postpones matching notifications until `until`.

    An empty `group`, `system` or `kind` matches any value. If the incident ends during the silence, its
    notification is not sent.
    """

    group: str = ""
    system: str = ""
    kind: str = ""
    until: datetime
    by: str
    why: str = ""
    token: str = ""  # chosen by the form, so that a repeated submission adds no second silence

    @property
    def id(self) -> str:
        return self.token or self.until.isoformat()

    def covers(self, notification: Notification) -> bool:
        """Return whether this silence applies. A silence for one kind never covers a system-wide incident."""
        return (
            notification.at < self.until
            and self.group in ("", notification.group)
            and self.system in ("", notification.system)
            and self.kind in ("", notification.kind)
        )


class ConsoleContact(Recipient, frozen=True, kw_only=True):
    """A contact that was added in the console.

    `checked` is true if its URLs were validated by `Destinations`. It is false for contacts saved by version
    0.1.0, which accepted any URL.
    """

    checked: bool = False


class NotifyPreferences(msgspec.Struct, frozen=True, kw_only=True):
    """The stored preferences. `people` contains the contacts added in the console, by ID."""

    people: dict[int, ConsoleContact] = {}
    silences: tuple[SilenceRule, ...] = ()
    acknowledged: tuple[str, ...] = ()  # the IDs of incidents


NO_PREFERENCES: Final = NotifyPreferences()


def read(tx: Transaction, cipher: Cipher) -> NotifyPreferences:
    """Load the stored preferences."""
    return NotifyPreferences(
        people={
            contact_id: msgspec.json.decode(body, type=ConsoleContact)
            for contact_id, body in contacts.listed(tx, cipher).items()
        },
        silences=silences(tx),
        acknowledged=acknowledged(tx),
    )


def acknowledged(tx: Transaction) -> tuple[str, ...]:
    """Return the IDs of the incidents that were acknowledged last."""
    return tuple((settings.setting(tx, ACKNOWLEDGED) or "").split())


def acknowledge(tx: Transaction, ids: Sequence[str]) -> None:
    settings.set_setting(tx, ACKNOWLEDGED, " ".join([*acknowledged(tx)[-MAX_ACKNOWLEDGED:], *ids]))


def silences(tx: Transaction) -> tuple[SilenceRule, ...]:
    """Return all stored silences, including expired ones."""
    stored = settings.setting(tx, SILENCES)
    return msgspec.json.decode(stored, type=tuple[SilenceRule, ...]) if stored else ()


def active_silences(tx: Transaction, now: datetime) -> list[SilenceRule]:
    return [silence for silence in silences(tx) if silence.until > now]


def add_silence(tx: Transaction, silence: SilenceRule, now: datetime) -> None:
    """Store a silence and delete the expired ones.

    Raises:
        Fatal: MM-NTF-SILENCES if the maximum number of silences is already active.
    """
    active = active_silences(tx, now)
    if len(active) >= MAX_SILENCES:
        raise Fatal("MM-NTF-SILENCES", _("too many silences: end some of them"))
    _save_silences(tx, [*active, silence])


def remove_silence(tx: Transaction, silence: SilenceRule) -> None:
    remaining = list(silences(tx))
    remaining.remove(silence)
    _save_silences(tx, remaining)


def _save_silences(tx: Transaction, silences: Sequence[SilenceRule]) -> None:
    settings.set_setting(tx, SILENCES, msgspec.json.encode(list(silences)).decode())
