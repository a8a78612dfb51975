"""Normalize and validate policy numbers, SNILS, OIDs, phone numbers, email addresses and names.

Each normalizer is a pure function that returns the normal form of its input, or None if the input is invalid.
If real numbers are known to fail a check, that check produces a separate warning and never rejects the value.

The ENP (unified policy number) checks follow FFOMS order 79 of 2011-04-07 and ISO/HL7 27931:2009 Mod10. The
SNILS check follows the rules of the Pension Fund (PFR).
"""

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
_PHONE_PUNCTUATION = str.maketrans("", "", " \u00a0\u2009\u202f-\u2010\u2011\u2012\u2013\u2212().")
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
"""Case-insensitive placeholders for a missing name. Text with only punctuation is also a placeholder."""
_NO_NAME_LENGTH = max(map(len, NO_NAME))
_NO_VALUE = frozenset({"NULL", "null", "None", "NONE", "none", "NaN", "NAN", "nan", "nil", "NIL"})
"""Null literals written by software. Matching is case-sensitive, because Null, Nan and Nil are real names."""
_SHORT_NO_NAME = frozenset({"нд", "бо", "би", "бф", "ботч", "ботчества", "na"})
"""The letters of «н/д», «б.о.» and «N/A». They match only with punctuation, because Бо and На are names."""
_NEGATIONS = frozenset(
    {"нет", "без", "не", "отсутствует", "отсутствуют", "отсутств", "отсут", "отсутсвует", "отсуствует"}
    | {"неизвестно", "неизвестна", "неизвестен", "неизв"}
)
_NEGATED = frozenset(
    {"имя", "имени", "отчество", "отчества", "отч", "фамилия", "фамилии", "фам"}
    | {"указано", "указана", "указан", "ук", "имеет", "имеется", "известно", "известна", "известен"}
    | {"данных", "сведений", "предусмотрено", "заполнено", "задано", "определено", "установлено"}
)
"""Words that occur in placeholders for a name, such as «отчество отсутствует», «без отч.» and «(нет)»."""
_WORDS = re.compile(r"[^\W\d_]+")
_AMOUNT = re.compile(r"-?(?:[0-9]{1,3}(?: [0-9]{3})+|[0-9]+)(?:\.[0-9]+)?")


def text(value: str) -> str | None:
    """Strip a string, convert it to NFC and replace no-break spaces. Return None if it is empty.

    Raise `ValueError` if it contains a lone surrogate.
    """
    clean = value.strip()
    if not clean.isascii():
        if not clean.isprintable():  # lone surrogates and no-break spaces are not printable
            clean.encode()  # UnicodeEncodeError is a ValueError
            clean = clean.replace("\u00a0", " ")
        if not unicodedata.is_normalized("NFC", clean):
            clean = unicodedata.normalize("NFC", clean)
    return clean or None


def same_ignoring_case_and_spaces(first: Any, second: Any) -> bool:
    """Return whether two strings differ only in case and whitespace, which systems often alter on input."""
    if not isinstance(first, str) or not isinstance(second, str):
        return False
    return first.casefold().split() == second.casefold().split()


def name(value: str) -> str | None:
    """Normalize the whitespace in a personal name, preserving its case and the letter ё.

    Return None for placeholders such as «-», «нет» and «отсутствует».
    """
    clean = text(value)
    if clean is None or clean in _NO_VALUE:
        return None
    if len(clean) <= _NO_NAME_LENGTH and " ".join(clean.lower().split()) in NO_NAME:
        return None
    if clean.isalpha():
        return clean
    if not any(map(str.isalnum, clean)) or _is_placeholder(clean):
        return None
    return " ".join(clean.split())


def _is_placeholder(clean: str) -> bool:
    """Return whether the text is a placeholder for a missing name: «без отч.», «н/д» or «(null)»."""
    parts = _WORDS.findall(clean)
    if (len(parts) == 1 and parts[0] in _NO_VALUE) or " ".join(parts).lower() in NO_NAME:
        return True
    if "".join(parts).lower() in _SHORT_NO_NAME and any(char in clean for char in "/\\."):
        return True
    words = frozenset(part.lower() for part in parts)
    # On their own, «Не» is a Chinese surname and «Без» is a Ukrainian surname.
    return bool(words & _NEGATIONS and words - {"не", "без"}) and words <= _NEGATIONS | _NEGATED


def amount(value: Any) -> Any:
    """Normalize a number, so that 5, 5.0 and «5,0» are equal. Return other values unchanged."""
    if not isinstance(value, str | int | float) or isinstance(value, bool):
        return value
    plain = " ".join(str(value).split()).replace(",", ".").replace("\u2212", "-")
    if not _AMOUNT.fullmatch(plain):
        return value
    shortest = format(Decimal(plain.replace(" ", "")).normalize(), "f")
    return "0" if shortest == "-0" else shortest


def with_amounts(rows: list[dict[str, Any]], names: Collection[str]) -> list[dict[str, Any]]:
    """Return a copy of `rows` with `amount` applied to the fields in `names`."""
    return [{name: amount(value) if name in names else value for name, value in row.items()} for row in rows]


