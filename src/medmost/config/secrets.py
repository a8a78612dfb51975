"""References to the key outside the state: 32 bytes for this process, or a key that a service uses."""

from __future__ import annotations

import base64
import binascii
import codecs
import os
import re
import shlex
import subprocess
import unicodedata
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qsl, unquote, urlsplit

from medmost.config.errors import Key, Troubles, dotted
from medmost.config.type_check import Place
from medmost.crypto.master_key import LocalKey, OutsideKey, denied
from medmost.crypto.signing_key import LocalSigningKey, SigningKey
from medmost.domain.errors import Fatal
from medmost.domain.values.contacts import CONTACT_METHODS
from medmost.files.access import reason

if TYPE_CHECKING:
    from medmost.crypto.pkcs11 import TokenKey
    from medmost.crypto.vault import VaultKey


SECRETS = {"api_key", "client_secret", "token", "webhook_secret"}


"""Settings of a system whose value is a text kept elsewhere."""


_KEYS_AS_GIVEN = {"api_key", "client_secret", "token"}


"""Of them, those that a system gives out: one line of Latin letters, digits and signs."""


_NAMED = re.compile(r"\w+ ?[=:] ")


"""A secret that was copied together with its name, as `api_key = …`."""


FILES = {"key", "certificate"}


"""Settings of a system that name a file which the signer reads itself."""


OF_THE_WAY = ("ca", "proxy_password")


"""Settings of a system that may be empty: a file of authorities and a text kept elsewhere."""


CONTAINER_SECRETS = "/run/secrets"


"""Where Docker and Podman put secrets."""


KEY_BYTES = 32  # AES-256


STATE_KEY: Key = ("state", "key")


JOURNAL_KEY: Key = ("journal", "key")


KEYS = (STATE_KEY, JOURNAL_KEY)


"""The secrets that a service may keep, too."""


SERVICES = ("vault", "pkcs11")


"""What references to a key begin with that never leaves its service."""


COMMAND_SECONDS = 30.0


