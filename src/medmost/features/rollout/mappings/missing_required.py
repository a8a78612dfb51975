"""Find fields that one system requires in a new record but the other system does not have."""

from medmost.domain.record import Side
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule


def unfilled(mapping: KindMapping, side: Side) -> list[FieldRule]:
    """Return the required fields that medmost cannot fill when it creates a record in `side`.

    The system rejects such records. A field with a constant value counts as filled.
    """
    rule = mapping.rule
    if side not in rule.creates or rule.source is side:
        return []
    constants = {constant.at for constant in rule.constants if constant.side is side}
    return [
        field
        for field in rule.fields
        if field.required
        and field.empty is None
        and field.location(side.other) is None
        and (location := field.location(side)) is not None
        and location.at not in constants
    ]
