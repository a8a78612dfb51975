"""Places in the systems' documents: each named once, none inside another, none the protocol's own."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.values import paths
from medmost.domain.values.path_writer import Key, Keys, keys_of
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.checks.homoglyphs import doubtful
from medmost.mapping.language import FieldRule, Place, RowField

_HINT = ["name", "section.name", "list[key=value].name", "list[0]"]


def places(say: RuleErrors, fields: Sequence[RowField], side: Side, where: str) -> Iterator[Fatal]:
    """All places of a side, and inside of its lists."""
    taken: dict[Keys, str] = {}
    for number, field in enumerate(fields):
        place, at = field.place(side), f"{where}[{number}].{side}"
        if place is None:
            continue
        for text in _texts(place):
            yield from _place(say, text, field, at, taken)
        if isinstance(field, FieldRule):
            yield from _direction(say, field, place, side, at)
            yield from places(say, field.rows, side, f"{where}[{number}].rows")
            for name, text in place.last.items():
                yield from _place(say, text, field, f"{at}.last.{name}", taken)
        elif not place.writes:
            yield say.wrong(
                f"{at}.writes", field.name, "строка пишется целиком", "a row is written as a whole"
            )
    yield from _moving(say, fields, side, where)
    if where == "$.fields":
        yield from _envelope(say, fields, side)
        yield from _constants(say, side, taken)


def _texts(place: Place) -> list[str]:
    """Every path of a place."""
    return [place.at, *place.also, *(copy.at for copy in place.copies)]


def _place(
    say: RuleErrors, text: str, field: RowField, where: str, taken: dict[Keys, str]
) -> Iterator[Fatal]:
    steps = paths.parse(text)
    if steps is None:
        yield say.wrong(where, field.name, f"«{text}» — не путь", f'"{text}" is not a path', _HINT)
        return
    yield from doubtful(say, text, where, field.name)
    keys = keys_of(steps)
    if isinstance(field, FieldRule) and field.rows and any(step.picks for step in steps):
        yield say.wrong(
            where,
            field.name,
            f"список «{text}» стоит на своём месте, а не в строке другого",
            f'the list "{text}" has a place of its own, not one in a row of another',
            _HINT[:2],
        )
    if any(_meet(keys, mark) for mark in _marks(keys)):
        yield say.wrong(
            where,
            field.name,
            f"по месту «{text}» узнаётся сама строка: поля там быть не может",
            f'the place "{text}" tells which row it is: no field can be there',
        )
    if owner := _owner_of(keys, taken):
        yield say.wrong(
            where,
            field.name,
            f"место «{text}» занято полем {owner}",
            f'the place "{text}" belongs to {owner}',
        )
    taken[keys] = field.name


def _owner_of(keys: Keys, taken: dict[Keys, str]) -> str | None:
    return next((owner for other, owner in taken.items() if _meet(keys, other)), None)


def _meet(one: Keys, other: Keys) -> bool:
    """Is one of two places the other, or inside of it? A list as a whole meets each of its rows."""
    for a, b in zip(one, other, strict=False):
        if a != b:
            return _name(a) == _name(b) and (isinstance(a, str) or isinstance(b, str))
    return True


def _name(key: Key) -> str:
    return key if isinstance(key, str) else key[0]


def _marks(keys: Keys) -> Iterator[Keys]:
    """Where the rows on the way say which they are."""
    for depth, key in enumerate(keys):
        if not isinstance(key, str) and len(key) == 3:
            yield (*keys[: depth + 1], *key[1])


def _moving(say: RuleErrors, fields: Sequence[RowField], side: Side, where: str) -> Iterator[Fatal]:
    """An optional value before another of the same list: without it the other would move to its place."""
    lists: dict[Keys, dict[int, list[tuple[int, RowField]]]] = {}
    for number, field in enumerate(fields):
        place = field.place(side)
        keys = keys_of(paths.parse(place.at) or ()) if place is not None and place.writes else ()
        for depth, key in enumerate(keys):
            if not isinstance(key, str) and len(key) == 2:
                lists.setdefault((*keys[:depth], key[0]), {}).setdefault(key[1], []).append((number, field))
    for rows in lists.values():
        for row in sorted(rows)[:-1]:
            if any(field.required or field.empty is not None for _, field in rows[row]):
                continue
            (number, field), later = rows[row][0], rows[max(rows)][0][1].name
            yield say.wrong(
                f"{where}[{number}].{side}",
                field.name,
                f"без необязательного поля на его место сдвинется {later}: нужно required или empty",
                f"without this optional field {later} would move to its place: it needs required or empty",
            )


def _envelope(say: RuleErrors, fields: Sequence[RowField], side: Side) -> Iterator[Fatal]:
    for number, field in enumerate(fields):
        place = field.place(side)
        for text in _texts(place) if place is not None else ():
            if text in say.envelope[side]:
                yield say.wrong(
                    f"$.fields[{number}].{side}",
                    field.name,
                    f"«{text}» — слово обмена, а не поле записи",
                    f'"{text}" is a word of the exchange, no field of a record',
                )


def _constants(say: RuleErrors, side: Side, taken: dict[Keys, str]) -> Iterator[Fatal]:
    """Refuses constants at the places of fields, but for fields that only this side shows: no other value can
    come there, and the side may require one.
    """
    alone = {field.name for field in say.rule.fields if field.place(side.other) is None}
    taken = {keys: owner for keys, owner in taken.items() if owner not in alone}
    for number, constant in enumerate(say.rule.constants):
        if constant.side is not side:
            continue
        where, steps = f"$.constants[{number}]", paths.parse(constant.at)
        if steps is None or constant.at in say.envelope[side]:
            yield say.wrong(where, "", f"«{constant.at}» — не путь", f'"{constant.at}" is not a path', _HINT)
            continue
        keys = keys_of(steps)
        if owner := _owner_of(keys, taken):
            yield say.wrong(
                where,
                owner,
                f"место постоянного значения «{constant.at}» занято полем {owner}",
                f'the place of the constant "{constant.at}" belongs to {owner}',
            )
        taken[keys] = constant.at


def _direction(say: RuleErrors, field: FieldRule, place: Place, side: Side, where: str) -> Iterator[Fatal]:
    """Allows `writes: false` only on the side that owns the field, and with a `reason`."""
    rules = field.source or say.rule.source
    if not place.writes and rules is not side and field.place(side.other) is not None:
        yield say.wrong(
            f"{where}.writes",
            field.name,
            f"не писать можно только туда, откуда поле берётся (source: {side})",
            f"only the side that rules a field may go unwritten (source: {side})",
        )
    if not place.writes and place.copies:
        yield say.wrong(
            f"{where}.copies", field.name, "копий без записи нет", "what is not written has no copies"
        )
    if place.writes == (place.reason is not None):
        yield say.wrong(
            where,
            field.name,
            "у поля, которое не пишут (writes: false), и только у него указывают почему (reason: {ru, en})",
            "a field that is not written (writes: false), and only such a one, says why (reason: {ru, en})",
        )
