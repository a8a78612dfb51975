"""Validation of the limits that operators can override at runtime.

These are the polling interval, rate limits, maintenance windows and safety stop thresholds. An override has
the same name as the setting in the configuration files, and takes precedence until it is removed. This module
performs no I/O. `sync.engine.live_settings` stores and applies the overrides.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from medmost.config.settings import Config, SafetyStopSettings
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values.maintenance_windows import Window, parse
from medmost.translation import Message, english_only
from medmost.translation import gettext as _

MIN_POLL_SECONDS = 300
MAX_POLL_SECONDS = 900
"""Bounds of the polling interval in seconds. The files may exceed them, for example for the simulator."""
MIN_REQUESTS_PER_MINUTE: Final = 60
MAX_WINDOWS: Final = 20
MAX_RECORDS: Final = 1_000_000
WINDOW_EXAMPLES: Final = "«daily 02:00-04:00», «sun 01:00-05:00», «2026-12-18 22:00-06:00»"


class PollLimits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The minimum and maximum number of seconds between two polls of a kind."""

    min: float
    max: float


class SystemRateLimits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The limits of one system.

    Attributes:
        per_minute: The maximum number of requests per minute.
        maintenance: The planned maintenance windows (see `domain.values.maintenance_windows`).
    """

    per_minute: int
    maintenance: tuple[str, ...]


LIMIT_GROUPS: Final[dict[str, type[msgspec.Struct]]] = {
    "poll": PollLimits,
    "brakes": SafetyStopSettings,
    "gosuslugi": SystemRateLimits,
    "emias": SystemRateLimits,
}
"""The groups of limits that are overridden together, each with the struct that defines its values."""


def validate_limits(config: Config, group: str, values: Mapping[str, Any]) -> msgspec.Struct:
    """Validate the `values` for a group of limits and return them as a struct.

    `config` is the configuration from the files, without overrides.

    Raises:
        Fatal MM-LIMIT-VALUE: The group is unknown, or a value is invalid or out of range.
    """
    if group not in LIMIT_GROUPS:
        names = ", ".join(LIMIT_GROUPS)
        raise _invalid_limit(_(t"unknown group of limits; valid names: {names}"))
    try:
        limits = msgspec.convert(dict(values), LIMIT_GROUPS[group], strict=False)
    except msgspec.ValidationError as error:
        names = ", ".join(LIMIT_GROUPS[group].__struct_fields__)
        raise _invalid_limit(
            _("{detail}expected: {names}").format(detail=english_only(f"{error}; "), names=names)
        ) from error
    if isinstance(limits, PollLimits):
        _check_poll(limits)
    elif isinstance(limits, SafetyStopSettings):
        _check_safety_stops(limits)
    elif isinstance(limits, SystemRateLimits):
        _check_system(limits, getattr(config.systems, group).per_minute)
    return limits


def values_of(limits: msgspec.Struct) -> dict[str, Any]:
    """Return the limits that are set. An override that omits an optional limit keeps the configured one."""
    return {name: value for name, value in msgspec.structs.asdict(limits).items() if value is not None}


def _check_poll(poll: PollLimits) -> None:
    if not all(MIN_POLL_SECONDS <= seconds <= MAX_POLL_SECONDS for seconds in (poll.min, poll.max)):
        minimum = MIN_POLL_SECONDS // 60
        maximum = MAX_POLL_SECONDS // 60
        raise _invalid_limit(_(t"the polling interval must be {minimum} to {maximum} minutes"))
    if poll.min > poll.max:
        raise _invalid_limit(_("the shortest polling interval must not exceed the longest"))


def _check_safety_stops(safety_stops: SafetyStopSettings) -> None:
    for name, value in values_of(safety_stops).items():
        maximum = 100 if name.endswith("percent") else MAX_RECORDS
        if not 0 <= value <= maximum:
            raise _invalid_limit(_(t"brakes.{name} must be between 0 and {maximum}"))
    if safety_stops.deletes_most < safety_stops.deletes_least:
        raise _invalid_limit(_("the upper limit for deletions is below the lower limit"))
    if safety_stops.changes_most is not None and safety_stops.changes_most < safety_stops.changes_least:
        raise _invalid_limit(_("the upper limit for changes is below the lower limit"))


def _check_system(system: SystemRateLimits, configured: int) -> None:
    """Validate the limits of one system.

    `configured` is the rate limit in the configuration files. A higher rate must be agreed with the system's
    owner, so it cannot be set in the console.
    """
    minimum = min(MIN_REQUESTS_PER_MINUTE, configured)
    if not minimum <= system.per_minute <= configured:
        raise _invalid_limit(
            _(t"the rate must be {minimum} to {configured} requests per minute, as limited by `per_minute`")
        )
    for window in system.maintenance:
        if parse(window) is None:
            raise _invalid_limit(_(t"expected a window like {WINDOW_EXAMPLES}, in Moscow time"))
    if len(system.maintenance) > MAX_WINDOWS:
        raise _invalid_limit(_(t"at most {MAX_WINDOWS} maintenance windows are allowed"))


def apply_overrides(config: Config, changes: Mapping[str, msgspec.Struct]) -> Config:
    """Return a copy of `config` with the overrides applied."""
    replace = msgspec.structs.replace
    for group, values in changes.items():
        limits = values_of(values)
        if group in ("poll", "brakes"):
            config = replace(config, **{group: replace(getattr(config, group), **limits)})
        else:
            system = replace(getattr(config.systems, group), **limits)
            config = replace(config, systems=replace(config.systems, **{group: system}))
    return config


def _invalid_limit(message: Message) -> Fatal:
    return Fatal("MM-LIMIT-VALUE", _(t"invalid limit: {message}"))


def windows_of(config: Config) -> dict[Side, tuple[Window, ...]]:
    """Return the maintenance windows of each system in `config`."""
    systems = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return {
        side: tuple(window for text in system.maintenance if (window := parse(text)))
        for side, system in systems.items()
    }
