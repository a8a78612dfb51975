"""What the audit keeps of a record: keyed digests of its natural key, of what it refers to and of each field.

No value is kept. Where digests outlive an audit (`shelf`), each field's digest is salted with the record's
key: two people of one name have nothing in common there.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from datetime import datetime
from hashlib import blake2b
from typing import Any

import msgspec
import orjson

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.record import Doc, Fields, Observation, Reading, Side

WIDTH = 8
"""Bytes per digest: two different values look equal once in 2**64."""


class RecordDigest(msgspec.Struct, frozen=True):
    """One record of one system as the audit keeps it. Digests are whole numbers below 2**64."""

    ref: str
    version: int
    account: str  # live, invalid, gone, no_consent
    # of the whole document: the same at the next audit, nothing of it need be read again
    doc: int | None = None
    expires: float | None = None  # UTC seconds after which the record is forgotten (slots)
    key: int | None = None
    released: bool = False  # it has given up its natural key
    alone: bool = False  # level though the other system lacks it (`alone`)
    parents: tuple[int | None, ...] = ()  # keys of what it refers to, as `Digester.parents` names the fields
    digests: str = ""  # of all carried fields in order, 16 hexadecimal digits each


class Digester:
    """Notes down the records of one kind.

    `secret`: known to nobody else; the same one makes the same digests.
    """

    def __init__(self, kind: Kind, secret: bytes | None = None, references: bytes | None = None) -> None:
        """`references`: the secret of natural keys, under which children of this kind refer to it, too."""
        self.kind = kind
        self.parents = tuple(kind.parents)
        self._secret = secret or secrets.token_bytes(32)
        self._references = references or self._secret
        carried = [field for field in kind.fields if field.only is None]
        self.names = tuple(field.name for field in carried)
        self._fields = [
            (field.name, _form(field), self._secret + number.to_bytes(2))
            for number, field in enumerate(carried)
        ]
        self._salted = not kind.releases_key  # the others meet under other keys, too
        self.nothing = "0" * (2 * WIDTH * len(carried))

    def note(
        self, seen: Observation, reading: Reading | None, *, readable: bool, doc: int | None = None
    ) -> RecordDigest:
        """`readable`: not personal, or of a patient with a link in force; else nothing of it is kept."""
        if reading is None:
            return RecordDigest(seen.ref, seen.version, "gone", digests=self.nothing)
        if not readable:
            return RecordDigest(seen.ref, seen.version, "no_consent", digests=self.nothing)
        fields, key = reading.fields, self.key(reading.fields)
        return RecordDigest(
            seen.ref,
            seen.version,
            "invalid" if reading.problems else "live",
            doc,
            expiry(self.kind, fields),
            key,
            self.kind.key_released(fields),
            alone(self.kind, seen.side, fields),
            tuple(self.place(parent, fields.get(name)) for name, parent in self.kind.parents.items()),
            self.digests(fields, key),
        )

    def document(self, doc: Doc) -> int:
        """Of a document as its system shows it, the version included."""
        return _number(blake2b(orjson.dumps(doc), digest_size=WIDTH, key=self._secret).digest())

    def key(self, fields: Fields) -> int | None:
        return self.place(self.kind.name, self.kind.key_of(fields))

    def place(self, kind: str, key: str | None) -> int | None:
        """Returns a keyed digest of a natural key; it finds the record and those that refer to it."""
        if not key:
            return None
        return _number(_digest(self._references + f"{kind}\x1f{key}".encode()))

    def digests(self, fields: Fields, key: int | None = None) -> str:
        """The digests of all carried fields, one after the other; a field without a value has zeros."""
        salt, parts = (key if key is not None and self._salted else 0).to_bytes(WIDTH), []
        for name, form, secret in self._fields:
            value = form(fields.get(name))
            parts.append(bytes(WIDTH) if value is None else _digest(secret + salt + value))
        return b"".join(parts).hex()

    def differing(self, a: Fields, b: Fields) -> list[str]:
        """Names of the fields in which two records differ."""
        return [name for name, form, _ in self._fields if form(a.get(name)) != form(b.get(name))]


def _digest(secret_and_value: bytes) -> bytes:
    """Returns a keyed digest: BLAKE2 may read its key as the beginning of the value, which is quicker."""
    return blake2b(secret_and_value, digest_size=WIDTH).digest()


def _number(digest: bytes) -> int:
    return int.from_bytes(digest)


def alone(kind: Kind, side: Side, fields: Fields) -> bool:
    """Tells whether a record of this side is level by itself.

    The other system asks for such records when it needs them, or has refused this one and it says so,
    as a rejected visit does.
    """
    return side.other in kind.asks or any(
        value is not None and fields.get(name) == value
        for written in kind.refusal.values()
        for name, value in written.items()
    )


def expiry(kind: Kind, fields: Fields) -> float | None:
    """When the record may be forgotten (slots); None where it never may, or nobody can tell."""
    text = fields.get(kind.expires) if kind.expires else None
    if not text:
        return None
    try:
        return datetime.fromisoformat(str(text)).timestamp()
    except ValueError:
        return None


def _form(field: Field) -> Callable[[Any], bytes | None]:
    if field.style is Style.GROW:
        return _history
    if field.amounts:
        return lambda value: _plain(field.comparable(value))
    return _words if field.owner is Owner.PERSON else _plain


def _words(value: Any) -> bytes | None:
    """Ignores case and spaces where only a person may decide: some systems write names in capitals."""
    return " ".join(value.casefold().split()).encode() if isinstance(value, str) else _plain(value)


def _plain(value: Any) -> bytes | None:
    if value is None:
        return None
    return (
        value.encode() if isinstance(value, str) else b"\0" + orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
    )


def _history(rows: Any) -> bytes | None:
    """Histories are the same where they tell of the same states at the same minutes."""
    statuses = sorted({f"{row.get('status_id')}@{str(row.get('at') or '')[:16]}" for row in rows or ()})
    return "\n".join(statuses).encode() if statuses else None
