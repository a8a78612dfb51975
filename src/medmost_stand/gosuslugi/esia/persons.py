"""Personal data in ESIA format.

Names, birth dates, SNILS, phone numbers and policies come from the generated world. Passports, addresses
and similar data are derived from the person's ID, so they do not change after a restart.
"""

import hashlib
from collections.abc import Mapping, Sequence
from datetime import date
from random import Random
from typing import Any

import orjson

from medmost_stand.data.schema import Body

Citizen = Mapping[str, Any]
ADULT_AGE = 18
MIN_VERIFIED_AGE = 14
_STREETS = (
    "ул. Арбат",
    "ул. Покровка",
    "Ленинский пр-т",
    "ул. Профсоюзная",
    "Варшавское ш.",
    "ул. Бутырская",
)
_MAKES = ("LADA", "KIA", "SKODA", "TOYOTA")
_ALL_CONTACTS_SCOPE = frozenset({"contacts"})


def age(citizen: Citizen, today: date) -> int:
    """Return the person's age in full years."""
    birth_date = date.fromisoformat(citizen["birth_date"])
    return today.year - birth_date.year - ((today.month, today.day) < (birth_date.month, birth_date.day))


def is_verified(citizen: Citizen, today: date) -> bool:
    """Return whether the citizen logs in with a verified account. That needs a passport, issued at 14."""
    return bool(citizen["trusted"]) and age(citizen, today) >= MIN_VERIFIED_AGE


def person_id(citizen: Citizen) -> Any:
    """Return an ID that is the same for both accounts of a person who has two.

    Documents and children belong to the person, not to the account.
    """
    return citizen.get("person") or citizen["oid"]


def seeded_rng(citizen: Citizen, purpose: str) -> Random:
    """Return a random generator that yields the same sequence for the same person and purpose."""
    return Random(f"esia/{person_id(citizen)}/{purpose}")


def with_etag(body: Body) -> Body:
    """Return a copy of `body` with an `eTag`, a 40-digit hexadecimal hash of the content."""
    return body | {"eTag": hashlib.sha1(orjson.dumps(body), usedforsecurity=False).hexdigest()}


def person(citizen: Citizen, scopes: frozenset[str]) -> Body:
    """Build the person's representation with only the fields that `scopes` allow."""
    body: Body = {
        "stateFacts": ["EntityRoot"],
        "trusted": bool(citizen["trusted"]),
        "updatedOn": 1_700_000_000 + citizen["oid"] % 1_000_000,
        "status": "REGISTERED",
        "verifying": False,
        "containsUpCfmCode": False,
    }
    fields_by_scope: dict[str, Body] = {
        "fullname": {
            "lastName": citizen["last_name"],
            "firstName": citizen["first_name"],
            "middleName": citizen["patronymic"],
        },
        "birthdate": {"birthDate": russian_date(citizen["birth_date"])},
        "birthplace": {"birthPlace": "гор. Москва"},
        "gender": {"gender": citizen["sex"]},
        "citizenship": {"citizenship": "RUS"},
        "snils": {"snils": citizen["snils"] and spaced_snils(citizen["snils"])},
        "inn": {"inn": inn(citizen)},
        "id_doc": {"rIdDoc": document_id(citizen, "identity")},
        "self_employed": {"selfEmployed": {"confirmed": False}},
    }
    for scope, fields in fields_by_scope.items():
        if scope in scopes:
            body |= {name: value for name, value in fields.items() if value is not None}
    return with_etag(body)


def contacts(citizen: Citizen, scopes: frozenset[str]) -> list[Body]:
    """Return the mobile number and email address. Each requires its own scope or `contacts`."""
    verified = "VERIFIED" if citizen["trusted"] else "NOT_VERIFIED"
    rows = (("mobile", "MBT", _phone(citizen["phone"])), ("email", "EML", citizen["email"]))
    return [
        _element(document_id(citizen, kind), type=kind, vrfStu=verified, value=value)
        for scope, kind, value in rows
        if value and scopes & (_ALL_CONTACTS_SCOPE | {scope})
    ]


def addresses(citizen: Citizen) -> list[Body]:
    """Return the registered address and, for some people, a separate residential address."""
    rng = seeded_rng(citizen, "address")
    kinds = ["PRG", "PLV"] if rng.random() < 0.5 else ["PRG"]
    return [_address(citizen, kind, rng) for kind in kinds]


