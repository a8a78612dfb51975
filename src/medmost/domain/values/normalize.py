"""Normal forms and checks of the values that both systems speak of:
policy number, SNILS, OID, phone, e-mail, names.

Every function takes text as it was shown and gives its normal form, or None where it cannot be one. Pure.
Where a number has a check that real numbers fail, it is a warning beside the normal form, never a reason to
refuse. Checks: ФФОМС order 79 of 07.04.2011 and ISO/HL7 27931:2009 Mod10 for the ENP, the rules of ПФР for
SNILS.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection
from decimal import Decimal
from typing import Any

from stdnum import luhn
from stdnum.ru import inn as stdnum_inn
from stdnum.ru import ogrn as stdnum_ogrn

SNILS_UNCHECKED = 1_001_998
"""Numbers up to 001-001-998 were issued without check digits."""

_SEPARATORS = str.maketrans("", "", " \u00a0\u2009\u202f-\u2010\u2011\u2012\u2013\u2212")
_PHONE_SIGNS = str.maketrans("", "", " \u00a0\u2009\u202f-\u2010\u2011\u2012\u2013\u2212().")
_POLICY_OLD = re.compile(r"(?=[0-9]*[A-ZА-ЯЁ])[0-9A-ZА-ЯЁ№]{6,20}")
_OID = re.compile(r"[0-2](?:\.(?:0|[1-9][0-9]{0,18})){2,30}")
_EMAIL = re.compile(r"[^\s@<>(),;:\"\[\]\\*]{1,64}@[^\s@.<>(),;:\"\[\]\\]+(?:\.[^\s@.<>(),;:\"\[\]\\]+)+")
_KPP = re.compile(r"[0-9]{4}[0-9A-Z]{2}[0-9]{3}")
NO_NAME = frozenset(
    {"нет", "отсутствует", "отсутствуют", "неизвестно", "неизвестна", "неизвестен"}
    | {"отсутсвует", "отсуствует", "прочерк", "пусто", "нд", "ххх", "xxx"}
    | {"не указано", "не указана", "не указан", "не имеет", "не имеется", "нет данных"}
    | {"без отчества", "без имени", "без фамилии"}
    | {"unknown", "undefined", "no name", "noname", "not available", "not applicable"}
)
"""What a form shows in place of a name that a person does not have, in any case.
Signs alone say so as well.
"""
_NO_NAME_LENGTH = max(map(len, NO_NAME))
_NO_VALUE = frozenset({"NULL", "null", "None", "NONE", "none", "NaN", "NAN", "nan", "nil", "NIL"})
"""What programs write where there is no value. People are called Null, Nan and Nil, in just this case."""
_SHORT_NO_NAME = frozenset({"нд", "бо", "би", "бф", "ботч", "ботчества", "na"})
"""Letters of «н/д», «б.о.», «N/A», where signs part them: Бо and На are names."""
_NEGATIONS = frozenset(
    {"нет", "без", "не", "отсутствует", "отсутствуют", "отсутств", "отсут", "отсутсвует", "отсуствует"}
    | {"неизвестно", "неизвестна", "неизвестен", "неизв"}
)
_NEGATED = frozenset(
    {"имя", "имени", "отчество", "отчества", "отч", "фамилия", "фамилии", "фам"}
    | {"указано", "указана", "указан", "ук", "имеет", "имеется", "известно", "известна", "известен"}
    | {"данных", "сведений", "предусмотрено", "заполнено", "задано", "определено", "установлено"}
)
"""Words of which a remark in place of a name is made: «отчество отсутствует», «без отч.», «(нет)»."""
_WORDS = re.compile(r"[^\W\d_]+")
_AMOUNT = re.compile(r"-?(?:[0-9]{1,3}(?: [0-9]{3})+|[0-9]+)(?:\.[0-9]+)?")


def text(value: str) -> str | None:
    """NFC, ordinary spaces, nothing around; empty text is no value.

    Lone surrogates are not text at all: ValueError.
    """
    clean = value.strip()
    if not clean.isascii():
        if not clean.isprintable():  # as lone surrogates and no-break spaces are not
            clean.encode()  # UnicodeEncodeError is a ValueError
            clean = clean.replace("\u00a0", " ")
        if not unicodedata.is_normalized("NFC", clean):
            clean = unicodedata.normalize("NFC", clean)
    return clean or None


def respelt(one: Any, other: Any) -> bool:
    """The same words but for case and spaces: what a system does to a text that it takes."""
    if not isinstance(one, str) or not isinstance(other, str):
        return False
    return one.casefold().split() == other.casefold().split()


def name(value: str) -> str | None:
    """A person's name: single spaces, ё kept, case kept;
    «-», «нет», «отсутствует» mean that there is none.
    """
    clean = text(value)
    if clean is None or clean in _NO_VALUE:
        return None
    if len(clean) <= _NO_NAME_LENGTH and " ".join(clean.lower().split()) in NO_NAME:
        return None
    if clean.isalpha():
        return clean
    if not any(map(str.isalnum, clean)) or _is_remark(clean):
        return None
    return " ".join(clean.split())


def _is_remark(clean: str) -> bool:
    """Tells whether words and signs say that there is no name: «без отч.», «н/д», «(null)»."""
    parts = _WORDS.findall(clean)
    if (len(parts) == 1 and parts[0] in _NO_VALUE) or " ".join(parts).lower() in NO_NAME:
        return True
    if "".join(parts).lower() in _SHORT_NO_NAME and any(sign in clean for sign in "/\\."):
        return True
    words = frozenset(part.lower() for part in parts)
    # «Не» alone is a Chinese surname, «Без» a Ukrainian one
    return bool(words & _NEGATIONS and words - {"не", "без"}) and words <= _NEGATIONS | _NEGATED


def amount(value: Any) -> Any:
    """One form for all spellings of a number: 5, 5.0 and «5,0» are one amount. Others stay as they are."""
    if not isinstance(value, str | int | float) or isinstance(value, bool):
        return value
    plain = " ".join(str(value).split()).replace(",", ".").replace("\u2212", "-")
    if not _AMOUNT.fullmatch(plain):
        return value
    shortest = format(Decimal(plain.replace(" ", "")).normalize(), "f")
    return "0" if shortest == "-0" else shortest


def with_amounts(rows: list[dict[str, Any]], names: Collection[str]) -> list[dict[str, Any]]:
    """The rows of a list with the numbers of these names in one form."""
    return [{name: amount(value) if name in names else value for name, value in row.items()} for row in rows]


def policy_number(value: str) -> str | None:
    """16 digits (ENP, old Moscow number), 9 digits (temporary certificate) or an old number with letters.

    Spaces and dashes go, letters become capital, leading zeros stay.
    """
    if len(value) == 16 and value.isascii() and value.isdigit():
        return value
    clean = value.translate(_SEPARATORS).upper()
    if clean.isascii() and clean.isdigit():
        return clean if len(clean) in {9, 16} else None
    return clean if _POLICY_OLD.fullmatch(clean) else None


def enp_warning(number: str, birth_date: str | None = None, sex: str | None = None) -> str | None:
    """Why a normal policy number is doubtful as an ENP:
    length, check_digit, birth_date or sex; None where it is sound.

    A warning, never a reason to refuse: old Moscow numbers 7700… fail the check digit.
    `birth_date` is YYYY-MM-DD, `sex` is male or female.
    """
    if len(number) != 16 or not (number.isascii() and number.isdigit()):
        return "length"
    if not luhn.is_valid(number):
        return "check_digit"
    month, year, day = _complement(number[2:4]), _complement(number[4:8])[::-1], _complement(number[8:10])
    male = int(day) > 50
    if birth_date is not None:
        born = f"{year}-{int(month) % 20:02d}-{int(day) - 50 * male:02d}"
        if born != birth_date:
            return "birth_date"
    if sex is not None and male != (sex == "male"):
        return "sex"
    return None


def _complement(digits: str) -> str:
    return "".join(str(9 - int(digit)) for digit in digits)


def snils(value: str) -> str | None:
    """11 digits with right check digits; spaces and dashes go."""
    clean = value.replace("-", "").replace(" ", "")
    if len(clean) != 11:
        clean = value.translate(_SEPARATORS)
    if len(clean) != 11 or not (clean.isascii() and clean.isdigit()):
        return None
    return clean if snils_check(clean) else None


def snils_check(digits: str) -> bool:
    """Do the last two of eleven digits agree?

    Weights 9…1, sum mod 101, 100 is 00; old numbers go unchecked.
    """
    if int(digits[:9]) <= SNILS_UNCHECKED:
        return True
    d = digits.encode()  # character codes, each 48 above its digit
    total = (
        9 * d[0] + 8 * d[1] + 7 * d[2] + 6 * d[3] + 5 * d[4] + 4 * d[5] + 3 * d[6] + 2 * d[7] + d[8] - 48 * 45
    )
    return total % 101 % 100 == int(digits[9:])


def inn(value: str) -> str | None:
    """A taxpayer's number: 10 digits of an organization, 12 of a person; its check is only a warning."""
    clean = value.translate(_SEPARATORS)
    return clean if len(clean) in {10, 12} and clean.isascii() and clean.isdigit() else None


