"""Official dictionaries (НСИ), of which signed documents take their codes."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from medmost.operations.base import Act, Request, operation
from medmost.operations.rights import Right


class DictionaryRows(Struct, kw_only=True):
    """One version of a dictionary with all its rows."""

    oid: str
    version: str
    name: str
    columns: list[str]
    rows: list[list[str]]
    sample: bool = False


class DictionaryLoad(Struct, kw_only=True):
    """What became of one: `older` ones are left aside. `former`: the version that was there before."""

    oid: str
    name: str
    version: str
    former: str | None
    size: int
    outcome: Literal["loaded", "present", "older"]


@operation("dictionaries.load", Right.SETTINGS)
class LoadDictionaries(Act[list[DictionaryLoad]]):
    """Take in versions of dictionaries"""

    dictionaries: list[DictionaryRows]
    older: bool = False

    def exit_code(self, answer: list[DictionaryLoad]) -> int:
        return int(any(one.outcome == "older" for one in answer))


class DictionaryLine(Struct, kw_only=True):
    """`version`:

    None for one that templates need and nobody has loaded. `lacks`: codes that templates name.
    """

    oid: str
    name: str
    version: str | None
    sample: bool
    size: int
    loaded_at: float | None
    used_by: list[str]
    lacks: list[str]


@operation("dictionaries.list", Right.STATE)
class ListDictionaries(Request[list[DictionaryLine]]):
    """Dictionaries that are loaded, and what templates lack of them"""

    def exit_code(self, answer: list[DictionaryLine]) -> int:
        return int(any(line.used_by and (line.version is None or line.lacks) for line in answer))
