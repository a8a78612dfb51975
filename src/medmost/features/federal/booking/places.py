"""Where a visit takes place: its organization and doctor, and whether it has moved to another address."""

import re
from collections.abc import Callable, Iterable
from functools import cache
from typing import Final

import msgspec

from medmost.domain.appointments.specialties import CODINGS, POST, specialty_key
from medmost.domain.errors import Refused
from medmost.domain.record import Fields, Side
from medmost.features.federal.booking.posts import Post, Posts, load_posts
from medmost.store.channels import availability
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.booking_terms import last_known
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.directory import ORGANIZATION
from medmost.systems.contract import System

_NOT_THE_BUILDING: Final = re.compile(
    # The postal code, the country, a city's district, a phone number or a note.
    r"\b(?:\d{6}|россия|российская федерация|рф|[цсюзв]{1,2}ао)\b"
    r"|(?<=,)[^,\d]*\b(?:округ|вн\.? ?тер)\b[^,\d]*(?=,)"
    r"|\bтел(?:ефон)?\b[-.:+()\d ]+|\((?!корп|стр|лит)[^)]*\)"
    # A place inside the building.
    r"|\b(?:каб|кабинет|ком|комн|комната|пом|помещ|помещение|оф|офис|этаж|эт|подъезд)[. №]+[\divx][\w/-]*"
    r"|\b\d+(?:-?й)? (?:этаж|эт|подъезд)\b(?![. №]+\d+ ?(?:,|$|каб|ком|пом|оф))"
    # Optional words and endings.
    r"|\b(?:г|гор|город)\b\.?(?= ?[а-я]{3})|\b(?:д|дом|зд|здание)[. №]*(?=\d)|(?<=\d)-[аоыи]?[яй]\b"
    r"|\bлит(?:ера?)?\b\.?|[«»\"]"
)
_ABBREVIATIONS: Final = {
    "ул": "улица", "пр": "пр.", "пр-т": "проспект", "пр-кт": "проспект", "просп": "проспект",
    "пер": "переулок", "ш": "шоссе", "б-р": "бульвар", "бул": "бульвар", "наб": "набережная", "пл": "площадь",
    "пр-д": "проезд", "к": "корпус", "корп": "корпус", "стр": "строение", "с": "строение", "обл": "область",
    "мкр": "микрорайон", "р-н": "район",
}  # fmt: skip
_STREET_TYPES: Final = frozenset(
    {"улица", "проспект", "пр.", "переулок", "шоссе", "бульвар", "набережная", "площадь", "проезд"}
)
_HOUSE_NUMBER: Final = re.compile(r"(\d+)(?:[-, ]*([а-ж])\b(?!\. ?\w|-))?")
_TO_CYRILLIC: Final = str.maketrans("abcek", "авсек")


def is_same_address(first: str, second: str) -> bool:
    """Return whether two addresses can name one building.

    Either may omit words, such as the city or the type of street. An address without a number is unknown.
    """
    numbers, words = _address_parts(first)
    other_numbers, other_words = _address_parts(second)
    if not (numbers and other_numbers):
        return True
    has_same_type = _are_compatible(words & _STREET_TYPES, other_words & _STREET_TYPES)
    has_same_names = _are_compatible(words - _STREET_TYPES, other_words - _STREET_TYPES)
    return numbers == other_numbers and has_same_type and has_same_names


def _are_compatible(first: set[str], second: set[str]) -> bool:
    """Return whether the longer set has every word of the shorter one."""
    shorter, longer = sorted((first, second), key=len)
    return all(any(_is_same_word(word, other) for other in longer) for word in shorter)


def _address_parts(address: str) -> tuple[list[tuple[str, str]], set[str]]:
    folded = address.casefold().replace("ё", "е").translate(_TO_CYRILLIC)
    plain = _NOT_THE_BUILDING.sub(" ", " ".join(folded.split()))
    words = re.findall(r"[^\W\d]+(?:-[^\W\d]{1,2}\b)?\.?", _HOUSE_NUMBER.sub(" ", plain))
    return _HOUSE_NUMBER.findall(plain), {_ABBREVIATIONS.get(word.rstrip("."), word) for word in words}