def inn_warning(number: str) -> str | None:
    """check_digit where the last digit (the last two of twelve) of a normal INN disagrees with the others."""
    return None if stdnum_inn.is_valid(number) else "check_digit"


def ogrn(value: str) -> str | None:
    """The number in the register of legal entities, 13 digits, or of entrepreneurs, 15."""
    clean = value.translate(_SEPARATORS)
    return clean if len(clean) in {13, 15} and clean.isascii() and clean.isdigit() else None


def ogrn_warning(number: str) -> str | None:
    """check_digit where the last digit of a normal OGRN disagrees with the remainder of the others."""
    return None if stdnum_ogrn.is_valid(number) else "check_digit"


def kpp(value: str) -> str | None:
    """The reason code of tax registration: nine digits, of which the fifth and sixth may be Latin capitals.

    It has no check number.
    """
    clean = value.translate(_SEPARATORS).upper()
    return clean if _KPP.fullmatch(clean) else None


def phone(value: str) -> str | None:
    """+7 and ten digits from 8…, 7…, +7 (…) … or ten digits;
    a foreign number keeps its + and 8 to 15 digits.
    """
    if len(value) == 14 and value.startswith("+7(") and value[6] == ")":
        value = "+7" + value[3:6] + value[7:]
    if len(value) == 12 and value.startswith("+7") and value.isascii() and value[1:].isdigit():
        return value
    clean = value.translate(_PHONE_SIGNS)
    plus, digits = clean.startswith("+"), clean.removeprefix("+")
    if not (digits.isascii() and digits.isdigit()):
        return None
    if len(digits) == 11 and (digits[0] == "7" or (digits[0] == "8" and not plus)):
        return "+7" + digits[1:]
    if len(digits) == 10 and not plus:
        return "+7" + digits
    # +89 is no country: a 8 9… with a needless plus
    foreign = plus and not digits.startswith(("0", "7", "89"))
    return clean if foreign and 8 <= len(digits) <= 15 else None


def email(value: str) -> str | None:
    """An address in small letters: mail systems ignore their case and forms change it."""
    try:
        clean = (text(value) or "").lower()
    except ValueError:  # a lone surrogate
        return None
    return clean if len(clean) <= 254 and _EMAIL.fullmatch(clean) else None


def oid(value: str) -> str | None:
    """An object identifier such as 1.2.643.5.1.13.13.12.2.77.10425."""
    clean = value.strip()
    return clean if len(clean) <= 128 and _OID.fullmatch(clean) else None
