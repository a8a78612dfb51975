"""Fault rules: which requests they match, how often they fire, and their parameters."""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from medmost_stand.data.rejection import RejectionReason, RequestRejected

WHERE = ("method", "path", "collection")
HOW_OFTEN = ("share", "count", "seed")


@dataclass(frozen=True, slots=True)
class EffectParameter:
    """A parameter of an effect. If `default` is None, it has no value unless one is given."""

    expected: str
    is_valid: Callable[[Any], bool]
    default: Any = None
    required: bool = False


@dataclass(slots=True)
class Rule:
    """A rule that fires on a matching request with the probability `share`, at most `count` times."""

    effect: str
    arguments: dict[str, Any]
    method: str | None = None
    path: str | None = None
    collection: str | None = None
    share: float = 1.0
    count: int | None = None
    seed: int = 0
    fired: int = 0
    rng: random.Random = field(default_factory=random.Random)

    def matches(self, method: str, path: str, collection: str) -> bool:
        """Return whether the rule applies to a request. Its `path` may contain `*`."""
        return (
            self.method in (None, method)
            and self.collection in (None, collection)
            and (self.path is None or fnmatchcase(path, self.path))
        )

    @property
    def spent(self) -> bool:
        """Whether the rule has reached its `count`."""
        return self.count is not None and self.fired >= self.count

    def fires(self) -> bool:
        """Decide whether the rule fires, using its own random generator, and count it if it does."""
        if self.spent or (self.share < 1 and self.rng.random() >= self.share):
            return False
        self.fired += 1
        return True

    def as_json(self) -> dict[str, Any]:
        """Return the rule as JSON, with the number of times that it has fired."""
        names = (*WHERE, *HOW_OFTEN)
        about = {name: getattr(self, name) for name in names if getattr(self, name) is not None}
        values = {name: value for name, value in self.arguments.items() if value is not None}
        return {"effect": self.effect, **about, **values, "fired": self.fired}


def parse_rule(row: dict[str, Any], effect: str, parameters: Mapping[str, EffectParameter]) -> Rule:
    """Parse a rule of a known effect, or raise `RequestRejected` with the allowed values."""
    allowed = ("effect", *WHERE, *HOW_OFTEN, *parameters)
    if unknown := set(row) - set(allowed):
        names = ", ".join(sorted(unknown))
        raise invalid_rule(
            f"Неизвестные поля правила «{effect}»: {names}; можно: {', '.join(sorted(allowed))}"
        )
    for name in WHERE:
        if not isinstance(row.get(name), str | None):
            raise invalid_rule(f"Поле «{name}» правила «{effect}»: нужна строка")
    _check_number(row, effect, "share", row.get("share", 1), integer=False)
    _check_number(row, effect, "count", row.get("count"), integer=True)
    _check_number(
        row, effect, "seed", abs(row["seed"]) if isinstance(row.get("seed"), int) else None, integer=True
    )
    arguments = {name: _argument(row, effect, name, parameter) for name, parameter in parameters.items()}
    rule = Rule(effect, arguments, **{name: row[name] for name in (*WHERE, *HOW_OFTEN) if name in row})
    rule.rng = random.Random(rule.seed)
    return rule


def _check_number(row: dict[str, Any], effect: str, name: str, value: Any, *, integer: bool) -> None:
    if value is None and row.get(name) is None:
        return
    kinds = int if integer else int | float
    if isinstance(value, bool) or not isinstance(value, kinds) or value < 0:
        raise invalid_rule(
            f"Поле «{name}» правила «{effect}»: нужно {'целое ' if integer else ''}число не меньше нуля"
        )


def _argument(row: dict[str, Any], effect: str, name: str, parameter: EffectParameter) -> Any:
    value = row.get(name)
    if value is None and not parameter.required:
        return parameter.default
    if not parameter.is_valid(value):
        raise invalid_rule(f"Поле «{name}» правила «{effect}»: нужно {parameter.expected}")
    return value


def invalid_rule(text: str, field_name: str = "rules") -> RequestRejected:
    """Return the error for an invalid rule."""
    return RequestRejected(RejectionReason.BAD_REQUEST, text, field_name, status=400)
