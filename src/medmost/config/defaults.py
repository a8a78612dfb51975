"""What `medmost init` writes: a folder that says what has to be filled in, and a fresh key."""

from __future__ import annotations

import base64
import os
import secrets
from pathlib import Path
from typing import Final

from medmost.config.custom_system import EMIAS, needed_settings
from medmost.config.secrets import KEY_BYTES
from medmost.domain.errors import Fatal
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.files.access import make_folder, reason, write_new
from medmost.systems.adapter.definition.load import find_system

_MAIN: Final = """\
# medmost: основные настройки. Любую можно задать и переменной окружения: MEDMOST_POLL__MIN=60
# Settings of medmost. An environment variable wins over this file: MEDMOST_POLL__MIN=60

[state]
url = "sqlite:///state.db"        # файл состояния рядом с этим файлом / the state, beside this file
key = "file:medmost.key"          # ключ шифрования; без него состояние не прочитать: храните копию отдельно

[queue]
url = "embedded:"

[console]
host = "127.0.0.1"                # наружу — только за прокси с https / to the outside only behind an https proxy
port = 8800
# public_url = "https://medmost.example.ru"   # адрес, по которому обе системы присылают вебхуки (webhooks)

[poll]                            # секунды между опросами / seconds between polls
min = 300
max = 900

[environment]
name = "test"                     # stand | test | production

[contacts]
support = "Поддержка: телефон и почта вашей организации"   # это видят пользователи / shown to users
# [[contacts.people]]             # кому приходят уведомления / who gets notices
# name = "Дежурный"
# urls = ["file:secrets/notices.url"]   # адрес Apprise, например mailtos://имя:пароль@сервер?to=почта
# events = ["outage", "token", "refused", "brake", "page", "drift", "stale"]  # без строки: все / without it: all

[legal]
operator = ""                     # наименование и адрес оператора для согласия граждан / operator named in the consent
policy_basis = ""                 # основание передачи сведений о полисах / legal basis for policies

[notices]
quiet = 15                        # секунд тишины до уведомления о сбое / seconds before an outage is announced
lang = "ru"                       # ru | en
# hosts = ["api.telegram.org"]    # куда можно из пульта / where addresses of the console may lead; without it: anywhere

[deliver]
in_flight = 64                    # одновременных записей в одну систему / writes at once per system
deadline = 20                     # секунд на одну запись / seconds for one write

[stages]                          # stopped | observe | double-entry или shadow | roll-out:1|5|25|100 | full
"""
_SYSTEMS: Final = """\
# Два конца моста. Адреса и ключи выдаются при регистрации: см. medmost access
# The two ends of the bridge. Addresses and keys come with the registration: see `medmost access`

[gosuslugi]
base_url = "https://gosuslugi.example.invalid"   # адрес из вашего соглашения / the address of your agreement
environment = "test"                             # как environment.name / the same as environment.name
client = ""                                      # мнемоника вашей системы / your system's mnemonic
api_key = "file:secrets/gosuslugi.api-key"
signer = "openssl-gost"
key = "file:secrets/gosuslugi.key.pem"           # закрытый ключ организации / the organisation's private key
certificate = "file:secrets/gosuslugi.cert.pem"
webhook_secret = "file:secrets/gosuslugi.webhook"

[emias]
"""
_OF_EMIAS: Final = """\
base_url = "https://emias.example.invalid"
environment = "test"
client_id = ""
client_secret = "file:secrets/emias.client-secret"
api_key = "file:secrets/emias.api-key"
webhook_secret = "file:secrets/emias.webhook"
"""
_OF_ANOTHER: Final = """\
system = "{name}"                                # как она говорит, знает medmost / medmost knows how it speaks
base_url = "https://{name}.example.invalid"      # адрес вашего сервера / the address of your server
environment = "test"
"""
_CREDENTIALS: Final = {
    "client_id": 'client_id = ""\n',
    "client_secret": 'client_secret = "file:secrets/emias.client-secret"\n',
    "api_key": 'api_key = "file:secrets/emias.api-key"\n',
    "webhook_secret": 'webhook_secret = "file:secrets/emias.webhook"\n',
}


def _systems(name: str, folder: Path) -> str:
    """Writes `systems.toml` with that system in the place of EMIAS.

    `folder` may hold its file already. Raises Fatal MM-SYSTEM-UNKNOWN for no such name.
    """
    if name == EMIAS:
        return _SYSTEMS + _OF_EMIAS
    needed = needed_settings(find_system(name, folder / "systems"))
    return _SYSTEMS + _OF_ANOTHER.format(name=name) + "".join(_CREDENTIALS[setting] for setting in needed)


def write_defaults(folder: Path, emias: str = EMIAS) -> list[Path]:
    """Makes the folder of a new installation and returns what it wrote.

    Never touches a file that is there (Fatal). `emias` names the system that stands there: its file comes with
    medmost, or lies in the folder's `systems/` already.
    """
    stages = "".join(f'{kind} = "observe"\n' for kind in BUILTIN_KINDS)
    key = base64.b64encode(secrets.token_bytes(KEY_BYTES)).decode() + "\n"
    files = {
        "medmost.toml": (_MAIN + stages, 0o644),
        "systems.toml": (_systems(emias, folder), 0o644),
        "medmost.key": (key, 0o600),
    }
    taken = sorted(name for name in files if os.path.lexists(folder / name))
    if taken:
        names = ", ".join(taken)
        raise Fatal(
            "MM-CFG-EXISTS",
            f"в папке {folder} уже есть {names}: выберите другую папку или уберите эти файлы",
            f"{folder} already holds {names}: choose another folder or move these files away",
        )
    try:
        make_folder(folder)
        make_folder(folder / "kinds")
        make_folder(folder / "secrets", 0o700)
        for name, (text, mode) in files.items():
            write_new(folder / name, text.encode(), mode)
    except OSError as error:
        ru, en = reason(folder, error)
        raise Fatal(
            "MM-CFG-FILE",
            f"папку {folder} не удалось создать: {ru}",
            f"the folder {folder} could not be made: {en}",
        ) from error
    return [folder / name for name in files]
