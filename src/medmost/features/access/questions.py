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


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A value to collect.

    `check` returns the normalized value. For invalid input, it raises `ValueError` with a description of the
    expected format, written as "Russian|English".
    """

    key: str
    ru: str
    en: str
    check: Callable[[str], str]
    secret: bool = False
    optional: bool = False  # never prompted for, because it has a default or only `--register` needs it


def _invalid(ru: str, en: str) -> ValueError:
    return ValueError(f"{ru}|{en}")


def _text(value: str) -> str:
    if not value or len(value) > 255 or any(ord(char) < 32 or ord(char) == 127 for char in value):
        raise _invalid("непустая строка до 255 знаков", "non-empty text of up to 255 characters")
    return value


def _ogrn(value: str) -> str:
    try:
        number = str(ogrn.validate(value))
    except ValidationError:
        number = ""
    if len(number) != 13:
        raise _invalid("13 цифр ОГРН с верной контрольной", "a 13-digit OGRN with a valid check digit")
    return number


def _inn(value: str) -> str:
    try:
        number = str(inn.validate(value))
    except ValidationError:
        number = ""
    if len(number) != 10:
        raise _invalid(
            "10 цифр ИНН организации с верной контрольной", "a 10-digit INN with a valid check digit"
        )
    return number


def _address(value: str) -> str:
    if not is_web_url(value):
        raise _invalid(
            "адрес вида https://имя[:порт], без пароля", "an address like https://name[:port], no password"
        )
    if value.startswith("http:") and not is_loopback(urlsplit(value).hostname or ""):
        raise _invalid(
            "вне этой машины можно только https://", "outside this machine only https:// is allowed"
        )
    return value.rstrip("/")


def _console_address(value: str) -> str:
    address = _address(value)
    if has_path(address):
        raise _invalid(*NO_PATH_MESSAGE)
    return address


def _uuid(value: str) -> str:
    try:
        return str(uuid.UUID(value))
    except ValueError:
        raise _invalid("ключ API вида 3c7e2a5e-…, UUID", "an API key like 3c7e2a5e-…, a UUID") from None


def _one_of(*choices: str) -> Callable[[str], str]:
    def check(value: str) -> str:
        if value not in choices:
            first, last = ", ".join(choices[:-1]), choices[-1]
            raise _invalid(f"{first} или {last}", f"{first} or {last}")
        return value

    return check


def _port(value: str) -> str:
    if not value.isascii() or not value.isdigit() or not 0 < int(value) < 65536:
        raise _invalid("порт, число от 1 до 65535", "a port, a number from 1 to 65535")
    return value


def _certificate(value: str) -> str:
    """Validate a certificate and return it as PEM.

    `value` is PEM text or the path of a file in any format that `read_certificate` supports.
    """
    try:
        certificate = read_certificate(value)
    except Fatal:
        raise _invalid(
            "сертификат: file:ПУТЬ к файлу PEM, .cer или .p7b",
            "a certificate: file:PATH of a PEM, .cer or .p7b file",
        ) from None
    return certificate.public_bytes(Encoding.PEM).decode()


def _question(key: str, ru: str, en: str, check: Callable[[str], str], **flags: bool) -> Question:
    return Question(key=key, ru=ru, en=en, check=check, **flags)


QUESTIONS: Final = (
    _question(
        "environment",
        "Среда: stand, test или production",
        "Environment: stand, test or production",
        _one_of("stand", "test", "production"),
        optional=True,
    ),
    _question("organization.name", "Название организации", "Name of the organization", _text),
    _question("organization.ogrn", "ОГРН", "OGRN", _ogrn),
    _question("organization.inn", "ИНН", "INN", _inn),
    _question("gosuslugi.base_url", "Адрес Госуслуг из вашего соглашения", "Gosuslugi's address", _address),
    _question(
        "gosuslugi.client",
        "Мнемоника вашей системы на Госуслугах",
        "Your system's mnemonic at Gosuslugi",
        _text,
    ),
    _question(
        "gosuslugi.signer",
        "Способ подписи",
        "Signing method",
        _one_of("openssl-gost", "ecdsa", "command"),
        optional=True,
    ),
    _question("gosuslugi.certificate", "Сертификат подписи", "The signing certificate", _certificate),
    _question("gosuslugi.api_key", "Ключ API Госуслуг", "Gosuslugi's API key", _uuid, secret=True),
    _question("emias.base_url", "Адрес ЕМИАС из вашего соглашения", "EMIAS' address", _address),
    _question(
        "emias.client_id", "client_id точки интеграции ЕМИАС", "client_id of the integration point", _text
    ),
    _question(
        "emias.client_secret",
        "client_secret точки интеграции",
        "client_secret of the integration point",
        _text,
        secret=True,
    ),
    _question("emias.api_key", "Ключ API ЕМИАС", "EMIAS' API key", _text, secret=True),
    _question(
        "console.public_url",
        "Адрес веб-консоли, доступный обеим системам",
        "Console URL that both systems can reach",
        _console_address,
        optional=True,
    ),
    _question("console.port", "Порт веб-консоли", "The console's port", _port, optional=True),
    _question(
        "legal.operator",
        "Наименование и адрес оператора, как их назовёт согласие граждан",
        "Name and address of the data controller, for the consent form",
        _text,
    ),
    _question(
        "gosuslugi.login",
        "Логин представителя на стенде Госуслуг",
        "Gosuslugi simulator login",
        _text,
        optional=True,
    ),
    _question(
        "gosuslugi.password", "Его пароль", "Password for that login", _text, secret=True, optional=True
    ),
    _question(
        "emias.login",
        "Логин администратора интеграции на стенде ЕМИАС",
        "EMIAS simulator login",
        _text,
        optional=True,
    ),
    _question("emias.password", "Его пароль", "Password for that login", _text, secret=True, optional=True),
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
            "MM-ACC-ANSWER",
            f"{key}: такого ответа нет; есть {names}",
            f"{key}: unknown key; valid keys: {names}",
        )
    try:
        file = folder / Path(value.removeprefix("file:")).expanduser()
        if question.check is _certificate and value.startswith("file:") and file.is_file():
            return _certificate(str(file))  # the file may be binary
        return question.check(_resolve_reference(value, environ, folder).strip())
    except ValueError as error:
        ru, _, en = str(error).partition("|")
        raise Fatal(
            "MM-ACC-ANSWER", f"{key} ({question.ru}): нужно {ru}", f"{key} ({question.en}): expected {en}"
        ) from None


def _resolve_reference(value: str, environ: Mapping[str, str], folder: Path) -> str:
    """Resolve an `env:` or `file:` reference. Any other value is returned unchanged."""
    scheme, _, name = value.partition(":")
    if scheme == "env" and name:
        if name not in environ:
            raise _invalid(
                f"переменная окружения {name}, она не задана", f"the variable {name}, which is not set"
            )
        return environ[name]
    if scheme == "file" and name:
        try:
            return (folder / Path(name).expanduser()).read_text(encoding="utf-8-sig")
        except (OSError, UnicodeDecodeError):
            raise _invalid(f"файл {name}, он не читается", f"the file {name}, which cannot be read") from None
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
            f"{file.name}: файл ответов не читается как TOML ({cause})",
            f"{file.name}: the answers cannot be read as TOML ({cause})",
        ) from None
    return dict(_flatten(tree, ""))


def _flatten(tree: Mapping[str, Any], prefix: str) -> list[tuple[str, str]]:
    items: list[tuple[str, str]] = []
    for name, value in tree.items():
        items += (
            _flatten(value, f"{prefix}{name}.") if isinstance(value, dict) else [(prefix + name, str(value))]
        )
    return items
