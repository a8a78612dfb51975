"""Organizations as places: whether they are closed, and whether a visit has moved to another address."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from medmost.domain.errors import Refused
from medmost.domain.record import Fields, Side
from medmost.domain.states import Presence
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, query_in
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.directory import ORGANIZATION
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


def stored_organizations(tx: Transaction, context: Context, oids: Iterable[str]) -> dict[str, Fields]:
    """Return the last known fields of organizations by OID. A deleted organization is not `active`."""
    kind = context.kind(ORGANIZATION)
    keys = {key: oid for oid in oids if (key := context.key_index(kind, {"oid": oid}))}
    ids = _keys_by_pair(tx, sorted(keys))
    organizations: dict[str, Fields] = {}
    for id_, row in pairs.by_ids(tx, context.cipher, ids).items():
        state = row.pair.emias
        fields = state.current or state.baseline or {}
        if state.presence == Presence.GONE:
            organizations.setdefault(keys[ids[id_]], fields | {"active": False})
        else:
            organizations[keys[ids[id_]]] = fields
    return organizations


def _keys_by_pair(tx: Transaction, keys: list[bytes]) -> dict[int, bytes]:
    """Return the pairs with these keys, including closed pairs. Live keys have a separate index."""
    query = "SELECT id, key_index FROM pair WHERE kind = ? AND key_index IN (?…) AND key_live = "
    return {id_: key for live in "10" for id_, key in query_in(tx, query + live, (ORGANIZATION,), keys)}


class Places:
    """A lookup of the addresses of organizations."""

    def __init__(self, context: Context, database: Database, emias: System) -> None:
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

    async def _address(self, organization: Fields) -> str:
        """Return the address. A department without an address is located at its parent's."""
        if not organization.get("address") and organization.get("parent_oid"):
            organization = await self._organization(str(organization["parent_oid"]))
        return str(organization.get("address") or "")

    async def _organization(self, oid: str) -> Fields:
        """Return an organization's fields. A visit can be read before its new organization is polled."""
        stored = await self._database.read(lambda tx: stored_organizations(tx, self._context, [oid]))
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
