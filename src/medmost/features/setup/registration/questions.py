"""The values that `medmost access` needs, with their prompts and validators.

A value comes from a prompt, `--set KEY=VALUE` or a TOML file. It can be a `file:PATH` or `env:NAME`
reference, so that secrets do not have to appear on the command line.
"""

from __future__ import annotations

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

from medmost.config.urls import NO_PATH_MESSAGE, has_path, is_web_url
from medmost.config.validation import is_loopback
from medmost.domain.errors import Fatal
from medmost.files.access import parse_toml, read_limited_text
from medmost.systems.signing.certificates import read_certificate
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A value to collect.

    `check` returns the normalized value. For invalid input, it raises `ValueError` whose argument is a
    `Message` that describes the expected format.
    """

    key: str
    prompt: Message
    check: Callable[[str], str]
    secret: bool = False
    optional: bool = False  # never prompted for, because it has a default or only `--register` needs it


def _text(value: str) -> str:
    if not value or len(value) > 255 or any(ord(char) < 32 or ord(char) == 127 for char in value):
        raise ValueError(_("non-empty text of up to 255 characters"))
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
            raise ValueError(_("{first} or {last}").format(first=first, last=last))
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


def _question(key: str, message: Message, check: Callable[[str], str], **flags: bool) -> Question:
    return Question(key=key, prompt=message, check=check, **flags)


QUESTIONS: Final = (
    _question(
        "environment",
        _("Environment: stand, test or production"),
        _one_of("stand", "test", "production"),
        optional=True,
    ),
    _question("organization.name", _("Name of the organization"), _text),
    _question("organization.ogrn", _("OGRN"), _ogrn),
    _question("organization.inn", _("INN"), _inn),
    _question("gosuslugi.base_url", _("Gosuslugi's address"), _address),
    _question(
        "gosuslugi.client",
        _("Your system's mnemonic at Gosuslugi"),
        _text,
    ),
    _question(
        "gosuslugi.signer",
        _("Signing method"),
        _one_of("openssl-gost", "ecdsa", "command"),
        optional=True,
    ),
    _question("gosuslugi.certificate", _("The signing certificate"), _certificate),
    _question("gosuslugi.api_key", _("Gosuslugi's API key"), _uuid, secret=True),
    _question("emias.base_url", _("EMIAS' address"), _address),
    _question("emias.client_id", _("client_id of the integration point"), _text),
    _question(
        "emias.client_secret",
        _("client_secret of the integration point"),
        _text,
        secret=True,
    ),
    _question("emias.api_key", _("EMIAS' API key"), _text, secret=True),
    _question(
        "console.public_url",
        _("Console URL that both systems can reach"),
        _console_address,
    ),
    _question("console.port", _("The console's port"), _port, optional=True),
    _question(
        "legal.operator",
        _("Name and address of the data controller, for the consent form"),
        _text,
    ),
    _question(
        "gosuslugi.login",
        _("Gosuslugi simulator login"),
        _text,
        optional=True,
    ),
    _question("gosuslugi.password", _("Password for that login"), _text, secret=True, optional=True),
    _question(
        "emias.login",
        _("EMIAS simulator login"),
        _text,
        optional=True,
    ),
    _question("emias.password", _("Password for that login"), _text, secret=True, optional=True),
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
        raise Fatal(
            "MM-ACC-ANSWER", _("{key}: unknown key; valid keys: {names}").format(key=key, names=names)
        )
    try:
        file = folder / Path(value.removeprefix("file:")).expanduser()
        if question.check is _certificate and value.startswith("file:") and file.is_file():
            return _certificate(str(file))  # the file may be binary
        return question.check(_resolve_reference(value, environ, folder).strip())
    except ValueError as error:
        expected = (
            error.args[0] if error.args and isinstance(error.args[0], Message) else verbatim(str(error))
        )
        raise Fatal(
            "MM-ACC-ANSWER",
            _("{key} ({question}): expected {reason}").format(
                key=key, question=question.prompt, reason=expected
            ),
        ) from None


def _resolve_reference(value: str, environ: Mapping[str, str], folder: Path) -> str:
    """Resolve an `env:` or `file:` reference. Any other value is returned unchanged."""
    scheme, __, name = value.partition(":")
    if scheme == "env" and name:
        if name not in environ:
            raise ValueError(_("a value in the variable {name}, but it is not set").format(name=name))
        return environ[name]
    if scheme == "file" and name:
        try:
            return (folder / Path(name).expanduser()).read_text(encoding="utf-8-sig")
        except (OSError, UnicodeDecodeError):
            raise ValueError(
                _("a value in the file {name}, but it cannot be read").format(name=name)
            ) from None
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
        raise Fatal(
            "MM-ACC-ANSWER",
            _("{file} is not valid TOML ({cause})").format(file=file.name, cause=cause),
        ) from None
    return dict(_flatten(tree, ""))


def _flatten(tree: Mapping[str, Any], prefix: str) -> list[tuple[str, str]]:
    items: list[tuple[str, str]] = []
    for name, value in tree.items():
        items += (
            _flatten(value, f"{prefix}{name}.") if isinstance(value, dict) else [(prefix + name, str(value))]
        )
    return items
