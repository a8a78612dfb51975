"""Secrets that change while medmost runs: their files are read and their programs asked again."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from medmost.config.errors import Key, dotted
from medmost.config.secrets import read_secret
from medmost.config.settings import Config
from medmost.domain.errors import Fatal

SECRETS: Final[tuple[Key, ...]] = (
    ("state", "password"),
    ("queue", "password"),
    ("queue", "url"),
    ("openid", "client_secret"),
    ("systems", "gosuslugi", "api_key"),
    ("systems", "gosuslugi", "webhook_secret"),
    ("systems", "emias", "client_secret"),
    ("systems", "emias", "api_key"),
    ("systems", "emias", "webhook_secret"),
    ("systems", "ferzl", "token"),
)
"""By which medmost and others know each other. Keys that encrypt or sign change by commands of their own."""


def known_secrets(config: Config) -> dict[str, str]:
    """Returns the secrets that the configuration refers to, by their settings."""
    return {dotted(key): _value(config, key) for key in SECRETS if dotted(key) in config.references}


def renewed(
    config: Config, environ: Mapping[str, str], *, programs: bool = True
) -> tuple[Config, dict[str, Fatal]]:
    """Returns the configuration with its secrets as they are now, and why some could not be read.

    Those stay as they were: a file may be half written. `programs`: those that give secrets are called, too.
    """
    schemes = ("file:", "command:") if programs else ("file:",)  # the environment of a process never changes
    troubles: dict[str, Fatal] = {}
    for key in SECRETS:
        reference = config.references.get(dotted(key), "")
        if not reference.startswith(schemes):
            continue
        try:
            text = read_secret(config.folder, environ, reference, key)
        except Fatal as error:
            troubles[dotted(key)] = error
        else:
            config = _replaced(config, key, text)
    return config, troubles


def _value(config: Any, key: Key) -> str:
    for name in key:
        config = getattr(config, str(name))
    return str(config)


def _replaced(settings: Any, key: Key, text: str) -> Any:
    name, *rest = key
    value = _replaced(getattr(settings, str(name)), tuple(rest), text) if rest else text
    return msgspec.structs.replace(settings, **{str(name): value})
