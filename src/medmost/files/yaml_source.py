"""Load YAML with source positions, so that errors can include line numbers."""

import re
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from yaml import MappingNode, MarkedYAMLError, Node, ScalarNode, SequenceNode, YAMLError

from medmost.domain.errors import Fatal
from medmost.domain.limits import (
    MAX_DEPTH,
    MAX_FILE_BYTES,
    MAX_SPECIFICATION_VALUES,
    MAX_YAML_DEPTH,
    MAX_YAML_VALUES,
    megabytes,
)
from medmost.files.access import invalid_character_hint, read_limited_text, reason
from medmost.translation import EMPTY, Message, pgettext
from medmost.translation import gettext as _

_STEP = re.compile(r"\.([^.\[\]]+)|\[(\d+)\]|\[\.\.\.\]")
_TAG = "tag:yaml.org,2002:"
_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]{0,99})")
_FLOAT = re.compile(r"-?[0-9]+\.[0-9]+")


class _Yaml12(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]  # use libyaml if it is available
    """A loader with YAML 1.2 scalars, so `no` and `12:30` are strings. All our tools use these rules."""

    yaml_implicit_resolvers: dict[str, list[tuple[str, re.Pattern[str]]]] = {}  # noqa: RUF012  # PyYAML defines this as a mutable class attribute


_FLOATS = (
    r"[-+]?(?:[0-9][0-9_]*\.[0-9_]*(?:[eE][-+]?[0-9]+)?|[0-9][0-9_]*[eE][-+]?[0-9]+|\.[0-9_]+(?:[eE][-+][0-9]+)?"
    r"|\.(?:inf|Inf|INF))|\.(?:nan|NaN|NAN)"
)
for _kind, _pattern, _first in (
    ("null", r"~|null|Null|NULL|", ["~", "n", "N", ""]),
    ("bool", r"true|True|TRUE|false|False|FALSE", list("tTfF")),
    ("int", r"[-+]?(?:0b[01_]+|0o[0-7_]+|0x[0-9a-fA-F_]+|[0-9_]+)", list("-+0123456789")),
    ("float", _FLOATS, list("-+0123456789.")),
):
    _Yaml12.add_implicit_resolver(_TAG + _kind, re.compile(f"^(?:{_pattern})$"), _first)


class FileCodes(NamedTuple):
    """The error codes for one type of file, and the name of the thing that such a file describes."""

    syntax: str
    word: str
    rule: str
    subject: Message


KIND_FILE = FileCodes("MM-MAP-SYNTAX", "MM-MAP-WORD", "MM-MAP-RULE", _("data type"))
SYSTEM_FILE = FileCodes(
    "MM-SYSTEM-SYNTAX", "MM-SYSTEM-WORD", "MM-SYSTEM-RULE", pgettext("yaml source", "system")
)


class SourceLine(int):
    """A line number that records its file, because an overlay and its base file are read as one document."""

    file: Path

    def __new__(cls, number: int, file: Path) -> SourceLine:
        line = super().__new__(cls, number)
        line.file = file
        return line


