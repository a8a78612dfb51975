"""Hold the visits and slots of another time zone, because citizens see Moscow time without a zone."""

import re
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta

from msgspec.structs import replace

from medmost.domain.kinds import Kind
from medmost.domain.record import Doc, Problem, Reading, Side
from medmost.domain.values import path_writer, paths
from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping.clinical_parts import UNMAPPED
from medmost.mapping.dates import FIXED_OFFSET_YEAR
from medmost.mapping.language import KindRule
from medmost.mapping.value_errors import value_class

ZONED_KINDS = ("schedule", "slot", "visit")
SUPPORTED_ZONES = "Moscow time or UTC"
_FIRST_FIXED_YEAR = str(FIXED_OFFSET_YEAR)
_CLINIC = "organization_oid"
_REGION = re.compile(r"1\.2\.643\.5\.1\.13\.(?:13\.12\.\d|3\.25)\.(\d+)\.")
"""The region's code in the OID of a medical organization, in its current or its former form."""
_OTHER_REGIONS = frozenset(
    "2 3 4 14 17 18 19 22 24 25 27 28 30 38 39 41 42 45 49 54 55 56 59 63 64 65 66 70 72 73 74 75 79 86 87 "
    "89".split()
)
"""The regions outside Moscow's time zone."""


def with_zone_check(read: Callable[[Doc], Reading], rule: KindRule, kind: Kind) -> Callable[[Doc], Reading]:
    """Wrap the clinic's reader so that it reports a record of another time zone.

    The zone follows from the start's offset, unless that is zero, and from the region in the clinic's OID.
    A slot names no clinic, so its schedule is held instead. A canceled visit and a slot that is not free
    pass, because they invite no patient at the wrong hour.
    """
    if rule.kind not in ZONED_KINDS or rule.time_zone:
        return read
    start = next((field for field in rule.fields if field.name == kind.start_field), None)
    place = start.location(Side.EMIAS) if start else None
    keys = [path_writer.keys_of(paths.parse(at) or ()) for at in ((place.at, *place.also) if place else ())]

    def read_with_zone(doc: Doc) -> Reading:
        reading = read(doc)
        wire = None
        for path in keys:
            if wire := path_writer.value_at(doc, path):
                break
        if start and isinstance(wire, str) and _has_other_offset(wire):
            name = start.name
        elif (region := _REGION.match(wire := reading.fields.get(_CLINIC) or "")) and region[
            1
        ] in _OTHER_REGIONS:
            name = _CLINIC
        else:
            return reading
        is_taken = rule.kind == "slot" and reading.fields.get("status") in ("busy", "closed")
        if is_taken or kind.key_released(reading.fields):
            return reading
        # The value is valid, so a run of such records must not count as a changed format.
        problem = Problem(name, UNMAPPED, value_class(wire), SUPPORTED_ZONES)
        return replace(reading, problems=(problem, *reading.problems))

    return read_with_zone


def is_other_zone(problems: Iterable[Problem]) -> bool:
    return any(problem.allowed == SUPPORTED_ZONES for problem in problems)


def _has_other_offset(text: str) -> bool:
    if text.endswith("+03:00") and text >= _FIRST_FIXED_YEAR:
        return False
    try:
        moment = datetime.fromisoformat(text.strip())
        offset = moment.utcoffset()
        return offset not in (None, timedelta(0)) and offset != moment.astimezone(MOSCOW).utcoffset()
    except ValueError, OverflowError:
        return False
