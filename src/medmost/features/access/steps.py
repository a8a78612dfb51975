"""The registration checklist, with instructions for each incomplete step."""

from __future__ import annotations

import os
from urllib.parse import urlsplit

import msgspec

from medmost.config.custom_system import required_settings
from medmost.config.system_files import systems_in
from medmost.domain.record import Side
from medmost.features.access.config_editor import ACCESS_FILE, Installation
from medmost.i18n.system_titles import apply_system_titles


class AccessStep(msgspec.Struct, frozen=True, kw_only=True):
    """One step of the registration.

    `todo_ru` and `todo_en` explain how to complete it, and `asks` lists the keys of the values that it needs.
    If `required` is true, medmost cannot connect to the systems without it.
    """

    code: str
    done: bool
    ru: str
    en: str
    todo_ru: str
    todo_en: str
    asks: tuple[str, ...] = ()
    required: bool = True


def console_url(installation: Installation) -> str:
    """Return the base URL that both systems send their webhooks to. Variables override the file."""
    public, host, port = (
        os.environ.get(f"MEDMOST_CONSOLE__{key.upper()}")
        or installation.value("medmost.toml", "console", key)
        for key in ("public_url", "host", "port")
    )
    return (public or f"http://{host or '127.0.0.1'}:{port or 8800}").rstrip("/")


def steps(installation: Installation) -> list[AccessStep]:
    """Return all steps in the recommended order."""
    return [
        *_signature_steps(installation),
        *_gosuslugi_steps(installation),
        *_emias_steps(installation),
        _webhook_step(installation),
        _controller_step(installation),
    ]


def _signature_steps(installation: Installation) -> list[AccessStep]:
    organization = [
        installation.value(ACCESS_FILE, "organization", field) for field in ("name", "ogrn", "inn")
    ]
    external_signer = installation.value("systems.toml", "gosuslugi", "signer") == "command"
    has_key = external_signer or bool(installation.secret("gosuslugi.key.pem"))
    has_request = external_signer or bool(installation.paper("gosuslugi.request.pem"))
    return [
        _step(
            "ORGANIZATION",
            all(organization),
            "Организация: название, ОГРН, ИНН",
            "The organization: name, OGRN, INN",
            "впишите реквизиты организации",
            "enter the organization's details",
            "organization.name",
            "organization.ogrn",
            "organization.inn",
        ),
        _step(
            "KEY",
            has_key,
            "Ключ электронной подписи",
            "The signing key",
            "ключ создаётся сам, как только названа организация",
            "the key is created automatically after you enter the organization's details",
        ),
        _step(
            "REQUEST",
            has_request,
            "Запрос на сертификат: access/gosuslugi.request.pem",
            "The certificate request: access/gosuslugi.request.pem",
            "запрос создаётся вместе с ключом",
            "the request is created together with the key",
        ),
        _step(
            "CERTIFICATE",
            bool(installation.secret("gosuslugi.cert.pem")),
            "Сертификат подписи организации",
            "The organization's signing certificate",
            "отправьте access/gosuslugi.request.pem в удостоверяющий центр (на стенде — "
            "в кабинет разработчика); "
            "полученный файл: medmost access --set gosuslugi.certificate=file:ПУТЬ",
            "send access/gosuslugi.request.pem to a certificate authority (for the simulator, "
            "to the developer portal); "
            "then: medmost access --set gosuslugi.certificate=file:PATH",
            "gosuslugi.certificate",
        ),
    ]


