"""Validation of document paths. They must be unique, must not overlap and must not refer to metadata."""

from collections.abc import Iterator, Sequence

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values import paths
from medmost.domain.values.path_writer import Keys, keys_of, overlaps
from medmost.mapping import ranges
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.checks.homoglyphs import check_homoglyphs
from medmost.mapping.language import FieldRule, Place, RowField
from medmost.translation import gettext as _

_HINT = ["name", "section.name", "list[key=value].name", "list[0]"]


def check_paths(errors: RuleErrors, fields: Sequence[RowField], side: Side, where: str) -> Iterator[Fatal]:
    """Validate all paths of one side, including those in list rows."""
    taken: dict[Keys, str] = {}
    for index, field in enumerate(fields):
        location = field.location(side)
        at = f"{where}[{index}].{side}"
        if location is None:
            continue
        for text in _all_paths(location):
            shares_path = location.form == ranges.FORMATS["high"]  # with the lower bound
            yield from _check_path(errors, text, field, at, {} if shares_path else taken)
        if isinstance(field, FieldRule):
            yield from _direction(errors, field, location, side, at)
            yield from check_paths(errors, field.rows, side, f"{where}[{index}].rows")
            for name, text in location.last.items():
                yield from _check_path(errors, text, field, f"{at}.last.{name}", taken)
        elif not location.writes:
            yield errors.error(
                f"{at}.writes",
                field.name,
                _("a row field cannot have writes: false, because rows are written in full"),
            )
    yield from _check_positions(errors, fields, side, where)
    if where == "$.fields":
        yield from _envelope(errors, fields, side)
        yield from _constants(errors, side, taken)


def _all_paths(location: Place) -> list[str]:
    """Return the primary, alternative and copy paths of a place."""
    return [location.at, *location.also, *(copy.at for copy in location.copies)]


def _check_path(
    errors: RuleErrors, text: str, field: RowField, where: str, taken: dict[Keys, str]
) -> Iterator[Fatal]:
    steps = paths.parse(text)
    if steps is None:
        yield errors.error(where, field.name, _(t'"{text}" is not a valid path'), _HINT)
        return
    yield from check_homoglyphs(errors, text, where, field.name)
    keys = keys_of(steps)
    if isinstance(field, FieldRule) and field.rows and any(step.picks for step in steps):
        yield errors.error(
            where,
            field.name,
            _(t'the path of a list cannot select an item of another list: "{text}"'),
            _HINT[:2],
        )
    if any(overlaps(keys, mark) for mark in _selector_paths(keys)):
        yield errors.error(
            where,
            field.name,
            _(t'the path "{text}" points to the value that selects the row, so it cannot hold a field'),
        )
    if owner := _owner_of(keys, taken):
        yield errors.error(
            where, field.name, _(t'the path "{text}" overlaps with the path of the field {owner}')
        )
    taken[keys] = field.name


def _owner_of(keys: Keys, taken: dict[Keys, str]) -> str | None:
    return next((owner for other, owner in taken.items() if overlaps(keys, other)), None)


def _selector_paths(keys: Keys) -> Iterator[Keys]:
    """Yield the paths of the selector keys that identify the rows along a path."""
    for depth, key in enumerate(keys):
        if not isinstance(key, str) and len(key) == 3:
            yield (*keys[: depth + 1], *key[1])


def _check_positions(
    errors: RuleErrors, fields: Sequence[RowField], side: Side, where: str
) -> Iterator[Fatal]:
    """Reject an optional list element that precedes another, because omitting it would shift the rest."""
    lists: dict[Keys, dict[int, list[tuple[int, RowField]]]] = {}
    for index, field in enumerate(fields):
        location = field.location(side)
        keys = keys_of(paths.parse(location.at) or ()) if location is not None and location.writes else ()
        for depth, key in enumerate(keys):
            if not isinstance(key, str) and len(key) == 2:
                lists.setdefault((*keys[:depth], key[0]), {}).setdefault(key[1], []).append((index, field))
    for rows in lists.values():
        for row in sorted(rows)[:-1]:
            if any(field.required or field.empty is not None for __, field in rows[row]):
                continue
            (index, field) = rows[row][0]
            later = rows[max(rows)][0][1].name
            yield errors.error(
                f"{where}[{index}].{side}",
                field.name,
                _(
                    t"if this optional field is omitted, {later} will shift to its index: set `required` or "
                    t"`empty`"
                ),
            )


def _envelope(errors: RuleErrors, fields: Sequence[RowField], side: Side) -> Iterator[Fatal]:
    for index, field in enumerate(fields):
        location = field.location(side)
        # A source is never written to, so its ID can serve as the key and its modification time as a time.
        is_time = location is not None and (location.form or "").startswith("time")
        if errors.rule.source is side and (field.name in errors.rule.key or is_time):
            continue
        for text in _all_paths(location) if location is not None else ():
            if text in errors.envelope[side]:
                yield errors.error(
                    f"$.fields[{index}].{side}",
                    field.name,
                    _(t'"{text}" is reserved by the exchange protocol and is not a record field'),
                )


def _constants(errors: RuleErrors, side: Side, taken: dict[Keys, str]) -> Iterator[Fatal]:
    """Reject a constant at the path of a field, unless the field exists only on this side.

    Such a field never receives a value from the other system, and this system may require one.
    """
    alone = {field.name for field in errors.rule.fields if field.location(side.other) is None}
    taken = {keys: owner for keys, owner in taken.items() if owner not in alone}
    for index, constant in enumerate(errors.rule.constants):
        if constant.side is not side:
            continue
        where = f"$.constants[{index}]"
        steps = paths.parse(constant.at)
        if steps is None or constant.at in errors.envelope[side]:
            yield errors.error(where, "", _(t'"{constant.at}" is not a valid path'), _HINT)
            continue
        keys = keys_of(steps)
        if owner := _owner_of(keys, taken):
            yield errors.error(
                where,
                owner,
                _('the constant\'s path "{at}" overlaps with the path of {owner}').format(
                    at=constant.at, owner=owner
                ),
            )
        taken[keys] = constant.at


def _direction(
    errors: RuleErrors, field: FieldRule, location: Place, side: Side, where: str
) -> Iterator[Fatal]:
    """Allow `writes: false` only on the side that is the field's source, and only with a `reason`."""
    source = field.source or errors.rule.source
    if not location.writes and source is not side and field.location(side.other) is not None:
        yield errors.error(
            f"{where}.writes",
            field.name,
            _(
                t"a field can be read-only only in its source system: set source: {side} or remove writes: "
                t"false"
            ),
        )
    if not location.writes and location.copies:
        yield errors.error(f"{where}.copies", field.name, _("`copies` cannot be combined with writes: false"))
    if location.writes == (location.reason is not None):
        yield errors.error(
            where,
            field.name,
            _("a reason (reason: {ru, en}) is required if writes is false, and not allowed otherwise"),
        )
