"""Alternative implementations of the built-in policy mapping: optimized plain Python, and glom.

Both plain Python readers return the same fields and problems as the compiled mapping (see
tests/unit/mapping/test_mapping_handwritten.py). They are meant to be as fast as plain Python allows, and use
the same optimizations as the compiled mapping: dictionary lookups for fields with few values, inline checks
for all others, one `try` block for the entire record, and a slow path only for unusual records.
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
SEXES = {"Мужской": "male", "Женский": "female"}
SEX_CODES = {"M": "male", "F": "female"}
STATES = {"Действует": "active", "Погашен": "closed"}
STATE_CODES = {"ACTIVE": "active", "CLOSED": "closed"}

EMAIL = re.compile(r"[a-z0-9._+-]{1,64}+@[a-z0-9-]{1,60}+\.[a-z0-9-]{1,60}+(?:\.[a-z0-9-]{1,60}+)?").fullmatch
AREAS = {f"+7({code:03d}": f"+7{code:03d}" for code in range(1000)}
NO_NAME = frozenset(
    "".join(letters)
    for word in normalize.NO_NAME
    for letters in product(*({letter, letter.upper()} for letter in word))
)
TEXTS: Memo = {None: None, "": None}
OIDS: Memo = {None: None, "": None}
CHECK = [""] * 2169 + [f"{total % 101 % 100:02d}" for total in range(406)]  # indexed by Adler-32's upper half
YEARS = {str(year): str(year) for year in range(1900, 2100)}
_DAYS = [date(2001, 1, 1) + timedelta(days=number) for number in range(365)]
DAYS = {f"{day:%d.%m.}": f"{day:-%m-%d}" for day in _DAYS}
DAYS_ISO = frozenset(f"{day:-%m-%d}" for day in _DAYS)
TO_4 = slice(4)
FROM_4 = slice(4, None)
TO_6 = slice(6)
FROM_6 = slice(6, None)
TO_9 = slice(9)
FROM_9 = slice(9, None)
MAX_CACHE_SIZE = 1 << 16
MAX_CACHED_LENGTH = 80


class _NeedsSlowPath(Exception):
    """Raised if the fast path cannot handle a value."""


def gosuslugi(doc: Any) -> Reading:
    """Read a policy in the format of the Gosuslugi exchange API."""
    try:
        get = doc.get
        number = get("Номер полиса")
        if len(number) != 16 or not number.encode().isdigit():
            raise _NeedsSlowPath
        last = get("Фамилия")
        first = get("Имя")
        patronymic = get("Отчество")
        if last in NO_NAME or not last.isalpha() or not is_normalized("NFC", last):
            raise _NeedsSlowPath
        if first in NO_NAME or not first.isalpha() or not is_normalized("NFC", first):
            raise _NeedsSlowPath
        if patronymic is not None and not (
            patronymic not in NO_NAME and patronymic.isalpha() and is_normalized("NFC", patronymic)
        ):
            raise _NeedsSlowPath
        snils = get("СНИЛС")
        if snils is not None:
            digits, check = snils.replace("-", "").split(" ")
            if (
                len(digits) != 9
                or not (encoded := digits.encode()).isdigit()
                or check != CHECK[adler32(encoded) >> 16]
            ):
                raise _NeedsSlowPath
            snils = digits + check
        phone = get("Телефон")
        if phone is not None:
            area, rest = phone.split(")")
            if len(rest) != 7 or not rest.encode().isdigit():
                raise _NeedsSlowPath
            phone = AREAS[area] + rest
        email = get("Электронная почта")
        if email is not None and EMAIL(email) is None:
            raise _NeedsSlowPath
        born = get("Дата рождения")
        since = get("Дата выдачи")
        until = get("Действует до")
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
    except (KeyError, TypeError, AttributeError, IndexError, ValueError, _NeedsSlowPath):
        return _read_slowly(doc, _GOSUSLUGI)


def emias(doc: Any) -> Reading:
    """Read a policy in the EMIAS format."""
    try:
        get = doc.get
        number = get("policyNumber")
        if len(number) != 16 or not number.encode().isdigit():
            raise _NeedsSlowPath
        last = get("lastName")
        first = get("firstName")
        patronymic = get("secondName")
        if last in NO_NAME or not last.isalpha() or not is_normalized("NFC", last):
            raise _NeedsSlowPath
        if first in NO_NAME or not first.isalpha() or not is_normalized("NFC", first):
            raise _NeedsSlowPath
        if patronymic is not None and not (
            patronymic not in NO_NAME and patronymic.isalpha() and is_normalized("NFC", patronymic)
        ):
            raise _NeedsSlowPath
        snils = get("snils")
        if snils is not None and (
            len(snils) != 11
            or not (encoded := snils[TO_9].encode()).isdigit()
            or snils[FROM_9] != CHECK[adler32(encoded) >> 16]
        ):
            raise _NeedsSlowPath
        phone = get("phone")
        if phone is not None and not (
            len(phone) == 12 and phone[:2] == "+7" and phone[2:].encode().isdigit()
        ):
            raise _NeedsSlowPath
        email = get("email")
        if email is not None and EMAIL(email) is None:
            raise _NeedsSlowPath
        born = get("birthDate")
        since = get("validFrom")
        until = get("validTo")
        if born[FROM_4] not in DAYS_ISO or born[TO_4] not in YEARS:
            raise _NeedsSlowPath
        if since is not None and (since[FROM_4] not in DAYS_ISO or since[TO_4] not in YEARS):
            raise _NeedsSlowPath
        if until is not None and (until[FROM_4] not in DAYS_ISO or until[TO_4] not in YEARS):
            raise _NeedsSlowPath
        insurer = get("insurer")
        attachment = get("attachment")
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
    except (KeyError, TypeError, AttributeError, IndexError, ValueError, _NeedsSlowPath):
        return _read_slowly(doc, _EMIAS)


# ---------------------------------------------------------------- slow path
def _normalizing_reader(normalizer: Callable[[str], str | None], allowed: str) -> Reader:
    def read(raw: Any) -> str | None:
        clean = raw.strip() if isinstance(raw, str) else read_code(raw)
        if not clean:
            return None
        value = normalizer(clean)
        if value is None:
            raise BadValue("format", allowed)
        return value

    return read


def _code_reader(codes: dict[str, str]) -> Reader:
    def read(raw: Any) -> str | None:
        clean = read_code(raw)
        if clean is None:
            return None
        if clean not in codes:
            raise BadValue("unknown_code", ", ".join(codes))
        return codes[clean]

    return read


_policy = _normalizing_reader(normalize.policy_number, "16 digits")
_oid = _normalizing_reader(normalize.oid, "1.2.643.…")
_snils = _normalizing_reader(normalize.snils, "11 digits with right check digits")
_phone = _normalizing_reader(normalize.phone, "+7XXXXXXXXXX")
_email = _normalizing_reader(normalize.email, "name@domain.zone")
_Rule = tuple[str, tuple[str, ...], Reader, bool, Memo | None]
_GOSUSLUGI: list[_Rule] = [
    ("policy_number", ("Номер полиса",), _policy, True, None),
    ("policy_type", ("Вид полиса",), _code_reader(TYPES), True, None),
    ("last_name", ("Фамилия",), read_name, False, None),
    ("first_name", ("Имя",), read_name, False, None),
    ("patronymic", ("Отчество",), read_name, False, None),
    ("birth_date", ("Дата рождения",), dates.read_date_ru, True, None),
    ("sex", ("Пол",), _code_reader(SEXES), True, None),
    ("snils", ("СНИЛС",), _snils, False, None),
    ("phone", ("Телефон",), _phone, False, None),
    ("email", ("Электронная почта",), _email, False, None),
    ("insurer_code", ("Код страховой организации",), read_code, False, TEXTS),
    ("insurer_name", ("Страховая организация",), read_text, False, TEXTS),
    ("valid_from", ("Дата выдачи",), dates.read_date_ru, False, None),
    ("valid_to", ("Действует до",), dates.read_date_ru, False, None),
    ("clinic_oid", ("Поликлиника прикрепления",), _oid, False, OIDS),
    ("status", ("Статус",), _code_reader(STATES), True, None),
]
_EMIAS: list[_Rule] = [
    ("policy_number", ("policyNumber", "omsNumber", "unitedNumber"), _policy, True, None),
    ("policy_type", ("policyType",), _code_reader(TYPE_CODES), True, None),
    ("last_name", ("lastName",), read_name, False, None),
    ("first_name", ("firstName",), read_name, False, None),
    ("patronymic", ("secondName",), read_name, False, None),
    ("birth_date", ("birthDate",), dates.read_date_iso, True, None),
    ("sex", ("sex",), _code_reader(SEX_CODES), True, None),
    ("snils", ("snils",), _snils, False, None),
    ("phone", ("phone",), _phone, False, None),
    ("email", ("email",), _email, False, None),
    ("insurer_code", ("insurer.code",), read_code, False, TEXTS),
    ("insurer_name", ("insurer.name",), read_text, False, TEXTS),
    ("valid_from", ("validFrom",), dates.read_date_iso, False, None),
    ("valid_to", ("validTo",), dates.read_date_iso, False, None),
    ("clinic_oid", ("attachment.lpuOid",), _oid, False, OIDS),
    ("status", ("status",), _code_reader(STATE_CODES), True, None),
]


def _read_slowly(doc: Any, rules: list[_Rule]) -> Reading:
    """Read each field separately and collect all problems of the record."""
    if not isinstance(doc, dict):
        return Reading({}, (Problem("*", "type", value_class(doc), "an object"),))
    fields: Doc = {}
    problems: list[Problem] = []
    for name, paths, read, required, memo in rules:
        raw = next(
            (
                candidate
                for candidate in (_lookup(doc, path) for path in paths)
                if candidate is not None and candidate != ""
            ),
            None,
        )
        try:
            fields[name] = value = read(raw)
        except BadValue as error:
            fields[name] = None
            problems.append(error.problem(name, raw))
            continue
        if value is None and (required or (name == "last_name" and paths[0] not in doc)):
            problems.append(missing(name))
        elif memo is not None and value is not None and _is_cacheable(raw) and len(memo) < MAX_CACHE_SIZE:
            memo[raw] = value
    return Reading(fields, tuple(problems))


def _is_cacheable(raw: Any) -> bool:
    return isinstance(raw, str) and len(raw) <= MAX_CACHED_LENGTH


def _lookup(doc: Doc, path: str) -> Any:
    section, _, name = path.rpartition(".")
    if not section:
        return doc.get(name)
    container = doc.get(section)
    if isinstance(container, dict):
        return container.get(name)
    return None if container is None or container == "" else [container]  # invalid for every field type


# ---------------------------------------------------------------- glom
def glom_spec(side: str) -> dict[str, Any]:
    """Return the same rules as a glom spec, which stops at the first problem of a record."""
    from glom import Coalesce

    rules = _GOSUSLUGI if side == "gosuslugi" else _EMIAS
    return {
        name: (Coalesce(*map(_glom_path, paths), default=None), read) for name, paths, read, _, _ in rules
    }


def _glom_path(path: str) -> Any:
    from glom import Path

    return Path(*path.split(".")) if "." in path and path.isascii() else Path(path)