class References:
    """Replaces each reference in a tree of values by what it refers to, and remembers the reference."""

    def __init__(self, folder: Path, environ: Mapping[str, str], place: Place, troubles: Troubles) -> None:
        self.folder = folder
        self.environ = environ
        self.place = place
        self.troubles = troubles
        self.read: dict[str, str] = {}

    def resolve(self, values: dict[str, Any]) -> None:
        for table, name, key in list(_spots(values)):
            value = table[name]
            if not isinstance(value, str):
                continue  # the check of types tells about it
            if (key[0] in ("contacts", "notices") or key == ("queue", "url")) and not value.startswith(
                ("file:", "env:")
            ):
                continue  # an address without a password may stand in the file itself
            if key in KEYS and value.partition(":")[0] in SERVICES:
                self._service(value, key)
                self.read[dotted(key)], table[name] = value, b"" if key == STATE_KEY else ""
                continue
            resolved = self._file(value, key) if _names_file(key) else self._text(value, key)
            if resolved is not None and key[0] == "systems" and key[-1] in SECRETS:
                resolved = self._bare(resolved, key)
            if resolved is not None:
                self.read[dotted(key)] = value
                table[name] = self._key(resolved, key) if key == STATE_KEY else resolved
                if key == JOURNAL_KEY:
                    self._check_signing_key(resolved, key)

    def _text(self, value: str, key: Key) -> str | None:
        scheme, _, name = value.partition(":")
        if scheme == "env" and name:
            text = self.environ.get(name, "")
            if not text.strip():
                self._add(key, f"переменная окружения {name} не задана", f"the variable {name} is not set")
                return None
            return text.strip("\ufeff \t\r\n")
        if scheme == "file" and name:
            return self._content(self.folder / name, key)
        if scheme == "command" and name:
            return self._answer(name, key)
        ru = (
            "секрет нельзя писать прямо в файл настроек: "
            "положите его в отдельный файл с правами 0600 и укажите"
        )
        en = (
            "a secret may not stand in the settings themselves: "
            "put it into a file of its own (mode 0600), write"
        )
        tail = '"file:secrets/…" или "env:ИМЯ"', '"file:secrets/…" or "env:NAME"'
        self._add(key, f"{ru} {tail[0]}", f"{en} {tail[1]}")
        return None

    def _bare(self, text: str, key: Key) -> str | None:
        """Returns a secret without the quotes and unseen signs that copying leaves around it."""
        text = "".join(sign for sign in text if unicodedata.category(sign) != "Cf").strip()
        if len(text) > 2 and text[0] == text[-1] and text[0] in "\"'":
            text = text[1:-1]
        more = "\n" in text or _NAMED.match(text) is not None
        if key[-1] in _KEYS_AS_GIVEN and (more or not text.isascii()):
            ru = "это не один секрет: нужна одна строка из латинских букв, цифр и знаков, без пояснений"
            en = "this is not the secret alone: one line of Latin letters, digits and signs, without notes"
            self._add(key, ru, en)
            return None
        return text

    def _service(self, reference: str, key: Key) -> None:
        """Checks how a key in a service is written. Whether it is there shows when the state is opened."""

        try:
            outside_key(self.folder, self.environ, reference)
        except Fatal as error:
            self._add(key, error.ru, error.en)

    def _answer(self, command: str, key: Key) -> str | None:
        """Returns what a program prints. No shell reads its line."""
        settings: dict[str, Any] = {
            "stdin": subprocess.DEVNULL,
            "capture_output": True,
            "timeout": COMMAND_SECONDS,
        }
        try:
            done = subprocess.run(shlex.split(command), cwd=self.folder, check=True, **settings)
            return str(done.stdout.decode()).strip()
        except subprocess.CalledProcessError as error:  # what it printed may be secret
            ru, en = f"код {error.returncode}", f"code {error.returncode}"
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            ru = en = type(error).__name__
        self._add(key, f"команда не сработала ({ru})", f"the command failed ({en})")
        return None

    def _content(self, path: Path, key: Key) -> str | None:
        try:
            if path.stat().st_mode & 0o007 and not self._is_in_container(path):
                self._add(
                    key,
                    f"файл {path} открыт всем на этой машине; выполните chmod 600",
                    f"the file {path} is open to everyone on this machine; run chmod 600 on it",
                )
                return None
            body = path.read_bytes()
            wide = body.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
            text = body.decode("utf-16" if wide else "utf-8-sig").strip()
        except UnicodeDecodeError:
            self._add(key, f"{path}: файл не в UTF-8", f"{path} is not UTF-8")
            return None
        except OSError as error:
            self._unreadable(path, key, error)
            return None
        if not text:
            self._add(key, f"файл {path} пуст", f"the file {path} is empty")
            return None
        return text

    def _is_in_container(self, path: Path) -> bool:
        """Tells whether a container was given the file: nobody else is there, and its mode cannot be changed.

        Most mount secrets to be read only. Podman and agents of Kubernetes, such as Vault's, do not.
        """
        by_podman = path.absolute().is_relative_to(CONTAINER_SECRETS)
        return by_podman or "KUBERNETES_SERVICE_HOST" in self.environ or _is_mounted_to_read(path)

    def _file(self, value: str, key: Key) -> str | None:
        scheme, _, name = value.partition(":")
        if scheme == "env":
            name = self.environ.get(name, "")
        if scheme not in ("file", "env") or not name:
            self._add(
                key,
                'здесь нужен путь к файлу в виде "file:secrets/…"',
                'a path is expected here, written "file:secrets/…"',
            )
            return None
        path = (self.folder / name).absolute()
        try:
            path.open("rb").close()
        except OSError as error:
            self._unreadable(path, key, error)
            return None
        return str(path)

    def _key(self, text: str, key: Key) -> bytes | None:
        try:
            data = base64.b64decode(text, validate=True)
        except (binascii.Error, ValueError):
            data = b""
        if len(data) != KEY_BYTES:
            self._add(
                key,
                f"ключ шифрования — это {KEY_BYTES} случайных байта в base64; новый создаёт medmost init",
                f"the key has to be {KEY_BYTES} random bytes in base64; `medmost init` makes one",
            )
        return data

    def _check_signing_key(self, pem: str, key: Key) -> None:
        from medmost.crypto.signing_key import LocalSigningKey

        try:
            LocalSigningKey(pem)
        except ValueError:
            ru = "нужен закрытый ключ в PEM без пароля: openssl genpkey -algorithm ed25519 -out ФАЙЛ"
            en = (
                "a private key in PEM without a password is needed: "
                "openssl genpkey -algorithm ed25519 -out FILE"
            )
            self._add(key, ru, en)

    def _unreadable(self, path: Path, key: Key, error: OSError) -> None:
        ru, en = reason(path, error, ours=True)
        self._add(key, f"файл не читается: {ru}", f"the file cannot be read: {en}")
        if key[0] == "systems" and isinstance(error, FileNotFoundError):
            self.troubles.unregistered = True

    def _add(self, key: Key, ru: str, en: str) -> None:
        self.troubles.add("MM-CFG-SECRET", self.place(key), ru, en)


