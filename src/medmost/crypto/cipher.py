"""Encryption of bodies and blind indexes for finding without reading.

A blob is ``v|kid|nonce|ct|tag``: one byte of format, four of key id, twelve random, then AES-256-GCM. A
patient's body needs the patient's own key, too; a byte behind the key id says of which of the patient's lives
here it is. The additional data ``table|row|patient|kid`` ties a body to its row and its patient: moved
elsewhere it does not open.

Blind indexes are HMAC-SHA256 with a key per purpose, cut to 16 bytes,
and one AES block over that once the key was changed (`store.data_keys`).
"""

from __future__ import annotations

import base64
import binascii
import hmac
import os
import threading
from collections.abc import Callable
from functools import lru_cache
from hashlib import blake2s

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher as BlockCipher
from cryptography.hazmat.primitives.ciphers import CipherContext, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.hmac import HMAC

from medmost.crypto.data_keys import DataKeys
from medmost.crypto.kdf import derive
from medmost.crypto.master_key import LocalKey, OutsideKey
from medmost.crypto.patient_key_file import PeopleFile, wrong_file
from medmost.crypto.patient_keys import PeopleKeys, way_of
from medmost.domain.errors import Fatal

FORMAT, PATIENTS = b"\x01", b"\x02"
"""What a blob begins with: a body under the keys of the state, and one under its patient's key, too."""
TIED_LATER = frozenset(("conflict",))
"""Tables whose bodies of the first format are tied to no patient."""
INDEXES = 8192
"""Blind indexes that are remembered: a record's are asked for at each step from reading to answer."""


class _Layer:
    """The outer layer of blind indexes: one AES block, which can be taken off again."""

    def __init__(self, root: bytes) -> None:
        # A block on its own is what is wanted: equal values have to give equal indexes, and no index is
        # longer.
        self._cipher = BlockCipher(algorithms.AES(derive(root, "index layer")), modes.ECB())  # noqa: S305
        self._contexts = threading.local()  # one of them serves one thread at a time

    def put_on(self, inner: bytes) -> bytes:
        return self._context("on", self._cipher.encryptor).update(inner)

    def take_off(self, index: bytes) -> bytes:
        return self._context("off", self._cipher.decryptor).update(index)

    def _context(self, name: str, make: Callable[[], CipherContext]) -> CipherContext:
        context: CipherContext | None = getattr(self._contexts, name, None)
        if context is None:
            context = make()
            setattr(self._contexts, name, context)
        return context


class _Keys:
    """Data keys, ready for work."""

    def __init__(self, keys: DataKeys, version: int) -> None:
        self.data, self.version, self.kid = keys, version, keys.kid
        self.secrets = {self.kid: derive(keys.root, "body"), **keys.leaving}
        self.bodies = {kid: AESGCM(secret) for kid, secret in self.secrets.items()}
        self.body = self.bodies[self.kid]
        self.mark = HMAC(derive(keys.root, "origin"), SHA256())
        self.signature = derive(keys.root, "journal")
        self.layer = None if keys.index_root is None else _Layer(keys.root)
        self.blind = lru_cache(INDEXES)(self._blind)
        self.steady = lru_cache(INDEXES)(self._steady)
        self._indexers: dict[str, HMAC] = {}
        self.present_patient = lru_cache(INDEXES)(self._present_patient)
        self.patient = lru_cache(INDEXES)(self._patient)

    def _blind(self, purpose: str, value: str) -> bytes:
        indexer = self._indexers.get(purpose)
        if indexer is None:
            indexer = self._indexers[purpose] = HMAC(self.data.index_key(purpose), SHA256())
        inner = _digest(indexer, value)[:16]
        return inner if self.layer is None else self.layer.put_on(inner)

    def _steady(self, index: bytes) -> bytes:
        return index if self.layer is None else self.layer.take_off(index)

    def _present_patient(self, people: PeopleKeys, patient: bytes) -> tuple[bytes, AESGCM]:
        """Returns the patient's present life and what seals in it."""
        life = 0
        # who comes back begins a new one
        while (key := self._patient(people, patient, self.kid, life)) is None:
            life += 1
        return bytes([life]), key

    def _patient(self, people: PeopleKeys, patient: bytes, kid: bytes, life: int) -> AESGCM | None:
        """Returns what opens the bodies of a life; None where its key was destroyed."""
        key = people.key(self.steady(patient), life)
        return None if key is None else AESGCM(blake2s(self.secrets[kid] + key).digest())


