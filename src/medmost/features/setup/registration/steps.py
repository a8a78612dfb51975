"""The registration checklist, with instructions for each incomplete step."""

from __future__ import annotations

import os
from typing import Final
from urllib.parse import urlsplit

import msgspec

from medmost.config.custom_system import required_settings
from medmost.config.settings import CitizenOpenIdSettings
from medmost.config.system_files import systems_in
from medmost.domain.record import Side
from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.i18n.system_titles import apply_system_titles
from medmost.translation import Message, pgettext
from medmost.translation import gettext as _

UNKNOWN_URL: Final = "<console.public_url>"
"""The placeholder for the console's address. Only the simulator can reach the listening address."""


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
    questions: tuple[str, ...] = msgspec.field(default=(), name="asks")
    required: bool = True


def console_url(installation: Installation) -> str:
    """Return the base URL that both systems send their webhooks to, or `UNKNOWN_URL`."""
    public, host, port = (_setting(installation, "console", key) for key in ("public_url", "host", "port"))
    if not public and _setting(installation, "environment", "name") != "stand":
        return UNKNOWN_URL
    return (public or f"http://{host or '127.0.0.1'}:{port or 8800}").rstrip("/")


def gateway_issuer(installation: Installation) -> str:
    """Return the issuer of the gateway through which citizens sign in, or an empty string."""
    return _setting(installation, "citizen_openid", "issuer")


def _setting(installation: Installation, section: str, key: str) -> str:
    """Return a setting of medmost.toml. A variable overrides the file."""
    variable = f"MEDMOST_{section}__{key}".upper()
    return os.environ.get(variable) or installation.value("medmost.toml", section, key)


def steps(installation: Installation) -> list[AccessStep]:
    """Return all steps in the recommended order."""
    return [
        *_signature_steps(installation),
        *_gosuslugi_steps(installation),
        *_gateway_steps(installation),
        *_emias_steps(installation),
        _webhook_step(installation),
        _controller_step(installation),
    ]


def has_external_signer(installation: Installation) -> bool:
    """Return whether the organization's own software, not medmost, creates the key and the request."""
    return installation.value("systems.toml", "gosuslugi", "signer") == "command"


def _signature_steps(installation: Installation) -> list[AccessStep]:
    organization = [
        installation.value(ACCESS_FILE, "organization", field) for field in ("name", "ogrn", "inn")
    ]
    external_signer = has_external_signer(installation)
    has_key = external_signer or bool(installation.secret("gosuslugi.key.pem"))
    has_request = external_signer or bool(installation.read_document("gosuslugi.request.pem"))
    if external_signer:
        key_title = _("No signing key is needed in medmost: your signing software holds it")
        request_title = _("No certificate request is needed from medmost")
        certificate_todo = _(
            "create a certificate request with your signing software and send it to a certificate "
            "authority; then: medmost access --set gosuslugi.certificate=file:PATH"
        )
    else:
        key_title = _("The signing key")
        request_title = _("The certificate request: access/gosuslugi.request.pem")
        certificate_todo = _(
            "send access/gosuslugi.request.pem to a certificate authority (for the simulator, to the "
            "developer portal); then: medmost access --set gosuslugi.certificate=file:PATH"
        )
    return [
        _step(
            "ORGANIZATION",
            all(organization),
            _("The organization: name, OGRN, INN"),
            _("enter the organization's details"),
            "organization.name",
            "organization.ogrn",
            "organization.inn",
        ),
        _step(
            "KEY",
            has_key,
            key_title,
            _("the key is created automatically after you enter the organization's details"),
        ),
        _step("REQUEST", has_request, request_title, _("the request is created together with the key")),
        _step(
            "CERTIFICATE",
            bool(installation.secret("gosuslugi.cert.pem")),
            _("The organization's signing certificate"),
            certificate_todo,
            "gosuslugi.certificate",
        ),
    ]