def _gosuslugi_steps(installation: Installation) -> list[AccessStep]:
    address = installation.value("systems.toml", "gosuslugi", "base_url")
    mnemonic = installation.value("systems.toml", "gosuslugi", "client")
    return [
        _step(
            "GOSUSLUGI-ADDRESS",
            _is_real_address(address),
            "Адрес Госуслуг",
            "Gosuslugi's address",
            "адрес стоит в вашем соглашении с оператором Госуслуг",
            "see your agreement with the Gosuslugi operator",
            "gosuslugi.base_url",
        ),
        _step(
            "GOSUSLUGI-SYSTEM",
            bool(mnemonic),
            "Информационная система на Госуслугах",
            "The information system at Gosuslugi",
            "зарегистрируйте систему в кабинете разработчика Госуслуг: "
            "access/gosuslugi.txt говорит, что вписать",
            "register the system in the Gosuslugi developer portal: "
            "access/gosuslugi.txt lists the values to enter",
            "gosuslugi.client",
        ),
        _step(
            "GOSUSLUGI-KEY",
            bool(installation.secret("gosuslugi.api-key")),
            "Ключ API Госуслуг",
            "Gosuslugi's API key",
            "создайте ключ API в кабинете разработчика, он показывается один раз",
            "create an API key in the developer portal; it is displayed only once",
            "gosuslugi.api_key",
        ),
    ]


def _emias_steps(installation: Installation) -> list[AccessStep]:
    address = installation.value("systems.toml", "emias", "base_url")
    client = installation.value("systems.toml", "emias", "client_id")
    needed = required_settings(systems_in(installation.folder)[Side.EMIAS])
    steps = [
        _step(
            "EMIAS-ADDRESS",
            _is_real_address(address),
            "Адрес ЕМИАС",
            "EMIAS' address",
            "адрес стоит в вашем соглашении с оператором ЕМИАС",
            "see your agreement with the EMIAS operator",
            "emias.base_url",
        ),
        _step(
            "EMIAS-POINT",
            bool(client and installation.secret("emias.client-secret")),
            "Точка интеграции ЕМИАС",
            "EMIAS' integration point",
            "попросите оператора ЕМИАС завести точку интеграции: access/emias.txt говорит, что ему отправить",
            "request an integration point from the EMIAS operator: access/emias.txt has the details",
            "emias.client_id",
            "emias.client_secret",
        ),
        _step(
            "EMIAS-KEY",
            bool(installation.secret("emias.api-key")),
            "Ключ API ЕМИАС",
            "EMIAS' API key",
            "ключ API выдают вместе с точкой интеграции",
            "the API key comes with the integration point",
            "emias.api_key",
        ),
    ]
    return [
        step
        for step in steps
        if step.code == "EMIAS-ADDRESS" or any(key.partition(".")[2] in needed for key in step.asks)
    ]


def _webhook_step(installation: Installation) -> AccessStep:
    secrets = [installation.secret(f"{side}.webhook") for side in ("gosuslugi", "emias")]
    address = f"{console_url(installation)}/hooks/"
    return _step(
        "WEBHOOKS",
        all(secrets),
        f"Вебхуки: {address}gosuslugi и {address}emias",
        f"Webhooks: {address}gosuslugi and {address}emias",
        "секреты вебхуков создаются сами",
        "webhook secrets are generated automatically",
    )


def _controller_step(installation: Installation) -> AccessStep:
    return AccessStep(
        code="OPERATOR",
        done=bool(installation.value("medmost.toml", "legal", "operator")),
        required=False,
        ru="Оператор, которому граждане дают согласие",
        en="The data controller that citizens give consent to",
        todo_ru="впишите наименование и адрес оператора: без них граждане не могут подключить полис",
        todo_en="enter the data controller's name and address, or citizens cannot link a policy",
        asks=("legal.operator",),
    )


def _is_real_address(address: str) -> bool:
    """Return False for an empty address or a placeholder written by `medmost init` (RFC 2606)."""
    host = urlsplit(address).hostname or ""
    return bool(host) and not host.endswith(".invalid")


def _step(code: str, done: bool, ru: str, en: str, todo_ru: str, todo_en: str, *asks: str) -> AccessStep:
    ru, en, todo_ru, todo_en = map(apply_system_titles, (ru, en, todo_ru, todo_en))
    return AccessStep(code=code, done=done, ru=ru, en=en, todo_ru=todo_ru, todo_en=todo_en, asks=asks)
