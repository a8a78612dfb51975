"""Generation of valid identifiers (ENP, SNILS, INN, OGRN, KPP and OIDs) and of opaque record IDs."""

from collections.abc import Callable
from datetime import date
from hashlib import blake2b
from random import Random
from typing import Literal

MOSCOW_ORGANIZATIONS = "1.2.643.5.1.13.13.12.2.77"


_DOUBLED = {str(digit): digit * 2 // 10 + digit * 2 % 10 for digit in range(10)}
_COMPLEMENT = str.maketrans("0123456789", "9876543210")


def _luhn(digits: str) -> int:
    """Return the HL7 Mod10 check digit, which is the same as the Luhn check digit."""
    backwards = digits[::-1]
    return -sum(map(_DOUBLED.__getitem__, backwards[::2]), sum(map(int, backwards[1::2]))) % 10


def _complement(digits: str) -> str:
    return digits.translate(_COMPLEMENT)


def enp(birth_date: date, sex: Literal["M", "F"], serial: int, region: int = 77) -> str:
    """Return a unified policy number: region, encoded birth date and sex, serial number and check digit."""
    century = 0 if birth_date.year > 2000 else 40 if birth_date.year > 1950 else 20
    body = (
        f"{region:02d}"
        + _complement(f"{birth_date.month + century:02d}")
        + _complement(f"{birth_date.year:04d}"[::-1])
        + _complement(f"{birth_date.day + (50 if sex == 'M' else 0):02d}")
        + f"{serial:05d}"
    )
    return body + str(_luhn(body))


def old_moscow_number(birth_date: date, serial: int, step: int = 1) -> str:
    """Return an old Moscow policy number: 16 digits in series 7700 that end with the birth date.

    The number always fails the ENP check.
    """
    while True:
        number = f"7700{serial % 1_000_000:06d}{birth_date:%d%m%y}"
        if _luhn(number[:15]) != int(number[15]):
            return number
        serial += step


def snils(serial: int) -> str:
    """Return an 11-digit SNILS. The check digits apply to serial numbers above 001-001-998."""
    digits = f"{serial:09d}"
    checksum = sum(int(digit) * (9 - index) for index, digit in enumerate(digits)) % 101
    return f"{digits}{checksum % 100:02d}"


def inn(serial: int) -> str:
    """Return the 10-digit taxpayer number of a Moscow organization."""
    body = f"77{serial:07d}"
    weights = (2, 4, 10, 3, 5, 9, 4, 6, 8)
    return body + str(sum(int(digit) * weight for digit, weight in zip(body, weights, strict=True)) % 11 % 10)


def ogrn(year: int, serial: int) -> str:
    """Return the 13-digit state registration number of a Moscow organization."""
    body = f"1{year % 100:02d}77{serial:07d}"
    return body + str(int(body) % 11 % 10)


def kpp(inspection: int, reason: str, serial: int) -> str:
    """Return a tax registration code. `reason` is `01` for an organization, and `43` or `45` for a branch."""
    return f"77{inspection:02d}{reason}{serial:03d}"


def distinct(rng: Random, count: int, low: int, high: int) -> list[int]:
    """Return `count` distinct random integers in `[low, high)`."""
    return rng.sample(range(low, high), count)


def opaque_ids(system: str, *parts: object) -> Callable[[int], str]:
    """Return a function of `number` that computes `opaque_id(system, *parts, number)` efficiently."""
    prefix_hash = blake2b(("/".join(map(str, (system, *parts))) + "/").encode(), digest_size=16)
    format_id = _portal_id if system == "gosuslugi" else _clinic_id

    def id_for(number: int) -> str:
        hashed = prefix_hash.copy()
        hashed.update(b"%d" % number)
        return format_id(hashed.hexdigest())

    return id_for


def _portal_id(digest: str) -> str:
    return f"ep-{digest[:10]}-{digest[10:20]}"


def _clinic_id(digest: str) -> str:
    return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:]}"


def opaque_id(system: str, *parts: object) -> str:
    """Return a deterministic opaque ID, formatted as a UUID for EMIAS and as `ep-…` for Gosuslugi."""
    digest = blake2b("/".join(map(str, (system, *parts))).encode(), digest_size=16).hexdigest()
    return _portal_id(digest) if system == "gosuslugi" else _clinic_id(digest)
