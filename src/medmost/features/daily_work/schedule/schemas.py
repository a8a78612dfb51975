"""Requests and responses for the polling schedule, limits and maintenance windows."""

from msgspec import Struct

from medmost.operations.base import Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

Limits = dict[str, int | float | list[Short]]


class Reading(Struct):
    """The polling times of one kind in one system, in seconds.

    `ago` is the time since the last completed polling cycle, `next` is the time until the next cycle, and
    `every` is the interval.
    """

    ago: float | None
    next: float | None
    every: float | None


class SystemLimits(Struct, kw_only=True):
    """The limits and status of one system.

    `resting` is true during a maintenance window. `heard` is the time when the last webhook was received.
    """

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
    """The polling schedule and the current limits.

    `kinds` contains the polling times by kind and system. `changed` lists the sections whose limits were
    overridden, and by whom. The other sections use the values from the configuration.
    """

    kinds: dict[str, dict[str, Reading]]
    poll: dict[str, float]
    brakes: dict[str, int]
    systems: dict[str, SystemLimits]
    changed: dict[str, LimitsChange]


@operation("schedule", Right.STATE)
class ShowSchedule(Request[Schedule]):
    """Get the polling schedule, current limits and maintenance windows"""


@operation("schedule.hurry", Right.WORK)
class ReadNow(WriteOperation[dict[str, list[str]]]):
    """Poll both systems for a kind as soon as possible"""

    kind: str | None = None


class PlaceLimits(Struct):
    place: str
    values: Limits


@operation("limits.set", Right.SETTINGS)
class SetLimits(WriteOperation[PlaceLimits]):
    """Override the limits for poll, brakes, gosuslugi or emias

    The new limits apply immediately and persist across restarts. `values` contains every limit of the
    section, named as in GET /api/v1/schedule. `reason` is recorded in the journal.
    """

    place: str
    values: Limits
    reason: Short = ""


@operation("limits.reset", Right.SETTINGS)
class ResetLimits(WriteOperation[dict[str, str]]):
    """Reset limits to the configured values"""

    place: str
