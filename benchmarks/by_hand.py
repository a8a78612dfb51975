"""The shipped policy mapping as a person would write it for speed, and as glom would have it: our peers.

By hand: both readers give what the compiled ones give, fields and problems alike
(tests/unit/mapping/test_mapping_by_hand.py), and are meant to be the fastest that plain Python allows, with
every trick that the compiled ones know: few words by dictionaries, all else by inline tests, one `try` round
the whole record, a careful second reading only where something is unusual.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import date, timedelta
from itertools import product
from typing import Any
from unicodedata import is_normalized
from zlib import adler32

from medmost.domain.record import Doc, Problem, Reading
from medmost.domain.values import normalize
from medmost.mapping import dates
from medmost.mapping.formats import read_code, read_name, read_text
from medmost.mapping.value_errors import BadValue, missing, value_class

Reader = Callable[[Any], Any]
Memo = dict[Any, Any]

TYPES = {
    "Полис ОМС старого образца": "old",
    "Временное свидетельство": "temporary",
    "Полис ОМС единого образца": "single",
}
TYPE_CODES = {"1": "old", "2": "temporary", "3": "single"}
SEXES, SEX_CODES = {"Мужской": "male", "Женский": "female"}, {"M": "male", "F": "female"}
STATES, STATE_CODES = {"Действует": "active", "Погашен": "closed"}, {"ACTIVE": "active", "CLOSED": "closed"}

EMAIL = re.compile(r"[a-z0-9._+-]{1,64}+@[a-z0-9-]{1,60}+\.[a-z0-9-]{1,60}+(?:\.[a-z0-9-]{1,60}+)?").fullmatch
AREAS = {f"+7({code:03d}": f"+7{code:03d}" for code in range(1000)}
NO_NAME = frozenset(
    "".join(signs)
    for word in normalize.NO_NAME
    for signs in product(*({sign, sign.upper()} for sign in word))
)
TEXTS: Memo = {None: None, "": None}
OIDS: Memo = {None: None, "": None}
CHECK = [""] * 2169 + [f"{total % 101 % 100:02d}" for total in range(406)]  # by the upper half of Adler-32
YEARS = {str(year): str(year) for year in range(1900, 2100)}
_DAYS = [date(2001, 1, 1) + timedelta(days=number) for number in range(365)]
DAYS, DAYS_ISO = (
    {f"{day:%d.%m.}": f"{day:-%m-%d}" for day in _DAYS},
    frozenset(f"{day:-%m-%d}" for day in _DAYS),
)
TO_4, FROM_4, TO_6, FROM_6, TO_9, FROM_9 = (
    slice(4),
    slice(4, None),
    slice(6),
    slice(6, None),
    slice(9),
    slice(9, None),
)
MOST, LONGEST = 1 << 16, 80


class _Unusual(Exception):
    """Something that the quick reading does not know."""


def gosuslugi(doc: Any) -> Reading:
    """A policy as the exchange of Gosuslugi shows it."""
    try:
        get = doc.get
        number = get("Номер полиса")
        if len(number) != 16 or not number.encode().isdigit():
            raise _Unusual
        last, first, patronymic = get("Фамилия"), get("Имя"), get("Отчество")
        if last in NO_NAME or not last.isalpha() or not is_normalized("NFC", last):
            raise _Unusual
        if first in NO_NAME or not first.isalpha() or not is_normalized("NFC", first):
            raise _Unusual
        if patronymic is not None and not (
            patronymic not in NO_NAME and patronymic.isalpha() and is_normalized("NFC", patronymic)
        ):
            raise _Unusual
        snils = get("СНИЛС")
        if snils is not None:
            digits, check = snils.replace("-", "").split(" ")
            if (
                len(digits) != 9
                or not (told := digits.encode()).isdigit()
                or check != CHECK[adler32(told) >> 16]
            ):
                raise _Unusual
            snils = digits + check
        phone = get("Телефон")
        if phone is not None:
            area, rest = phone.split(")")
            if len(rest) != 7 or not rest.encode().isdigit():
                raise _Unusual
            phone = AREAS[area] + rest
        email = get("Электронная почта")
        if email is not None and EMAIL(email) is None:
            raise _Unusual
        born, since, until = get("Дата рождения"), get("Дата выдачи"), get("Действует до")
        return Reading(
            {
                "policy_number": number,
                "policy_type": TYPES[get("Вид полиса")],
                "last_name": last,
                "first_name": first,
                "patronymic": patronymic,
                "birth_date": YEARS[born[FROM_6]] + DAYS[born[TO_6]],
                "sex": SEXES[get("Пол")],
                "snils": snils,
                "phone": phone,
                "email": email,
                "insurer_code": TEXTS[get("Код страховой организации")],
                "insurer_name": TEXTS[get("Страховая организация")],
                "valid_from": None if since is None else YEARS[since[FROM_6]] + DAYS[since[TO_6]],
                "valid_to": None if until is None else YEARS[until[FROM_6]] + DAYS[until[TO_6]],
                "clinic_oid": OIDS[get("Поликлиника прикрепления")],
                "status": STATES[get("Статус")],
            }
        )
    except (KeyError, TypeError, AttributeError, IndexError, ValueError, _Unusual):
        return _careful(doc, _GOSUSLUGI)


def emias(doc: Any) -> Reading:
    """A policy as EMIAS shows it."""
    try:
        get = doc.get
        number = get("policyNumber")
        if len(number) != 16 or not number.encode().isdigit():
            raise _Unusual
        last, first, patronymic = get("lastName"), get("firstName"), get("secondName")
        if last in NO_NAME or not last.isalpha() or not is_normalized("NFC", last):
            raise _Unusual
        if first in NO_NAME or not first.isalpha() or not is_normalized("NFC", first):
            raise _Unusual
        if patronymic is not None and not (
            patronymic not in NO_NAME and patronymic.isalpha() and is_normalized("NFC", patronymic)
        ):
            raise _Unusual
        snils = get("snils")
        if snils is not None and (
            len(snils) != 11
            or not (told := snils[TO_9].encode()).isdigit()
            or snils[FROM_9] != CHECK[adler32(told) >> 16]
        ):
            raise _Unusual
        phone = get("phone")
        if phone is not None and not (
            len(phone) == 12 and phone[:2] == "+7" and phone[2:].encode().isdigit()
        ):
            raise _Unusual
        email = get("email")
        if email is not None and EMAIL(email) is None:
            raise _Unusual
        born, since, until = get("birthDate"), get("validFrom"), get("validTo")
        if born[FROM_4] not in DAYS_ISO or born[TO_4] not in YEARS:
            raise _Unusual
        if since is not None and (since[FROM_4] not in DAYS_ISO or since[TO_4] not in YEARS):
            raise _Unusual
        if until is not None and (until[FROM_4] not in DAYS_ISO or until[TO_4] not in YEARS):
            raise _Unusual
        insurer, attachment = get("insurer"), get("attachment")
        return Reading(
            {
                "policy_number": number,
                "policy_type": TYPE_CODES[get("policyType")],
                "last_name": last,
                "first_name": first,
                "patronymic": patronymic,
                "birth_date": born,
                "sex": SEX_CODES[get("sex")],
                "snils": snils,
                "phone": phone,
                "email": email,
                "insurer_code": None if insurer is None else TEXTS[insurer.get("code")],
                "insurer_name": None if insurer is None else TEXTS[insurer.get("name")],
                "valid_from": since,
                "valid_to": until,
                "clinic_oid": None if attachment is None else OIDS[attachment.get("lpuOid")],
                "status": STATE_CODES[get("status")],
            }
        )
    except (KeyError, TypeError, AttributeError, IndexError, ValueError, _Unusual):
        return _careful(doc, _EMIAS)


# ---------------------------------------------------------------- the careful way
def _normal(normal: Callable[[str], str | None], allowed: str) -> Reader:
    def read(found: Any) -> str | None:
        clean = found.strip() if isinstance(found, str) else read_code(found)
        if not clean:
            return None
        value = normal(clean)
        if value is None:
            raise BadValue("format", allowed)
        return value

    return read


def _code(codes: dict[str, str]) -> Reader:
    def read(found: Any) -> str | None:
        clean = read_code(found)
        if clean is None:
            return None
        if clean not in codes:
            raise BadValue("unknown_code", ", ".join(codes))
        return codes[clean]

    return read


_policy, _oid = _normal(normalize.policy_number, "16 digits"), _normal(normalize.oid, "1.2.643.…")
_snils = _normal(normalize.snils, "11 digits with right check digits")
_phone, _email = _normal(normalize.phone, "+7XXXXXXXXXX"), _normal(normalize.email, "name@domain.zone")
_Rule = tuple[str, tuple[str, ...], Reader, bool, Memo | None]
_GOSUSLUGI: list[_Rule] = [
    ("policy_number", ("Номер полиса",), _policy, True, None),
    ("policy_type", ("Вид полиса",), _code(TYPES), True, None),
    ("last_name", ("Фамилия",), read_name, False, None),
    ("first_name", ("Имя",), read_name, False, None),
    ("patronymic", ("Отчество",), read_name, False, None),
    ("birth_date", ("Дата рождения",), dates.read_date_ru, True, None),
    ("sex", ("Пол",), _code(SEXES), True, None),
    ("snils", ("СНИЛС",), _snils, False, None),
    ("phone", ("Телефон",), _phone, False, None),
    ("email", ("Электронная почта",), _email, False, None),
    ("insurer_code", ("Код страховой организации",), read_code, False, TEXTS),
    ("insurer_name", ("Страховая организация",), read_text, False, TEXTS),
    ("valid_from", ("Дата выдачи",), dates.read_date_ru, False, None),
    ("valid_to", ("Действует до",), dates.read_date_ru, False, None),
    ("clinic_oid", ("Поликлиника прикрепления",), _oid, False, OIDS),
    ("status", ("Статус",), _code(STATES), True, None),
]
_EMIAS: list[_Rule] = [
    ("policy_number", ("policyNumber", "omsNumber", "unitedNumber"), _policy, True, None),
    ("policy_type", ("policyType",), _code(TYPE_CODES), True, None),
    ("last_name", ("lastName",), read_name, False, None),
    ("first_name", ("firstName",), read_name, False, None),
    ("patronymic", ("secondName",), read_name, False, None),
    ("birth_date", ("birthDate",), dates.read_date_iso, True, None),
    ("sex", ("sex",), _code(SEX_CODES), True, None),
    ("snils", ("snils",), _snils, False, None),
    ("phone", ("phone",), _phone, False, None),
    ("email", ("email",), _email, False, None),
    ("insurer_code", ("insurer.code",), read_code, False, TEXTS),
    ("insurer_name", ("insurer.name",), read_text, False, TEXTS),
    ("valid_from", ("validFrom",), dates.read_date_iso, False, None),
    ("valid_to", ("validTo",), dates.read_date_iso, False, None),
    ("clinic_oid", ("attachment.lpuOid",), _oid, False, OIDS),
    ("status", ("status",), _code(STATE_CODES), True, None),
]


def _careful(doc: Any, rules: list[_Rule]) -> Reading:
    """Every field by itself, every problem of the record."""
    if not isinstance(doc, dict):
        return Reading({}, (Problem("*", "type", value_class(doc), "an object"),))
    fields: Doc = {}
    problems: list[Problem] = []
    for name, places, read, required, memo in rules:
        found = next(
            (one for one in (_at(doc, place) for place in places) if one is not None and one != ""), None
        )
        try:
            fields[name] = value = read(found)
        except BadValue as unfit:
            fields[name] = None
            problems.append(unfit.problem(name, found))
            continue
        if value is None and (required or (name == "last_name" and places[0] not in doc)):
            problems.append(missing(name))
        elif memo is not None and value is not None and _short(found) and len(memo) < MOST:
            memo[found] = value
    return Reading(fields, tuple(problems))


def _short(found: Any) -> bool:
    return isinstance(found, str) and len(found) <= LONGEST


def _at(doc: Doc, place: str) -> Any:
    section, _, name = place.rpartition(".")
    if not section:
        return doc.get(name)
    inside = doc.get(section)
    if isinstance(inside, dict):
        return inside.get(name)
    return None if inside is None or inside == "" else [inside]  # a wrong type, whatever is asked of it


# ---------------------------------------------------------------- by glom
def glom_spec(side: str) -> dict[str, Any]:
    """The same rules in glom's words; it stops at the first problem of a record."""
    from glom import Coalesce

    rules = _GOSUSLUGI if side == "gosuslugi" else _EMIAS
    return {name: (Coalesce(*map(_path, places), default=None), read) for name, places, read, _, _ in rules}


def _path(place: str) -> Any:
    from glom import Path

    return Path(*place.split(".")) if "." in place and place.isascii() else Path(place)
