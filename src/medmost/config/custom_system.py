"""What has to be set for a system that stands in the place of EMIAS: no more than its own file asks for."""

from __future__ import annotations

import base64
import secrets
from typing import Any

from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.templates import names_in_body

EMIAS = "emias"
_OF_LOGIN = {
    "client credentials": ("client_id", "client_secret"),
    "basic": ("client_id", "client_secret"),
    "fixed token": ("client_secret",),
}


def needed_settings(system: SystemFile) -> list[str]:
    """Names the settings that a system's login, headers and notices rest on."""
    login = system.login
    needed = list(_OF_LOGIN.get(login.by, ()))
    if login.by == "session":
        named = {*names_in_body({**(login.body or {}), **login.form, **login.headers})}
        named |= {"client_id", "client_secret"} if "basic" in named else set()
        needed += [name for name in ("client_id", "client_secret") if name in named]
    if any("{api_key}" in value for value in system.headers.values()):
        needed.append("api_key")
    return needed if system.webhooks is None else [*needed, "webhook_secret"]


def fill_unneeded(values: dict[str, Any]) -> None:
    """Gives another system than EMIAS a value for each credential that is not set;
    the rules ask for the needed ones.

    Nobody knows the webhook secret that is made here, so no notice passes as one of a system that sends none.
    """
    table = values["systems"].get(EMIAS)
    if not isinstance(table, dict) or table.get("system") in (None, "", EMIAS):
        return
    for name in ("client_id", "client_secret", "api_key"):
        table.setdefault(name, "")
    table.setdefault("webhook_secret", "whsec_" + base64.b64encode(secrets.token_bytes(24)).decode())
