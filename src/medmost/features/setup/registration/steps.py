"""The registration checklist, with instructions for each incomplete step."""

from typing import Final

import msgspec

from medmost.config.custom_system import required_settings
from medmost.config.settings import CitizenOpenIdSettings
from medmost.features.setup.registration.answers import current, is_answered
from medmost.features.setup.registration.config_editor import Installation
from medmost.features.setup.registration.questions import REGISTERS_RESULTS
from medmost.i18n.system_titles import apply_system_titles
from medmost.systems.adapter.definition.load import shipped
from medmost.translation import Message, pgettext
from medmost.translation import gettext as _

UNKNOWN_URL: Final = "<console.public_url>"
"""The placeholder for the console's address. Only the simulator can reach the listening address."""
_PUBLIC_ADDRESS_TODO: Final = _(
    "enter the console's public address before you send the forms in access/: "
    "medmost access --set console.public_url=https://HOST"
)


class AccessStep(msgspec.Struct, frozen=True, kw_only=True):
    """One step of the registration.

    `todo_ru` and `todo_en` explain how to complete it, and `asks` lists the keys of the values that it needs.
    If `required` is true, the configured channels do not work without it.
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
    """Return the base URL at which other systems call medmost, or `UNKNOWN_URL`."""
    public, host, port = (
        installation.setting("medmost.toml", "console", key) for key in ("public_url", "host", "port")
    )
    if not public and not _is_simulator(installation):
        return UNKNOWN_URL
    return (public or f"http://{host or '127.0.0.1'}:{port or 8800}").rstrip("/")


def _is_simulator(installation: Installation) -> bool:
    return installation.setting("medmost.toml", "environment", "name") == "stand"


def gateway_issuer(installation: Installation) -> str:
    """Return the issuer of the gateway through which citizens sign in, or an empty string."""
    return current(installation, "citizen_openid.issuer")


def uses(installation: Installation, channel: str) -> bool:
    return channel in installation.channels().values()


def steps(installation: Installation) -> list[AccessStep]:
    """Return the steps that the configured channels need, in the recommended order."""
    return [
        *_signature_steps(installation),
        *_gosuslugi_steps(installation),
        *_own_registration_steps(installation),
        *_remd_steps(installation),
        *_fer_steps(installation),
        *_gateway_steps(installation),
        *_emias_steps(installation),
        _webhook_step(installation) if installation.needs_exchange() else _public_address_step(installation),
        *_database_steps(installation),
        *_legal_steps(installation),
        _optional(
            _values_step(
                installation,
                "SUPPORT",
                _("The support contact"),
                _("enter it, or pages and notifications name no contact"),
                "contacts.support",
            )
        ),
    ]


def has_external_signer(installation: Installation) -> bool:
    """Return whether the organization's own software, not medmost, creates the key and the request."""
    return installation.value("systems.toml", "gosuslugi", "signer") == "command"


def _signature_steps(installation: Installation) -> list[AccessStep]:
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
        _values_step(
            installation,
            "ORGANIZATION",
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
        *_signer_steps(installation),
        _values_step(
            installation,
            "CERTIFICATE",
            _("The organization's signing certificate"),
            certificate_todo,
            "gosuslugi.certificate",
        ),
    ]


def _signer_steps(installation: Installation) -> list[AccessStep]:
    if not has_external_signer(installation):
        return []
    todo = _("enter the command line of your signing software")
    result = [_values_step(installation, "SIGNER", _("The signing command"), todo, "gosuslugi.command")]
    if signs_in_at_esia(installation):
        title = _("The signing command for citizens' sign-in")
        result.append(
            _optional(_values_step(installation, "RAW-SIGNER", title, todo, "gosuslugi.raw_command"))
        )
    return result


def _gosuslugi_steps(installation: Installation) -> list[AccessStep]:
    system = _values_step(
        installation,
        "GOSUSLUGI-SYSTEM",
        _("The information system at Gosuslugi"),
        _(
            "register the system in the Gosuslugi developer portal: "
            "access/gosuslugi.txt lists the values to enter"
        ),
        "gosuslugi.client",
    )
    if not installation.needs_exchange():
        portal = _values_step(
            installation,
            "GOSUSLUGI-ADDRESS",
            _("The address of the citizens' portal"),
            _("enter the address that citizens return to, normally https://www.gosuslugi.ru"),
            "gosuslugi.base_url",
        )
        return [portal, system] if calls_esia(installation) else [portal]
    return [
        _values_step(
            installation,
            "GOSUSLUGI-ADDRESS",
            pgettext("access", "Gosuslugi's address"),
            _("see your agreement with the Gosuslugi operator"),
            "gosuslugi.base_url",
        ),
        system,
        _values_step(
            installation,
            "GOSUSLUGI-KEY",
            _("Gosuslugi's API key"),
            _(
                "create an API key in the developer portal; it is displayed only once. If you cannot get "
                "one, use REMD and FER: run medmost init in a new directory, or give every "
                "data type a channel under gosuslugi.channels"
            ),
            "gosuslugi.api_key",
        ),
        _rate_step(installation, "gosuslugi", _("The rate limit of Gosuslugi")),
    ]


