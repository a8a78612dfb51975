"""Generate the information sheets that an administrator copies from or attaches to an application."""

from __future__ import annotations

from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.setup.registration.steps import (
    calls_esia,
    console_url,
    gateway_issuer,
    gateway_scopes,
    has_external_signer,
)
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
    """Write a sheet in `access/` for each system and the gateway, with the values that are known so far."""
    name, ogrn, inn = (
        installation.value(ACCESS_FILE, "organization", field) or "—" for field in ("name", "ogrn", "inn")
    )
    organization = f"Организация / Organization: {name}\nОГРН / OGRN: {ogrn}\nИНН / INN: {inn}\n"
    mnemonic = installation.value("systems.toml", "gosuslugi", "client") or "—"
    client = installation.value("systems.toml", "emias", "client_id") or "—"
    redirects = f"Адреса возврата / Redirect addresses: {' '.join(redirect_addresses(installation))}\n"
    sign_in = f"{redirects}Области доступа / Scopes: {' '.join(SCOPES)}\n"
    request = "Запрос на сертификат / Certificate request: gosuslugi.request.pem\n"
    if has_external_signer(installation):
        request = ""
    if gateway_issuer(installation):
        sign_in = ""
        installation.write_document(
            "gateway.txt",
            "Регистрация клиента в шлюзе ЕСИА / Registration at the ESIA gateway\n\n"
            f"{organization}{redirects}"
            f"Адрес после выхода / Address after logout: {console_url(installation)}/link\n"
            f"Области доступа / Scopes: {gateway_scopes(installation)}\n"
            "Нужны в ответ / Needed in return: client_id, client_secret\n",
        )
    installation.write_document(
        "gosuslugi.txt",
        f"Регистрация информационной системы на Госуслугах / Registration at Gosuslugi\n\n{organization}"
        f"Мнемоника / Mnemonic: {mnemonic}\n{sign_in}"
        f"Вебхуки / Webhooks: {webhook_url(installation, 'gosuslugi')}\n{request}"
        "Нужны в ответ / Needed in return: сертификат (certificate), ключ API (API key)\n"
        if calls_esia(installation)
        else "Регистрация на Госуслугах не нужна / No registration at Gosuslugi is needed\n",
    )
    installation.write_document(
        "emias.txt",
        f"Заявка на точку интеграции ЕМИАС / Application for an integration point of EMIAS\n\n{organization}"
        f"client_id: {client}\n"
        f"Вебхуки / Webhooks: {webhook_url(installation, 'emias')}\n"
        "Нужны в ответ / Needed in return: client_id, client_secret, ключ API (API key)\n",
    )
