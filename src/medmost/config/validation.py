"""What values may be, beyond their type: each rule names its setting and says what is allowed."""

from __future__ import annotations

import base64
import difflib
import ipaddress
import re
from collections.abc import Collection
from urllib.parse import urlsplit

from medmost.config.custom_system import EMIAS, needed_settings
from medmost.config.errors import Key, Troubles, dotted
from medmost.config.secrets import KEYS
from medmost.config.settings import EVENTS, Config, known_kinds
from medmost.config.type_check import Place
from medmost.config.urls import is_cut_short, is_postgresql, is_proxy, is_web_address, parts_of
from medmost.domain.decisions import MAX_UNDO_SECONDS
from medmost.domain.errors import Fatal
from medmost.domain.rollout import THRESHOLDS
from medmost.domain.stages import stages_of
from medmost.domain.values.contacts import ADDRESS_PARSERS, CONTACT_METHODS, ContactMethod, InvalidAddress
from medmost.domain.values.maintenance_windows import parse
from medmost.systems.adapter.definition.load import find_system
from medmost.systems.channels import BY_EXCHANGE

BROKERS = ("amqp", "amqps", "kafka", "kafkas")
_PREFIX = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]{0,59}")
_HOST = re.compile(r"[\w.-]+(:\d{1,5})?|[0-9a-fA-F:.]*:[0-9a-fA-F:.]*")
LEAST_MEMORY = 128
WEB_ADDRESS = (
    "адрес вида https://имя[:порт][/путь], без пароля и параметров",
    "an address like https://name[:port][/path], without password or parameters",
)
ONLY_HERE = (
    "настройки стенда могут вести только на эту машину (127.0.0.1, ::1, localhost)",
    "settings of a stand may only lead to this machine (127.0.0.1, ::1, localhost)",
)
KINDS_OF_FER = ("organization", "schedule", "slot", "visit")
"""What КУ ФЭР asks for."""


