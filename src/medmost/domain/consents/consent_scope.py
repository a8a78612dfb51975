"""The recipients and the data types that a consent covers (rule: consent-covers-record)."""

from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

from medmost.domain.kinds import Kind


class Scope(NamedTuple):
    """The recipients and the data types that a consent names.

    Attributes:
        recipients: The federal services. Every consent also names the two systems.
        sent: The channel of each data type that the text lists as sent, now or later. If it is None, the
            consent covers every data type of its recipients, as a paper does.
    """

    recipients: tuple[str, ...]
    sent: Mapping[str, str] | None = None

    def covers(self, kind: Kind) -> bool:
        """Return whether records of this data type may be sent through its current channel."""
        is_for_portal = kind.channel == "exchange"
        if self.sent is None:
            return is_for_portal or kind.channel in self.recipients
        listed = self.sent.get(kind.name)
        # With КУ ФЭР, the text lists the visits that the clinic has booked as only stored.
        return listed == kind.channel or (is_for_portal and listed not in (None, "fer"))

    def encode(self) -> str:
        """Return the stored form, such as `remd;result:remd visit:exchange`."""
        recipients = " ".join(self.recipients)
        if self.sent is None:
            return recipients
        return f"{recipients};" + " ".join(f"{kind}:{channel}" for kind, channel in sorted(self.sent.items()))


@lru_cache(256)
def decode_scope(text: str | None) -> Scope | None:
    """Return the scope of an online consent from its stored form. A paper consent stores None."""
    if text is None:
        return None
    recipients, has_kinds, kinds = text.partition(";")
    sent = dict(item.split(":") for item in kinds.split())
    return Scope(tuple(recipients.split()), sent if has_kinds else None)
