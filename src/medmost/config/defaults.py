"""The initial configuration that `medmost init` creates: commented settings files and a new key."""

import base64
import os
import secrets
from functools import partial
from pathlib import Path
from typing import Final, Literal

from medmost.config.custom_system import EMIAS, required_settings
from medmost.config.secrets import KEY_BYTES
from medmost.config.settings import known_kinds
from medmost.config.validation import FER_KINDS
from medmost.domain.errors import Fatal
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.files.access import make_directory, reason, write_new
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import find_system
from medmost.translation import gettext as _

Route = Literal["exchange", "federal"]
"""How records reach Gosuslugi: through the exchange API, or through REMD and FER."""
CONSENT_TEMPLATE: Final = Path(__file__).with_name("consent.yaml")
"""The built-in text of the citizen's consent. A file of the same name in `templates/` overrides it."""
_MAIN_TEMPLATE: Final = """\
# medmost: основные настройки. Любую можно задать и переменной окружения: MEDMOST_POLL__MIN=60
# medmost settings. Environment variables override this file: MEDMOST_POLL__MIN=60

[state]
url = "sqlite:///state.db"        # база данных рядом с этим файлом / the state database, next to this file
key = "file:medmost.key"          # ключ шифрования; без него базу данных не прочитать: храните копию отдельно

[queue]
url = "embedded:"

[console]
host = "127.0.0.1"                # наружу — только за прокси с https / expose only behind an HTTPS proxy
port = 8800
# public_url = "https://medmost.example.ru"   # адрес, по которому обе системы присылают вебхуки (webhooks)

[poll]                            # секунды между опросами / seconds between polls
min = 300
max = 900
# Быстрое чтение клиники без вебхуков. Только если она сохраняет ограничения доступа не позже результата.
# Quick reads of a clinic without webhooks. Only if it stores restrictions before or with the result.
# quick = 5

[environment]
name = "test"                     # stand | test | production

[contacts]
# support = "Поддержка: телефон и почта вашей организации"   # это видят пользователи / shown to users
# [[contacts.people]]             # кому приходят уведомления / who receives notifications
# name = "Дежурный"
# urls = ["file:secrets/notices.url"]   # адрес Apprise: mailtos://имя:пароль@сервер?from=почта&to=почта
# events = ["outage", "token", "refused", "brake", "page", "drift", "stale"]  # без строки: все / default: all

[legal]
operator = ""                     # наименование и адрес оператора для согласия граждан / operator named in the consent
policy_basis = ""                 # основание передачи сведений о полисах / legal basis for policies
# paper_recipients = ["remd"]     # сервисы, названные в бумажном согласии / services that the paper consent form names
unlinked_bookings = "decline"     # записи без подключённого полиса / bookings without a link: forward | decline | ignore
# request_basis = ""              # основание передачи заявлений без подключённого полиса / legal basis for requests without a link
# Тесты на ВИЧ скрываются всегда. Коды других результатов, которые врач сообщает лично:
# HIV tests are always withheld. The codes of other results that a doctor must communicate in person:
# in_person_services = []

[notices]
quiet = 15                        # секунд тишины до уведомления о сбое / seconds before an outage is reported
lang = "ru"                       # ru | en
# hosts = ["api.telegram.org"]    # узлы, разрешённые в веб-консоли / hosts allowed in addresses entered in the console; default: any

[deliver]
# in_flight = 64                  # одновременных записей в одну систему / records in flight per system
deadline = 20                     # секунд на одну запись / write timeout in seconds

[gate.defaults]                   # остальные настройки — в разделе gate / other settings go in a gate table
profile = "clinic"                # пороги опытной эксплуатации / trial thresholds: clinic | production

"""
_NO_HORIZON: Final = """\
# [horizon]                       # глубина истории в днях / days of history to synchronize; default: all
# visit = 365
# result = 365
"""
_FEDERAL_HORIZON: Final = """\
[horizon]                         # глубина истории в днях / days of history to synchronize
result = 90                       # каждый результат подписывает врач / a doctor signs each of these results
"""
_STAGES: Final = """
[stages]                          # stopped | observe | double-entry или shadow | roll-out:1|5|25|100 | full
"""
_RATE_LIMIT: Final = """\
# per_minute = 600                               # запросов в минуту по соглашению / requests per minute that the operator allows
"""
_SYSTEMS_TEMPLATE: Final = f"""\
# Два конца моста. Адреса и ключи выдаются при регистрации: см. medmost access
# The two systems to synchronize. URLs and keys are issued at registration: see `medmost access`

[gosuslugi]
base_url = "https://gosuslugi.example.invalid"   # адрес из вашего соглашения / the URL from your agreement
environment = "test"                             # как environment.name / the same as environment.name
client = ""                                      # мнемоника вашей системы / your system's mnemonic
api_key = "file:secrets/gosuslugi.api-key"
signer = "openssl-gost"
key = "file:secrets/gosuslugi.key.pem"           # закрытый ключ организации / the organization's private key
certificate = "file:secrets/gosuslugi.cert.pem"
webhook_secret = "file:secrets/gosuslugi.webhook"
{_RATE_LIMIT}
[emias]
"""
_FEDERAL_TEMPLATE: Final = """\
# Система клиники и федеральные сервисы. Адреса и ключи вводит medmost access
# The clinic's system and the federal services. `medmost access` enters the URLs and keys

[gosuslugi]
base_url = "https://www.gosuslugi.ru"            # портал для граждан / the citizens' portal
environment = "test"                             # как environment.name / the same as environment.name
signer = "openssl-gost"
key = "file:secrets/gosuslugi.key.pem"           # закрытый ключ организации / the organization's private key
certificate = "file:secrets/gosuslugi.cert.pem"

[gosuslugi.channels]                             # канал каждого типа данных / the channel of each data type
{channels}
[emias]
"""
_EMIAS_TEMPLATE: Final = """\
base_url = "https://emias.example.invalid"
environment = "test"
client_id = ""
client_secret = "file:secrets/emias.client-secret"
api_key = "file:secrets/emias.api-key"
webhook_secret = "file:secrets/emias.webhook"
"""
_CUSTOM_SYSTEM_TEMPLATE: Final = """\
system = "{name}"                                # как она говорит, знает medmost / the name of its system definition
base_url = "https://{name}.example.invalid"      # адрес вашего сервера / the URL of your server
environment = "test"
"""
_CREDENTIALS: Final = {
    "client_id": 'client_id = ""\n',
    "client_secret": 'client_secret = "file:secrets/emias.client-secret"\n',
    "api_key": 'api_key = "file:secrets/emias.api-key"\n',
    "webhook_secret": 'webhook_secret = "file:secrets/emias.webhook"\n',
}