class Rules:
    def __init__(self, config: Config, place: Place, troubles: Troubles) -> None:
        self.config = config
        self.place = place
        self.troubles = troubles

    def check(self) -> None:
        self._stores()
        self._numbers()
        self._stages()
        self._gate()
        self._contacts()
        self._notices()
        self._openid()
        self._systems()
        self._channels()
        self._ferzl()

    def _bad(self, key: Key, ru: str, en: str, code: str = "MM-CFG-VALUE") -> None:
        self.troubles.add(code, self.place(key), ru, en)

    def _stores(self) -> None:
        url = self.config.state.url
        if url.startswith("postgresql://"):
            if not is_postgresql(url):
                ru = (
                    "адрес не читается: пароль укажите в state.password или запишите знаки @ / % "
                    "как %40 %2F %25"
                )
                en = (
                    "the address cannot be read: put the password into state.password, "
                    "or write @ / % as %40 %2F %25"
                )
                self._bad(("state", "url"), ru, en)
            elif urlsplit(url).password and "MEDMOST_" not in self.place(("state", "url"))[1]:
                ru = (
                    "пароль нельзя писать в файл настроек: укажите state.password = "
                    '"file:secrets/…" или "env:ИМЯ"'
                )
                en = (
                    "a password may not stand in the settings: "
                    'write state.password = "file:secrets/…" or "env:NAME"'
                )
                self._bad(("state", "url"), ru, en, "MM-CFG-SECRET")
        elif not url.startswith("sqlite:///") or url == "sqlite:///":
            ru = "можно: sqlite:///ФАЙЛ или postgresql://ПОЛЬЗОВАТЕЛЬ@СЕРВЕР/БАЗА"
            self._bad(("state", "url"), ru, "allowed: sqlite:///FILE or postgresql://USER@HOST/DATABASE")
        for key in KEYS:
            self._key_service(key)
        self._journal()
        self._queue()

    def _journal(self) -> None:
        journal = self.config.journal
        if not journal.every >= 60:
            self._bad(("journal", "every"), "секунды, от 60", "seconds, 60 or more")
        for name in ("file", "stamps"):
            if getattr(journal, name) and "journal.key" not in self.config.references:
                ru, en = "без journal.key подписывать нечем", "there is nothing to sign with: set journal.key"
                self._bad(("journal", name), ru, en)
        if journal.stamps:
            self._service(("journal", "stamps"), journal.stamps)

    def _key_service(self, key: Key) -> None:
        address = self.config.references.get(dotted(key), "")
        if not address.startswith("vault:"):
            return
        at = parts_of(address.removeprefix("vault:"))
        if self.config.environment.name == "stand" and not is_loopback(at.hostname or ""):
            self._bad(key, *ONLY_HERE, "MM-CFG-STAND")
        elif at.scheme != "https" and not is_loopback(at.hostname or ""):
            ru, en = "к другой машине можно только https://", "only https:// leads to another machine"
            self._bad(key, ru, en)

    def _queue(self) -> None:
        """The value itself is not shown: it may hold a password."""
        queue = self.config.queue
        if queue.url != "embedded:":
            try:
                parts = urlsplit(queue.url)
                usable = parts.scheme in BROKERS and bool(parts.hostname) and not is_cut_short(queue.url)
                if usable:  # Kafka's address may name several brokers
                    hosts = [host for host in parts.netloc.rpartition("@")[2].split(",") if host]
                    usable = all(urlsplit(f"//{host}").port != 0 for host in hosts)
            except ValueError:
                usable = False
            if not usable:
                allowed = "embedded:, amqp://, amqps://, kafka://, kafkas://"
                ru = f"можно: {allowed} (имя@узел:порт); пароль укажите в queue.password"
                en = f"allowed: {allowed} (name@host:port); put the password into queue.password"
                self._bad(("queue", "url"), ru, en)
        if not _PREFIX.fullmatch(queue.prefix):
            ru, en = (
                "латинские буквы, цифры, точка, дефис, до 60",
                "Latin letters, digits, dots, hyphens, up to 60",
            )
            self._bad(("queue", "prefix"), ru, en)

    def _numbers(self) -> None:
        config = self.config
        if not 0 <= config.console.port <= 65535:
            self._bad(("console", "port"), "порт — число от 0 до 65535", "a port is a number from 0 to 65535")
        if config.console.public_url and not is_web_address(config.console.public_url):
            self._bad(("console", "public_url"), *WEB_ADDRESS)
        if config.metrics.port is not None and not 0 < config.metrics.port <= 65535:
            self._bad(("metrics", "port"), "порт — число от 1 до 65535", "a port is a number from 1 to 65535")
        if not 0 <= config.console.undo_seconds <= MAX_UNDO_SECONDS:
            ru, en = f"секунды, от 0 до {MAX_UNDO_SECONDS:g}", f"seconds, from 0 to {MAX_UNDO_SECONDS:g}"
            self._bad(("console", "undo_seconds"), ru, en)
        if not config.poll.min > 0:
            self._bad(("poll", "min"), "секунды, больше нуля", "seconds, more than zero")
        elif config.poll.max < config.poll.min:
            ru = f"секунды, не меньше poll.min ({config.poll.min:g})"
            self._bad(("poll", "max"), ru, f"seconds, not less than poll.min ({config.poll.min:g})")
        if config.secrets.days < 0:
            self._bad(("secrets", "days"), "дни, от нуля", "days, zero or more")
        if config.notices.quiet < 0:
            self._bad(("notices", "quiet"), "секунды, от нуля", "seconds, zero or more")
        if config.deliver.in_flight < 1:
            self._bad(("deliver", "in_flight"), "целое число от 1", "a whole number from 1")
        if not config.deliver.deadline > 0:
            self._bad(("deliver", "deadline"), "секунды, больше нуля", "seconds, more than zero")

        brakes = self.config.brakes
        for name in brakes.__struct_fields__:
            most = 100 if name.endswith("percent") else 1_000_000
            if not 0 <= getattr(brakes, name) <= most:
                self._bad(("brakes", name), f"целое число от 0 до {most}", f"a whole number from 0 to {most}")

    def _stages(self) -> None:
        kinds = known_kinds(self.config.folder)
        for kind, stage in self.config.stages.items():
            if kind not in kinds:
                near = difflib.get_close_matches(kind, kinds, n=1)
                ru = "такого типа данных нет; " + (f"может быть, «{near[0]}»? " if near else "")
                en = "no such data type; " + (f"did you mean `{near[0]}`? " if near else "")
                names = ", ".join(kinds)
                self._bad(("stages", kind), f"{ru}есть: {names}", f"{en}there are: {names}", "MM-CFG-UNKNOWN")
            elif stage not in stages_of(kind):
                names = ", ".join(stages_of(kind))
                self._bad(("stages", kind), f"такого этапа нет; есть: {names}", f"no such stage: {names}")

    def _channels(self) -> None:
        """Checks that channels are given to kinds that there are, and that the canary can still be read."""
        settings, kinds = self.config.systems.gosuslugi, known_kinds(self.config.folder)
        for kind, channel in settings.channels.items():
            if kind not in kinds:
                names = ", ".join(kinds)
                ru, en = (
                    f"такого типа данных нет; есть: {names}",
                    f"no such data type; there are: {names}",
                )
                self._bad(("systems", "gosuslugi", "channels", kind), ru, en, "MM-CFG-UNKNOWN")
            elif channel not in BY_EXCHANGE and settings.canary.partition("/")[0] == kind:
                ru = f"{kind} идёт не через обмен (channels): выберите контрольную запись другого типа данных"
                en = f"{kind} does not go by the exchange (channels): choose a record of another data type"
                self._bad(("systems", "gosuslugi", "canary"), ru, en)
            elif channel == "remd" and kind not in ("result", "vaccination", *settings.remd.editions):
                ru = f"для типа данных {kind} нет документов: укажите редакции в gosuslugi.remd.editions"
                en = f"there are no documents for {kind}: name editions in gosuslugi.remd.editions"
                self._bad(("systems", "gosuslugi", "channels", kind), ru, en)
            elif channel == "smev3" and kind != "request":
                ru, en = "через smev3 идут только заявления (request)", "only requests (request) go by smev3"
                self._bad(("systems", "gosuslugi", "channels", kind), ru, en)
        if settings.remd.url:
            self._remd()
        if "smev3" in settings.channels.values():
            self._smev3()
        if "fer" in settings.channels.values():
            self._fer()

    def _remd(self) -> None:
        """Checks what registering documents needs."""
        remd = self.config.systems.gosuslugi.remd
        key: Key = ("systems", "gosuslugi", "remd")
        for name in ("client_entity_id", "reply_to"):
            if not getattr(remd, name):
                ru, en = "нужно, раз указан адрес РЭМД (url)", "is needed where РЭМД has an address (url)"
                self._bad((*key, name), ru, en, "MM-CFG-MISSING")
        self._callers(key, remd.allow, "РЭМД")
        self._service((*key, "url"), remd.url)
        if remd.patience < 1:
            self._bad((*key, "patience"), "не меньше секунды", "one second at least")
        if remd.per_minute < 1:
            self._bad((*key, "per_minute"), "не меньше одного вызова", "one call at least")
        if remd.search_days < 1:
            self._bad((*key, "search_days"), "не меньше одного дня", "one day at least")

    def _smev3(self) -> None:
        """Checks what events through СМЭВ 3 need."""
        smev3 = self.config.systems.gosuslugi.smev3
        key: Key = ("systems", "gosuslugi", "smev3")
        for name in ("url", "env"):
            if not getattr(smev3, name):
                ru, en = "нужно для канала smev3", "the channel smev3 needs it"
                self._bad((*key, name), ru, en, "MM-CFG-MISSING")
        if smev3.url:
            self._service((*key, "url"), smev3.url)

    def _fer(self) -> None:
        """Checks the settings of booking through КУ ФЭР."""
        channels, fer = self.config.systems.gosuslugi.channels, self.config.systems.gosuslugi.fer
        key: Key = ("systems", "gosuslugi", "fer")
        for kind, channel in channels.items():
            if channel == "fer" and kind not in KINDS_OF_FER:
                names = ", ".join(KINDS_OF_FER)
                ru, en = f"через fer идут только {names}", f"only {names} go by fer"
                self._bad(("systems", "gosuslugi", "channels", kind), ru, en)
        self._callers(key, fer.allow, "КУ ФЭР")
        if not fer.path.startswith("/") or len(fer.path) < 2:
            self._bad((*key, "path"), "путь вида /fer/ErWebService", "a path like /fer/ErWebService")
        if not 1 <= fer.answer_within <= 60:
            self._bad((*key, "answer_within"), "секунды от 1 до 60", "seconds from 1 to 60")
        for name in ("hub_url", "forward"):
            if url := getattr(fer, name):
                self._service((*key, name), url)

    def _ferzl(self) -> None:
        """Checks the settings of the register of insured people."""
        ferzl = self.config.systems.ferzl
        key: Key = ("systems", "ferzl")
        if ferzl.url:
            self._service((*key, "url"), ferzl.url)
        if not ferzl.namespace:
            self._bad((*key, "namespace"), "непустая строка", "a text that is not empty")
        if not 1 <= ferzl.per_minute <= 6000:
            self._bad((*key, "per_minute"), "целое число от 1 до 6000", "a whole number from 1 to 6000")
        if ferzl.every < 86_400:
            self._bad((*key, "every"), "секунды, не меньше суток (86400)", "seconds, a day at least (86400)")

    def _callers(self, key: Key, networks: Collection[str], who: str) -> None:
        """Checks from where a service of the state may call."""
        for network in networks:
            try:
                ipaddress.ip_network(network)
            except ValueError:
                self._bad((*key, "allow"), "сети вида 10.1.2.0/24", "networks like 10.1.2.0/24")
        if self.config.environment.name == "production" and not networks:
            ru = f"укажите сети, из которых обращается {who}: остальным здесь не отвечают"
            en = f"name the networks that {who} calls from: nobody else is answered here"
            self._bad((*key, "allow"), ru, en, "MM-CFG-MISSING")

    def _service(self, key: Key, url: str) -> None:
        """Checks the address of such a service. The settings of a stand may only lead to this machine."""
        if parts_of(url).scheme not in ("http", "https"):
            self._bad(key, "адрес http:// или https://", "an address with http:// or https://")
        elif self.config.environment.name == "stand" and not is_loopback(urlsplit(url).hostname or ""):
            self._bad(key, *ONLY_HERE, "MM-CFG-STAND")

    def _gate(self) -> None:
        gate = self.config.gate
        if gate.people not in (1, 2):
            self._bad(("gate", "people"), "1 или 2", "1 or 2")
        for name in ("grace", "patience", "sample", "sample_every"):
            if getattr(gate, name) < 0:
                self._bad(("gate", name), "не меньше нуля", "not less than zero")
        for name in set(gate.thresholds) - set(THRESHOLDS):
            names = ", ".join(THRESHOLDS)
            self._bad(
                ("gate", "thresholds", name), f"такого условия нет; есть: {names}", f"there are: {names}"
            )

    def _contacts(self) -> None:
        for number, person in enumerate(self.config.contacts.people):
            key: Key = ("contacts", "people", number)
            if not (person.urls or any(getattr(person, way) for way in CONTACT_METHODS)):
                ru, en = "нужен хотя бы один адрес", "at least one address is needed"
                self._bad((*key, "urls"), ru, en)
            for way in CONTACT_METHODS:
                self._reached_by(key, way, getattr(person, way))
            for url in person.urls:
                if "://" not in url:
                    ru = "адрес пишется со схемой, например mailto://почта-сервер?to=…, или file:/env:"
                    en = "an address needs its scheme, as in mailto://mail-server?to=…, or file:/env:"
                    self._bad((*key, "urls"), ru, en)
            for window in person.duty:
                if parse(window) is None:
                    ru = "время дежурства вида «daily 08:00-20:00» или «sat 09:00-18:00», по Москве"
                    self._bad((*key, "duty"), ru, "a duty is written `daily 08:00-20:00`, in Moscow time")
            if person.after < 0:
                self._bad((*key, "after"), "минуты, не меньше нуля", "minutes, not less than zero")
            for event in set(person.events or ()) - set(EVENTS):
                names = ", ".join(EVENTS)
                ru = f"события «{event}» нет; есть: {names}"
                self._bad((*key, "events"), ru, f"there is no event `{event}`; there are: {names}")

    def _reached_by(self, person: Key, way: ContactMethod, text: str) -> None:
        """Checks somebody's mail, chat or phone, and that the configuration says how it is reached."""
        if not text:
            return
        try:
            ADDRESS_PARSERS[way](text)
        except InvalidAddress as wrong:
            self._bad((*person, way), wrong.ru, wrong.en)
        if way not in self.config.notices.ways:
            ru = f"не задано notices.{way}: как туда отправлять"
            self._bad((*person, way), ru, f"notices.{way} does not say how to send there")

    def _notices(self) -> None:
        for way, address in self.config.notices.ways.items():
            if "://" not in address or "{to}" not in address:
                ru = "адрес Apprise с {to} на месте получателя, например mailtos://имя:пароль@сервер?to={to}"
                en = "an address of Apprise with {to} for the recipient, as in mailtos://name:password@host?to={to}"
                self._bad(("notices", way), ru, en)
        night, heartbeat = self.config.notices.night, self.config.notices.heartbeat
        if night and parse(night) is None:
            self._bad(
                ("notices", "night"), "окно вида «daily 23:00-07:00»", "a window like `daily 23:00-07:00`"
            )
        for host in self.config.notices.hosts or ():
            if not _HOST.fullmatch(host):
                ru = "имя узла или адрес, можно с портом: mail.example.ru или mail.example.ru:465"
                en = "a host or its address, with a port if wanted: mail.example.ru or mail.example.ru:465"
                self._bad(("notices", "hosts"), ru, en)
        audit = self.config.audit
        if audit.at and parse(audit.at) is None:
            self._bad(("audit", "at"), "окно вида «daily 03:00-05:00»", "a window like `daily 03:00-05:00`")
        if audit.memory < LEAST_MEMORY:
            ru, en = f"не меньше {LEAST_MEMORY} мегабайт", f"{LEAST_MEMORY} megabytes at least"
            self._bad(("audit", "memory"), ru, en)
        if heartbeat and not heartbeat.startswith(("http://", "https://")):
            self._bad(
                ("notices", "heartbeat"), "адрес http:// или https://", "an address with http:// or https://"
            )

    def _openid(self) -> None:
        ours = self.config.openid
        if not ours.issuer:
            return
        parts = parts_of(ours.issuer)
        if parts.scheme != "https" and not (parts.scheme == "http" and is_loopback(parts.hostname or "")):
            self._bad(("openid", "issuer"), "адрес вида https://…", "an address like https://…")
        self._proxy(("openid", "proxy"), ours.proxy)
        for name in ("client_id", "roles"):
            if not getattr(ours, name):
                ru, en = (
                    "для входа через OpenID эта настройка обязательна",
                    "sign-in through OpenID needs this setting",
                )
                self._bad(("openid", name), ru, en, "MM-CFG-MISSING")

    def _proxy(self, key: Key, address: str) -> None:
        if address and not is_proxy(address):
            ru = "адрес вида http://[имя@]узел:порт; пароль укажите в proxy_password"
            en = "an address like http://[name@]host:port; put the password into proxy_password"
            self._bad(key, ru, en)

    def _systems(self) -> None:
        stand = self.config.environment.name == "stand"
        for side in ("gosuslugi", "emias"):
            settings = getattr(self.config.systems, side)
            if (settings.environment == "stand") != stand:
                ru = "стенд и настоящая среда не смешиваются; здесь должно быть то же, что в environment.name"
                en = "the stand and a real environment do not mix; write the same as in environment.name"
                self._bad(("systems", side, "environment"), ru, en, "MM-CFG-STAND")
            for window in settings.maintenance:
                if parse(window) is None:
                    ru = "окно работ вида «daily 02:00-04:00» или «sun 01:00-05:00», по Москве"
                    en = "a window is written `daily 02:00-04:00` or `sun 01:00-05:00`, in Moscow time"
                    self._bad(("systems", side, "maintenance"), ru, en)
            kind, _, ref = settings.canary.partition("/")
            if settings.canary and not (kind and ref):
                ru, en = (
                    "тип данных и номер записи через косую черту: policy/ID",
                    "data type and id of a record: policy/ID",
                )
                self._bad(("systems", side, "canary"), ru, en)
            self._address(("systems", side, "base_url"), settings.base_url, stand)
            self._proxy(("systems", side, "proxy"), settings.proxy)
            if not (
                settings.user_agent.isascii() and settings.user_agent.isprintable() and settings.user_agent
            ):
                ru, en = (
                    "непустая строка из латинских букв и знаков",
                    "a text of Latin letters and signs, not empty",
                )
                self._bad(("systems", side, "user_agent"), ru, en)
            new = not settings.webhook_secret.startswith("whsec_") and self._never_ran()
            if new or not _webhook_key(settings.webhook_secret):
                ru = "это не секрет вебхуков: нужны whsec_ и за ним base64; новый создаёт medmost access"
                en = (
                    "this is no webhook secret: whsec_ and base64 behind it are wanted; "
                    "`medmost access` makes one"
                )
                self._bad(("systems", side, "webhook_secret"), ru, en, "MM-CFG-SECRET")
        self._signer()

    def check_other_system(self, named: Collection[str]) -> None:
        """Asks for the settings of `[emias]` that another system's file needs and that are not `named`."""
        name = self.config.systems.emias.system
        if name in ("", EMIAS):
            return
        try:
            system = find_system(name, self.config.folder / "systems")
        except Fatal as error:
            self._bad(("systems", EMIAS, "system"), error.ru, error.en, error.code)
            return
        for setting in needed_settings(system):
            if setting not in named:
                ru, en = f"система «{name}» требует этой настройки", f'the system "{name}" needs this setting'
                self._bad(("systems", EMIAS, setting), ru, en, "MM-CFG-MISSING")

    def _never_ran(self) -> bool:
        """Returns whether this installation has no state yet.

        One that has may know its secrets in other forms.
        """
        state = self.config.state
        return state.url.startswith("sqlite:") and not state.path.exists()

    def _signer(self) -> None:
        ours = self.config.systems.gosuslugi
        missing = "command" if ours.signer == "command" and not ours.command else ""
        missing = "key" if ours.signer != "command" and not ours.key else missing
        if missing:
            ru = f'для signer = "{ours.signer}" эта настройка обязательна'
            en = f'signer = "{ours.signer}" needs this setting'
            self._bad(("systems", "gosuslugi", missing), ru, en, "MM-CFG-MISSING")

    def _address(self, key: Key, url: str, stand: bool) -> None:
        """Checks the address of a system. The value itself is not shown: it may hold a password."""
        parts = parts_of(url)
        if not is_web_address(url):
            self._bad(key, *WEB_ADDRESS)
        elif stand and not is_loopback(parts.hostname or ""):
            self._bad(key, *ONLY_HERE, "MM-CFG-STAND")
        elif not stand and is_loopback(parts.hostname or ""):
            ru = 'на эту машину ведут только настройки стенда: environment.name = "stand"'
            en = 'only settings of a stand lead to this machine: environment.name = "stand"'
            self._bad(key, ru, en, "MM-CFG-STAND")
        elif not stand and parts.scheme != "https":
            self._bad(key, "вне стенда можно только https://", "outside a stand only https:// is allowed")


def unusual_webhook_secrets(config: Config) -> list[str]:
    """Names the webhook secrets that work here, yet are not written as Standard Webhooks has them.

    That is ``whsec_`` and base64. Another program may read such a text as another key.
    """
    found = []
    for side in ("gosuslugi", "emias"):
        secret = getattr(config.systems, side).webhook_secret
        written = base64.b64encode(_webhook_key(secret)).decode()
        if secret != f"whsec_{written}":
            found.append(f"systems.{side}.webhook_secret")
    return found


def _webhook_key(secret: str) -> bytes:
    """Reads a webhook secret as the library of the signatures does; empty where that finds no key in it."""
    try:
        return base64.b64decode(secret.removeprefix("whsec_") + "==")
    except ValueError:  # also for letters beyond ASCII
        return b""


def is_loopback(host: str) -> bool:
    if host.lower() == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