class YamlSource:
    """A parsed YAML file that can look up the line of each value by path (``$.fields[2].emias``)."""

    codes = KIND_FILE
    max_depth = MAX_YAML_DEPTH

    def __init__(self, path: Path, codes: FileCodes = KIND_FILE) -> None:
        self.path = path
        self.codes = codes
        self._count = self._characters = 0
        self._root = self._compose(path)
        self.plain = self._plain(self._root)

    def line(self, path: str) -> int:
        """Return the line of the node at `path`, or of its nearest existing ancestor."""
        node = self._root
        for key, index in _STEP.findall(path):
            child = _child_node(node, key, index)
            if child is None:
                break
            node = child
        return SourceLine(node.start_mark.line + 1, self.path)

    def has(self, path: str) -> bool:
        """Return whether the file contains a value at `path`."""
        node: Node | None = self._root
        for key, index in _STEP.findall(path):
            node = _child_node(node, key, index) if node is not None else None
        return node is not None

    def own(self, path: str) -> bool:
        """Return whether the value at `path` is defined in this file rather than in a base file.

        For a file that is not an overlay, this is the same as `has`.
        """
        return self.has(path)

    def line_of_key(self, path: str, key: str) -> int:
        """Return the line of a key in the mapping at `path`."""
        node = self._root
        for name, index in _STEP.findall(path):
            node = _child_node(node, name, index) or node
        if isinstance(node, MappingNode):
            for key_node, __ in node.value:
                if key_node.value == key:
                    return SourceLine(key_node.start_mark.line + 1, self.path)
        return SourceLine(node.start_mark.line + 1, self.path)

    def error(self, code: str, line: int, field: str, message: Message) -> Fatal:
        """Return an error whose message is prefixed with the file, line and field."""
        file = line.file if isinstance(line, SourceLine) else self.path
        field_text = _(t", field {field}") if field else EMPTY
        return Fatal(code, _(t"{file}, line {line:d}{field_text}: {message}"))

    def _compose(self, path: Path) -> Node:
        text = ""
        try:
            text = read_limited_text(path)
            self._check_structure(text)
            node = yaml.compose(text, Loader=_Yaml12)
        except MarkedYAMLError as error:
            mark = error.problem_mark or error.context_mark
            line = mark.line + 1 if mark else 1
            message = invalid_character_hint("\n".join(text.splitlines()[max(0, line - 2) : line]), tabs=True)
            raise self.error(
                self.codes.syntax, line, "", _(t"invalid YAML: {error.problem}{message}")
            ) from None
        except OSError as error:
            raise self.error(self.codes.syntax, 1, "", reason(path, error, internal=True)) from None
        except (UnicodeDecodeError, YAMLError) as error:
            kind = type(error).__name__
            raise self.error(self.codes.syntax, 1, "", _(t"the file cannot be read ({kind})")) from None
        if not isinstance(node, MappingNode):
            message = self.codes.subject
            raise self.error(self.codes.syntax, 1, "", _(t"the file contains no {message} definition"))
        return node

    def _check_structure(self, text: str) -> None:
        """Check the limits before nodes are built, because libyaml builds them with unbounded recursion."""
        depth = count = 0
        for event in yaml.parse(text, Loader=_Yaml12):
            if isinstance(event, yaml.CollectionEndEvent):
                depth -= 1
            elif isinstance(event, yaml.NodeEvent):
                count += 1
                self._check_limits(event, depth, count // 2)  # a value may have a key
                depth += isinstance(event, yaml.CollectionStartEvent)

    def _check_limits(self, node: Node | yaml.Event, depth: int, count: int) -> None:
        if depth > self.max_depth:
            raise self._error_at(node, _(t"nested too deeply (more than {self.max_depth} levels)"))
        self._check_count(node, count)

    def _check_count(self, node: Node | yaml.Event, count: int) -> None:
        if count > MAX_YAML_VALUES:
            raise self._error_at(
                node,
                _(
                    t"the file has more than {MAX_YAML_VALUES} values: move long code tables to "
                    t"kinds/crosswalks/"
                ),
            )

    def _plain(self, node: Node, depth: int = 0) -> Any:
        """Convert a node to a Python value. The limits apply again, because this step expands aliases."""
        self._count += 1
        self._check_limits(node, depth, self._count)
        if isinstance(node, ScalarNode):
            return self._scalar(node)
        if isinstance(node, SequenceNode):
            return [self._plain(item, depth + 1) for item in node.value]
        plain: dict[str, Any] = {}
        for key_node, child in node.value:
            if not isinstance(key_node, ScalarNode):
                raise self._error_at(key_node, _("a key must be a scalar"))
            name = self._text(key_node)
            if name in plain:
                raise self.error(
                    self.codes.syntax,
                    key_node.start_mark.line + 1,
                    "",
                    _(t'the key "{name}" is defined twice'),
                )
            plain[name] = self._plain(child, depth + 1)
        return plain

    def _text(self, node: ScalarNode) -> str:
        self._characters += len(node.value)
        if self._characters > MAX_FILE_BYTES:
            raise self._error_at(
                node, _(t"the file is larger than {megabytes(MAX_FILE_BYTES)} after its aliases are expanded")
            )
        return str(node.value)

    def _scalar(self, node: ScalarNode) -> Any:
        tag = str(node.tag).removeprefix(_TAG)
        text = self._text(node)
        if tag == "null":
            return None
        if tag == "bool":
            return text.lower() == "true"
        if tag == "int" and _INTEGER.fullmatch(text):
            return int(text)
        if tag == "float" and _FLOAT.fullmatch(text):
            return float(text)
        if tag in {"int", "float"}:  # conversion would change the spelling of 007, 1e3 or 0x1F
            raise self._error_at(
                node,
                _('the number "{text}" must be quoted to preserve its exact form').format(text=text[:100]),
            )
        return text

    def _error_at(self, node: Node | yaml.Event, message: Message) -> Fatal:
        return self.error(self.codes.syntax, node.start_mark.line + 1, "", message)


class ForeignYaml(YamlSource):
    """A YAML file of another tool, such as an API specification. It may be deeper and larger than ours."""

    max_depth = MAX_DEPTH

    def _check_count(self, node: Node | yaml.Event, count: int) -> None:
        if count > MAX_SPECIFICATION_VALUES:
            message = _(t"the file has more than {MAX_SPECIFICATION_VALUES} values")
            raise self._error_at(node, message)

    def _scalar(self, node: ScalarNode) -> Any:
        is_number = str(node.tag).endswith((":int", ":float"))
        return self._text(node) if is_number and not _INTEGER.fullmatch(node.value) else super()._scalar(node)


def _child_node(node: Node, key: str, index: str) -> Node | None:
    if isinstance(node, MappingNode) and key:
        return next((child for key_node, child in node.value if key_node.value == key), None)
    if isinstance(node, SequenceNode) and index and int(index) < len(node.value):
        child: Node = node.value[int(index)]
        return child
    return None
