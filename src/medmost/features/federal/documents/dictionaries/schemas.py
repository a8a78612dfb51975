"""Requests and responses for the official dictionaries (НСИ) that provide codes for signed documents."""

from typing import Literal

from msgspec import Struct

from medmost.operations.base import LocalizedText, Request, WriteOperation, operation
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
    """The result of loading one dictionary.

    The outcome `older` means that it was skipped. `former` is the previously stored version.
    """

    oid: str
    name: str
    version: str
    former: str | None
    size: int
    outcome: Literal["loaded", "present", "older"]
    warnings: list[LocalizedText] = []


@operation("dictionaries.load", Right.SETTINGS)
class LoadDictionaries(WriteOperation[list[DictionaryLoad]]):
    """Load dictionary versions"""

    dictionaries: list[DictionaryRows]
    older: bool = False

    def exit_code(self, response: list[DictionaryLoad]) -> int:
        return int(any(result.outcome == "older" for result in response))


class DictionaryLine(Struct, kw_only=True):
    """The status of one dictionary.

    `version` is None if templates need the dictionary but it is not loaded. `lacks` lists the codes that
    templates use but the dictionary does not contain. It `is_optional` if no edition in use needs it.
    """

    oid: str
    name: str
    version: str | None
    sample: bool
    size: int
    loaded_at: float | None
    used_by: list[str]
    lacks: list[str]
    is_optional: bool = False


@operation("dictionaries.list", Right.STATE)
class ListDictionaries(Request[list[DictionaryLine]]):
    """List the loaded dictionaries and the missing codes that templates need"""

    def exit_code(self, response: list[DictionaryLine]) -> int:
        return int(any(not line.is_optional and (line.version is None or line.lacks) for line in response))