def vehicles(citizen: Citizen) -> list[Body]:
    """Return one car for about a fifth of all people, and an empty list for the rest."""
    rng = seeded_rng(citizen, "vehicle")
    if rng.random() > 0.2:
        return []
    plate = f"А{rng.randrange(1000):03d}ВС77"
    name = f"{rng.choice(_MAKES)} {rng.randrange(2010, 2025)}"
    return [_element(document_id(citizen, "vehicle"), name=name, numberPlate=plate)]


def families(citizens: Sequence[Citizen], today: date) -> dict[int, list[Citizen]]:
    """Return the children of each parent, keyed by the parent's OID.

    The generated world specifies the parent of some children. Every other child is assigned to a random
    adult with the same surname, if one exists.
    """
    adults_by_surname: dict[str, list[Citizen]] = {}
    children = []
    for citizen in citizens:
        if age(citizen, today) < ADULT_AGE:
            children.append(citizen)
        else:
            adults_by_surname.setdefault(_surname_stem(citizen), []).append(citizen)
    children_by_parent: dict[int, list[Citizen]] = {}
    for child in children:
        parent = child.get("parent_oid")
        if parent is None and (candidates := adults_by_surname.get(_surname_stem(child))):
            parent = seeded_rng(child, "parent").choice(candidates)["oid"]
        if parent is not None:
            children_by_parent.setdefault(parent, []).append(child)
    return children_by_parent


def kid(child: Citizen, scopes: frozenset[str]) -> Body:
    """Build a child's representation with only the fields that the `kid_…` scopes allow."""
    person_scopes = frozenset(scope.removeprefix("kid_") for scope in scopes if scope.startswith("kid_"))
    body = person(child, person_scopes)
    fields = {name: body[name] for name in body if name not in ("stateFacts", "eTag", "containsUpCfmCode")}
    return with_etag({"stateFacts": ["Identifiable"], "id": child["oid"], **fields})


def russian_date(iso: str) -> str:
    """Convert an ISO date to `DD.MM.YYYY`."""
    return f"{iso[8:10]}.{iso[5:7]}.{iso[:4]}"


def spaced_snils(digits: str) -> str:
    """Format a SNILS as `000-000-000 00`."""
    return f"{digits[:3]}-{digits[3:6]}-{digits[6:9]} {digits[9:]}"


def inn(citizen: Citizen) -> str:
    """Return a synthetic 12-digit taxpayer number with valid check digits."""
    digits = [7, 7] + [int(digit) for digit in f"{person_id(citizen) % 100_000_000:08d}"]
    for weights in ((7, 2, 4, 10, 3, 5, 9, 4, 6, 8), (3, 7, 2, 4, 10, 3, 5, 9, 4, 6, 8)):
        digits.append(sum(weight * digit for weight, digit in zip(weights, digits, strict=True)) % 11 % 10)
    return "".join(map(str, digits))


def document_id(citizen: Citizen, purpose: str) -> int:
    """Return a stable ID for one of a person's documents or other items."""
    digest = hashlib.sha1(f"{person_id(citizen)}/{purpose}".encode(), usedforsecurity=False).hexdigest()
    return int(digest[:7], 16)


def _element(element_id: int, **fields: object) -> Body:
    return with_etag({"stateFacts": ["Identifiable"], "id": element_id, **fields})


def _phone(phone: str | None) -> str | None:
    """Format a phone number as `+7(910)2206415`."""
    return f"+7({phone[2:5]}){phone[5:]}" if phone else None


def _address(citizen: Citizen, kind: str, rng: Random) -> Body:
    street = rng.choice(_STREETS)
    house = str(rng.randrange(1, 120))
    flat = str(rng.randrange(1, 300))
    return _element(
        document_id(citizen, kind),
        type=kind,
        addressStr=f"гор. Москва, {street}",
        street=street,
        house=house,
        flat=flat,
        zipCode=str(rng.randrange(101000, 129999)),
        countryId="RUS",
        region="Москва",
        city="Москва",
    )


def _surname_stem(citizen: Citizen) -> str:
    return str(citizen["last_name"]).removesuffix("ая").removesuffix("ий").removesuffix("а")
