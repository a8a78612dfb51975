"""Everything wrong with a configuration at once: each with file, line, key and what is allowed."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.files.access import reason, spoilt_by

Key = tuple[str | int, ...]
"""Where a value sits: names of tables and keys, numbers of list items."""
_HEADER = re.compile(r"\s*(\[\[?)\s*([^\[\]]+?)\s*\]")
_ASSIGNMENT = re.compile(r"""\s*((?:[\w-]+|"[^"]*"|'[^']*')(?:\s*\.\s*(?:[\w-]+|"[^"]*"|'[^']*'))*)\s*=""")
_SYNTAX_PLACE = re.compile(r"\(at line (\d+), column (\d+)\)")


class Trouble(msgspec.Struct, frozen=True):
    code: str
    place: str
    ru: str
    en: str


class Troubles:
    """Collects troubles, so that a person sees every mistake in one go."""

    def __init__(self) -> None:
        self.found: list[Trouble] = []
        self.unregistered = False
        """Whether files are missing that `medmost access` makes or asks for."""

    def add(self, code: str, place: tuple[str, str], ru: str, en: str) -> None:
        """`place` is the Russian and the English name of the spot."""
        self.found.append(Trouble(code, place[0], f"{place[0]}: {ru}", f"{place[1]}: {en}"))

    def raise_if_any(self) -> None:
        if self.found:
            ru, en = [one.ru for one in self.found], [one.en for one in self.found]
            if self.unregistered:
                ru[-1] += "; чего не хватает, по шагам спросит medmost access"
                en[-1] += "; `medmost access` asks for what is missing, step by step"
            raise Fatal(self.found[0].code, "\n".join(ru), "\n".join(en))


class Source:
    """One TOML file: its values, and on which line each key stands."""

    def __init__(self, path: Path, prefix: Key, troubles: Troubles) -> None:
        self.path = path
        self.prefix = prefix
        self.values: dict[str, Any] = {}
        self.lines: dict[Key, int] = {}
        text = ""
        try:
            text = path.read_text(encoding="utf-8-sig")
            self.values = tomllib.loads(text)
            self.lines = key_lines(text)
        except tomllib.TOMLDecodeError as error:
            at = _SYNTAX_PLACE.search(str(error))
            line = f":{at[1]}" if at else ""
            why = _SYNTAX_PLACE.sub("", str(error)).strip()
            place = f"{path.name}{line}"
            sign = spoilt_by("".join(text.splitlines()[int(at[1]) - 1 : int(at[1])]) if at else "")
            ru = f"это не TOML ({why}); строки пишутся в кавычках, разделы — в [скобках]{sign[0]}"
            en = f"not TOML ({why}); texts go in quotes, sections in [brackets]{sign[1]}"
            troubles.add("MM-CFG-SYNTAX", (place, place), ru, en)
        except UnicodeDecodeError:
            ru, en = "файл должен быть в кодировке UTF-8", "the file has to be UTF-8"
            troubles.add("MM-CFG-SYNTAX", (path.name, path.name), ru, en)
        except OSError as error:
            ru, en = reason(path, error, ours=True)
            if not path.parent.is_dir() or isinstance(error, FileNotFoundError):
                ru = f"{ru}; новую папку создаёт medmost init, заполняет medmost access"
                en = f"{en}; `medmost init` makes a new folder, `medmost access` fills it"
            troubles.add("MM-CFG-FILE", (path.name, path.name), ru, en)

    def place(self, key: Key) -> tuple[str, str]:
        """`medmost.toml:5: poll.max`; the nearest line above where the key itself is not written."""
        own = key[len(self.prefix) :]
        line = next((self.lines[own[:n]] for n in range(len(own), 0, -1) if own[:n] in self.lines), None)
        text = f"{self.path.name}{f':{line}' if line else ''}: {dotted(key)}"
        return text, text


def dotted(key: Key) -> str:
    return "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in key).lstrip(".")


def key_lines(text: str) -> dict[Key, int]:
    """The line of each table and key. Keys inside inline tables have the line of their outermost key."""
    lines: dict[Key, int] = {}
    table: Key = ()
    items: dict[Key, int] = {}
    for number, line in enumerate(text.splitlines(), 1):
        if header := _HEADER.match(line):
            table = _names(header[2])
            if header[1] == "[[":
                items[table] = items.get(table, -1) + 1
                table = (*table, items[table])
            lines.setdefault(table, number)
        elif assignment := _ASSIGNMENT.match(line):
            lines.setdefault((*table, *_names(assignment[1])), number)
    return lines


def _names(text: str) -> Key:
    return tuple(part.strip().strip("\"'") for part in text.split("."))
