"""What people have asked of the notices: who else gets them, what to keep quiet about,
what somebody has in hand.

It lies in the state, so that any process can take it down and the one that sends notices heeds it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Final

import msgspec

from medmost.config.settings import Person
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.features.notifications import store as contacts
from medmost.features.notifications.state import Notice
from medmost.store import settings
from medmost.store.transaction import Transaction

ACKNOWLEDGED: Final = "notices.acknowledged"
SILENCES: Final = "notices.silences"
MOST_SILENCES: Final = 100


class Silence(msgspec.Struct, frozen=True, kw_only=True):
    """Notices of this group, system and kind (empty: any) wait until then; what is over is not sent."""

    group: str = ""
    system: str = ""
    kind: str = ""
    until: datetime
    by: str
    why: str = ""

    def covers(self, notice: Notice) -> bool:
        """A trouble of a whole system is not silenced by a wish about one kind."""
        return (
            notice.at < self.until
            and self.group in ("", notice.group)
            and self.system in ("", notice.system)
            and self.kind in ("", notice.kind)
        )


class EnteredPerson(Person, frozen=True, kw_only=True):
    """Somebody whom the console has added.

    `checked`: by `Destinations`; 0.1.0 took any address.
    """

    checked: bool = False


class NotifyPreferences(msgspec.Struct, frozen=True, kw_only=True):
    """`people`: number -> person, beside those of the configuration."""

    people: dict[int, EnteredPerson] = {}
    silences: tuple[Silence, ...] = ()
    acknowledged: datetime | None = None


NOTHING: Final = NotifyPreferences()
NOBODY: Final = MappingProxyType[int, Person]({})


def read(tx: Transaction, cipher: Cipher) -> NotifyPreferences:
    seen = settings.setting(tx, ACKNOWLEDGED)
    return NotifyPreferences(
        people={
            number: msgspec.json.decode(body, type=EnteredPerson)
            for number, body in contacts.listed(tx, cipher).items()
        },
        silences=silences(tx),
        acknowledged=datetime.fromisoformat(seen) if seen else None,
    )


def silences(tx: Transaction) -> tuple[Silence, ...]:
    kept = settings.setting(tx, SILENCES)
    return msgspec.json.decode(kept, type=tuple[Silence, ...]) if kept else ()


def keep_quiet(tx: Transaction, wish: Silence, now: datetime) -> None:
    """Raises Fatal MM-NTF-SILENCES where too many are in force already."""
    standing = [one for one in silences(tx) if one.until > now]
    if len(standing) >= MOST_SILENCES:
        raise Fatal(
            "MM-NTF-SILENCES", "Слишком много пауз: снимите лишние", "too many silences: end some of them"
        )
    _put(tx, [*standing, wish])


def speak_again(tx: Transaction, place: int, now: datetime) -> bool:
    """Ends the silence of this place in the list of those in force. False: there is none."""
    standing = [one for one in silences(tx) if one.until > now]
    if not 0 <= place < len(standing):
        return False
    _put(tx, standing[:place] + standing[place + 1 :])
    return True


def _put(tx: Transaction, silences: Sequence[Silence]) -> None:
    settings.set_setting(tx, SILENCES, msgspec.json.encode(list(silences)).decode())
