"""Set a pair's fields by their own names, whichever of its parts has them."""

import msgspec

from medmost.domain.pair import Pair

PARTS = {
    field.name: field.type
    for field in msgspec.structs.fields(Pair)
    if getattr(field.type, "__name__", "").endswith("Part")
}
_PART_OF = {name: part for part, type_ in PARTS.items() for name in type_.__struct_fields__}


def set_field(pair, name, value):
    setattr(getattr(pair, _PART_OF[name]) if name in _PART_OF else pair, name, value)


def pair_with(id, kind, **fields):  # noqa: A002  # the name of the field
    pair = Pair(id=id, kind=kind)
    for name, value in fields.items():
        set_field(pair, name, value)
    return pair