def _gosuslugi_steps(installation: Installation) -> list[AccessStep]:
    address = installation.value("systems.toml", "gosuslugi", "base_url")
    mnemonic = installation.value("systems.toml", "gosuslugi", "client")
    steps = [
        _step(
            "GOSUSLUGI-ADDRESS",
            _is_real_address(address),
            pgettext("access", "Gosuslugi's address"),
            _("see your agreement with the Gosuslugi operator"),
            "gosuslugi.base_url",
        ),
        _step(
            "GOSUSLUGI-SYSTEM",
            bool(mnemonic),
            _("The information system at Gosuslugi"),
            _(
                "register the system in the Gosuslugi developer portal: "
                "access/gosuslugi.txt lists the values to enter"
            ),
            "gosuslugi.client",
        ),
        _step(
            "GOSUSLUGI-KEY",
            bool(installation.secret("gosuslugi.api-key")) or not installation.needs_exchange(),
            _("Gosuslugi's API key"),
            _("create an API key in the developer portal; it is displayed only once"),
            "gosuslugi.api_key",
        ),
    ]
    return steps if calls_esia(installation) else steps[:1]


def calls_esia(installation: Installation) -> bool:
    """Return whether medmost itself must be registered with ESIA, for sign-ins or for its own tokens."""
    return installation.needs_exchange() or not gateway_issuer(installation)


def _gateway_steps(installation: Installation) -> list[AccessStep]:
    if not gateway_issuer(installation):
        return []
    client, secret = (_setting(installation, "citizen_openid", key) for key in ("client_id", "client_secret"))
    scheme, __, name = secret.partition(":")
    has_secret = (installation.folder / name).is_file() if scheme == "file" else bool(secret)
    return [
        _step(
            "GATEWAY",
            bool(client) and has_secret,
            _("The client at the ESIA gateway"),
            _(
                "register medmost at the gateway with the values in access/gateway.txt; then set client_id "
                "and client_secret under citizen_openid in medmost.toml"
            ),
        )
    ]


def gateway_scopes(installation: Installation) -> str:
    return _setting(installation, "citizen_openid", "scopes") or CitizenOpenIdSettings().scopes


def _emias_steps(installation: Installation) -> list[AccessStep]:
    address = installation.value("systems.toml", "emias", "base_url")
    client = installation.value("systems.toml", "emias", "client_id")
    needed = required_settings(systems_in(installation.folder)[Side.EMIAS])
    steps = [
        _step(
            "EMIAS-ADDRESS",
            _is_real_address(address),
            pgettext("access", "EMIAS' address"),
            _("see your agreement with the EMIAS operator"),
            "emias.base_url",
        ),
        _step(
            "EMIAS-POINT",
            bool(client and installation.secret("emias.client-secret")),
            _("EMIAS' integration point"),
            _("request an integration point from the EMIAS operator: access/emias.txt has the details"),
            "emias.client_id",
            "emias.client_secret",
        ),
        _step(
            "EMIAS-KEY",
            bool(installation.secret("emias.api-key")),
            _("EMIAS' API key"),
            _("the API key comes with the integration point"),
            "emias.api_key",
        ),
    ]
    return [
        step
        for step in steps
        if step.code == "EMIAS-ADDRESS" or any(key.partition(".")[2] in needed for key in step.questions)
    ]


def _webhook_step(installation: Installation) -> AccessStep:
    secrets = [installation.secret(f"{side}.webhook") for side in ("gosuslugi", "emias")]
    url = console_url(installation)
    title = _("Webhooks: {address}gosuslugi and {address}emias").format(address=f"{url}/hooks/")
    if url != UNKNOWN_URL:
        return _step("WEBHOOKS", all(secrets), title, _("webhook secrets are generated automatically"))
    todo = _(
        "enter the console's public address before you send the forms in access/: "
        "medmost access --set console.public_url=https://HOST"
    )
    step = _step("WEBHOOKS", False, title, todo, "console.public_url")
    return msgspec.structs.replace(step, required=not all(secrets))  # polling works without the address


def _controller_step(installation: Installation) -> AccessStep:
    step = _step(
        "OPERATOR",
        bool(installation.value("medmost.toml", "legal", "operator")),
        _("The data controller that citizens give consent to"),
        _("enter the data controller's name and address, or citizens cannot link a policy"),
        "legal.operator",
    )
    return msgspec.structs.replace(step, required=False)


def _is_real_address(address: str) -> bool:
    """Return False for an empty address or a placeholder written by `medmost init` (RFC 2606)."""
    host = urlsplit(address).hostname or ""
    return bool(host) and not host.endswith(".invalid")


def _step(code: str, done: bool, title: Message, todo: Message, *questions: str) -> AccessStep:
    ru, en = title.map(apply_system_titles)
    todo_ru, todo_en = todo.map(apply_system_titles)
    return AccessStep(
        code=code, done=done, ru=ru, en=en, todo_ru=todo_ru, todo_en=todo_en, questions=questions
    )
