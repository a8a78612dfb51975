"""Generate the information sheets that an administrator copies from or attaches to an application."""

from collections.abc import Iterator

from medmost.config.custom_system import EMIAS, required_settings
from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.setup.registration.steps import (
    calls_esia,
    console_url,
    gateway_issuer,
    gateway_scopes,
    has_external_signer,
    uses,
)
from medmost.systems.settings import ESIA_SCOPES, FerSettings

SCOPES = tuple(ESIA_SCOPES.split())
"""The ЕСИА scopes that policy linking requests."""


def redirect_addresses(installation: Installation) -> list[str]:
    """Return the URIs that ЕСИА redirects citizens to after login."""
    return [f"{console_url(installation)}/link/esia"]


def webhook_url(installation: Installation, side: str) -> str:
    """Return the URL that receives a system's webhooks."""
    return f"{console_url(installation)}/hooks/{side}"


def write_information_sheets(installation: Installation) -> None:
    """Write a sheet in `access/` for each service that is used, with the values that are known so far."""
    name, ogrn, inn = (
        installation.value(ACCESS_FILE, "organization", field) or "—" for field in ("name", "ogrn", "inn")
    )
    organization = f"Организация / Organization: {name}\nОГРН / OGRN: {ogrn}\nИНН / INN: {inn}\n"
    has_gateway_form = gateway_issuer(installation) or not calls_esia(installation)
    sheets = {
        "gosuslugi.txt": _gosuslugi_sheet if calls_esia(installation) else None,
        "remd.txt": _remd_sheet if uses(installation, "remd") else None,
        "fer.txt": _fer_sheet if uses(installation, "fer") else None,
        "gateway.txt": _gateway_sheet if has_gateway_form else None,
        "emias.txt": _emias_sheet,
    }
    for file, sheet in sheets.items():
        if sheet is None:
            installation.remove_document(file)
            continue
        title, *lines, needed = sheet(installation)
        body = "".join(f"{line}\n" for line in lines)
        installation.write_document(
            file, f"{title}\n\n{organization}{body}Нужны в ответ / Needed in return: {needed}\n"
        )


# Each function below yields a sheet's title, its lines, and the values that are needed in return.


def _redirects(installation: Installation) -> str:
    return f"Адреса возврата / Redirect addresses: {' '.join(redirect_addresses(installation))}"


def _gosuslugi_sheet(installation: Installation) -> Iterator[str]:
    yield "Регистрация информационной системы на Госуслугах / Registration at Gosuslugi"
    yield f"Мнемоника / Mnemonic: {installation.value('systems.toml', 'gosuslugi', 'client') or '—'}"
    if not gateway_issuer(installation):
        yield _redirects(installation)
        yield f"Области доступа / Scopes: {' '.join(SCOPES)}"
    if installation.needs_exchange():
        yield f"Вебхуки / Webhooks: {webhook_url(installation, 'gosuslugi')}"
    if not has_external_signer(installation):
        yield "Запрос на сертификат / Certificate request: gosuslugi.request.pem"
    yield "сертификат (certificate)" + ", ключ API (API key)" * installation.needs_exchange()


def _remd_sheet(installation: Installation) -> Iterator[str]:
    yield "Заявка на подключение к РЭМД через ИПС / Application for a connection to REMD through IPS"
    yield f"Адрес обратного вызова / Callback address: {console_url(installation)}/remd"
    yield "Приложение / Attachment: сертификат подписи организации (the organization's signing certificate)"
    yield "Условие / Condition: организация есть в ФРМО, врачи — в ФРМР (listed in FRMO, doctors in FRMR)"
    yield (
        "адрес РЭМД в ИПС (url), идентификатор системы (client_entity_id), адрес обратного вызова в ИПС "
        "(reply_to), сети ИПС (allow), сертификат ИПС (trusted)"
    )


def _fer_sheet(installation: Installation) -> Iterator[str]:
    path = installation.setting("systems.toml", "gosuslugi.fer", "path") or FerSettings().path
    yield "Заявка на подключение к КУ ФЭР / Application for a connection to FER"
    yield f"Адрес сервиса записи / Booking service address: {console_url(installation)}{path}"
    yield "адрес для статусов записей (hub_url), идентификатор системы Rmis_Id (system), сети КУ ФЭР (allow)"


def _gateway_sheet(installation: Installation) -> Iterator[str]:
    yield "Регистрация клиента в шлюзе ЕСИА / Registration at the ESIA gateway"
    yield _redirects(installation)
    yield f"Адрес после выхода / Address after logout: {console_url(installation)}/link"
    yield f"Области доступа / Scopes: {gateway_scopes(installation)}"
    yield (
        "адрес шлюза (issuer), client_id, client_secret, параметры выбора ЕСИА (parameters), "
        "есть ли вход не через ЕСИА (esia_only, proof)"
    )


def _emias_sheet(installation: Installation) -> Iterator[str]:
    system = installation.clinic_system()
    needed = required_settings(system)
    title = "Заявка на точку интеграции ЕМИАС / Application for an integration point of EMIAS"
    own_title = "Заявка на доступ к системе клиники / Application for access to the clinic's system"
    yield title if system.system == EMIAS else own_title
    if "client_id" in needed:
        yield f"client_id: {installation.value('systems.toml', 'emias', 'client_id') or '—'}"
    if "webhook_secret" in needed:
        yield f"Вебхуки / Webhooks: {webhook_url(installation, 'emias')}"
    values = ["адрес API (base_url)", "число запросов в минуту (per_minute)"]
    values += ["способ аутентификации (authentication)"] * (system.fhir is not None)
    values += [name for name in ("client_id", "client_secret") if name in needed]
    yield ", ".join(values + ["ключ API (API key)"] * ("api_key" in needed))
