"""Wire documents that are built from the examples in the mapping files."""

from datetime import datetime, timedelta, timezone
from typing import Any

from medmost.domain.record import Doc, Side
from support.memory.app import mappings

POLICY_NUMBER = "7756410834123459"


def document(kind: str, side: Side, **changes: Any) -> Doc:
    """Return the sample record of a kind in the format of `side`, with `changes` to its canonical fields."""
    mapping = mappings()[kind]
    assert mapping.rule.sample is not None
    fields = mapping.read(Side.EMIAS, mapping.rule.sample.emias).fields
    if kind == "organization":
        fields["parent_oid"] = None
    if "policy_number" in fields:
        fields["policy_number"] = POLICY_NUMBER
    return mapping.write(side, fields | changes, None)


def iso_time(timestamp: float) -> str:
    """Return a Unix time as the canonical value of a time field, rounded down to the minute."""
    return datetime.fromtimestamp(timestamp // 60 * 60, timezone(timedelta(hours=3))).isoformat()
