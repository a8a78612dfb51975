"""Reads the configuration for a command."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from medmost.config import Config


def config_folder(folder: Path | None) -> Path:
    """`--config`, else MEDMOST_CONFIG, else here."""
    return (folder or Path(os.environ.get("MEDMOST_CONFIG") or ".")).resolve()


def configured(folder: Path | None) -> Config:
    """Reads the configuration, names what is odd in it, and calls the systems as it does."""
    from medmost.config.system_files import use_own_titles

    config = load(folder)
    use_own_titles(config)
    warn_about(config)
    return config


def load(folder: Path | None) -> Config:
    from medmost.config import load_config

    return load_config(config_folder(folder), os.environ)


def warn_about(config: Config) -> None:
    """Names variables without effect and unusual secrets, on stderr."""
    from medmost.config.environment import misspelt
    from medmost.config.validation import unusual_webhook_secrets

    for wrong, right in misspelt(config, os.environ).items():
        ru = f"Переменная {wrong} не действует: такой настройки нет, есть {right}"
        _warn(ru, f"The variable {wrong} has no effect: the setting is called {right}")
    for name in unusual_webhook_secrets(config):
        ru = f"{name}: секрет записан не как whsec_ и base64; если система не примет его, вебхуков не будет"
        en = (
            f"{name}: the secret is not written as whsec_ and base64; "
            "a system that refuses it sends no webhooks"
        )
        _warn(ru, en)


def _warn(ru: str, en: str) -> None:
    from medmost.terminal.output import (
        err,
        say,  # slow to load, and there is seldom anything to say
    )

    err.print(say(ru, en), markup=False)
