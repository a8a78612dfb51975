"""When the systems are read, how much is asked of them, when they rest."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, Short, operation
from medmost.operations.rights import Right

Limits = dict[str, int | float | list[Short]]


class Reading(Struct):
    """Seconds since a kind was read whole at a system, until the next time, and between two times."""

    ago: float | None
    next: float | None
    every: float | None


class SystemLimits(Struct, kw_only=True):
    """`resting`: maintenance is going on. `heard`: when its last webhook came."""

    address: str
    environment: str
    per_minute: int
    in_flight: int
    deadline: float
    maintenance: list[str]
    resting: bool
    heard: float | None
    pause: dict[str, str] | None


class LimitsChange(Struct):
    by: str
    at: float
    why: str


class Schedule(Struct, kw_only=True):
    """`kinds`: kind -> system -> when it is read.

    `changed`: place -> who changed its limits; the others are as the configuration has them.
    """

    kinds: dict[str, dict[str, Reading]]
    poll: dict[str, float]
    brakes: dict[str, int]
    systems: dict[str, SystemLimits]
    changed: dict[str, LimitsChange]


@operation("schedule", Right.STATE)
class ShowSchedule(Request[Schedule]):
    """When each kind is read next, the limits that are kept, maintenance windows"""


@operation("schedule.hurry", Right.WORK)
class ReadNow(Act[dict[str, list[str]]]):
    """Read a kind at both systems next"""

    kind: str | None = None


class PlaceLimits(Struct):
    place: str
    values: Limits


@operation("limits.set", Right.SETTINGS)
class SetLimits(Act[PlaceLimits]):
    """Other limits for poll, brakes, gosuslugi or emias: they hold at once and after a restart

    `values`: every limit of the place, as GET /api/v1/schedule names them. `reason` goes into the journal.
    """

    place: str
    values: Limits
    reason: Short = ""


@operation("limits.reset", Right.SETTINGS)
class ResetLimits(Act[dict[str, str]]):
    """The configuration's limits hold again"""

    place: str
