"""Generate the two information sheets that an administrator copies from or attaches to an application."""

from __future__ import annotations

from medmost.features.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.registration.steps import console_url
from medmost.systems.settings import ESIA_SCOPES

SCOPES = tuple(ESIA_SCOPES.split())
"""The ЕСИА scopes that policy linking requests."""


def redirect_addresses(installation: Installation) -> list[str]:
    """Return the URIs that ЕСИА redirects citizens to after login."""
    return [f"{console_url(installation)}/link/esia"]


def webhook_url(installation: Installation, side: str) -> str:
    """Return the URL that receives a system's webhooks."""
    return f"{console_url(installation)}/hooks/{side}"


def write_information_sheets(installation: Installation) -> None:
    """Write `access/gosuslugi.txt` and `access/emias.txt` with the values that are known so far."""
    name, ogrn, inn = (
        installation.value(ACCESS_FILE, "organization", field) or "—" for field in ("name", "ogrn", "inn")
    )
    organization = f"Организация / Organization: {name}\nОГРН / OGRN: {ogrn}\nИНН / INN: {inn}\n"
    mnemonic = installation.value("systems.toml", "gosuslugi", "client") or "—"
    client = installation.value("systems.toml", "emias", "client_id") or "—"
    installation.write_document(
        "gosuslugi.txt",
        f"Регистрация информационной системы на Госуслугах / Registration at Gosuslugi\n\n{organization}"
        f"Мнемоника / Mnemonic: {mnemonic}\n"
        f"Адреса возврата / Redirect addresses: {' '.join(redirect_addresses(installation))}\n"
        f"Области доступа / Scopes: {' '.join(SCOPES)}\n"
        f"Вебхуки / Webhooks: {webhook_url(installation, 'gosuslugi')}\n"
        "Запрос на сертификат / Certificate request: gosuslugi.request.pem\n"
        "Нужны в ответ / Needed in return: сертификат (certificate), ключ API (API key)\n",
    )
    installation.write_document(
        "emias.txt",
        f"Заявка на точку интеграции ЕМИАС / Application for an integration point of EMIAS\n\n{organization}"
        f"client_id: {client}\n"
        f"Вебхуки / Webhooks: {webhook_url(installation, 'emias')}\n"
        "Нужны в ответ / Needed in return: client_id, client_secret, ключ API (API key)\n",
    )