def _is_same_word(first: str, second: str) -> bool:
    """Compare two words. A word that ends with a period can abbreviate the other."""
    orders = ((first, second), (second, first))
    return first == second or any(short[-1] == "." and full.startswith(short[:-1]) for short, full in orders)


def _doctor_in_visit(visit: Fields, schedules: Iterable[Fields]) -> Fields:
    """Return a doctor who has no schedule. The specialty's code comes from a colleague's schedule."""
    names = str(visit.get("doctor_name") or "").split(maxsplit=2)
    doctor: Fields = dict(
        zip(("doctor_last_name", "doctor_first_name", "doctor_patronymic"), names, strict=False)
    )
    by_specialty = {schedule.get("speciality_name"): schedule for schedule in schedules}
    specialty = visit.get("speciality_name")
    colleague = by_specialty.get(specialty, {}) if specialty else {}
    codes = {name: colleague.get(name) for name in ("speciality_code", "speciality_name", CODINGS, POST)}
    return doctor | {"doctor_snils": visit["doctor_snils"]} | codes


class VisitDetails(msgspec.Struct, frozen=True):
    """A visit as a status update describes it. `doctor` holds the fields of the doctor's schedule."""

    visit: Fields = {}
    clinic: str = ""
    doctor: Fields | None = None
    post: Post | None = None


class Places:
    """A lookup of the organizations and doctors of visits.

    Args:
        posts: A function that returns the job positions.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        emias: System,
        posts: Callable[[], Posts] = load_posts,
    ) -> None:
        self._posts = cache(posts)
        self._context = context
        self._database = database
        self._emias = emias

    async def new_place(self, previous_oid: str, oid: str) -> str | None:
        """Return the name and address of the organization `oid`, if it is known to be at another address."""
        previous_address = await self._address(await self._organization(previous_oid))
        organization = await self._organization(oid)
        address = await self._address(organization)
        if is_same_address(previous_address, address):
            return None
        return f"{organization.get('short_name') or organization.get('full_name')}, {address}"

    async def details(self, visit: Fields) -> VisitDetails:
        """Return a visit with its clinic and doctor, even if its schedule is closed or deleted."""
        oid = visit.get("organization_oid")
        organization = await self._organization(str(oid)) if oid else {}
        doctor = await self._database.read(lambda tx: self._doctor(tx, visit))
        return VisitDetails(
            visit,
            str(organization.get("short_name") or organization.get("full_name") or ""),
            doctor,
            self._posts().get(specialty_key(doctor)) if doctor else None,
        )

    def _doctor(self, tx: Transaction, visit: Fields) -> Fields | None:
        """Return the visit's doctor as the fields of a schedule, or None if the visit names no doctor."""

        def load(names: list[str]) -> list[Fields]:
            return list(last_known(tx, self._context, "schedule", names).values())

        snils = visit.get("doctor_snils")
        for schedule in load([str(visit["schedule_id"])] if visit.get("schedule_id") else []):
            if schedule.get("doctor_snils") and snils in (None, schedule["doctor_snils"]):
                return schedule
        if not snils:
            return None
        # A substitute sees the patient, or the schedule was deleted with its fields.
        offers = availability.schedules_of(tx, str(visit.get("organization_oid")), 0)
        schedules = load([offer.name for offer in offers])
        own = (schedule for schedule in schedules if schedule.get("doctor_snils") == snils)
        return next(own, None) or _doctor_in_visit(visit, schedules)

    async def _address(self, organization: Fields) -> str:
        """Return the address. A department without an address is located at its parent's."""
        if not organization.get("address") and organization.get("parent_oid"):
            organization = await self._organization(str(organization["parent_oid"]))
        return str(organization.get("address") or "")

    async def _organization(self, oid: str) -> Fields:
        """Return an organization's fields. A visit can be read before its new organization is polled."""
        stored = await self._database.read(lambda tx: last_known(tx, self._context, ORGANIZATION, [oid]))
        if oid in stored:
            return stored[oid]
        mapping = self._context.mappings[ORGANIZATION]
        try:
            found = await self._emias.find(
                ORGANIZATION, natural=mapping.write(Side.EMIAS, {"oid": oid}, None)
            )
        except Refused:
            return {}
        readings = (mapping.read(Side.EMIAS, record.doc).fields for record in found if record.doc)
        return next((fields for fields in readings if fields.get("oid") == oid), {})
