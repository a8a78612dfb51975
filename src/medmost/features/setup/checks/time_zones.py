"""Detects a clinic outside Moscow's time zone, whose visits would be shown at another hour than its own."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import datetime, timedelta

from medmost.domain.record import Doc, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.mapping.compiler import KindMapping
from medmost.mapping.dates import MSK
from medmost.mapping.preview import found_at
from medmost.translation import gettext as _


def check_time_zones(findings: FindingsBuilder, mapping: KindMapping, records: Sequence[Doc]) -> None:
    """Warn if a sampled visit has another UTC offset than zero or Moscow's at that time."""
    if findings.side is not Side.EMIAS or not mapping.kind.is_appointment:
        return
    places = [place for field in mapping.rule.fields if (place := field.location(Side.EMIAS)) is not None]
    offsets = Counter[str]()
    for record in records:
        values = (found_at(place, record)[1] for place in places)
        offsets.update({offset for value in values if (offset := _foreign_offset(value))})
    if offsets:
        message = _(
            "visits in the sample have another time zone ({offsets}), but citizens see them in Moscow time"
        ).format(offsets=", ".join(f"{offset} × {count}" for offset, count in sorted(offsets.items())))
        findings.add("ZONE", "warning", message, kind=mapping.kind.name, fields=dict(offsets))


def _foreign_offset(value: object) -> str | None:
    try:
        moment = datetime.fromisoformat(str(value).strip())
        if moment.utcoffset() in (None, timedelta(0)):
            return None
        is_moscow = moment.utcoffset() in (MSK.utcoffset(None), moment.astimezone(MOSCOW).utcoffset())
    except (ValueError, OverflowError):
        return None
    offset = f"{moment:%z}"
    return None if is_moscow else f"{offset[:3]}:{offset[3:5]}"
