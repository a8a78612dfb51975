"""Limits that people may change while medmost works:
how often it reads, how much it asks, when a system rests, brakes.

They have the names that they have in the files, and win over them until they are taken back. Pure: where they
are kept and who heeds them stands in `sync/engine/live_settings.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from medmost.config.settings import Brakes, Config
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values.maintenance_windows import Window, parse

OFTENEST, RAREST = 300, 900
"""Seconds: between them a kind is read again; the files may say otherwise, for a stand."""
FEWEST_CALLS: Final = 60
MOST_WINDOWS: Final = 20
MOST_RECORDS: Final = 1_000_000
FORM: Final = "«daily 02:00-04:00», «sun 01:00-05:00», «2026-12-18 22:00-06:00»"


class Poll(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Seconds between two polls of a kind."""

    min: float
    max: float


class End(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """`per_minute`: calls to a system; `maintenance`: windows of planned work (`domain.windows`)."""

    per_minute: int
    maintenance: tuple[str, ...]


PLACES: Final[dict[str, type[msgspec.Struct]]] = {
    "poll": Poll,
    "brakes": Brakes,
    "gosuslugi": End,
    "emias": End,
}
"""What is changed together, and its values."""


def checked(config: Config, place: str, values: Mapping[str, Any]) -> msgspec.Struct:
    """The values of a place, where they may be so. `config`: as the files have it.

    Raises:
        Fatal MM-LIMIT-VALUE: one of them is none, or out of bounds.
    """
    if place not in PLACES:
        names = ", ".join(PLACES)
        raise _wrong(f"есть: {names}", f"there are: {names}")
    try:
        limits = msgspec.convert(dict(values), PLACES[place], strict=False)
    except msgspec.ValidationError as error:
        names = ", ".join(PLACES[place].__struct_fields__)
        raise _wrong(f"нужны числа: {names}", f"{error}; wanted: {names}") from error
    if isinstance(limits, Poll):
        _check_poll(limits)
    elif isinstance(limits, Brakes):
        _check_brakes(limits)
    elif isinstance(limits, End):
        _check_end(limits, getattr(config.systems, place).per_minute)
    return limits


def _check_poll(poll: Poll) -> None:
    if not OFTENEST <= poll.min <= poll.max <= RAREST:
        least, most = OFTENEST // 60, RAREST // 60
        raise _wrong(
            f"читать можно не чаще раза в {least} минут и не реже раза в {most}",
            f"a data type is read every {least} to {most} minutes",
        )


def _check_brakes(brakes: Brakes) -> None:
    for name in brakes.__struct_fields__:
        most = 100 if name.endswith("percent") else MOST_RECORDS
        if not 0 <= getattr(brakes, name) <= most:
            raise _wrong(f"brakes.{name} — от 0 до {most}", f"brakes.{name} is 0 to {most}")
    if brakes.deletes_most < brakes.deletes_least:
        raise _wrong(
            "верхний предел удалений меньше нижнего", "the upper limit of deletes is below the lower one"
        )


def _check_end(end: End, agreed: int) -> None:
    """`agreed`: calls a minute by the files; more has to be agreed with the system, not set on a page."""
    least = min(FEWEST_CALLS, agreed)
    if not least <= end.per_minute <= agreed:
        raise _wrong(
            f"вызовов в минуту — от {least} до {agreed}: больше не позволяет per_minute в настройках",
            f"calls a minute are {least} to {agreed}: `per_minute` of the settings allows no more",
        )
    for window in end.maintenance:
        if parse(window) is None:
            raise _wrong(
                f"окно работ пишется так: {FORM}, по Москве", f"a window is written {FORM}, in Moscow time"
            )
    if len(end.maintenance) > MOST_WINDOWS:
        raise _wrong(f"окон работ — не больше {MOST_WINDOWS}", f"at most {MOST_WINDOWS} windows")


def changed(config: Config, changes: Mapping[str, msgspec.Struct]) -> Config:
    """The configuration with these limits in place of its own."""
    replace = msgspec.structs.replace
    for place, values in changes.items():
        limits = msgspec.structs.asdict(values)
        if place in ("poll", "brakes"):
            config = replace(config, **{place: replace(getattr(config, place), **limits)})
        else:
            end = replace(getattr(config.systems, place), **limits)
            config = replace(config, systems=replace(config.systems, **{place: end}))
    return config


def _wrong(ru: str, en: str) -> Fatal:
    return Fatal("MM-LIMIT-VALUE", f"Так задать нельзя: {ru}", f"that cannot be set: {en}")


def windows_of(config: Config) -> dict[Side, tuple[Window, ...]]:
    """When each system is known to be away, as the files say it."""
    ends = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return {
        side: tuple(window for text in end.maintenance if (window := parse(text)))
        for side, end in ends.items()
    }
