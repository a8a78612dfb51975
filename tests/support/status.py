"""Builds a `Status` from only the fields that a test cares about."""

from typing import Any

import msgspec

from medmost.features.daily_work.status.schemas import Deliveries, KindStatus, Status, SystemStatus


def _with_defaults(struct: type[msgspec.Struct], values: dict[str, Any]) -> dict[str, Any]:
    """Give each missing required field the empty value of its type, or None if it is optional."""
    empty = {int: 0, bool: False, str: ""}
    defaults = {
        field.name: empty.get(field.type, {list: [], dict: {}}.get(getattr(field.type, "__origin__", None)))
        for field in msgspec.structs.fields(struct)
        if field.required
    }
    return defaults | values


def status_with(**fields: Any) -> Status:
    nested = {
        "systems": {
            name: _with_defaults(SystemStatus, row) for name, row in fields.get("systems", {}).items()
        },
        "kinds": {name: _with_defaults(KindStatus, row) for name, row in fields.get("kinds", {}).items()},
        "deliveries": _with_defaults(Deliveries, fields.get("deliveries", {})),
    }
    return msgspec.convert(_with_defaults(Status, fields | nested), Status)