class Cipher:
    """Seals and opens bodies; makes blind indexes, marks of origin and signatures of the journal.

    The keys may be exchanged while it is at work (`store.key_ring`): `version` grows then.
    """

    def __init__(self, master: bytes, nonce: Callable[[int], bytes] = os.urandom) -> None:
        """Begins with all keys derived from `master`, as a state does whose key was never changed.

        `nonce` gives that many fresh bytes; only a simulation, which keeps nothing, may make them repeatable.
        """
        self.outside: OutsideKey = LocalKey(master)
        self.people: PeopleFile | None = None  # None: patients have no keys of their own in this state
        self.erased: frozenset[str] = frozenset()  # marks of people who were erased
        self.nonce = nonce
        self._keys = _Keys(DataKeys(master), 0)

    @classmethod
    def from_text(cls, text: str) -> Cipher:
        """Takes the key as `medmost init` writes it: 32 bytes in base64.

        Raises:
            Fatal: it is something else.
        """
        try:
            master = base64.b64decode(text.strip(), validate=True)
        except binascii.Error:
            master = b""
        if len(master) != 32:
            raise Fatal(
                "MM-KEY-FORMAT",
                "Ключ шифрования состояния должен быть 32 байтами в base64: "
                "создайте его командой medmost init",
                "the state's key must be 32 bytes in base64: make one with medmost init",
            )
        return cls(master)

    @classmethod
    def behind(cls, outside: OutsideKey) -> Cipher:
        """Begins with the keys of a new state.

        Those of a state that is there already come with `key_ring.follow`.
        """
        made = cls(os.urandom(32))
        made.outside = outside
        return made

    # ---------------------------------------------------------------- keys
    @property
    def kid(self) -> bytes:
        """The public name of the root of the present keys."""
        return self._keys.kid

    @property
    def version(self) -> int:
        return self._keys.version

    @property
    def keys(self) -> DataKeys:
        return self._keys.data

    def take(self, keys: DataKeys, version: int) -> None:
        """Works with these keys from now on."""
        self._keys = _Keys(keys, version)

    def with_keys(self, keys: DataKeys) -> Cipher:
        """Returns another cipher, with these keys."""
        other = Cipher(keys.root, self.nonce)
        other.outside, other.people, other.erased = self.outside, self.people, self.erased
        other.take(keys, self.version)
        return other

    # ---------------------------------------------------------------- bodies
    def seal(self, table: str, row: object, patient: bytes | None, body: bytes) -> bytes:
        keys, nonce = self._keys, self.nonce(12)
        if patient is None or self.people is None:
            place = _place(keys, keys.kid, table, row, None if table in TIED_LATER else patient)
            return FORMAT + keys.kid + nonce + keys.body.encrypt(nonce, body, place)
        life, key = keys.present_patient(self.people.keys, patient)
        place = _place(keys, keys.kid, table, row, patient)
        return PATIENTS + keys.kid + life + nonce + key.encrypt(nonce, body, place)

    def open(self, table: str, row: object, patient: bytes | None, blob: bytes) -> bytes:
        """Raises Fatal when the blob is not ours, damaged, or belongs to another row or patient."""
        keys, kid, start = self._keys, blob[1:5], 5
        key = keys.bodies.get(kid)
        if blob[:1] == PATIENTS and patient is not None and key is not None:
            key, start = self._of_patient(keys, patient, blob), 6
        elif blob[:1] == FORMAT and table in TIED_LATER:
            patient = None
        if blob[:1] not in (FORMAT, PATIENTS) or key is None:
            raise Fatal(
                "MM-KEY-OTHER",
                "Запись состояния зашифрована другим ключом: проверьте state.key",
                "a body in the state is sealed with another key: check state.key",
            )
        try:
            nonce, text = blob[start : start + 12], blob[start + 12 :]
            return key.decrypt(nonce, text, _place(keys, kid, table, row, patient))
        except (InvalidTag, ValueError) as error:  # ValueError: cut so short that no nonce is left
            raise Fatal(
                "MM-STATE-DAMAGED",
                f"Запись {table} {row} в базе состояния повреждена или перенесена из другой строки",
                f"body {table} {row} in the state is damaged or was moved from another row",
            ) from error

    def _of_patient(self, keys: _Keys, patient: bytes, blob: bytes) -> AESGCM:
        """Raises Fatal where the patient's key is not there."""
        if self.people is None:
            raise wrong_file("файл не назван в state.people", "no file is named in state.people")
        life, present = keys.present_patient(self.people.keys, patient)
        if blob[1:6] == keys.kid + life:
            return present
        key = keys.patient(self.people.keys, patient, blob[1:5], blob[5]) if len(blob) > 5 else None
        if key is None:
            ru, en = (
                "Запись принадлежит пациенту, чьи данные уничтожены",
                "the body is of a patient who was erased",
            )
            raise Fatal("MM-STATE-ERASED", ru, en)
        return key

    def is_present(self, blob: bytes, patient: bytes | None = None) -> bool:
        """Whether a body is sealed with the present keys, and with the patient's own."""
        wanted = FORMAT if patient is None or self.people is None else PATIENTS
        return blob[:1] == wanted and blob[1:5] == self._keys.kid

    def is_erased(self, blob: bytes, patient: bytes) -> bool:
        """Whether a body is of a person who was erased, also where it is older than the patients' keys."""
        if self.people is None:
            return False
        life = blob[5] if blob[:1] == PATIENTS else 0
        return self.people.keys.key(self._keys.steady(patient), life) is None

    @property
    def knows_erased(self) -> bool:
        """Whether anybody was erased."""
        return bool(self.erased) or (self.people is not None and not self.people.keys.is_whole)

    def erased_mark(self, index: bytes) -> str:
        """Returns what is kept of a number whose owner was erased: 48 bits of its blind index."""
        return way_of(self.steady(index), 0)

    def was_erased(self, index: bytes) -> bool:
        """Tells whether the owner of this number was erased, also in a copy of the state from before."""
        if not self.knows_erased:
            return False
        mark = self.erased_mark(index)
        return mark in self.erased or (self.people is not None and self.people.keys.lacks(mark))

    # ---------------------------------------------------------------- indexes
    def blind(self, purpose: str, value: str) -> bytes:
        """Equal values give equal indexes, and nothing else can be learned without the key."""
        return self._keys.blind(purpose, value)

    def steady(self, index: bytes) -> bytes:
        """Returns what an index keeps when the key is changed.

        It lives in memory only and is written nowhere.
        """
        return self._keys.steady(index)

    def moved(self, index: bytes, to: Cipher) -> bytes:
        """Returns the index that the same value has under the keys of another cipher of the same state."""
        steady, layer = self._keys._steady(index), to._keys.layer  # one class; a walk fills no cache
        return steady if layer is None else layer.put_on(steady)

    # ---------------------------------------------------------------- marks and signatures
    def mark(self, pair: int, incarnation: int) -> str:
        """Our origin id: opaque outside, and provably ours when it comes back."""
        return _mark(self._keys.mark, pair, incarnation)

    def marked(self, origin: str | None) -> tuple[int, int] | None:
        """Returns the pair and incarnation behind one of our origin ids; None for anybody else's."""
        parts = (origin or "").split("-")
        if len(parts) != 4 or parts[0] != "mm":
            return None
        try:
            pair, incarnation = int(parts[1], 16), int(parts[2], 16)
        except ValueError:
            return None
        shown = (origin or "").encode()
        former = (one.mark for one in self._keys.data.former if pair <= one.last_pair)
        secrets = [self._keys.mark, *(HMAC(secret, SHA256()) for secret in former)]
        if any(hmac.compare_digest(_mark(secret, pair, incarnation).encode(), shown) for secret in secrets):
            return pair, incarnation
        return None

    def sign(self, body: bytes) -> bytes:
        return hmac.digest(self._keys.signature, body, "sha256")

    def signed(self, body: bytes, signature: bytes, at: float) -> bool:
        """Whether we signed this at that time, with the present key or the one of then."""
        secrets = [
            self._keys.signature,
            *(one.signature for one in self._keys.data.former if at <= one.until),
        ]
        return any(hmac.compare_digest(hmac.digest(one, body, "sha256"), signature) for one in secrets)


def _place(keys: _Keys, kid: bytes, table: str, row: object, patient: bytes | None) -> bytes:
    return f"{table}|{row}|".encode() + (keys.steady(patient) if patient else b"") + b"|" + kid


def _mark(secret: HMAC, pair: int, incarnation: int) -> str:
    text = f"mm-{pair:x}-{incarnation:x}"
    return f"{text}-{_digest(secret, text)[:8].hex()}"


def _digest(secret: HMAC, text: str) -> bytes:
    """Copies an HMAC that is ready with its key, which costs a fraction of beginning with the key."""
    digest = secret.copy()
    digest.update(text.encode())
    return digest.finalize()
