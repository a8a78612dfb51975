"""Loads a `Config` from `medmost.toml`, `systems.toml` and the environment."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, get_origin

import msgspec

from medmost.config.custom_system import fill_missing_credentials, ignoring_unused_exchange
from medmost.config.errors import ConfigErrors, Key, Source
from medmost.config.secrets import ReferenceResolver
from medmost.config.settings import Config, Systems
from medmost.config.type_check import check, path_hook, report_unknown, settings_in, type_at
from medmost.config.validation import ConfigValidator
from medmost.files.validation import unwrap_type
from medmost.systems.settings import MAX_DEFAULT_OVERLAP_SECONDS, MIN_DEFAULT_OVERLAP_SECONDS
from medmost.translation import Message
from medmost.translation import gettext as _

_VARIABLE = re.compile(r"MEDMOST_([A-Z0-9_]+?__[A-Z0-9_]+)")


def load_config(folder: Path, environ: Mapping[str, str]) -> Config:
    """Load and validate the configuration in `folder`.

    Variables in `environ`, such as ``MEDMOST_POLL__MIN=5``, override the files.

    Raises:
        Fatal MM-CFG-…: The configuration is invalid. The message has one line for each error found.
    """
    raw = _RawConfig(folder.absolute(), environ)
    raw.errors.raise_if_any()
    raw.override()
    references = ReferenceResolver(raw.folder, environ, raw.locate, raw.errors)
    with ignoring_unused_exchange(raw.values, raw.folder):
        references.resolve(raw.values)
    emias = raw.values["systems"].get("emias")
    explicit_settings = frozenset(emias) if isinstance(emias, dict) else frozenset()
    fill_missing_credentials(raw.values, raw.folder)
    check(raw.values, raw.locate, raw.errors)
    raw.errors.raise_if_any()
    config = raw.config(references.read)
    rules = ConfigValidator(config, raw.locate, raw.errors)
    rules.check()
    rules.check_custom_system(explicit_settings)
    raw.errors.raise_if_any()
    return config


def _parse_variable(text: str, type_: Any) -> Any:
    """Convert the text of an environment variable to the value that a TOML file would contain.

    A list is written as JSON. A list of strings may also be comma-separated: ``a@x.ru, b@x.ru``.

    Raises:
        MsgspecError: The text is not valid for the type.
    """
    if type_ is bytes or (isinstance(type_, type) and issubclass(type_, Path)):
        return text
    if get_origin(type_) is not tuple:
        return msgspec.convert(text, type_, strict=False)
    return (
        msgspec.json.decode(text)
        if text.lstrip().startswith("[")
        else [item.strip() for item in text.split(",")]
    )


class _RawConfig:
    """The unvalidated values from both files and the environment, with the origin of each value."""

    def __init__(self, folder: Path, environ: Mapping[str, str]) -> None:
        self.folder = folder
        self.environ = environ
        self.errors = ConfigErrors()
        self.main = Source(folder / "medmost.toml", (), self.errors)
        self.systems = Source(folder / "systems.toml", ("systems",), self.errors)
        self.values: dict[str, Any] = {**self.main.values, "systems": self.systems.values}
        self.variables: dict[Key, str] = {}
        if "systems" in self.main.values:
            self.errors.add(
                "MM-CFG-UNKNOWN", self.main.locate(("systems",)), _("systems are configured in systems.toml")
            )

    def locate(self, key: Key) -> Message:
        for depth in range(len(key), 0, -1):  # a variable that sets a list is the origin of all its items
            if name := self.variables.get(key[:depth]):
                return _(t"variable {name}")
        return (self.systems if key[0] == "systems" else self.main).locate(key)

    def override(self) -> None:
        """Apply the ``MEDMOST_SECTION__KEY`` variables, and ignore others such as ``MEDMOST_CONFIG``."""
        for name in sorted(self.environ):
            if match := _VARIABLE.fullmatch(name):
                key: Key = tuple(match[1].lower().split("__"))
                self.variables[key] = name
                self._set(key, self.environ[name])

    def _set(self, key: Key, text: str) -> None:
        type_ = type_at(key)
        if type_ is None:
            parent = type_at(key[:-1])
            allowed = list(settings_in(parent, key[:-1])) if hasattr(parent, "__struct_fields__") else []
            report_unknown(
                key,
                allowed or ["state", "queue", "console", "poll", "systems"],
                self.locate(key),
                self.errors,
            )
            return
        table = self.values
        for part in key[:-1]:
            inner = table.setdefault(str(part), {})
            if not isinstance(inner, dict):
                return  # the type check reports this
            table = inner
        try:
            table[str(key[-1])] = _parse_variable(text, unwrap_type(type_))
        except msgspec.MsgspecError, TypeError:
            table[str(key[-1])] = text  # wrong type: the type check reports it under the variable's name

    def _with_default_overlap(self, config: Config) -> Systems:
        """Set a missing overlap to two polling intervals, so that each cycle covers the previous one."""
        overlap = min(max(2 * config.poll.max, MIN_DEFAULT_OVERLAP_SECONDS), MAX_DEFAULT_OVERLAP_SECONDS)
        changed = {
            side: msgspec.structs.replace(getattr(config.systems, side), overlap=overlap)
            for side in ("gosuslugi", "emias")
            if "overlap" not in self.values["systems"][side]
        }
        return msgspec.structs.replace(config.systems, **changed)

    def config(self, references: dict[str, str]) -> Config:
        for side in ("gosuslugi", "emias"):
            table = self.values["systems"][side]
            table["base_url"] = table["base_url"].rstrip("/")
        if "in_flight" in (deliver := self.values.get("deliver", {})):
            deliver["batched_in_flight"] = deliver["in_flight"]
        if profile := self.values.get("gate", {}).get("defaults", {}).get("profile"):
            self.values["gate"].setdefault("profile", profile)
        config = msgspec.convert(self.values, Config, dec_hook=path_hook, builtin_types=(bytes,))
        config = msgspec.structs.replace(config, systems=self._with_default_overlap(config))
        name = config.state.url.removeprefix("sqlite:///")
        state = msgspec.structs.replace(config.state, path=(self.folder / name).absolute())
        return msgspec.structs.replace(config, state=state, folder=self.folder, references=references)
