"""How a check says what is wrong: with file, line, field, what is allowed, and what was perhaps meant."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.files.validation import guess
from medmost.files.yaml_source import SYSTEM_FILE, Located
from medmost.mapping.language import FieldRule, KindRule, RowField

MOVED = frozenset({"movedFrom", "movedTo"})
"""What a record says of its predecessor and its successor, where the shipped systems move records."""
_SYSTEMS = Path(__file__).parents[2] / "systems"


@cache
def shipped_places(side: Side) -> frozenset[str]:
    """Returns what the shipped system at that side says of a record itself: its file names the places."""
    record = Located(_SYSTEMS / f"{side.value}.yaml", SYSTEM_FILE).plain["record"]
    places = (
        record["id"],
        record["version"]["at"],
        record["changed"]["at"],
        record["origin"],
        record["deleted"],
    )
    return frozenset(places) | MOVED


class RuleErrors:
    """One file's rules, and the sentences about them."""

    def __init__(
        self, rule: KindRule, located: Located, own_places: Mapping[Side, frozenset[str]] | None = None
    ) -> None:
        """`own_places`: what the systems themselves write, where others than the shipped ones stand."""
        own = own_places or {}
        self.envelope = {side: own[side] if side in own else shipped_places(side) for side in Side}
        self.rule = rule
        self.located = located

    def field(self, name: str) -> FieldRule:
        return next(field for field in self.rule.fields if field.name == name)

    def place_of(self, name: str, word: str) -> str:
        """The path of a field's word in the file."""
        number = next(number for number, field in enumerate(self.rule.fields) if field.name == name)
        return f"$.fields[{number}].{word}"

    def blamed(self, where: str, *others: str) -> str:
        """Of places that contradict each other the one in an overlay: what it is laid over was right."""
        return next((one for one in (where, *others) if self.located.own(one)), where)

    def wrong(self, where: str, field: str, ru: str, en: str, allowed: Iterable[object] = ()) -> Fatal:
        """A refusal at the line of `where` (a path in the file)."""
        listed = ", ".join(str(one) for one in allowed)
        if listed:
            ru, en = f"{ru}; допустимо: {listed}", f"{en}; allowed: {listed}"
        return self.located.wrong("MM-MAP-RULE", self.located.line(where), field, ru, en)

    def unknown(self, where: str, field: str, ru: str, en: str, word: str, allowed: Iterable[str]) -> Fatal:
        """There is no such thing (`ru`, in the genitive; `en`), perhaps a near one was meant."""
        allowed = list(allowed)
        near_ru, near_en = guess(word, allowed)
        listed = allowed if len(allowed) <= 40 else ()
        return self.wrong(
            where, field, f"нет {ru} «{word}»{near_ru}", f'there is no {en} "{word}"{near_en}', listed
        )

    def known(self, name: str, where: str, field: str = "") -> Iterator[Fatal]:
        names = [one.name for one in self.rule.fields]
        if name not in names:
            yield self.unknown(where, field, "поля", "field", name, names)

    def codes(self, field: RowField, states: Iterable[str], where: str) -> Iterator[Fatal]:
        for state in states:
            if state not in field.codes:
                yield self.unknown(where, field.name, "значения", "value", state, field.codes)