def signs_in_at_esia(installation: Installation) -> bool:
    """Return whether citizens sign in at ESIA directly. On the federal route, that must be configured."""
    is_configured = any(
        installation.setting("systems.toml", "gosuslugi", key) for key in ("client", "esia_url")
    )
    return not gateway_issuer(installation) and (installation.needs_exchange() or is_configured)


def calls_esia(installation: Installation) -> bool:
    """Return whether medmost itself must be registered with ESIA, for sign-ins or for its own tokens."""
    return installation.needs_exchange() or signs_in_at_esia(installation)


def _callers(installation: Installation, service: str) -> list[str]:
    """Return the key of a service's networks. The simulator calls from localhost, which is the default."""
    return [] if _is_simulator(installation) else [f"gosuslugi.{service}.allow"]


def _own_registration_steps(installation: Installation) -> list[AccessStep]:
    if installation.channels().get("result") != "remd" and not is_answered(installation, REGISTERS_RESULTS):
        return []
    title = _("Whether the clinic's system already registers results in REMD")
    todo = _("ask its vendor; if it does, medmost sends no results, because citizens would see each twice")
    return [_optional(_values_step(installation, "REMD-OWN", title, todo, REGISTERS_RESULTS))]


def _remd_steps(installation: Installation) -> list[AccessStep]:
    if not uses(installation, "remd"):
        return []
    connection = _values_step(
        installation,
        "REMD",
        _("The connection to REMD"),
        _("send access/remd.txt to the operator of EGISZ, and enter the values that you receive"),
        *(f"gosuslugi.remd.{name}" for name in ("url", "client_entity_id", "reply_to")),
        *_callers(installation, "remd"),
    )
    certificate = _values_step(
        installation,
        "REMD-CERTIFICATE",
        _("The certificate of the IPS gateway"),
        _("ask the operator of EGISZ for it; without it, REMD's calls are checked only by their network"),
        "gosuslugi.remd.trusted",
    )
    defaults = _values_step(
        installation,
        "REMD-DEFAULTS",
        _("The values that documents assume: a first visit, an outpatient clinic and payment by OMS"),
        _("confirm them, or correct them in documents/assumed.xml; documents that contain them wait"),
        "gosuslugi.remd.defaults_confirmed",
    )
    creates_documents = installation.setting("systems.toml", "gosuslugi.remd", "documents") != "emias"
    return [
        connection,
        *[_optional(certificate)] * (not _is_simulator(installation)),
        *[_optional(defaults)] * creates_documents,
    ]


def _books_through_fer(installation: Installation) -> bool:
    return installation.channels().get("visit") == "fer"


def _fer_steps(installation: Installation) -> list[AccessStep]:
    if not uses(installation, "fer"):
        return []
    hub = ["gosuslugi.fer.hub_url", "gosuslugi.fer.system"] if _books_through_fer(installation) else []
    title = _("The connection to FER")
    todo = _("send access/fer.txt to the operator of FER, and enter the values that you receive")
    return [_values_step(installation, "FER", title, todo, *hub, *_callers(installation, "fer"))]


def _gateway_steps(installation: Installation) -> list[AccessStep]:
    if not gateway_issuer(installation):
        if calls_esia(installation):
            return []
        title = _("Citizens' sign-in through an ESIA gateway")
        if is_answered(installation, "citizen_openid.issuer"):
            title = _("No ESIA gateway: citizens give their consent on paper")
        todo = _("send access/gateway.txt to the gateway's vendor; paper consents work without a gateway")
        return [_optional(_values_step(installation, "GATEWAY", title, todo, "citizen_openid.issuer"))]
    client, secret, parameters, esia_only, proof = (
        f"citizen_openid.{name}"
        for name in ("client_id", "client_secret", "parameters", "esia_only", "proof")
    )
    is_broker = current(installation, esia_only) == "False" or is_answered(installation, proof)
    evidence = proof if is_broker and not is_answered(installation, esia_only) else esia_only
    step = _values_step(
        installation,
        "GATEWAY",
        _("The client at the ESIA gateway"),
        _("send access/gateway.txt to the gateway's vendor, and enter the values that you receive"),
        client,
        secret,
        evidence,
    )
    return [msgspec.structs.replace(step, questions=(client, secret, parameters, evidence))]


def gateway_scopes(installation: Installation) -> str:
    return installation.setting("medmost.toml", "citizen_openid", "scopes") or CitizenOpenIdSettings().scopes


def _emias_steps(installation: Installation) -> list[AccessStep]:
    system = installation.clinic_system()
    needed = [f"emias.{name}" for name in required_settings(system)]
    result = [
        _values_step(
            installation,
            "EMIAS-ADDRESS",
            pgettext("access", "EMIAS' address"),
            _("see your agreement with the EMIAS operator"),
            "emias.base_url",
        )
    ]
    if system.fhir is not None:
        result += _fhir_steps(installation)
    if credentials := [key for key in ("emias.client_id", "emias.client_secret") if key in needed]:
        step = _values_step(
            installation,
            "EMIAS-POINT",
            _("EMIAS' integration point"),
            _("request an integration point from the EMIAS operator: access/emias.txt has the details"),
            *credentials,
        )
        endpoint = ["emias.token_url"] * (system.fhir is not None and system.login.by == "client credentials")
        result.append(msgspec.structs.replace(step, questions=(*endpoint, *credentials)))
    if "emias.api_key" in needed:
        todo = _("the API key comes with the integration point")
        result.append(_values_step(installation, "EMIAS-KEY", _("EMIAS' API key"), todo, "emias.api_key"))
    return [*result, _rate_step(installation, "emias", _("The rate limit of EMIAS"))]


