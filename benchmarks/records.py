"""Synthetic policies in any quantity, as canonical fields and as documents.

`documents` returns input for a mapping, of which 1% is invalid and 3% has unusual formatting. The variety of
values resembles that of a city: 100,000 policies contain about 3,200 last names, 700 first names, 280
patronymics, 34,000 birth dates, 5,800 issue dates, 400 clinics and 8 insurers. Policy numbers, phone numbers
and email addresses are unique.
"""

from collections.abc import Sequence
from datetime import date, timedelta
from random import Random
from typing import Any

from mimesis import Person
from mimesis.enums import Gender
from mimesis.locales import Locale
from stdnum import luhn

from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.mapping.compiler import KindMapping

INSURERS = {
    "77002": "ООО «Медицинское страхование»",
    "77003": "АО «Столичная медицинская компания»",
    "77008": "АО «МАКС-М»",
    "77010": "ООО «Здоровье города»",
    "77011": "АО «Первая страховая»",
    "77012": "ООО «Полис и забота»",
    "77013": "АО «Страховая компания»",
    "77015": "ООО «Капитал здоровья»",
}
CLINICS = [f"1.2.643.5.1.13.13.12.2.77.{number}" for number in range(8000, 12000, 10)]
MAIL_DOMAINS = "mail.example.ru post.example.ru inbox.example.ru example.ru example.com example.org".split()
BORN = date(1925, 1, 1)
ISSUED = date(2010, 5, 1)


def policies(count: int, *, seed: int = 1) -> list[Fields]:
    """Return `count` policies. Their numbers are unique, also across seeds up to 100."""
    rng = Random(seed)
    names = Person(Locale.RU, seed=seed)
    return [_policy(rng, names, seed * 10**7 + number) for number in range(count)]


def _policy(rng: Random, names: Person, number: int) -> Fields:
    body = f"77{number:013d}"
    insurer = rng.choice(list(INSURERS))
    gender = rng.choice([Gender.FEMALE, Gender.MALE])
    issued = ISSUED + timedelta(rng.randrange(5800))
    temporary = rng.random() < 0.03
    return {
        "policy_number": body + luhn.calc_check_digit(body),
        "policy_type": "temporary" if temporary else "single" if rng.random() < 0.9 else "old",
        "last_name": names.last_name(gender=gender),
        "first_name": names.first_name(gender=gender),
        "patronymic": names.patronymic(gender=gender) if rng.random() < 0.98 else None,
        "birth_date": (BORN + timedelta(rng.randrange(36500))).isoformat(),
        "sex": gender.value,
        "snils": _snils(100_000_000 + number * 7919 % 799_999_999),
        "phone": f"+79{number * 7919 % 10**9:09d}" if rng.random() < 0.95 else None,
        "email": f"person.{number}@{rng.choice(MAIL_DOMAINS)}" if rng.random() < 0.7 else None,
        "insurer_code": insurer,
        "insurer_name": INSURERS[insurer],
        "valid_from": issued.isoformat(),
        "valid_to": (issued + timedelta(45)).isoformat() if temporary else None,
        "clinic_oid": rng.choice(CLINICS),
        "status": "active" if rng.random() < 0.97 else "closed",
    }


def _snils(number: int) -> str:
    digits = f"{number:09d}"
    total = sum(weight * int(digit) for weight, digit in zip(range(9, 0, -1), digits, strict=True))
    return f"{digits}{total % 101 % 100:02d}"


def observations(
    mapping: KindMapping, side: Side, records: Sequence[Fields], version: int = 1
) -> list[Observation]:
    """Return the records in the format of `side`, with additional fields that are not mapped."""
    result = []
    for fields in records:
        ref = f"{side.value[0]}{fields['policy_number']}"
        doc = mapping.write(side, fields, None) | {"ehrId": ref, "addressPointId": 10_000_000}
        result.append(Observation(side=side, kind=mapping.kind.name, ref=ref, version=version, doc=doc))
    return result


INVALID_VALUES: list[Any] = [
    None,
    "",
    "?",
    "31.02.2026",
    "2026-02-31",
    "0",
    5,
    4.5,
    True,
    [],
    {},
    ["a"],
    "9" * 400,
]
UNUSUAL_VALUES: dict[str, tuple[Any, ...]] = {
    "last_name": ("Во робьёва", "Семе\u0308нова", " Иванова", "Петрова-Водкина", "O\u2019Нил"),
    "patronymic": ("", "-", "нет", None, "\u00a0Ивановна "),
    "phone": ("8 (910) 220-64-15", "9102206415", "+375291234567", "", None),
    "email": ("Alena.V@Mail.Example.RU", "a.b-c@mail.example.com", "", None),
    "snils": ("112 233 445 95", "000-666-666 25", "", None),
    "insurer_code": (77013, " 77013", "", None),
    "policy_type": (3, "3 ", " Временное свидетельство"),
    "clinic_oid": ("", None, " 1.2.643.5.1.13.13.12.2.77.10425 "),
}


def documents(mapping: KindMapping, side: Side, count: int, *, seed: int = 1) -> list[Doc]:
    """Return `count` documents in the format of `side`. Every 100th has one to three corrupted fields."""
    rng = Random(seed)
    paths = {rule.name: rule.location(side).at.split(".") for rule in mapping.rule.fields}
    docs = []
    for number, fields in enumerate(policies(count, seed=seed)):
        doc = mapping.write(side, fields, {"ehrId": f"e-{number}", "addressPointId": 10_000_000})
        if number % 100 == 13:
            for name in rng.sample(sorted(paths), rng.randint(1, 3)):
                _set(doc, paths[name], rng.choice(INVALID_VALUES))
        elif number % 100 in {7, 42, 77}:
            name = rng.choice(sorted(UNUSUAL_VALUES))
            _set(doc, paths[name], rng.choice(UNUSUAL_VALUES[name]))
        elif number % 1000 == 500 and side is Side.EMIAS:
            doc["omsNumber"] = doc.pop("policyNumber")
        docs.append(doc)
    return docs


def _set(doc: Doc, keys: list[str], value: Any) -> None:
    for key in keys[:-1]:
        doc = doc.setdefault(key, {}) if isinstance(doc.get(key, {}), dict) else {}
    doc[keys[-1]] = value
