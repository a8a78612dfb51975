"""The values that a template reads. They report missing data while the template is rendered."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from medmost.domain.values.xml_text import xml_safe
from medmost.translation import Message
from medmost.translation import gettext as _


class Value:
    """A template value with its path. Rendering an empty value records a validation error."""

    __slots__ = ("_report", "path", "value")

    def __init__(self, path: str, value: Any, report: Callable[[str, Message], None]) -> None:
        self.path = path
        self.value = value
        self._report = report

    def __str__(self) -> str:
        if self.value is None or self.value == "":
            self.report_error(_("the value is missing"))
            return ""
        return xml_safe(str(self.value)).strip()

    def __bool__(self) -> bool:
        return bool(self.value)

    def __eq__(self, other: object) -> bool:
        return bool(self.value == (other.value if isinstance(other, Value) else other))

    def __hash__(self) -> int:
        return hash(self.path)

    def __iter__(self) -> Iterator[TemplateSection]:
        """Yield the rows of a list. An empty list is a validation error."""
        if not self.value:
            self.report_error(_("the list is empty"))
        for number, row in enumerate(self.value or ()):
            yield TemplateSection(f"{self.path}[{number}]", row, self._report)

    def report_error(self, reason: Message) -> None:
        """Record a validation error for this value."""
        self._report(self.path, reason)


class TemplateSection:
    """A section of the template data, such as `patient`. An unknown field is a template error."""

    def __init__(self, path: str, fields: Mapping[str, Any], report: Callable[[str, Message], None]) -> None:
        self._path = path
        self._fields = fields
        self._report = report

    def __getattr__(self, name: str) -> Value:
        if name.startswith("_") or name not in self._fields:
            raise AttributeError(name)
        return Value(f"{self._path}.{name}", self._fields[name], self._report)
