"""Read the files of document templates once, and describe the errors in them."""

import hashlib
import os
import re
import traceback
from codecs import BOM_UTF8
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from copy import copy
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from jinja2 import BaseLoader, Environment, TemplateError, TemplateNotFound, TemplateSyntaxError, Undefined
from jinja2.environment import Template, TemplateModule
from jinja2.loaders import split_template_path
from jinja2.sandbox import ImmutableSandboxedEnvironment
from lxml import etree

from medmost.domain.errors import Fatal
from medmost.domain.wait_reasons import TEMPLATE_ERROR
from medmost.features.federal.documents.cda.values import TemplateMistake, TemplateSection
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

TEMPLATE: Final = "document.xml"
ASSUMED: Final = "assumed.xml"
PLACE: Final = "medmost-place"
_START_TAG: Final = re.compile(rb"<[A-Za-z][\w:.-]*(?=[\s/>])")
assumed_names: Final[ContextVar[set[str]]] = ContextVar("assumed_names")
"""The variables of `ASSUMED` that the current rendering has read."""


def read_directory(root: Path) -> dict[Path, bytes]:
    """Return the contents of all readable files under a directory."""
    contents = {}
    for directory, __, names in os.walk(root, followlinks=True):
        for path in filter(Path.is_file, (Path(directory, name) for name in names)):
            with suppress(OSError):
                contents[path] = path.read_bytes()
    return contents


class TemplateFiles(BaseLoader):
    """The files that one edition can use, as they were at startup. An edit takes effect at a restart."""

    def __init__(self, folders: Sequence[Path], contents: Mapping[Path, bytes]) -> None:
        self._files: dict[str, tuple[Path, bytes]] = {}
        for folder in folders:
            for path, content in contents.items():
                if path.is_relative_to(folder):
                    self._files.setdefault(path.relative_to(folder).as_posix(), (path, content))
        self.paths = {name: path for name, (path, __) in self._files.items()}
        self.digest = hashlib.sha256(repr(sorted(self._files.items())).encode()).digest()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, TemplateFiles) and self.digest == other.digest

    def __hash__(self) -> int:
        return hash(self.digest)

    def get_source(self, environment: Environment, template: str) -> tuple[str, str, Callable[[], bool]]:  # noqa: ARG002  # Jinja's interface
        name = "/".join(split_template_path(template))
        if name not in self._files:
            raise TemplateNotFound(template)
        path, content = self._files[name]
        try:
            return content.decode("utf-8-sig"), str(path), lambda: True
        except UnicodeDecodeError as error:
            line = content.count(b"\n", 0, error.start) + 1
            raise TemplateSyntaxError("the file is not in UTF-8", line, name, str(path)) from None

    def list_templates(self) -> list[str]:
        return sorted(self._files)

    def path_of(self, name: str) -> Path | None:
        return self.paths.get(name)

    def with_places(self) -> TemplateFiles:
        """Return templates whose elements state their own file and line, in the attribute `PLACE`."""
        located = copy(self)
        located._files = {}
        for name, (path, content) in self._files.items():
            lines = (
                _START_TAG.sub(rf'\g<0> {PLACE}="{quote(name)}:{number}"'.encode(), line)
                for number, line in enumerate(content.splitlines(keepends=True), 1)
            )
            located._files[name] = path, b"".join(lines)
        located.digest = self.digest + PLACE.encode()
        return located

    def is_empty(self, name: str) -> bool:
        return name in self._files and not self._files[name][1].removeprefix(BOM_UTF8).strip()

    def describe(self, number: str, error: Exception) -> Fatal:
        """Return the error for an exception in these templates, with its file and line."""
        paths = set(map(str, self.paths.values()))
        frames = traceback.extract_tb(error.__traceback__)
        places = [(frame.filename, frame.lineno) for frame in frames if frame.filename in paths]
        if isinstance(error, TemplateSyntaxError) and error.filename:
            places.append((error.filename, error.lineno))
        place = verbatim(str(self.path_of(TEMPLATE) or TEMPLATE))
        if places:
            place = _("{file}, line {line}").format(file=places[-1][0], line=places[-1][1])
        message = _("error in the template of edition {number}: {place}: {reason}")
        return Fatal(TEMPLATE_ERROR, message.format(number=number, place=place, reason=_reason(error)))


def _reason(error: Exception) -> Message:
    """Describe an exception. The text of an arbitrary one is omitted, because it can quote a record."""
    if isinstance(error, TemplateMistake):
        return error.reason
    if isinstance(error, TemplateNotFound):
        return _(t"the file {error.name} does not exist")
    text = str(error).partition("\n")[0][:300]
    if isinstance(error, etree.XMLSyntaxError):
        return _(t"its output is not well-formed XML: {text}")
    return verbatim(text if isinstance(error, TemplateError | TypeError) else type(error).__name__)


class _UnknownField(TemplateMistake):
    def __init__(self, path: str) -> None:
        super().__init__(_(t"the field {path} does not exist"))


class _AssumedModule(TemplateModule):
    """Records the variables that are read, even by `from … import`, which bypasses the sandbox."""

    def __getattribute__(self, name: str) -> Any:
        if not name.startswith("_"):
            assumed_names.get().add(name)
        return super().__getattribute__(name)


class _Template(Template):
    def make_module(self, *arguments: Any, **options: Any) -> TemplateModule:
        module_class = _AssumedModule if self.name == ASSUMED else TemplateModule
        return module_class(self, self.new_context(*arguments, **options))


class Sandbox(ImmutableSandboxedEnvironment):
    """A Jinja environment whose errors name an unknown field, and never a key that a record has supplied."""

    template_class = _Template

    def getattr(self, obj: Any, attribute: str) -> Any:
        return self._named(super().getattr(obj, attribute), obj, attribute)

    def getitem(self, obj: Any, argument: Any) -> Any:
        return self._named(super().getitem(obj, argument), obj, argument, is_computed=True)

    def _named(self, value: Any, owner: Any, key: Any, *, is_computed: bool = False) -> Any:
        if not isinstance(value, Undefined):
            return value
        if isinstance(owner, TemplateSection):
            return self.undefined(hint=f"{owner._path}.{key}", exc=_UnknownField)
        return self.undefined(hint="there is no item with this key") if is_computed else value
