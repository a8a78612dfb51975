"""The credentials that an installation needs: those that its clinic system and its channels use."""

import base64
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from medmost.config.settings import known_kinds
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.templates import names_in_body

EMIAS = "emias"
_LOGIN_SETTINGS = {
    "client credentials": ("client_id", "client_secret"),
    "smart": ("client_id", "client_secret"),
    "basic": ("client_id", "client_secret"),
    "fixed token": ("client_secret",),
}


def required_settings(system: SystemFile) -> list[str]:
    """Return the names of the settings that a system's login, headers and webhooks require."""
    login = system.login
    required = list(_LOGIN_SETTINGS.get(login.by, ()))
    if login.by == "session":
        placeholders = {*names_in_body({**(login.body or {}), **login.form, **login.headers})}
        placeholders |= {"client_id", "client_secret"} if "basic" in placeholders else set()
        required += [name for name in ("client_id", "client_secret") if name in placeholders]
    if "api_key" in names_in_body([system.headers, login.at, login.body, login.form, login.headers]):
        required.append("api_key")
    return required if system.webhooks is None else [*required, "webhook_secret"]


def is_custom(name: object, folder: Path) -> bool:
    """Return whether the clinic system is described by anything other than the built-in `emias` file."""
    return name not in (None, "", EMIAS) or (folder / "systems" / f"{EMIAS}.yaml").is_file()


def fill_missing_credentials(values: dict[str, Any], folder: Path) -> None:
    """Fill in placeholders for the missing credentials of a custom system.

    Validation reports any that the system actually requires. The placeholder webhook secret is random, so
    webhooks cannot be forged for a system that does not send any.
    """
    table = values["systems"].get(EMIAS)
    if not isinstance(table, dict) or not is_custom(table.get("system"), folder):
        return
    for name in ("client_id", "client_secret", "api_key"):
        table.setdefault(name, "")
    table.setdefault("webhook_secret", _random_webhook_secret())


def needs_exchange(channels: object, folder: Path) -> bool:
    """Return whether the unvalidated `gosuslugi.channels` leave any kind on the exchange API."""
    overlays = folder.glob("systems/*/kinds/*.[yY]*[mM][lL]")
    kinds = {*known_kinds(folder), *(path.stem for path in overlays)}
    return not isinstance(channels, dict) or any(
        channels.get(kind) not in ("fer", "remd", "none") for kind in kinds
    )


@contextmanager
def ignoring_unused_exchange(values: dict[str, Any], folder: Path) -> Iterator[None]:
    """Hide the secrets of an unused exchange API within the block, and then fill in placeholders."""
    table = values["systems"].get("gosuslugi")
    if not isinstance(table, dict) or needs_exchange(table.get("channels"), folder):
        yield
        return
    table.pop("api_key", None)
    table.pop("webhook_secret", None)
    yield
    table.update(api_key="", webhook_secret=_random_webhook_secret())


def _random_webhook_secret() -> str:
    return "whsec_" + base64.b64encode(secrets.token_bytes(24)).decode()
