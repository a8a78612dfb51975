"""Consistent replacement of personal values with fictional values of the same format.

Everything that is not on an allowlist is masked, so an unexpected field cannot leak. Each replacement is
derived from the value with HMAC-SHA-256 and cannot be reversed without the recording's key. Different formats
of one value, such as a SNILS with and without dashes, produce the same replacement in the corresponding
formats.
"""

import hmac
import re
import unicodedata
from contextlib import suppress
from datetime import date, datetime, timedelta
from typing import Any

import orjson

from medmost_stand.clock import MOSCOW

HIDDEN = "***"
_SECRETS = re.compile(
    r"(access|refresh|id)_?to?ke?n|secret|signature|password|assertion|api_?key", re.IGNORECASE
)
_UNMASKED_NAMES = frozenset(
    """id orderId version updatedAt deletedAt originId serverTime nextPageToken pageToken pageSize
    updatedSince origin currentStatusHistoryId originRowId sex source flag unit collections method event scope
    page size total changedAfter редакция изменено удалено внешнийИд время Статус Состояние Пол Категория
    Действует Самозапись Отклонение""".split()
) | {"Вид полиса", "Статус записи", "Кем записан", "Вид приёма"}
_CODES = re.compile(r"(status|type|code|kind|state|interpretation|reason)(Id)?$", re.IGNORECASE)
_CODE = re.compile(r"[A-Za-z0-9_.-]{1,31}")
_UNMASKED_PATTERNS = re.compile(
    r"""\d{1,5}([.,]\d+)?                           # a small number
    | \d+(\.\d+){3,}                                # an OID
    | [0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}     # an opaque id
    | ep-[0-9a-f-]+
    | \d{4}-\d\d-\d\dT\d\d:\d\d.*                   # a timestamp; a date alone is masked
    | \d\d\.\d\d\.\d{4}\ \d\d:\d\d(:\d\d)?""",
    re.VERBOSE,
)
_PHONES = re.compile(r"phone|телефон", re.IGNORECASE)
_ISO_DAY = re.compile(r"(\d{4})-(\d\d)-(\d\d)")
_RU_DAY = re.compile(r"(\d\d)\.(\d\d)\.(\d{4})")
_WORDS = re.compile(r"[^\W\d_]+")
_ALPHABETS = ("абвгдежзиклмнопрстуфхцчшэюя", "abcdefghijklmnopqrstuvwxyz")
_NUMBERS_FROM = 10**8
"""Integers of at least this size may identify a person, for example as an account ID or phone number."""


