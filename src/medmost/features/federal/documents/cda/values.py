"""The values that a template reads. They report missing data while the template is rendered."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from jinja2 import UndefinedError

from medmost.domain.values.xml_text import xml_safe
from medmost.translation import Message
from medmost.translation import gettext as _


class TemplateMistake(UndefinedError):
    """An error in a template, as opposed to the record that it renders."""

    def __init__(self, reason: Message) -> None:
        super().__init__(reason.en)
        self.reason = reason


class Value:
    """A template value with its path. Rendering an empty value records a validation error.

    `row_name` is the name of the row that the value identifies, if the value is a row's code.
    """

    __slots__ = ("_report", "path", "row_name", "value")

    def __init__(
        self, path: str, value: Any, report: Callable[[str, Message], None], row_name: str = ""
    ) -> None:
        self.path = path
        self.row_name = row_name
        self.value = value
        self._report = report

    @property
    def is_empty(self) -> bool:
        return self.value is None or self.value == ""

    def __str__(self) -> str:
        if self.is_empty:
            self.report_missing()
            return ""
        return xml_safe(str(self.value)).strip()

    def __bool__(self) -> bool:
        return bool(self.value)

    def __eq__(self, other: object) -> bool:
        return bool(self.value == (other.value if isinstance(other, Value) else other))

    def __contains__(self, item: object) -> bool:
        return item in (self.value or ())

    def __hash__(self) -> int:
        return hash(self.path)

    def __iter__(self) -> Iterator[TemplateSection]:
        """Yield the rows of a list. An empty list is a validation error."""
        if not self.value:
            self.report_error(_("the list is empty"))
        for number, row in enumerate(self.value or ()):
            yield TemplateSection(f"{self.path}[{number}]", row, self._report)

    def report_missing(self) -> None:
        """Record that the document requires this value."""
        self.report_error(_("the value is missing"))

    def report_error(self, reason: Message) -> None:
        """Record a validation error for this value."""
        self._report(self.path, reason)


class TemplateSection:
    """A section of the template data, such as `patient`. An unknown field is a template error.

    The paths of the fields that the template asks for are added to `read`.
    """

    def __init__(
        self,
        path: str,
        fields: Mapping[str, Any],
        report: Callable[[str, Message], None],
        read: set[str] | None = None,
    ) -> None:
        self._read = set() if read is None else read
        self._path = path
        self._fields = fields
        self._report = report

    def __getattr__(self, name: str) -> Value:
        if name.startswith("_"):
            raise AttributeError(name)
        self._read.add(f"{self._path}.{name}")
        if name not in self._fields:
            raise AttributeError(name)
        row_name = str(self._fields.get("name") or "") if name == "code" else ""
        return Value(f"{self._path}.{name}", self._fields[name], self._report, row_name)
