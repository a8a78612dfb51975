"""Redaction of secrets from the configuration, for display."""

from pathlib import Path
from typing import Any

import msgspec

from medmost.config.errors import Key, dotted
from medmost.config.secrets import SECRETS
from medmost.config.settings import Config
from medmost.domain.values.contacts import CONTACT_METHODS

_SECRET_NAMES = {*SECRETS, "password", "proxy_password", "client_key"}


def describe(config: Config) -> dict[str, Any]:
    """Return the configuration as plain data for `medmost config show`.

    Each secret is replaced by its reference, and each contact URL is reduced to its scheme.
    """
    redacted = _redact(config, (), config.references)
    redacted.pop("references")
    redacted.pop("file_digests")
    redacted["deliver"].pop("batched_in_flight")
    return dict(redacted)


def _redact(value: Any, key: Key, references: dict[str, str]) -> Any:
    if dotted(key) in references:
        return references[dotted(key)]
    if (key and key[-1] in _SECRET_NAMES) or isinstance(value, bytes):
        return "***" if value else value
    if isinstance(value, msgspec.Struct):
        return {
            name: _redact(getattr(value, name), (*key, name), references) for name in value.__struct_fields__
        }
    if isinstance(value, tuple | list):
        return [_redact(item, (*key, index), references) for index, item in enumerate(value)]
    if isinstance(value, dict):
        return {name: _redact(item, (*key, name), references) for name, item in value.items()}
    if isinstance(value, Path):
        return str(value)
    if key in {("queue", "url"), ("state", "url")} and "@" in value:
        scheme, _, rest = value.partition("://")
        return f"{scheme}://***@{rest.rpartition('@')[2]}"
    if ("urls" in key or (key[0] == "notices" and key[-1] in CONTACT_METHODS)) and "://" in value:
        return value.partition("://")[0] + "://***"
    return value