def _fhir_steps(installation: Installation) -> list[AccessStep]:
    """Return the steps for what the built-in definition of a FHIR server cannot know."""
    system = installation.clinic_system()
    title = _step(
        "EMIAS-TITLE",
        system.title != shipped("fhir-r4").title,
        _("The name of the clinic's system"),
        _("enter the name that citizens will read in the consent"),
        "emias.title",
    )
    login = _step(
        "EMIAS-AUTHENTICATION",
        system.login.by != "none" or is_answered(installation, "emias.authentication"),
        _("Authentication at the FHIR server"),
        _("ask the server's administrator; until then, medmost sends no credentials"),
        "emias.authentication",
    )
    return [_optional(title) if installation.needs_exchange() else title, _optional(login)]


def _rate_step(installation: Installation, side: str, title: Message) -> AccessStep:
    todo = _("ask the system's operator; until then, medmost sends up to 60,000 requests per minute")
    return _optional(_values_step(installation, f"{side.upper()}-RATE", title, todo, f"{side}.per_minute"))


def _public_address_step(installation: Installation) -> AccessStep:
    url = console_url(installation)
    title = _(t"The public address: {url}")
    return _step("PUBLIC-ADDRESS", url != UNKNOWN_URL, title, _PUBLIC_ADDRESS_TODO, "console.public_url")


def _webhook_step(installation: Installation) -> AccessStep:
    secrets = [installation.secret(f"{side}.webhook") for side in ("gosuslugi", "emias")]
    url = console_url(installation)
    title = _("Webhooks: {address}gosuslugi and {address}emias").format(address=f"{url}/hooks/")
    if url != UNKNOWN_URL:
        return _step("WEBHOOKS", all(secrets), title, _("webhook secrets are generated automatically"))
    step = _step("WEBHOOKS", False, title, _PUBLIC_ADDRESS_TODO, "console.public_url")
    return msgspec.structs.replace(step, required=not all(secrets))  # polling works without the address


def _database_steps(installation: Installation) -> list[AccessStep]:
    todo = _("choose it before any other command; the default is SQLite, which allows one process")
    result = [_values_step(installation, "DATABASE", pgettext("access", "The database"), todo, "state.url")]
    if current(installation, "state.url").startswith("postgresql:"):
        title, todo = _("The database's password"), _("enter it, unless PostgreSQL does not ask for one")
        result.append(_values_step(installation, "DATABASE-PASSWORD", title, todo, "state.password"))
    return [_optional(step) for step in result]


def _legal_steps(installation: Installation) -> list[AccessStep]:
    basis_todo = _("enter the law or the agreement; the consent quotes it")
    result = [
        _values_step(
            installation,
            "OPERATOR",
            _("The data controller that citizens give consent to"),
            _("enter the data controller's name and address, or citizens cannot link a policy"),
            "legal.operator",
        ),
        _values_step(
            installation, "POLICY-BASIS", _("The legal basis for policies"), basis_todo, "legal.policy_basis"
        ),
    ]
    if installation.needs_exchange():
        result = [_optional(step) for step in result]
    if _books_through_fer(installation):
        title = _("The legal basis for bookings")
        result.append(_values_step(installation, "BOOKING-BASIS", title, basis_todo, "legal.booking_basis"))
    if uses(installation, "remd") or uses(installation, "fer"):
        title = _("The recipients that the paper consent form names")
        todo = _("read the clinic's form; a paper consent sends no result unless the form names REMD")
        result.append(_values_step(installation, "PAPER-RECIPIENTS", title, todo, "legal.paper_recipients"))
    if installation.channels().get("result") != "none":
        title = _("The results that only a doctor may communicate")
        todo = _("enter their codes; without them, only HIV tests and labeled results are withheld")
        step = _values_step(installation, "IN-PERSON", title, todo, "legal.in_person_services")
        result.append(_optional(step))
    return result


def _optional(step: AccessStep) -> AccessStep:
    return msgspec.structs.replace(step, required=False)


def _values_step(
    installation: Installation, code: str, title: Message, todo: Message, *keys: str
) -> AccessStep:
    """Return a step that is done when each of its questions has an answer."""
    return _step(code, all(is_answered(installation, key) for key in keys), title, todo, *keys)


def _step(code: str, done: bool, title: Message, todo: Message, *questions: str) -> AccessStep:
    ru, en = title.map(apply_system_titles)
    todo_ru, todo_en = todo.map(apply_system_titles)
    return AccessStep(
        code=code, done=done, ru=ru, en=en, todo_ru=todo_ru, todo_en=todo_en, questions=questions
    )
