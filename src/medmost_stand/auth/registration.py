"""Types that client registration uses in both systems: organizations and hashed secrets.

The ИНН (taxpayer number) check digit follows ФНС order ММВ-7-6/435@ of 29.06.2012. The ОГРН (state
registration number) check digit, which is the remainder of a division, follows Минфин order № 165н of
30.10.2017.
"""

import hashlib
import hmac
import re
from dataclasses import asdict, dataclass

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body

_WEIGHTS = (2, 4, 10, 3, 5, 9, 4, 6, 8)
_NAME = re.compile(r"[^\x00-\x1f]{1,255}")


@dataclass(frozen=True, slots=True)
class Organization:
    """A registered legal entity. `owner` is the account that acts on its behalf."""

    name: str
    ogrn: str
    inn: str
    owner: str

    def to_json(self) -> Body:
        """Return the API representation, which omits the owner."""
        return {"name": self.name, "ogrn": self.ogrn, "inn": self.inn}


@dataclass(frozen=True, slots=True)
class Secret:
    """A key or secret that is displayed only once.

    Only its digest is stored, along with its last characters so that users can identify it.
    """

    id: str
    digest: str
    end: str

    @classmethod
    def of(cls, secret_id: str, plain: str) -> Secret:
        """Create the stored form of a newly issued secret."""
        return cls(secret_id, digest(plain), plain[-4:])

    def equals(self, plain: str) -> bool:
        """Return whether `plain` is this secret, using a constant-time comparison."""
        return hmac.compare_digest(self.digest, digest(plain))

    def to_json(self) -> Body:
        """Return the API representation, which never contains the secret itself."""
        return {"id": self.id, "end": "…" + self.end}

    def to_dict(self) -> Body:
        """Return the representation for the state file."""
        return asdict(self)


def digest(plain: str) -> str:
    """Return the SHA-256 of a secret. No salt is needed because the secrets are long and random."""
    return hashlib.sha256(plain.encode()).hexdigest()


def organization_of(body: Body, owner: str) -> Organization:
    """Parse an organization from the `name`, `ogrn` and `inn` fields of `body`.

    Raises:
        RequestRejected: INVALID_FIELD, naming the invalid field.
    """
    name, ogrn, inn = (str(body.get(field) or "").strip() for field in ("name", "ogrn", "inn"))
    named(name, "name", "наименование организации до 255 знаков")
    if not is_valid_ogrn(ogrn):
        raise RequestRejected(
            RejectionReason.INVALID_FIELD,
            "Поле «ogrn»: нужны 13 цифр ОГРН с верной контрольной цифрой",
            "ogrn",
        )
    if not is_valid_inn(inn):
        text = "Поле «inn»: нужны 10 цифр ИНН юридического лица с верной контрольной цифрой"
        raise RequestRejected(RejectionReason.INVALID_FIELD, text, "inn")
    return Organization(name, ogrn, inn, owner)


def named(text: str, field: str, expected: str) -> str:
    """Validate and return a name that a user entered, or raise `RequestRejected` (INVALID_FIELD)."""
    if not _NAME.fullmatch(text):
        raise RequestRejected(RejectionReason.INVALID_FIELD, f"Поле «{field}»: нужно {expected}", field)
    return text


def is_valid_ogrn(text: str) -> bool:
    """Return whether `text` has 13 digits and ends with the first 12 modulo 11, modulo 10."""
    return bool(re.fullmatch(r"[1-9]\d{12}", text)) and int(text[:12]) % 11 % 10 == int(text[12])


def is_valid_inn(text: str) -> bool:
    """Return whether `text` is the 10-digit ИНН of a legal entity, with a valid check digit."""
    if not re.fullmatch(r"\d{10}", text):
        return False
    weighted_sum = sum(weight * int(digit) for weight, digit in zip(_WEIGHTS, text[:9], strict=True))
    return weighted_sum % 11 % 10 == int(text[9])
