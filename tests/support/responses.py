"""Responses for tests of terminal output."""

from typing import Any, get_origin

from msgspec import Struct, structs


def response[T: Struct](response_type: type[T], **values: Any) -> T:
    """Build a response whose other required fields are empty."""
    required = [field for field in structs.fields(response_type) if field.required]
    return response_type(**{field.name: _empty(field.type) for field in required} | values)


def _empty(annotation: Any) -> Any:
    base = get_origin(annotation) or annotation
    if base in (str, int, float, bool, list, dict):
        return base()
    return response(base) if isinstance(base, type) and issubclass(base, Struct) else None
