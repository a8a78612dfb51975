"""Hold the visits and slots of another time zone, because citizens see Moscow time without a zone."""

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

ZONED_KINDS = ("slot", "visit")
SUPPORTED_ZONES = "Moscow time or UTC"
_FIRST_FIXED_YEAR = str(FIXED_OFFSET_YEAR)


def with_zone_check(read: Callable[[Doc], Reading], rule: KindRule, kind: Kind) -> Callable[[Doc], Reading]:
    """Wrap the clinic's reader so that it reports a start whose offset is neither zero nor Moscow's.

    A canceled visit and a slot that is not free pass, because they invite no patient at the wrong hour.
    """
    start = next((field for field in rule.fields if field.name == kind.start_field), None)
    if rule.kind not in ZONED_KINDS or rule.time_zone or start is None:
        return read
    place = start.location(Side.EMIAS)
    assert place is not None  # a start field has a format in the clinic's system
    keys = [path_writer.keys_of(paths.parse(at) or ()) for at in (place.at, *place.also)]

    def read_with_zone(doc: Doc) -> Reading:
        reading = read(doc)
        for path in keys:
            if wire := path_writer.value_at(doc, path):
                break
        if not isinstance(wire, str) or not _has_other_offset(wire):
            return reading
        is_taken = rule.kind == "slot" and reading.fields.get("status") in ("busy", "closed")
        if is_taken or kind.key_released(reading.fields):
            return reading
        # The value is valid, so a run of such records must not count as a changed format.
        problem = Problem(start.name, UNMAPPED, value_class(wire), SUPPORTED_ZONES)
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
