"""Edit a configuration directory. Settings are updated in place, and secrets are stored with mode 0600."""

import json
import os
import re
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import tomlkit
import yaml

from medmost.config.custom_system import needs_exchange
from medmost.config.system_files import system_names_in, systems_in
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.files.access import (
    inherit_owner,
    make_directory,
    parse_toml,
    read_limited_text,
    reason,
    write_new,
)
from medmost.systems.adapter.definition.language import SystemFile
from medmost.translation import gettext as _

ACCESS_FILE: Final = "access.toml"
"""The file that stores organization details that are not settings. It contains no secrets."""


class Installation:
    """A directory created by `medmost init`. Edits preserve the comments and order of its files."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for name in ("medmost.toml", "systems.toml"):
            if not (folder / name).is_file():
                raise Fatal(
                    "MM-CFG-FILE",
                    _(t"{folder} has no {name}; run `medmost init` to create a configuration directory"),
                )

    def value(self, file: str, section: str, key: str) -> str:
        """Return a setting as a string, which is empty if it is not set.

        Raises:
            Fatal: MM-CFG-SYNTAX if the file is not valid TOML.
        """
        return str(self._table(file, section).get(key, ""))

    def setting(self, file: str, section: str, key: str) -> str:
        """Return a setting as the service will see it: a variable overrides the file."""
        path = ["systems"] * (file == "systems.toml") + [*section.split("."), key]
        variable = "MEDMOST_" + "__".join(path).upper()
        return os.environ.get(variable) or self.value(file, section, key)

    def channels(self) -> dict[str, Any]:
        return self._table("systems.toml", "gosuslugi.channels")

    def needs_exchange(self) -> bool:
        return needs_exchange(self.channels(), self.folder)

    def clinic_system(self) -> SystemFile:
        return systems_in(self.folder)[Side.EMIAS]

    def _table(self, file: str, section: str) -> dict[str, Any]:
        table: Any = self._load_toml(file)
        for part in section.split("."):
            table = table.get(part) if isinstance(table, dict) else None
        return table if isinstance(table, dict) else {}

    def _load_toml(self, file: str) -> dict[str, Any]:
        path = self.folder / file
        try:
            return parse_toml(read_limited_text(path)) if path.exists() else {}
        except (OSError, UnicodeDecodeError, tomllib.TOMLDecodeError) as error:
            raise Fatal("MM-CFG-SYNTAX", _(t"{file} is not valid TOML ({error})")) from None

    def put(self, file: str, section: str, key: str, value: object) -> None:
        """Update a setting, or remove it if `value` is None. An unchanged file is not written."""
        if self._table(file, section).get(key) == value:
            return
        path = self.folder / file
        text = path.read_text(encoding="utf-8-sig") if path.exists() else ""
        document = tomlkit.parse(text if value is None else _uncommented(text, section, key))
        table: Any = document
        for part in section.split("."):
            table = table.setdefault(part, {})
        if value is None:
            del table[key]
        elif isinstance(value, dict):
            table[key] = tomlkit.inline_table()
            table[key].update(value)
        else:
            table[key] = value
        self._write(path, document.as_string(), 0o644)

    def put_definition(self, key: str, value: Mapping[str, str]) -> None:
        """Set a top-level key in the clinic's system file, which is created if the system is built in."""
        name = system_names_in(self.folder)[Side.EMIAS]
        path = self.folder / "systems" / f"{name}.yaml"
        text = path.read_text(encoding="utf-8-sig") if path.exists() else f"extends: {name}\n"
        root = yaml.compose(text, yaml.SafeLoader)
        if root.flow_style:
            message = _(t"{path.name} is written as JSON: set {key} in it by hand")
            raise Fatal("MM-CFG-FILE", message)
        lines = text.splitlines()
        entry = f"{key}: {json.dumps(value, ensure_ascii=False)}"
        found = [(name_node, node) for name_node, node in root.value if name_node.value == key]
        if found:
            first, end = found[0][0].start_mark.line, found[0][1].end_mark
            lines[first : end.line + (end.column > 0)] = [entry]  # a block ends at the start of the next key
        else:
            lines.append(entry)
        make_directory(path.parent)
        self._write(path, "\n".join(lines) + "\n", 0o644)

    def secret(self, name: str) -> str:
        """Return the contents of a secret file, or an empty string if it does not exist."""
        path = self._secret_path(name)
        return path.read_text(encoding="utf-8-sig").strip() if path.is_file() else ""

    def put_secret(self, name: str, text: str) -> None:
        """Write a secret to a file that is never readable by other users, even briefly."""
        path = self._secret_path(name)
        make_directory(path.parent, 0o700)
        if self.secret(name) != text.strip():
            self._write(path, text.strip() + "\n", 0o600)

    def write_document(self, name: str, text: str) -> Path:
        """Write a document for a third party to `access/`, and return its path."""
        path = self.folder / "access" / name
        make_directory(path.parent)
        self._write(path, text, 0o644)
        return path

    def remove_document(self, name: str) -> None:
        (self.folder / "access" / name).unlink(missing_ok=True)

    def read_document(self, name: str) -> str:
        """Return a document written by `write_document`, or an empty string if it does not exist."""
        path = self.folder / "access" / name
        return path.read_text(encoding="utf-8-sig") if path.is_file() else ""

    def _secret_path(self, name: str) -> Path:
        return self.folder / "secrets" / name

    def _write(self, path: Path, text: str, mode: int) -> None:
        """Replace a file atomically, so that a full disk or power failure leaves the old file intact."""
        temp_path = path.with_name(path.name + ".new")
        try:
            temp_path.unlink(missing_ok=True)
            write_new(temp_path, text.encode(), mode)
            inherit_owner(temp_path, like=path if path.exists() else None)
            temp_path.replace(path)
        except OSError as error:
            raise Fatal("MM-CFG-FILE", reason(path, error)) from error


def _uncommented(text: str, section: str, key: str) -> str:
    """Enable the commented example of a setting, so that its value stays above the examples of tables."""
    header = rf"^\[{re.escape(section)}\].*\n"
    found = re.search(rf"(?m){header}(?:(?!\[).*\n)*?(# ){key} = ", text)
    if found is None:
        return text
    enabled = text[: found.start(1)] + text[found.end(1) :]
    try:
        parse_toml(enabled)
    except tomllib.TOMLDecodeError:  # the setting exists further down, or the comment is no example
        return text
    return enabled