def read_key(folder: Path, environ: Mapping[str, str], reference: str) -> bytes:
    """Returns the encryption key that a reference leads to.

    Raises Fatal MM-CFG-SECRET where there is none.
    """
    troubles = Troubles()
    values: dict[str, Any] = {"state": {"key": reference}}
    References(folder, environ, lambda _: (reference, reference), troubles).resolve(values)
    troubles.raise_if_any()
    return bytes(values["state"]["key"])


def read_secret(folder: Path, environ: Mapping[str, str], reference: str, key: Key = STATE_KEY) -> str:
    """Returns the text that a reference leads to. Raises Fatal MM-CFG-SECRET where there is none."""
    troubles = Troubles()
    references = References(folder, environ, lambda _: (reference, reference), troubles)
    text = references._text(reference, key)
    if text is not None and key[0] == "systems" and key[-1] in SECRETS:
        text = references._bare(text, key)
    troubles.raise_if_any()
    return text or ""


def _is_mounted_to_read(path: Path) -> bool:
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def _names_file(key: Key) -> bool:
    return (key[0] == "systems" and key[-1] in FILES) or key[-1] == "ca"


def _spots(values: dict[str, Any]) -> Iterator[tuple[Any, Any, Key]]:
    """Every place where a reference may stand: its container, its name there, its full key."""
    state = values.get("state")
    if isinstance(state, dict) and "key" in state:
        yield state, "key", STATE_KEY
    if isinstance(state, dict) and state.get("password"):
        yield state, "password", ("state", "password")
    journal = values.get("journal")
    if isinstance(journal, dict) and journal.get("key"):
        yield journal, "key", JOURNAL_KEY
    openid = values.get("openid")
    if isinstance(openid, dict):
        yield from (
            (openid, name, ("openid", name)) for name in ("client_secret", *OF_THE_WAY) if openid.get(name)
        )
    queue = values.get("queue")
    if isinstance(queue, dict):
        yield from ((queue, name, ("queue", name)) for name in ("url", "password", "ca") if queue.get(name))
    systems = values.get("systems")
    for side, table in systems.items() if isinstance(systems, dict) else ():
        if isinstance(table, dict):
            for name in sorted((SECRETS | FILES) & set(table)):
                yield table, name, ("systems", side, name)
            yield from ((table, name, ("systems", side, name)) for name in OF_THE_WAY if table.get(name))
    notices = values.get("notices")
    if isinstance(notices, dict):
        yield from (
            (notices, name, ("notices", name)) for name in ("heartbeat", *CONTACT_METHODS) if name in notices
        )
    contacts = values.get("contacts")
    people = contacts.get("people") if isinstance(contacts, dict) else None
    for number, person in enumerate(people if isinstance(people, list) else ()):
        urls = person.get("urls") if isinstance(person, dict) else None
        for at in range(len(urls) if isinstance(urls, list) else 0):
            yield urls, at, ("contacts", "people", number, "urls", at)


VAULT_FORM: Final = "vault:https://HOST:8200/transit/KEY?token=file:secrets/vault-token"


