"""The state of a deployment that affects every console page: its banners and its menu."""

from typing import Literal

from msgspec import Struct


class Disruption(Struct, frozen=True, kw_only=True):
    """An outage, denied access, a safety stop or a pause. Times are Unix timestamps.

    Attributes:
        kind: The affected kind. It is empty for a system, and for a safety stop that affects all kinds.
        code: The error code of a safety stop or of denied access.
        queued: The number of deliveries that are waiting for the end of an outage.
    """

    what: Literal["outage", "denied", "brake", "pause"]
    system: str = ""
    kind: str = ""
    code: str = ""
    since: float | None = None
    until: float | None = None
    by: str = ""
    reason: str = ""
    queued: int = 0


class Conditions(Struct, frozen=True):
    """The current disruptions, the paths of the pages of unused features, and the number of kinds."""

    disruptions: list[Disruption] = []
    unused_pages: frozenset[str] = frozenset()
    kind_count: int = 0
