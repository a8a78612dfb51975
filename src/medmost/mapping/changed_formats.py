"""Find the inherited examples and sample values that an overlay's new format makes obsolete.

The arguments are plain YAML values that have not been validated yet, so they can have any type.
"""

from collections.abc import Set
from typing import Any

from medmost.domain.record import BOTH, Side
from medmost.domain.values import path_writer, paths
from medmost.mapping.formats import LENSES


def inherited_examples(base: dict[str, Any], merged: dict[str, Any]) -> Any:
    """Return a field's examples without the values of each system whose format has changed."""
    sides = {side for side in BOTH if _has_new_format(base, merged, side)}
    examples = base["examples"]
    if not sides or not isinstance(examples, list):
        return examples
    return [
        _without(example, sides) | {"reads": _without(_get(example, "reads"), sides)} for example in examples
    ]


def obsolete_sample_values(
    base: dict[str, Any], over: dict[str, Any], merged: dict[str, Any], inherited: Set[tuple[Side, str]]
) -> set[tuple[Side, str]]:
    """Return the system and name of each field whose sample value still has a previous format.

    If the base file is also an overlay, `inherited` is the result for that file.
    """
    base_fields = _by_name(base, "fields")
    return {
        (side, name)
        for name, field in _by_name(merged, "fields").items()
        for side in BOTH
        if (side, name) in inherited or _has_new_format(base_fields.get(name), field, side)
        if _is_in_sample(base, field, side) and not _is_in_sample(over, field, side)
    }


def _has_new_format(base: Any, merged: Any, side: Side) -> bool:
    """Return whether a field or one of its row fields has another format for the same type of value."""
    old = LENSES.get(str(_get(base, side, "as")))
    new = LENSES.get(str(_get(merged, side, "as")))
    if old is not None and new is not None:
        return old is not new and old.canon == new.canon
    rows = _by_name(merged, "rows")
    return any(_has_new_format(row, rows.get(name), side) for name, row in _by_name(base, "rows").items())


def _is_in_sample(file: dict[str, Any], field: Any, side: Side) -> bool:
    sample = _get(file, "sample", side)
    texts = [_get(field, side, "at"), *_items(_get(field, side, "or"))]
    parsed = filter(None, (paths.parse(str(text)) for text in texts))
    return any(path_writer.value_at(sample, path_writer.keys_of(path)) is not None for path in parsed)


def _get(node: Any, *keys: str) -> Any:
    for key in keys:
        node = node.get(key) if isinstance(node, dict) else None
    return node


def _items(node: Any) -> list[Any]:
    return node if isinstance(node, list) else []


def _by_name(node: Any, keyword: str) -> dict[str, Any]:
    return {str(_get(item, "name")): item for item in _items(_get(node, keyword))}


def _without(node: Any, keys: Set[str]) -> dict[str, Any]:
    return {key: value for key, value in node.items() if key not in keys} if isinstance(node, dict) else {}
