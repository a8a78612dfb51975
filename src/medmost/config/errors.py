"""Collection of configuration errors, each with its file, line, key and the allowed values."""

import re
import tomllib
from pathlib import Path
from typing import Any

from medmost.domain.errors import Fatal
from medmost.files.access import invalid_character_hint, parse_toml, read_limited_text, reason
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

Key = tuple[str | int, ...]
"""The path to a value, made up of table names, keys and list indexes."""
_HEADER = re.compile(r"\s*(\[\[?)\s*([^\[\]]+?)\s*\]")
_ASSIGNMENT = re.compile(r"""\s*((?:[\w-]+|"[^"]*"|'[^']*')(?:\s*\.\s*(?:[\w-]+|"[^"]*"|'[^']*'))*)\s*=""")
_KEY_PART = re.compile(r"""'[^']*'|"[^"]*"|[^.\s]+""")
_SYNTAX_POSITION = re.compile(r"\(at line (\d+), column (\d+)\)")


class SecretUnavailable(Fatal):
    """A configuration whose only errors are failed secret commands, which may succeed later."""


class ConfigErrors:
    """A collector of configuration errors, so that all of them can be reported together."""

    def __init__(self) -> None:
        self.found: list[tuple[str, Message]] = []  # codes and messages
        self.failed_commands = 0
        self.unregistered = False
        """Whether any of the files that `medmost access` creates or prompts for are missing."""

    def add(self, code: str, location: Message, message: Message) -> None:
        """Add an error. `location` describes where it occurs, in Russian and in English."""
        self.found.append((code, verbatim("{location}: {reason}").format(location=location, reason=message)))

    def raise_if_any(self) -> None:
        if self.found:
            message = join("\n", [text for __, text in self.found])
            if self.unregistered:
                message = _(t"{message}; `medmost access` guides you through the missing settings")
            is_temporary = self.failed_commands == len(self.found)
            raise (SecretUnavailable if is_temporary else Fatal)(self.found[0][0], message)


class Source:
    """A parsed TOML file, with the line number of each key."""

    def __init__(self, path: Path, prefix: Key, errors: ConfigErrors) -> None:
        self.path = path
        self.prefix = prefix
        self.values: dict[str, Any] = {}
        self.lines: dict[Key, int] = {}
        text = ""
        try:
            text = read_limited_text(path)
            self.values = parse_toml(text)
            self.lines = key_lines(text)
        except tomllib.TOMLDecodeError as error:
            position = _SYNTAX_POSITION.search(str(error))
            line = f":{position[1]}" if position else ""
            detail = _SYNTAX_POSITION.sub("", str(error)).strip()
            location = f"{path.name}{line}"
            hint = invalid_character_hint(
                "".join(text.splitlines()[int(position[1]) - 1 : int(position[1])]) if position else ""
            )
            message = _(t"invalid TOML ({detail}); put strings in quotes and sections in [brackets]{hint}")
            errors.add("MM-CFG-SYNTAX", verbatim(location), message)
        except UnicodeDecodeError:
            message = _("the file must be encoded in UTF-8")
            errors.add("MM-CFG-SYNTAX", verbatim(path.name), message)
        except OSError as error:
            message = reason(path, error, internal=True)
            if not path.parent.is_dir() or isinstance(error, FileNotFoundError):
                message = _(
                    t"{message}; `medmost init` creates a new directory and `medmost access` fills it in"
                )
            errors.add("MM-CFG-FILE", verbatim(path.name), message)

    def locate(self, key: Key) -> Message:
        """Return the location of a key in both languages, such as ``medmost.toml:5: poll.max``.

        If the key is not in the file, use the line of its first child, or else of its nearest parent.
        """
        local_key = key[len(self.prefix) :]
        children = (number for other, number in self.lines.items() if other[: len(local_key)] == local_key)
        parents = (
            self.lines[local_key[:n]] for n in range(len(local_key), 0, -1) if local_key[:n] in self.lines
        )
        line = self.lines.get(local_key) or next(children, None) or next(parents, None)
        text = f"{self.path.name}{f':{line}' if line else ''}: {dotted(key)}"
        return verbatim(text)


def dotted(key: Key) -> str:
    return "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in key).lstrip(".")


def key_lines(text: str) -> dict[Key, int]:
    """Return the line number of each table and key.

    Keys in an inline table are not listed, so they resolve to the line of their outermost key.
    """
    lines: dict[Key, int] = {}
    table: Key = ()
    array_indexes: dict[Key, int] = {}
    for number, line in enumerate(text.splitlines(), 1):
        if header := _HEADER.match(line):
            table = _split_key(header[2])
            if header[1] == "[[":
                array_indexes[table] = array_indexes.get(table, -1) + 1
                table = (*table, array_indexes[table])
            lines.setdefault(table, number)
        elif assignment := _ASSIGNMENT.match(line):
            lines.setdefault((*table, *_split_key(assignment[1])), number)
    return lines


def _split_key(text: str) -> Key:
    return tuple(part.strip("\"'") for part in _KEY_PART.findall(text))
