"""The consequences of a stage that a user must know about. They never block a change."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from medmost.domain.rollout.stages import Stage
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.config import Config

KINDS_WITH_WARNINGS: Final = ("result", "visit")
_NOTHING_WITHHELD: Final = _(
    "Results such as HIV tests are published unless the clinic has labeled them. List the tests that a "
    "doctor must communicate in person in legal.in_person_services, or set it to []."
)
_BOOKINGS_NOT_SENT: Final = _(
    "Citizens' bookings no longer reach EMIAS. Staff must enter them from the Double entry page."
)
_SOME_BOOKINGS_NOT_SENT: Final = _(
    "Only some citizens' bookings reach EMIAS. Staff must enter the others from the Double entry page."
)


def stage_warnings(config: Config, kind: str, current: str, proposed: Iterable[str] = ()) -> list[Message]:
    """Return the warnings about a kind's current stage and its proposed stages."""
    stage = Stage(current)
    will_write = any(Stage(name).share for name in (current, *proposed))
    if kind == "result" and will_write and not config.legal.has_in_person_decision:
        return [_NOTHING_WITHHELD]
    has_booking_service = config.systems.gosuslugi.channels.get(kind) == "fer"
    if kind == "visit" and stage.compares and not has_booking_service:
        return [_SOME_BOOKINGS_NOT_SENT if stage.share else _BOOKINGS_NOT_SENT]
    return []