def policy_number(value: str) -> str | None:
    """Normalize a policy number: remove spaces and dashes, convert to uppercase, and retain leading zeros.

    Valid formats are 16 digits (ENP or old Moscow number), 9 digits (temporary certificate), and an old
    number with letters.
    """
    if len(value) == 16 and value.isascii() and value.isdigit():
        return value
    clean = value.translate(_SEPARATORS).upper()
    if clean.isascii() and clean.isdigit():
        return clean if len(clean) in {9, 16} else None
    return clean if _POLICY_OLD.fullmatch(clean) else None


def enp_warning(number: str, birth_date: str | None = None, sex: str | None = None) -> str | None:
    """Return the ENP check that a normalized number fails (length, check_digit, birth_date, sex), or None.

    This is only a warning and must not reject the number, because old Moscow numbers (7700…) fail the check
    digit. `birth_date` is YYYY-MM-DD, and `sex` is "male" or "female".
    """
    if len(number) != 16 or not (number.isascii() and number.isdigit()):
        return "length"
    if not luhn.is_valid(number):
        return "check_digit"
    month = _complement(number[2:4])
    year = _complement(number[4:8])[::-1]
    day = _complement(number[8:10])
    male = int(day) > 50
    if birth_date is not None:
        encoded_date = f"{year}-{int(month) % 20:02d}-{int(day) - 50 * male:02d}"
        if encoded_date != birth_date:
            return "birth_date"
    if sex is not None and male != (sex == "male"):
        return "sex"
    return None


def _complement(digits: str) -> str:
    return "".join(str(9 - int(digit)) for digit in digits)


def snils(value: str) -> str | None:
    """Normalize a SNILS to 11 digits without spaces or dashes, and validate its check digits."""
    clean = value.replace("-", "").replace(" ", "")
    if len(clean) != 11:
        clean = value.translate(_SEPARATORS)
    if len(clean) != 11 or not (clean.isascii() and clean.isdigit()):
        return None
    return clean if snils_check(clean) else None


def snils_check(digits: str) -> bool:
    """Return whether the last two of the 11 digits are the correct check digits.

    The checksum uses the weights 9 to 1, modulo 101, and 100 is written as 00. Old numbers are not checked.
    """
    if int(digits[:9]) <= SNILS_UNCHECKED:
        return True
    d = digits.encode()  # ASCII codes: each is the digit plus 48
    total = (
        9 * d[0] + 8 * d[1] + 7 * d[2] + 6 * d[3] + 5 * d[4] + 4 * d[5] + 3 * d[6] + 2 * d[7] + d[8] - 48 * 45
    )
    return total % 101 % 100 == int(digits[9:])


def inn(value: str) -> str | None:
    """Normalize a taxpayer number (INN): 10 digits for an organization or 12 for an individual.

    The check digits are validated separately by `inn_warning`.
    """
    clean = value.translate(_SEPARATORS)
    return clean if len(clean) in {10, 12} and clean.isascii() and clean.isdigit() else None


def inn_warning(number: str) -> str | None:
    """Return "check_digit" if a normalized INN has an invalid checksum, otherwise None."""
    return None if stdnum_inn.is_valid(number) else "check_digit"


def ogrn(value: str) -> str | None:
    """Normalize a registration number (OGRN): 13 digits for a legal entity or 15 for a sole proprietor."""
    clean = value.translate(_SEPARATORS)
    return clean if len(clean) in {13, 15} and clean.isascii() and clean.isdigit() else None


def ogrn_warning(number: str) -> str | None:
    """Return "check_digit" if a normalized OGRN has an invalid check digit, otherwise None."""
    return None if stdnum_ogrn.is_valid(number) else "check_digit"


def kpp(value: str) -> str | None:
    """Normalize a tax registration reason code (KPP).

    It has nine digits and no check digit. The fifth and sixth characters may be uppercase Latin letters.
    """
    clean = value.translate(_SEPARATORS).upper()
    return clean if _KPP.fullmatch(clean) else None


def phone(value: str) -> str | None:
    """Normalize a Russian phone number to +7 and ten digits.

    The input may start with 8, 7 or +7, or have no prefix. A foreign number must have a + and 8 to 15 digits.
    """
    if len(value) == 14 and value.startswith("+7(") and value[6] == ")":
        value = "+7" + value[3:6] + value[7:]
    if len(value) == 12 and value.startswith("+7") and value.isascii() and value[1:].isdigit():
        return value
    clean = value.translate(_PHONE_PUNCTUATION)
    plus = clean.startswith("+")
    digits = clean.removeprefix("+")
    if not (digits.isascii() and digits.isdigit()):
        return None
    if len(digits) == 11 and (digits[0] == "7" or (digits[0] == "8" and not plus)):
        return "+7" + digits[1:]
    if len(digits) == 10 and not plus:
        return "+7" + digits
    # +89 is not a country code. It is a domestic 8 9… number with a stray plus sign.
    foreign = plus and not digits.startswith(("0", "7", "89"))
    return clean if foreign and 8 <= len(digits) <= 15 else None


def email(value: str) -> str | None:
    """Normalize an email address to lowercase, because mail systems ignore case and forms change it."""
    try:
        clean = (text(value) or "").lower()
    except ValueError:  # a lone surrogate
        return None
    return clean if len(clean) <= 254 and _EMAIL.fullmatch(clean) else None


def oid(value: str) -> str | None:
    """Validate an object identifier, such as 1.2.643.5.1.13.13.12.2.77.10425."""
    clean = value.strip()
    return clean if len(clean) <= 128 and _OID.fullmatch(clean) else None
