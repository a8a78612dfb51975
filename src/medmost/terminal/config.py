"""Configuration loading for commands."""

import os
from pathlib import Path
from typing import TYPE_CHECKING

from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.config import Config


def config_folder(folder: Path | None) -> Path:
    """Return the configuration directory: `--config`, `MEDMOST_CONFIG` or the current directory."""
    return (folder or Path(os.environ.get("MEDMOST_CONFIG") or ".")).resolve()


def load_command_config(folder: Path | None) -> Config:
    """Load the configuration, apply its system titles and print warnings about suspicious settings."""
    from medmost.config.system_files import use_configured_titles

    config = load(folder)
    use_configured_titles(config)
    print_config_warnings(config)
    return config


def load(folder: Path | None) -> Config:
    from medmost.config import load_config

    return load_config(config_folder(folder), os.environ)


def print_config_warnings(config: Config) -> None:
    """Print warnings to stderr about misspelled environment variables and unusual webhook secrets."""
    from medmost.config.environment import misspelled_variables
    from medmost.config.validation import unusual_webhook_secrets

    for variable, suggestion in misspelled_variables(config, os.environ).items():
        warn(_(t"The variable {variable} has no effect: the setting is called {suggestion}"))
    for name in unusual_webhook_secrets(config):
        warn(
            _(
                t"{name}: the secret is not in the format whsec_ followed by base64; if the system rejects "
                t"it, no webhooks will be sent"
            )
        )


def print_restart_warning(files: list[str]) -> None:
    """Name the files, if any, that have changed since the running service loaded them."""
    if len(files) == 1:
        warn(_(t"{files[0]} has changed. Restart medmost to apply it."))
    elif files:
        warn(_(t"{', '.join(files)} have changed. Restart medmost to apply them."))


def warn(message: Message) -> None:
    """Print a warning to stderr."""
    from medmost.terminal.output import err  # slow to import and rarely needed

    err.print(message, markup=False)