def _federal_channels(system: SystemFile, folder: Path) -> str:
    """Return the lines of `gosuslugi.channels`. A service whose data types the clinic lacks is not used."""
    available = set(BUILTIN_KINDS if system.collections is None else system.collections)
    channels = dict.fromkeys(known_kinds(folder), "none")
    if available.issuperset(FER_KINDS):
        channels |= dict.fromkeys(FER_KINDS, "fer")
    if "result" in available:
        channels["result"] = "remd"
    return "".join(f'{kind} = "{channel}"\n' for kind, channel in channels.items())


def _render_systems(name: str, folder: Path, route: Route) -> str:
    """Return the text of `systems.toml`, with the system `name` in the role of EMIAS.

    The definition of a custom system may already exist in `folder`.

    Raises:
        Fatal MM-SYSTEM-UNKNOWN: There is no system with this name.
    """
    find = partial(find_system, name, folder / "systems")
    gosuslugi = _SYSTEMS_TEMPLATE
    if route == "federal":
        gosuslugi = _FEDERAL_TEMPLATE.format(channels=_federal_channels(find(), folder))
    if name == EMIAS:
        return gosuslugi + _EMIAS_TEMPLATE + _RATE_LIMIT
    required = required_settings(find())
    return (
        gosuslugi
        + _CUSTOM_SYSTEM_TEMPLATE.format(name=name)
        + "".join(_CREDENTIALS[setting] for setting in required)
        + _RATE_LIMIT
    )


def write_defaults(folder: Path, emias: str = EMIAS, route: Route = "exchange") -> list[Path]:
    """Create the configuration directory of a new installation, and return the files that were written.

    `emias` is the name of the system in the role of EMIAS. Its definition must be built in or already exist
    in the `systems/` subdirectory.

    Raises:
        Fatal: One of the files already exists or cannot be created. Existing files are never overwritten.
    """
    stages = "".join(f'{kind} = "observe"\n' for kind in BUILTIN_KINDS)
    key = base64.b64encode(secrets.token_bytes(KEY_BYTES)).decode() + "\n"
    horizon = _FEDERAL_HORIZON if route == "federal" else _NO_HORIZON
    files = {
        "medmost.toml": (_MAIN_TEMPLATE + horizon + _STAGES + stages, 0o644),
        "systems.toml": (_render_systems(emias, folder, route), 0o644),
        "medmost.key": (key, 0o600),
    }
    existing = sorted(name for name in files if os.path.lexists(folder / name))
    if existing:
        names = ", ".join(existing)
        raise Fatal(
            "MM-CFG-EXISTS",
            _(t"{folder} already contains {names}: choose another directory or remove these files"),
        )
    try:
        make_directory(folder)
        make_directory(folder / "kinds")
        make_directory(folder / "secrets", 0o700)
        for name, (text, mode) in files.items():
            write_new(folder / name, text.encode(), mode)
        if not os.path.lexists(consent := folder / "templates" / CONSENT_TEMPLATE.name):
            make_directory(consent.parent)
            write_new(consent, CONSENT_TEMPLATE.read_bytes(), 0o644)
    except OSError as error:
        message = reason(folder, error)
        raise Fatal("MM-CFG-FILE", _(t"cannot create the directory {folder}: {message}")) from error
    return [folder / name for name in files]
