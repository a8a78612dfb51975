"""Identify the data that a document was made from, independently of the wording of its template."""

import hashlib
from collections.abc import Mapping
from typing import Any, Final

import msgspec
import orjson

from medmost.store.channels.documents import DocumentSource

_CONTACTS: Final = frozenset(
    {"patient.phone", "organization.phone", "organization.address", "organization.postal_code"}
)
"""A waiting document retains the contact details of its date."""


class TemplateInput(msgspec.Struct, frozen=True):
    """The data that was available to a template, the fields that it has read and the codes that it got."""

    data: Mapping[str, Mapping[str, Any]] = {}
    fields: tuple[str, ...] = ()
    codes: Mapping[str, str] = {}

    def source(self) -> DocumentSource:
        """Return the description of this data that is stored with a file."""
        fields = tuple(path for path in self.fields if path not in _CONTACTS)
        return DocumentSource(fields, self._digest(fields), dict(self.codes))

    def matches(self, source: DocumentSource) -> bool:
        """Return whether the values of a stored file are still current, and still have the same codes."""
        has_same_codes = all(self.codes.get(lookup, code) == code for lookup, code in source.codes.items())
        return has_same_codes and self._digest(source.fields) == source.digest

    def _digest(self, fields: tuple[str, ...]) -> bytes:
        paths = (path.partition(".") for path in fields)
        values = [_without_empty(self.data.get(section, {}).get(name)) for section, __, name in paths]
        return hashlib.sha256(orjson.dumps(values, default=str, option=orjson.OPT_SORT_KEYS)).digest()


def _without_empty(value: Any) -> Any:
    """Omit the empty columns of rows, so that a column which a later release adds changes nothing."""
    if isinstance(value, Mapping):
        return {name: item for name, item in value.items() if item is not None}
    return [_without_empty(item) for item in value] if isinstance(value, list | tuple) else value
