"""The values that `medmost access` needs, with their prompts and validators.

A value comes from a prompt, `--set KEY=VALUE` or a TOML file. It can be a `file:PATH` or `env:NAME`
reference, so that secrets do not have to appear on the command line.
"""

import ipaddress
import re
import shlex
import tomllib
import uuid
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from cryptography.hazmat.primitives.serialization import Encoding
from stdnum.exceptions import ValidationError
from stdnum.ru import inn, ogrn

from medmost.config.settings import LegalSettings
from medmost.config.urls import NO_PATH_MESSAGE, has_path, is_postgresql, is_web_url
from medmost.config.validation import is_loopback
from medmost.domain.errors import Fatal
from medmost.features.setup.registration.config_editor import ACCESS_FILE
from medmost.files.access import parse_toml, read_limited_text
from medmost.systems.signing.certificates import read_certificate
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

NONE: Final = "none"
"""The answer that there is no such value, as opposed to a value that is not known yet."""
REGISTERS_RESULTS: Final = "organization.registers_results"
_NO: Final = (NONE, "no", "false", "нет", "-")
_YES: Final = ("yes", "true", "да")
LOGINS: Final = {
    NONE: {"by": "none"},
    "token": {"by": "fixed token"},
    "basic": {"by": "basic"},
    "oauth": {"by": "client credentials", "at": "/token"},
}
"""The `login` of a FHIR server's system file, by the answer to `emias.authentication`."""


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A value to collect.

    Attributes:
        check: Returns the normalized value. For invalid input, it raises `ValueError` whose argument is a
            `Message` that describes the expected format.
        convert: Returns the value of the setting named `key`. It is None if the answer is not stored there.
        secret_file: The file in `secrets/` that stores the value. The setting then refers to it.
        may_be_none: Whether `NONE` is an answer.
    """

    key: str
    prompt: Message
    check: Callable[[str], str]
    convert: Callable[[str], object] | None = str
    secret: bool = False
    secret_file: str = ""
    may_be_none: bool = False

    @property
    def location(self) -> tuple[str, str, str]:
        """The file, the section and the name of the setting."""
        section, __, name = self.key.rpartition(".")
        files = {"organization": ACCESS_FILE, "gosuslugi": "systems.toml", "emias": "systems.toml"}
        return files.get(section.partition(".")[0], "medmost.toml"), section, name


def _text(value: str) -> str:
    if not value or len(value) > 255 or any(ord(char) < 32 or ord(char) == 127 for char in value):
        raise ValueError(_("non-empty text of up to 255 characters"))
    return value


def _token(value: str) -> str:
    """Validate a secret, which can be a long bearer token."""
    if not value or not value.isprintable():
        raise ValueError(_("one line of text"))
    return value


def _ogrn(value: str) -> str:
    try:
        number = str(ogrn.validate(value))
    except ValidationError:
        number = ""
    if len(number) != 13:
        raise ValueError(_("a 13-digit OGRN with a valid check digit"))
    return number


def _inn(value: str) -> str:
    try:
        number = str(inn.validate(value))
    except ValidationError:
        number = ""
    if len(number) != 10:
        raise ValueError(_("a 10-digit INN with a valid check digit"))
    return number


def _address(value: str) -> str:
    if not is_web_url(value):
        raise ValueError(_("a URL like https://name[:port], without a password"))
    if value.startswith("http:") and not is_loopback(urlsplit(value).hostname or ""):
        raise ValueError(_("an https:// URL, because the host is not this machine"))
    return value.rstrip("/")


def _console_address(value: str) -> str:
    address = _address(value)
    if has_path(address):
        raise ValueError(NO_PATH_MESSAGE)
    return address


def _uuid(value: str) -> str:
    try:
        return str(uuid.UUID(value))
    except ValueError:
        raise ValueError(_("an API key in UUID format, such as 3c7e2a5e-…")) from None


def _one_of(*choices: str) -> Callable[[str], str]:
    def check(value: str) -> str:
        if value not in choices:
            first = ", ".join(choices[:-1])
            last = choices[-1]
            raise ValueError(_(t"{first} or {last}"))
        return value

    return check


def _port(value: str) -> str:
    if not value.isascii() or not value.isdigit() or not 0 < int(value) < 65536:
        raise ValueError(_("a port number from 1 to 65535"))
    return value


def _certificate(value: str) -> str:
    """Validate a certificate and return it as PEM.

    `value` is PEM text or the path of a file in any format that `read_certificate` supports.
    """
    try:
        certificate = read_certificate(value)
    except Fatal:
        raise ValueError(_("file:PATH of a PEM, .cer or .p7b certificate")) from None
    return certificate.public_bytes(Encoding.PEM).decode()


def _service_address(value: str) -> str:
    """Validate the URL of a federal service, which a protected network can serve without TLS."""
    if not is_web_url(value):
        raise ValueError(_("a URL like https://name[:port], without a password"))
    return value


def _exact_address(value: str) -> str:
    """Validate a URL whose trailing slash is significant."""
    _address(value)
    return value


def _guid(value: str) -> str:
    try:
        return str(uuid.UUID(value))
    except ValueError:
        raise ValueError(_("a GUID, such as 5d1a6f0e-…")) from None


def _positive(value: str) -> str:
    if not value.isascii() or not value.isdigit() or not 0 < int(value) < 10**9:
        raise ValueError(_("a positive integer"))
    return value


def _yes_or_no(value: str) -> str:
    if value.lower() not in (*_YES, *_NO):
        raise ValueError(_("yes or no"))
    return "yes" if value.lower() in _YES else "no"


def _is_yes(value: str) -> bool:
    return value == "yes"


def _items(value: str) -> list[str]:
    return [] if value == NONE else list(dict.fromkeys(re.findall(r"[^\s,;]+", value)))


def _list_of(check: Callable[[str], str]) -> Callable[[str], str]:
    return lambda value: ",".join(map(check, _items(value) or [""]))


def _network(value: str) -> str:
    try:
        return str(ipaddress.ip_network(value))
    except ValueError:
        raise ValueError(_("networks like 10.1.2.0/24, separated by commas")) from None


def _recipient(value: str) -> str:
    name = {"рэмд": "remd", "фэр": "fer"}.get(value.lower(), value.lower())
    return _one_of("remd", "fer", "smev3", "ferzl")(name)


def _service_code(value: str) -> str:
    try:
        msgspec.convert({"in_person_services": [value]}, LegalSettings)
    except msgspec.ValidationError:
        raise ValueError(_("codes like A26.06.049, separated by commas")) from None
    return value


def _assignment(value: str) -> str:
    if not re.fullmatch(r"[^=]+=.+", value):
        raise ValueError(_("NAME=VALUE pairs, separated by commas"))
    return value


def _assignments(value: str) -> dict[str, str]:
    return dict(item.split("=", 1) for item in _items(value))


def _command(value: str) -> str:
    try:
        words = shlex.split(value)
    except ValueError:
        words = []
    if not words:
        raise ValueError(_("a program and its arguments"))
    return value


def _database(value: str) -> str:
    if value.lower() == "sqlite":
        return NONE
    if not value.startswith("postgresql://") or not is_postgresql(value) or _has_password(value):
        raise ValueError(_("sqlite, or postgresql://USER@HOST/DATABASE without a password"))
    return value


def _has_password(url: str) -> bool:
    return bool(urlsplit(url).password) or "password=" in urlsplit(url).query


def _question(key: str, message: Message, check: Callable[[str], str], **options: Any) -> Question:
    return Question(key=key, prompt=message, check=check, **options)


def _secret(
    key: str, message: Message, file: str, check: Callable[[str], str] = _token, **options: Any
) -> Question:
    return _question(key, message, check, secret=True, secret_file=file, **options)


_LIST: Final[dict[str, Any]] = {"convert": _items, "may_be_none": True}
_TABLE: Final[dict[str, Any]] = {"convert": _assignments, "may_be_none": True}
QUESTIONS: Final = (
    _question(
        "environment",
        _("Environment: stand, test or production"),
        _one_of("stand", "test", "production"),
        convert=None,
    ),
    _question("organization.name", _("Name of the organization"), _text),
    _question("organization.ogrn", _("OGRN"), _ogrn),
    _question("organization.inn", _("INN"), _inn),
    _question("gosuslugi.base_url", _("Gosuslugi's address"), _address),
    _question("gosuslugi.client", _("Your system's mnemonic at Gosuslugi"), _text),
    _question("gosuslugi.signer", _("Signing method"), _one_of("openssl-gost", "ecdsa", "command")),
    _question("gosuslugi.command", _("Command that creates a CMS signature"), _command, convert=shlex.split),
    _question(
        "gosuslugi.raw_command", _("Command that signs ESIA sign-in requests"), _command, convert=shlex.split
    ),
    _question("gosuslugi.certificate", _("The signing certificate"), _certificate, convert=None),
    _secret("gosuslugi.api_key", _("Gosuslugi's API key"), "gosuslugi.api-key", _uuid),
    _question(
        "gosuslugi.per_minute",
        _("Requests per minute that the operator of Gosuslugi allows"),
        _positive,
        convert=int,
    ),
    _question(
        REGISTERS_RESULTS,
        _("Does the clinic's system already register results in REMD? (yes or no)"),
        _yes_or_no,
    ),
    _question("gosuslugi.remd.url", _("REMD's address at the IPS gateway"), _service_address),
    _question("gosuslugi.remd.client_entity_id", _("Your system's GUID at EGISZ"), _guid),
    _question("gosuslugi.remd.reply_to", _("Your callback's address at the IPS gateway"), _service_address),
    _question("gosuslugi.remd.allow", _("Networks that REMD calls from"), _list_of(_network), convert=_items),
    _question(
        "gosuslugi.remd.trusted",
        _("The certificate that IPS signs its calls with (file:PATH, or none)"),
        _certificate,
        convert=None,
        may_be_none=True,
    ),
    _question(
        "gosuslugi.remd.defaults_confirmed",
        _("May documents state a first visit, an outpatient clinic and payment by OMS? (yes or no)"),
        _yes_or_no,
        convert=_is_yes,
    ),
    _question("gosuslugi.fer.hub_url", _("FER's address for status updates"), _service_address),
    _question("gosuslugi.fer.system", _("Your system's ID at FER (Rmis_Id)"), _text),
    _question("gosuslugi.fer.allow", _("Networks that FER calls from"), _list_of(_network), convert=_items),
    _question("gosuslugi.fer.forward", _("The existing booking service's address"), _service_address),
    _question(
        "citizen_openid.issuer",
        _("The ESIA gateway's address (issuer), or none for paper consents only"),
        _exact_address,
        may_be_none=True,
    ),
    _question("citizen_openid.client_id", _("client_id at the gateway"), _text),
    _secret("citizen_openid.client_secret", _("client_secret at the gateway"), "gateway"),
    _question(
        "citizen_openid.parameters",
        _("Parameters that select ESIA at the gateway, such as provider=esia_oauth, or none"),
        _list_of(_assignment),
        **_TABLE,
    ),
    _question(
        "citizen_openid.esia_only",
        _("Is ESIA the only way to sign in at the gateway? (yes or no)"),
        _yes_or_no,
        convert=_is_yes,
    ),
    _question(
        "citizen_openid.proof",
        _("The claim that shows a sign-in through ESIA, such as identity_provider=esia"),
        _list_of(_assignment),
        convert=_assignments,
    ),
    _question("emias.base_url", _("EMIAS' address"), _address),
    _question("emias.title", _("The name of the clinic's system, for the consent"), _text, convert=None),
    _question(
        "emias.authentication",
        _("Authentication at the FHIR server: none, token, basic or oauth"),
        _one_of(*LOGINS),
        convert=None,
        may_be_none=True,
    ),
    _question(
        "emias.token_url", _("The token endpoint, unless it is /token under that address"), _exact_address
    ),
    _question("emias.client_id", _("client_id of the integration point"), _text),
    _secret("emias.client_secret", _("Access token or client_secret"), "emias.client-secret"),
    _secret("emias.api_key", _("EMIAS' API key"), "emias.api-key"),
    _question(
        "emias.per_minute", _("Requests per minute that the operator of EMIAS allows"), _positive, convert=int
    ),
    _question("console.public_url", _("Public address of the console"), _console_address),
    _question("console.port", _("The console's port"), _port, convert=int),
    _question(
        "state.url", _("Database: sqlite, or postgresql://USER@HOST/DATABASE"), _database, convert=None
    ),
    _secret("state.password", _("The database user's password, or none"), "db.password", may_be_none=True),
    _question("legal.operator", _("Name and address of the data controller, for the consent form"), _text),
    _question("legal.policy_basis", _("Legal basis for processing policies"), _text),
    _question("legal.booking_basis", _("Legal basis for bookings without a consent"), _text),
    _question(
        "legal.paper_recipients",
        _("Recipients that the paper consent form names: remd, fer, or none"),
        _list_of(_recipient),
        **_LIST,
    ),
    _question(
        "legal.in_person_services",
        _("Codes of the results, besides HIV tests, that only a doctor may communicate, or none"),
        _list_of(_service_code),
        **_LIST,
    ),
    _question("contacts.support", _("Support phone number or email address"), _text),
    # Only `--register` uses these, and they are not stored.
    _question("gosuslugi.login", _("Gosuslugi simulator login"), _text, convert=None),
    _question("gosuslugi.password", _("Password for that login"), _text, convert=None, secret=True),
    _question("emias.login", _("EMIAS simulator login"), _text, convert=None),
    _question("emias.password", _("Password for that login"), _text, convert=None, secret=True),
)
BY_KEY: Final = {question.key: question for question in QUESTIONS}


def validate_answer(key: str, value: str, environ: Mapping[str, str], folder: Path) -> str:
    """Resolve, validate and normalize a value.

    Raises:
        Fatal: MM-ACC-ANSWER if the key is unknown or the value is invalid. The message never contains the
            value.
    """
    question = BY_KEY.get(key)
    if question is None:
        names = ", ".join(BY_KEY)
        raise Fatal("MM-ACC-ANSWER", _(t"{key}: unknown key; valid keys: {names}"))
    if question.may_be_none and value.strip().lower() in _NO:
        return NONE
    try:
        file = folder / Path(value.removeprefix("file:")).expanduser()
        if question.check is _certificate and value.startswith("file:") and file.is_file():
            return _certificate(str(file))  # the file may be binary
        return question.check(_resolve_reference(value, environ, folder).strip())
    except ValueError as error:
        expected = (
            error.args[0] if error.args and isinstance(error.args[0], Message) else verbatim(str(error))
        )
        raise Fatal("MM-ACC-ANSWER", _(t"{key} ({question.prompt}): expected {expected}")) from None


def _resolve_reference(value: str, environ: Mapping[str, str], folder: Path) -> str:
    """Resolve an `env:` or `file:` reference. Any other value is returned unchanged."""
    scheme, __, name = value.partition(":")
    if scheme == "env" and name:
        if name not in environ:
            raise ValueError(_(t"a value in the variable {name}, but it is not set"))
        return environ[name]
    if scheme == "file" and name:
        try:
            return (folder / Path(name).expanduser()).read_text(encoding="utf-8-sig")
        except OSError, UnicodeDecodeError:
            raise ValueError(_(t"a value in the file {name}, but it cannot be read")) from None
    return value


def read_answers(file: Path) -> dict[str, str]:
    """Read a TOML file and return its unvalidated values by dotted key.

    Raises:
        Fatal: MM-ACC-ANSWER, with the file name, if the file cannot be read or parsed.
    """
    try:
        tree = parse_toml(read_limited_text(file))
    except (OSError, UnicodeDecodeError, tomllib.TOMLDecodeError) as error:
        cause = error.strerror if isinstance(error, OSError) else str(error)
        raise Fatal("MM-ACC-ANSWER", _(t"{file.name} is not valid TOML ({cause})")) from None
    return dict(_flatten(tree, ""))


def _flatten(tree: Mapping[str, Any], prefix: str) -> list[tuple[str, str]]:
    items: list[tuple[str, str]] = []
    for name, value in tree.items():
        key = prefix + name
        if isinstance(value, dict) and key not in BY_KEY:
            items += _flatten(value, f"{key}.")
        else:
            items.append((key, _as_typed(key, value)))
    return items


def _as_typed(key: str, value: object) -> str:
    """Return a TOML value as a user would type it at the prompt."""
    if isinstance(value, dict):
        value = [f"{name}={item}" for name, item in value.items()]
    if not isinstance(value, list):
        return str(value)
    is_command = key in BY_KEY and BY_KEY[key].check is _command
    return shlex.join(map(str, value)) if is_command else ",".join(map(str, value)) or NONE
