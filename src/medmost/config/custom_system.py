"""Settings for a custom system that replaces EMIAS. Only those that its definition file uses are required."""

from __future__ import annotations

import base64
import secrets
from typing import Any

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
    if any("{api_key}" in value for value in system.headers.values()):
        required.append("api_key")
    return required if system.webhooks is None else [*required, "webhook_secret"]


def fill_missing_credentials(values: dict[str, Any]) -> None:
    """Fill in placeholders for the missing credentials of a custom system.

    Validation reports any that the system actually requires. The placeholder webhook secret is random, so
    webhooks cannot be forged for a system that does not send any.
    """
    table = values["systems"].get(EMIAS)
    if not isinstance(table, dict) or table.get("system") in (None, "", EMIAS):
        return
    for name in ("client_id", "client_secret", "api_key"):
        table.setdefault(name, "")
    table.setdefault("webhook_secret", "whsec_" + base64.b64encode(secrets.token_bytes(24)).decode())
