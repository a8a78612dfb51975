"""Conversion of example times in a mapping file to the canonical form, which is Moscow time in ISO 8601."""

from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from medmost.domain.record import BOTH
from medmost.mapping.formats import LENSES
from medmost.mapping.language import KindRule, RowField
from medmost.mapping.value_errors import BadValue


def with_canonical_times(rule: KindRule) -> KindRule:
    """Return the rule with canonical example times, so ``2026-11-23 07:00:00Z`` is a valid example."""
    fields = (replace(_canonical(field), rows=tuple(map(_canonical, field.rows))) for field in rule.fields)
    return replace(rule, fields=tuple(fields))


def _canonical[F: RowField](field: F) -> F:
    lenses = [LENSES.get(location.form or "") for side in BOTH if (location := field.location(side))]
    if not any(lens is not None and lens.canon in ("time", "moment") for lens in lenses):
        return field
    examples = tuple(replace(example, value=_time(example.value)) for example in field.examples)
    return replace(field, example=_time(field.example), examples=examples)


def _time(value: Any) -> Any:
    if isinstance(value, str):
        with suppress(BadValue):  # the example check reports an invalid time with its line
            return LENSES["time or date ISO"].read(value) or value
    return value
