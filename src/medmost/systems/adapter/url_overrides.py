"""URL paths in `systems.toml` that override those in the system definition."""

import msgspec

from medmost.systems.adapter.definition.language import SystemFile, Webhooks
from medmost.systems.settings import (
    EMIAS_API,
    EMIAS_TOKEN,
    ESIA_TOKEN,
    EXCHANGE,
    EmiasSettings,
    SystemSettings,
)


def with_set_paths(system: SystemFile, settings: SystemSettings) -> SystemFile:
    """Return the definition with `token_path` and `api_path` or `exchange_path` applied, if they are set."""
    if isinstance(settings, EmiasSettings):
        api = settings.api_path
        default_api = EMIAS_API
        default_token = EMIAS_TOKEN
    else:
        api = settings.exchange_path
        default_api = EXCHANGE
        default_token = ESIA_TOKEN
    if settings.token_path != default_token:
        system = msgspec.structs.replace(
            system, login=msgspec.structs.replace(system.login, at=settings.token_path)
        )
    if api != default_api:
        webhooks = Webhooks(subscribe=f"{api}/subscriptions") if system.webhooks is not None else None
        system = msgspec.structs.replace(system, records=f"{api}/{{collection}}", webhooks=webhooks)
    return system
