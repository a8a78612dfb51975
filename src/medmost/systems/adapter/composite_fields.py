"""Composite values that are built from several members of a record and split again for writes.

Some systems store the date and time of a visit separately, or encode its status in several members. The
composite value is added under `medmost`, like the numbers of `NamedRecords`.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from medmost.domain.record import Doc, Side
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import DividedTime, Sign, SystemFile
from medmost.systems.adapter.paths import keys_at, path_reader, sign_reader
from medmost.systems.error_mapping import RemoteError, rejection_error
from medmost.translation import gettext as _


class CompositeFields:
    def __init__(self, side: Side, system: SystemFile) -> None:
        self._side = side
        self._times = system.times
        self._signs: dict[str, dict[str, Sign]] = {
            name: {text: {}} for name, text in system.constants.items()
        }
        self._signs |= system.signs
        self.names = (*self._times, *self._signs)

    def values_in(self, doc: Doc) -> Iterator[tuple[str, str]]:
        """Yield the name and value of each composite field in a document."""
        for name, config in self._times.items():
            if moment := _join_time(config, doc):
                yield name, moment
        for name, signs in self._signs.items():
            value = next((value for value, sign in signs.items() if sign_reader(sign)(doc)), None)
            if value is not None:
                yield name, value

    def put(self, doc: Doc, name: str, value: str | None) -> None:
        """Write a composite value to its underlying members.

        Raises Refused if the system derives the status from a read-only member, such as a timestamp.
        """
        if name in self._times:
            _split_time(self._times[name], doc, value)
        elif name in self._signs and value is not None:
            sign = self._signs[name].get(value)
            if not isinstance(sign, Mapping):
                reason = _(t'{name}: only the system itself can set the value "{value}"').ru
                raise rejection_error(self._side, RemoteError("not_writable", reason, name))
            _set(doc, sign)


def _join_time(config: DividedTime, doc: Doc) -> str:
    """Join the date and time into one string, adding a leading zero to the hour if needed."""
    day, hour = (path_reader(path)(doc) for path in (config.date, config.time))
    if not isinstance(day, str) or not isinstance(hour, str):
        return day if isinstance(day, str) else ""
    return f"{day} {'0' if hour[1:2] == ':' else ''}{hour}".strip()


def _split_time(config: DividedTime, doc: Doc, value: str | None) -> None:
    day, __, hour = (value or "").replace("T", " ", 1).partition(" ")
    for path, part in ((config.date, day), (config.time, hour)):
        if part:
            path_writer.put(doc, keys_at(path), part)
        else:
            path_writer.drop(doc, keys_at(path))


def _set(doc: Doc, sign: Sign) -> None:
    values: Mapping[str, Any] = sign if isinstance(sign, Mapping) else {}
    for path, value in values.items():
        path_writer.put(doc, keys_at(path), value[0] if isinstance(value, tuple) else value)