class Mask:
    """Masks values with the secret `key`. `unmasked` lists additional fields that are left unchanged."""

    def __init__(self, key: bytes, unmasked: frozenset[str] = frozenset()) -> None:
        self._key = key
        self._unmasked = _UNMASKED_NAMES | unmasked
        self._today = datetime.now(MOSCOW).date()

    def document(self, value: Any, name: str = "") -> Any:
        """Return a JSON value with all personal data replaced. `name` is the field that contains it."""
        if isinstance(value, dict) and value.keys() == {"name", "value"} and isinstance(value["name"], str):
            return {"name": value["name"], "value": self.document(value["value"], value["name"])}
        if isinstance(value, dict):
            return {key: self.document(inner, key) for key, inner in value.items()}
        if isinstance(value, list):
            return [self.document(inner, name) for inner in value]
        if isinstance(value, str):
            return self.text(value, name)
        if name in self._unmasked:
            return value
        if isinstance(value, int) and not isinstance(value, bool) and abs(value) >= _NUMBERS_FROM:
            return int(self._digits(str(value)))
        return value

    def text(self, value: str, name: str = "") -> str:
        """Mask a string. Secrets are replaced with `***`."""
        if _SECRETS.search(name) and value:
            return HIDDEN
        if name in self._unmasked or not value.strip() or _UNMASKED_PATTERNS.fullmatch(value):
            return value
        if _CODES.search(name) and _CODE.fullmatch(value) and not value.isdigit():
            return value
        for pattern, order in ((_ISO_DAY, (1, 2, 3)), (_RU_DAY, (3, 2, 1))):
            if found := pattern.fullmatch(value):
                return self._day(value, *(int(found[group]) for group in order), russian=pattern is _RU_DAY)
        if value[0] in "{[":  # the order API embeds JSON in a string
            with suppress(orjson.JSONDecodeError):
                return orjson.dumps(self.document(orjson.loads(value), name)).decode()
        return self._characters(value, phone=bool(_PHONES.search(name)) or value.startswith("+"))

    def _characters(self, value: str, *, phone: bool) -> str:
        digits = "".join(filter(str.isdigit, value))
        if len(digits) >= 6 and not any(char.isalpha() for char in value):
            return self._with_digits(value, self._number(digits, phone=phone))
        scheme = re.match(r"https?://", value)
        head = scheme[0] if scheme else ""
        rest = _WORDS.sub(lambda word: self._word(word[0]), unicodedata.normalize("NFC", value[len(head) :]))
        return head + (self._with_digits(rest, self._digits(digits)) if len(digits) >= 6 else rest)

    # ------------------------------------------------------------ replacements
    def _keyed_hash(self, kind: str, value: str) -> int:
        return int.from_bytes(hmac.digest(self._key, f"{kind}/{value}".encode(), "sha256"))

    def _word(self, word: str) -> str:
        digest = self._keyed_hash("word", word.casefold())
        result = []
        for char in word:
            alphabet = _ALPHABETS[1] if char.isascii() else _ALPHABETS[0]
            digest, index = divmod(digest, len(alphabet))
            result.append(alphabet[index].upper() if char.isupper() else alphabet[index])
            if digest == 0:  # the word is too long for one digest
                digest = self._keyed_hash("more", "".join(result))
        return "".join(result)

    def _digits(self, digits: str) -> str:
        """Return the same number of other digits, without introducing a leading zero."""
        sign, digits = ("-", digits[1:]) if digits.startswith("-") else ("", digits)
        count = len(digits)
        result = f"{self._keyed_hash('digits', digits) % 10**count:0{count}d}"
        return sign + (result if result[0] != "0" or digits[0] == "0" else "1" + result[1:])

    def _number(self, digits: str, *, phone: bool) -> str:
        """Mask a number, preserving a phone's country code and valid SNILS and policy check digits."""
        if len(digits) == 11 and phone:
            return digits[0] + self._digits(digits[1:])
        if len(digits) == 11 and digits[9:] == snils_check(digits[:9]):
            body = self._digits(digits[:9])
            return body + snils_check(body)
        if len(digits) == 16 and digits[15] == luhn_check(digits[:15]):
            body = self._digits(digits[:15])
            return body + luhn_check(body)
        return self._digits(digits)

    def _day(self, value: str, year: int, month: int, day: int, *, russian: bool) -> str:
        """Shift a date, but not across today, because that would reopen or end its record.

        A future date only moves forward, because an earlier end of a schedule would close its slots.
        """
        try:
            known = date(year, month, day)
        except ValueError:
            return self._with_digits(value, self._digits("".join(filter(str.isdigit, value))))
        shift = timedelta(days=self._keyed_hash("day", known.isoformat()) % 599 - 300 or 300)
        if known > self._today:
            result = known + abs(shift)
        else:
            result = known - shift if known + shift > self._today else known + shift
        return f"{result:%d.%m.%Y}" if russian else result.isoformat()

    @staticmethod
    def _with_digits(value: str, digits: str) -> str:
        left = iter(digits)
        return "".join(next(left) if char.isdigit() else char for char in value)


def snils_check(digits: str) -> str:
    """Return the two check digits of a SNILS."""
    return f"{sum(int(digit) * (9 - index) for index, digit in enumerate(digits)) % 101 % 100:02d}"


def luhn_check(digits: str) -> str:
    """Return the check digit of a policy number (ЕНП)."""
    doubled = [int(digit) * (2 - index % 2) for index, digit in enumerate(reversed(digits))]
    return str(-sum(part // 10 + part % 10 for part in doubled) % 10)
