"""Makes one value of several members of a record, and takes it apart again.

Some systems keep the day and the hour of a visit apart, or tell its status by several members. Such a value
stands under `medmost`, as the numbers of `NamedRecords` do.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from medmost.domain.record import Doc, Side
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import DividedTime, Sign, SystemFile
from medmost.systems.adapter.paths import keys_at, place_reader, sign_reader
from medmost.systems.error_mapping import Complaint, refused


class MadeMembers:
    def __init__(self, side: Side, system: SystemFile) -> None:
        self._side = side
        self._times, self._signs = system.times, system.signs
        self.names = (*self._times, *self._signs)

    def shown(self, doc: Doc) -> Iterator[tuple[str, str]]:
        """Yields the names and values that a document shows."""
        for name, word in self._times.items():
            if moment := _joined(word, doc):
                yield name, moment
        for name, signs in self._signs.items():
            value = next((value for value, sign in signs.items() if sign_reader(sign)(doc)), None)
            if value is not None:
                yield name, value

    def put(self, doc: Doc, name: str, value: str | None) -> None:
        """Writes a value into the members that it is made of.

        Raises Refused for a status that the system shows by a member nobody can write, such as a time.
        """
        if name in self._times:
            _divide(self._times[name], doc, value)
        elif name in self._signs and value is not None:
            sign = self._signs[name].get(value)
            if not isinstance(sign, Mapping):
                reason = f"{name}: значение «{value}» система ставит только сама"
                raise refused(self._side, Complaint("not_writable", reason, name))
            _set(doc, sign)


def _joined(word: DividedTime, doc: Doc) -> str:
    """Returns day and hour as one text. An hour before ten may lack its zero."""
    day, hour = (place_reader(place)(doc) for place in (word.date, word.time))
    if not isinstance(day, str) or not isinstance(hour, str):
        return day if isinstance(day, str) else ""
    return f"{day} {'0' if hour[1:2] == ':' else ''}{hour}".strip()


def _divide(word: DividedTime, doc: Doc, value: str | None) -> None:
    day, _, hour = (value or "").replace("T", " ", 1).partition(" ")
    for place, part in ((word.date, day), (word.time, hour)):
        if part:
            path_writer.put(doc, keys_at(place), part)
        else:
            path_writer.drop(doc, keys_at(place))


def _set(doc: Doc, sign: Sign) -> None:
    values: Mapping[str, Any] = sign if isinstance(sign, Mapping) else {}
    for place, value in values.items():
        path_writer.put(doc, keys_at(place), value[0] if isinstance(value, tuple) else value)
