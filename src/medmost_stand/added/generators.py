"""Value generators for added collections, selected by the `make` keyword of a field."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from random import Random
from typing import Any

from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.model import MOSCOW, Citizen


@dataclass(frozen=True, slots=True)
class Inputs:
    """The inputs for generating one record. `number` is its position in the collection."""

    rng: Random
    citizen: Citizen
    schedule: DoctorSchedule
    number: int
    today: date


Generator = Callable[[Inputs], Any]
_PLAIN: Mapping[str, Generator] = {
    "patient": lambda inputs: inputs.citizen.policy_number,
    "clinic": lambda inputs: inputs.schedule.schedule["organization_oid"],
    "doctor": lambda inputs: inputs.schedule.schedule["doctor_snils"],
    "doctor_name": lambda inputs: inputs.schedule.doctor_fio,
}
_WITH_VALUE = ("serial", "one_of", "number", "days_ago", "days_ahead", "constant")
NAMES = (*_PLAIN, *_WITH_VALUE)


def parse_generator(spec: Any, kind: str) -> tuple[Generator, bool]:
    """Return the generator for a `make` value and whether its values are unique, or raise ValueError."""
    if isinstance(spec, str) and spec in _PLAIN:
        return _PLAIN[spec], False
    if not isinstance(spec, Mapping) or len(spec) != 1 or (name := next(iter(spec))) not in _WITH_VALUE:
        raise ValueError(
            f"нужно одно из: {', '.join(_PLAIN)}, или отображение с одним из: {', '.join(_WITH_VALUE)}"
        )
    value = spec[name]
    if name == "serial":
        return _serial(value), True
    if name == "one_of":
        return _one_of(value), False
    if name == "number":
        return _number(value, kind), False
    if name == "constant":
        return (lambda _: value), False
    return _days(value, kind, 1 if name == "days_ahead" else -1), False


def _serial(value: Any) -> Generator:
    try:
        if not isinstance(value, str) or value.format(1) == value.format(2):
            raise ValueError(value)
    except ValueError, IndexError, KeyError:
        raise ValueError("serial: нужна строка с местом для номера, например «77Р-{:07d}»") from None
    return lambda inputs: value.format(inputs.number)


def _one_of(value: Any) -> Generator:
    if not isinstance(value, list) or not value:
        raise ValueError("one_of: нужен непустой список")
    return lambda inputs: inputs.rng.choice(value)


def _number(value: Any, kind: str) -> Generator:
    bounds = [bound for bound in value if isinstance(bound, int | float)] if isinstance(value, list) else []
    if len(bounds) != 2 or len(value) != 2 or bounds[0] > bounds[1]:
        raise ValueError("number: нужен список из двух чисел, от и до")
    low, high = bounds
    if kind == "integer":
        return lambda inputs: inputs.rng.randint(int(low), int(high))
    return lambda inputs: round(inputs.rng.uniform(low, high), 2)


def _days(value: Any, kind: str, sign: int) -> Generator:
    if (
        not isinstance(value, list)
        or len(value) != 2
        or not all(isinstance(day, int) and day >= 0 for day in value)
    ):
        raise ValueError("days_ago и days_ahead: нужен список из двух целых чисел, от и до, не меньше нуля")
    low, high = sorted(value)

    def day(inputs: Inputs) -> date | datetime:
        result = inputs.today + sign * timedelta(days=inputs.rng.randint(low, high))
        if kind == "date":
            return result
        return datetime.combine(result, time(inputs.rng.randrange(8, 20), inputs.rng.randrange(60)), MOSCOW)

    return day
