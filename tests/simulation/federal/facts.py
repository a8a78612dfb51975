"""The true state of a history: its citizens, the clinic's records and the portal's bookings."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta

from simulation.system_apis import MOSCOW

DAY = 86_400
VISIT_SECONDS = 1200
LABORATORY, DIAGNOSTIC, VACCINATION = CATEGORIES = ("laboratory", "diagnostic", "vaccination")
PATRONYMIC = "Ильинична"


def snils(number: int) -> str:
    head = str(200300400 + number)
    return f"{head}{sum(int(digit) * (9 - place) for place, digit in enumerate(head)) % 101 % 100:02d}"


def iso(at: float) -> str:
    return datetime.fromtimestamp(at, MOSCOW).isoformat(timespec="seconds")


def timestamp(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp())


@dataclass
class Citizen:
    name: str
    policy: str
    snils: str
    family: str
    given: str
    born: str
    consents_online: bool  # otherwise on paper
    mistyped_snils: str = ""  # the SNILS on the card, while it is wrong
    consents_since: float | None = None
    is_erased: bool = False  # and has not linked since

    @property
    def oid(self) -> str:
        return "1" + self.policy[-9:]

    @property
    def consents(self) -> bool:
        return self.consents_since is not None

    @property
    def card_snils(self) -> str:
        return self.mistyped_snils or self.snils


def new_citizens() -> dict[str, Citizen]:
    return {
        "A": Citizen("A", "7756410834100001", snils(11), "Пробина", "Вера", "1980-04-05", True),
        "B": Citizen("B", "7756410834100019", snils(12), "Образцова", "Нина", "1962-09-17", False),
    }


@dataclass
class Record:
    """A result or a vaccination. Its day identifies it in a document, and each value is entered only once."""

    name: str
    category: str
    owner: str
    value: int
    status: str = "final"  # or corrected, cancelled, entered-in-error, deleted
    is_restricted: bool = False
    was_restricted: bool = False
    reassignments: int = 0
    changed_at: float = 0.0
    retracted_at: float | None = None
    ref: str = ""  # the clinic's ID

    @property
    def day(self) -> date:
        return date(2026, 6, 1) + timedelta(days=int(self.name[1:]))

    @property
    def text(self) -> str:
        return f"S{self.value}Z"

    @property
    def is_valid(self) -> bool:
        return self.status in ("final", "corrected")


@dataclass(frozen=True)
class Visit:
    """An appointment at the clinic."""

    ref: str
    status: str  # booked, cancelled, fulfilled or deleted
    at: int = 0


@dataclass
class Booking:
    """A booking that medmost has confirmed to the hub."""

    name: str
    owner: str
    id: str
    at: int
    ref: str  # the clinic's ID
    shown: str = "RECORDED"  # its status on the portal
    is_canceled_by_citizen: bool = False
    was_moved: bool = False
    announced_at: int | None = None  # the new time about which the clinic has called the patient
    moved_since_call: bool = False


@dataclass
class Document:
    """A version that REMD has registered."""

    uid: str
    set: str
    version: int
    snils: str
    record: str
    text: str | None  # None in a canceling version
    is_confirmed: bool = False  # medmost has received the result of its registration
    is_erased: bool = False  # an erasure has destroyed its file in medmost
    is_withdrawn: bool = False

    @property
    def series(self) -> tuple[str, str]:
        """The key under which the portal lists only the latest version."""
        return self.snils, self.set
