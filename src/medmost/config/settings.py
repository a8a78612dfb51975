"""What can be configured: frozen values with their defaults; unknown keys are refused."""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal

import msgspec

from medmost.config.urls import with_password
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.stages import Stage
from medmost.domain.values.contacts import CONTACT_METHODS, ContactMethod
from medmost.domain.values.maintenance_windows import parse
from medmost.systems.settings import EmiasSettings, FerzlSettings, GosuslugiSettings

EVENTS: Final = (
    "outage",
    "token",
    "refused",
    "brake",
    "page",
    "drift",
    "stale",
    "certificate",
    "disk",
    "audit",
    "still",
    "patient",
    "reading",
    "anchor",
    "registry",
    "checkpoint",
    "secret",
)
"""What a contact may ask to hear of."""
ONLY_IF_NAMED: Final = ("checkpoint",)
"""Events that nobody hears of without asking for them by name."""

RoleName = Literal["viewer", "operator", "clerk", "senior", "link-officer", "admin", "security", "auditor"]


class _Section(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A table of medmost.toml."""


class State(_Section, frozen=True, kw_only=True):
    """The state database and the key that encrypts record bodies in it (32 bytes).

    `url` is a file (``sqlite:///…``) or a PostgreSQL server (``postgresql://user@host/database``); `password`
    is that user's, unless the server knows us otherwise (a certificate, a pgpass file). `people`: the file of
    the patients' keys, from the configuration folder; beside a state in a file it is made by itself.
    """

    key: bytes
    url: str = "sqlite:///state.db"
    password: str = ""
    people: str = "medmost.people"
    path: Path = Path("state.db")  # worked out of the url, absolute

    @property
    def on_server(self) -> bool:
        return not self.url.startswith("sqlite:")


class Queue(_Section, frozen=True, kw_only=True):
    """What wakes the deliverers; it carries references only, never personal data.

    `url`: embedded:, amqp(s)://name:password@host:port/vhost or
    kafka(s)://[name:password@]host:port,host:port; as a whole also a file: or env: reference. `password`
    belongs to the name in the address. `prefix` begins every name at the broker. `ca`: whose certificates are
    believed, where not the machine's own. `sasl`: how Kafka is shown the password.
    """

    url: str = "embedded:"
    password: str = ""
    prefix: str = "medmost"
    ca: str = ""
    sasl: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] = "SCRAM-SHA-512"

    @property
    def address(self) -> str:
        """The url with the password in it."""
        return with_password(self.url, self.password)


class Console(_Section, frozen=True, kw_only=True):
    """Where the console listens; `public_url` is how both systems reach it with webhooks when that differs.

    `second_factor`: roles that have to sign in with a code of an application, too. `cards_an_hour`: so many
    different records somebody may open within an hour before a reason is asked for; 0: any number.
    `undo_seconds`: so long a decision waits for its person to take it back before anything is sent.
    """

    host: str = "127.0.0.1"
    port: int = 8800
    public_url: str | None = None
    second_factor: tuple[RoleName, ...] = ()
    cards_an_hour: int = 200
    undo_seconds: int = 10

    @property
    def url(self) -> str:
        return (self.public_url or f"http://{self.host}:{self.port}").rstrip("/")


class Metrics(_Section, frozen=True, kw_only=True):
    """Where a worker without a console serves its numbers; without `port` it serves none."""

    port: int | None = None


class OpenId(_Section, frozen=True, kw_only=True):
    """Sign-in through an OpenID provider of the organisation; without `issuer` there are passwords only.

    `roles` says which value of the claim `role_claim` gives which role, the first that fits; who has none is
    not let in. `name_claim` names people in the journal. `second_factor`: what the claims `amr` or `acr` say
    where the provider has asked for one (RFC 8176).
    """

    issuer: str = ""
    client_id: str = ""
    client_secret: str = ""
    ca: str = ""  # file of authorities that are believed besides those of this machine
    proxy: str = ""  # as the systems have it
    proxy_password: str = ""
    scopes: str = "openid profile"
    name_claim: str = "preferred_username"
    role_claim: str = "groups"
    roles: dict[str, RoleName] = {}
    second_factor: tuple[str, ...] = ("mfa",)


class Poll(_Section, frozen=True, kw_only=True):
    """Seconds between two polls of a kind: adaptive between `min` and `max`, fixed where they are equal."""

    min: float = 300
    max: float = 900
    alarm: float = 300  # beyond 15 minutes, or `max`: then what is read is out of date, and people are told


class Environment(_Section, frozen=True, kw_only=True):
    """`stand` may only speak to loopback addresses, the others only to real ones over https."""

    name: Literal["stand", "test", "production"]


class Person(_Section, frozen=True, kw_only=True):
    """Somebody who gets notices. `events`, `kinds` and `systems` None mean all of them.

    `duty`: when this person is on duty, in Moscow time, as windows ("daily 08:00-20:00"); empty: always.
    `after`: minutes that nobody has acknowledged a trouble before this person hears of it; 0: at once.
    `least`: how grave. `mail`, `telegram`, `phone`: as people write them; `Notices` says how to send there.
    """

    name: str
    urls: tuple[str, ...] = ()
    events: tuple[str, ...] | None = None
    kinds: tuple[str, ...] | None = None
    systems: tuple[str, ...] | None = None
    duty: tuple[str, ...] = ()
    after: float = 0
    least: Literal["warning", "critical"] = "warning"
    mail: str = ""
    telegram: str = ""
    phone: str = ""

    def wants(self, group: str, system: str = "", kind: str = "", *, critical: bool = True) -> bool:
        """A trouble of every kind or system concerns whoever asked for one of them."""
        if self.events is None:
            asked = group not in ONLY_IF_NAMED
        else:
            asked = group in self.events or (group == "patient" and "refused" in self.events)
        return (
            asked
            and (self.kinds is None or not kind or kind in self.kinds)
            and (self.systems is None or not system or system in self.systems)
            and (critical or self.least == "warning")
        )

    def on_duty(self, at: float) -> bool:
        return not self.duty or any(
            window is not None and window.holds(at) for window in map(parse, self.duty)
        )


class Contacts(_Section, frozen=True, kw_only=True):
    """`support` is shown to users as it is written; `people` get notices."""

    support: str = ""
    people: tuple[Person, ...] = ()


class Legal(_Section, frozen=True, kw_only=True):
    """On what legal basis policies flow without a link; journalled with each migration."""

    policy_basis: str = ""
    # why a visit that a citizen books crosses without a link; journalled with each booking
    booking_basis: str = ""
    operator: str = ""  # name and address of who runs medmost, as the citizen's consent names them


class Notices(_Section, frozen=True, kw_only=True):
    """`quiet`: seconds a system must be silent before an outage is announced,
    and answering before the all-clear.

    `night`: a window in which only critical notices go out, the others when it ends. `heartbeat`: an address
    that is called every `heartbeat_every` seconds while medmost works, so that somebody outside notices its
    own silence. `hosts`: where addresses may lead that are entered at the console, as `host` or `host:port`,
    beside the hosts of `contacts.people`; None: anywhere in the internet.

    `mail`, `telegram`, `phone`: how to send there, as addresses of Apprise with `{to}` for the person.
    """

    quiet: float = 15
    night: str = ""
    heartbeat: str = ""
    heartbeat_every: float = 60
    disk_free: float = 1.0  # GB beside the state below which a person is told
    lang: Literal["ru", "en"] = "ru"
    hosts: tuple[str, ...] | None = None
    mail: str = ""
    telegram: str = ""
    phone: str = ""

    @property
    def ways(self) -> dict[ContactMethod, str]:
        """The ways that are configured."""
        return {way: address for way in CONTACT_METHODS if (address := getattr(self, way))}


class Deliver(_Section, frozen=True, kw_only=True):
    """`in_flight`: writes on the wire at once per system; `deadline`: seconds one write may take."""

    in_flight: int = 64
    deadline: float = 20


class Keep(_Section, frozen=True, kw_only=True):
    """Days for which things are kept that are over (`store.retention`).

    Everything else goes by rules of its own.
    """

    journal: int = 1095
    decided: int = 365
    proposals: int = 365  # acts on many records, carried out or withdrawn
    documents: int = 9132  # files of registered documents: 25 years, as the register of editions asks
    judged: int = 90  # both values of what was judged in double entry


class Secrets(_Section, frozen=True, kw_only=True):
    """`days`: a secret that medmost shares with others is to be changed within them; 0: never."""

    days: int = 365


class Journal(_Section, frozen=True, kw_only=True):
    """Checkpoints of the journal that others can check: signed with `key`, a private key in PEM.

    Each goes to the end of `file`, which lies on another machine. `stamps` is the address of a time stamp
    service (RFC 3161). `every`: seconds between two checkpoints.
    """

    key: str = ""
    file: str = ""
    stamps: str = ""
    every: float = 3600


class Brakes(_Section, frozen=True, kw_only=True):
    """How much one pass may bring before a person looks: `least` always passes, above `most` nothing does.

    Per cent are of the kind's known records.
    `changes` counts records that were level once and changed at one side.
    """

    deletes_percent: int = 5
    deletes_least: int = 20
    deletes_most: int = 500
    changes_percent: int = 30
    changes_least: int = 200


class Audit(_Section, frozen=True, kw_only=True):
    """`at`: a window in which both systems are compared, once each time it opens (Moscow time);
    empty: only on demand.

    `memory`: megabytes for the comparison, however many records there are. `repair`:
    mend what is found by itself.
    """

    at: str = "daily 03:00-05:00"
    memory: int = 512
    repair: bool = False


class Gate(_Section, frozen=True, kw_only=True):
    """What a kind has to show before medmost may write it (docs: going live).

    `profile`: a list of conditions, `thresholds` what of it is other here. `people`: how many open a stage
    that writes more. `grace`: seconds for the second entry; `patience`: seconds that a difference may wait
    for a clerk before it counts for going back. Shadow: `sample` planned writes every `sample_every` seconds.
    `set_aside`: fields that tell who entered a record, or that people leave empty at one side: not compared.
    """

    profile: Literal["production", "demo"] = "production"
    people: int = 2
    grace: float = 14400
    patience: float = 86400
    sample: int = 20
    sample_every: float = 86400
    thresholds: dict[str, float] = {}
    critical: tuple[str, ...] = ()
    set_aside: tuple[str, ...] = ("visit.booked_by",)


class Systems(_Section, frozen=True, kw_only=True):
    """systems.toml."""

    gosuslugi: GosuslugiSettings
    emias: EmiasSettings
    ferzl: FerzlSettings = FerzlSettings()


class Config(_Section, frozen=True, kw_only=True):
    """Everything, with secrets in plain: never log it, show it by `describe`."""

    state: State
    environment: Environment
    systems: Systems
    queue: Queue = Queue()
    console: Console = Console()
    metrics: Metrics = Metrics()
    openid: OpenId = OpenId()
    poll: Poll = Poll()
    contacts: Contacts = Contacts()
    stages: dict[str, str] = {}
    legal: Legal = Legal()
    notices: Notices = Notices()
    deliver: Deliver = Deliver()
    brakes: Brakes = Brakes()
    keep: Keep = Keep()
    secrets: Secrets = Secrets()
    journal: Journal = Journal()
    audit: Audit = Audit()
    gate: Gate = Gate()
    folder: Path = Path()
    references: dict[str, str] = {}  # dotted key -> the file: or env: reference it was read by

    def stage(self, kind: str) -> str:
        """A kind that nobody set stays in `observe`: medmost writes nothing until a person allows it."""
        return self.stages.get(kind, Stage.OBSERVE)


def known_kinds(folder: Path) -> list[str]:
    """The shipped kinds, and those that the folder's own mapping files add."""
    own = sorted(path.stem for path in (folder / "kinds").glob("*.y*ml"))
    return [*BUILTIN_KINDS, *(kind for kind in own if kind not in BUILTIN_KINDS)]