PKCS11_FORM: Final = "pkcs11:token=TOKEN;object=KEY?module-path=/PATH/LIBRARY.so&pin-source=file:secrets/pin"


def outside_key(folder: Path, environ: Mapping[str, str], reference: str) -> OutsideKey:
    """Returns the key that a reference names; nothing is asked of a service yet.

    Raises:
        Fatal MM-CFG-SECRET: it leads to no key.
    """
    scheme, _, rest = reference.partition(":")
    if scheme not in SERVICES:
        return LocalKey(read_key(folder, environ, reference))
    return (_vault if scheme == "vault" else _pkcs11)(folder, environ, rest)


def signing_key(folder: Path, environ: Mapping[str, str], reference: str, pem: str) -> SigningKey:
    """Returns the key that signs checkpoints of the journal.

    `pem`: the private key itself, unless the reference leads to a service.
    """
    scheme, _, rest = reference.partition(":")
    if scheme == "vault":
        from medmost.crypto.vault import VaultSigningKey

        return VaultSigningKey(_vault(folder, environ, rest))
    if scheme == "pkcs11":
        from medmost.crypto.pkcs11 import TokenSigningKey

        return TokenSigningKey(_pkcs11(folder, environ, rest))
    return LocalSigningKey(pem)


def _vault(folder: Path, environ: Mapping[str, str], rest: str) -> VaultKey:
    from medmost.crypto.vault import (
        VaultAddress,
        VaultKey,  # brings a library that nobody else needs
    )

    try:
        parts = urlsplit(rest)
        options = dict(parse_qsl(parts.query, strict_parsing=True))
        mount, _, key = unquote(parts.path).strip("/").rpartition("/")
        usable = (
            parts.scheme in ("http", "https")
            and bool(parts.hostname)
            and parts.port != 0
            and not parts.username
        )
    except ValueError:
        usable = False
    if (
        not usable
        or not (mount and key)
        or "token" not in options
        or set(options) - {"token", "ca", "namespace"}
    ):
        raise _unlike(VAULT_FORM)
    ca = folder / options["ca"].removeprefix("file:") if "ca" in options else None
    if ca is not None and not ca.is_file():
        raise Fatal("MM-CFG-SECRET", f"файла {ca} нет", f"there is no file {ca}")
    address = VaultAddress(
        f"{parts.scheme}://{parts.netloc}", mount, key, options.get("namespace", ""), str(ca or "")
    )
    return VaultKey(address, _secret(folder, environ, options["token"]))


def _pkcs11(folder: Path, environ: Mapping[str, str], rest: str) -> TokenKey:
    """Reads a PKCS #11 URI (RFC 7512)."""
    from medmost.crypto.pkcs11 import TokenAddress, TokenKey

    path, _, query = rest.partition("?")
    try:
        names = dict(parse_qsl(path, strict_parsing=True, separator=";"))
        options = dict(parse_qsl(query, strict_parsing=True))
        address = TokenAddress(options.pop("module-path"), names.pop("token"), names.pop("object"))
        pin = options.pop("pin-source")
    except (KeyError, ValueError) as error:
        raise _unlike(PKCS11_FORM) from error
    if names or options:
        raise _unlike(PKCS11_FORM)
    return TokenKey(address, _secret(folder, environ, pin))


def _secret(folder: Path, environ: Mapping[str, str], reference: str) -> Callable[[], str]:
    """Returns what reads the secret anew at each call."""
    if not reference.startswith(("file:", "env:")):
        ru, en = "токен и PIN указываются как file:… или env:…", "a token or PIN is given as file:… or env:…"
        raise Fatal("MM-CFG-SECRET", ru, en)

    def read() -> str:
        try:
            return read_secret(folder, environ, reference)
        except Fatal as error:
            raise denied(error.ru, error.en) from error

    return read


def _unlike(form: str) -> Fatal:
    return Fatal(
        "MM-CFG-SECRET", f"ключ в службе ключей пишется так: {form}", f"a key in a service is written {form}"
    )
