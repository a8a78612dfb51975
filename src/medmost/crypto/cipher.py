"""Encryption of record bodies, and blind indexes for looking up values without decrypting them.

An encrypted blob has the layout ``v|kid|nonce|ct|tag``: a format byte, a 4-byte key ID, a random 12-byte
nonce, and the AES-256-GCM ciphertext and tag. A body that belongs to a patient also requires the patient's
key, and an extra byte after the key ID contains the generation of that key. The associated data
``table|row|patient|kid`` binds a body to its row and patient, so it cannot be decrypted if it is moved.

A blind index is an HMAC-SHA256 with a separate key for each purpose, truncated to 16 bytes. After the first
key rotation, it is also encrypted as a single AES block and followed by one more byte (see
`crypto.data_keys`).
"""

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

from medmost.crypto.data_keys import DataKeys, IndexLayer
from medmost.crypto.kdf import derive
from medmost.crypto.master_key import LocalKey, MasterKey
from medmost.crypto.patient_key_file import PatientKeyFile, patient_keys_error
from medmost.crypto.patient_keys import PatientKeys, key_path_of
from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

FORMAT_DATA_KEY = b"\x01"
FORMAT_PATIENT_KEY = b"\x02"
"""The format byte of a body that is encrypted with the data key only, or also with its patient's key."""
LEGACY_UNBOUND_TABLES = frozenset(("conflict",))
"""Tables whose bodies are not bound to a patient if they are in the first format."""
INDEX_BYTES = 16
CACHE_SIZE = 8192
"""The size of the index and key caches. A record's indexes are needed at every step of its processing."""


class _IndexLayer:
    """The reversible outer layer of a blind index: a single AES block."""

    def __init__(self, layer: IndexLayer) -> None:
        # ECB is intentional. Equal values must produce equal indexes, and an index is exactly one block long.
        self._cipher = None if layer.key is None else BlockCipher(algorithms.AES(layer.key), modes.ECB())  # noqa: S305
        self._contexts = threading.local()  # a cipher context is not thread-safe
        self.suffix = layer.suffix

    def wrap(self, inner: bytes) -> bytes:
        if self._cipher is None:
            return inner
        return self._context("on", self._cipher.encryptor).update(inner) + self.suffix

    def unwrap(self, index: bytes) -> bytes:
        if self._cipher is None:
            return index
        return self._context("off", self._cipher.decryptor).update(index[:INDEX_BYTES])

    def _context(self, name: str, factory: Callable[[], CipherContext]) -> CipherContext:
        context: CipherContext | None = getattr(self._contexts, name, None)
        if context is None:
            context = factory()
            setattr(self._contexts, name, context)
        return context


class _Keys:
    """Data keys with their derived keys, cipher objects and caches."""

    def __init__(self, keys: DataKeys, version: int, converted_until: bytes = b"") -> None:
        self.data = keys
        self.version = version
        self.kid = keys.kid
        self.converted_until = converted_until
        self.secrets = {self.kid: derive(keys.root, "body"), **keys.leaving}
        self.bodies = {kid: AESGCM(secret) for kid, secret in self.secrets.items()}
        self.body = self.bodies[self.kid]
        self.mark = HMAC(derive(keys.root, "origin"), SHA256())
        self.signature = derive(keys.root, "journal")
        self.layer = _IndexLayer(keys.layer)
        self._previous_layer = None if keys.previous_layer is None else _IndexLayer(keys.previous_layer)
        self.blind = lru_cache(CACHE_SIZE)(self._blind)
        self.stable_index = lru_cache(CACHE_SIZE)(self._stable_index)
        self._indexers: dict[str, HMAC] = {}
        self.current_patient_key = lru_cache(CACHE_SIZE)(self._current_patient_key)
        self.patient = lru_cache(CACHE_SIZE)(self._patient_key)

    def _blind(self, purpose: str, value: str) -> bytes:
        indexer = self._indexers.get(purpose)
        if indexer is None:
            indexer = self._indexers[purpose] = HMAC(self.data.index_key(purpose), SHA256())
        inner = _digest(indexer, value)[:INDEX_BYTES]
        if self._previous_layer and (previous := self._previous_layer.wrap(inner)) > self.converted_until:
            return previous
        return self.layer.wrap(inner)

    def _stable_index(self, index: bytes) -> bytes:
        if self._previous_layer and index[INDEX_BYTES:] != self.layer.suffix:
            return self._previous_layer.unwrap(index)
        return self.layer.unwrap(index)

    def _current_patient_key(self, patient_keys: PatientKeys, patient: bytes) -> tuple[bytes, AESGCM]:
        """Return the patient's current key generation and its cipher.

        Erasing a patient destroys the key, so a patient who is linked again gets the next generation.
        """
        generation = 0
        # Skip the generations whose keys were destroyed.
        while (key := self._patient_key(patient_keys, patient, self.kid, generation)) is None:
            generation += 1
        return bytes([generation]), key

    def _patient_key(
        self, patient_keys: PatientKeys, patient: bytes, kid: bytes, generation: int
    ) -> AESGCM | None:
        """Return the cipher for one generation of a patient's key, or None if that key was destroyed."""
        key = patient_keys.key(self.stable_index(patient), generation)
        return None if key is None else AESGCM(blake2s(self.secrets[kid] + key).digest())


class Cipher:
    """The cryptographic operations on the database: encryption, blind indexes, origin IDs and signatures.

    The keys may be rotated while the cipher is in use (see `store.key_ring`), which increases `version`.
    """

    def __init__(self, master: bytes, nonce: Callable[[int], bytes] = os.urandom) -> None:
        """Derive all keys from `master`, as for a database whose key has never been rotated.

        `nonce` returns the requested number of random bytes. It may be deterministic only in a simulation
        that persists nothing.
        """
        self.master_key: MasterKey = LocalKey(master)
        self.patient_key_file: PatientKeyFile | None = None  # None if this database has no per-patient keys
        self.erased: frozenset[str] = frozenset()  # erasure markers
        self.last_decrypted: tuple[bytes, DataKeys] | None = None  # saves calls to the key service
        self.nonce = nonce
        self._keys = _Keys(DataKeys(master), 0)

    @classmethod
    def with_master_key(cls, master_key: MasterKey) -> Cipher:
        """Create a cipher with random data keys for a new database, protected by `master_key`.

        For an existing database, `key_ring.refresh_keys` replaces them with the stored keys.
        """
        cipher = cls(os.urandom(32))
        cipher.master_key = master_key
        return cipher

    # ---------------------------------------------------------------- keys
    @property
    def kid(self) -> bytes:
        """The ID of the current root key."""
        return self._keys.kid

    @property
    def version(self) -> int:
        return self._keys.version

    @property
    def keys(self) -> DataKeys:
        return self._keys.data

    @property
    def converted_until(self) -> bytes:
        """During a rotation, the highest previous index that has been converted (`store.reindex`)."""
        return self._keys.converted_until

    def use_keys(self, keys: DataKeys, version: int, converted_until: bytes = b"") -> None:
        """Switch to these data keys."""
        self._keys = _Keys(keys, version, converted_until)

    def with_keys(self, keys: DataKeys) -> Cipher:
        """Return a copy of this cipher that uses `keys`."""
        other = Cipher(keys.root, self.nonce)
        other.master_key = self.master_key
        other.patient_key_file = self.patient_key_file
        other.erased = self.erased
        other.use_keys(keys, self.version)
        return other

    # ---------------------------------------------------------------- bodies
    def encrypt(self, table: str, row: object, patient: bytes | None, body: bytes) -> bytes:
        """Encrypt a body, and bind it to its table, row and patient."""
        keys = self._keys
        nonce = self.nonce(12)
        if patient is None or self.patient_key_file is None:
            aad = _associated_data(
                keys, keys.kid, table, row, None if table in LEGACY_UNBOUND_TABLES else patient
            )
            return FORMAT_DATA_KEY + keys.kid + nonce + keys.body.encrypt(nonce, body, aad)
        generation, key = keys.current_patient_key(self.patient_key_file.keys, patient)
        aad = _associated_data(keys, keys.kid, table, row, patient)
        return FORMAT_PATIENT_KEY + keys.kid + generation + nonce + key.encrypt(nonce, body, aad)

    def decrypt(self, table: str, row: object, patient: bytes | None, blob: bytes) -> bytes:
        """Decrypt a blob.

        Raises:
            Fatal: The blob was encrypted with another key, is corrupt, or belongs to another row or patient.
        """
        keys = self._keys
        kid = blob[1:5]
        start = 5
        key = keys.bodies.get(kid)
        if blob[:1] == FORMAT_PATIENT_KEY and patient is not None and key is not None:
            key = self._patient_cipher(keys, patient, blob)
            start = 6
        elif blob[:1] == FORMAT_DATA_KEY and table in LEGACY_UNBOUND_TABLES:
            patient = None
        if blob[:1] not in (FORMAT_DATA_KEY, FORMAT_PATIENT_KEY) or key is None:
            raise Fatal(
                "MM-KEY-OTHER",
                _("a record in the state database is encrypted with another key: check state.key"),
            )
        try:
            nonce = blob[start : start + 12]
            ciphertext = blob[start + 12 :]
            return key.decrypt(nonce, ciphertext, _associated_data(keys, kid, table, row, patient))
        except (InvalidTag, ValueError) as error:  # ValueError: the blob is too short to contain a nonce
            raise Fatal(
                "MM-STATE-DAMAGED",
                _(t"record {table} {row} in the state database is damaged or was moved from another row"),
            ) from error

    def _patient_cipher(self, keys: _Keys, patient: bytes, blob: bytes) -> AESGCM:
        """Return the patient's cipher for `blob`.

        Raises:
            Fatal: There is no patient key file, or the patient's key was destroyed.
        """
        if self.patient_key_file is None:
            raise patient_keys_error(_("state.people does not specify a file"))
        generation, current = keys.current_patient_key(self.patient_key_file.keys, patient)
        if blob[1:6] == keys.kid + generation:
            return current
        key = keys.patient(self.patient_key_file.keys, patient, blob[1:5], blob[5]) if len(blob) > 5 else None
        if key is None:
            raise Fatal("MM-STATE-ERASED", _("the record belongs to a patient who was erased"))
        return key

    def with_next_key(self, table: str, row: object, patient: bytes, blob: bytes) -> bytes:
        """Encrypt a blob with the key that follows the patient's current one, which an erasure destroys."""
        if self.patient_key_file is None:
            return blob
        keys = self._keys
        generation = self.patient_key_file.keys.current_generation(keys.stable_index(patient)) + 1
        key = keys.patient(self.patient_key_file.keys, patient, keys.kid, generation)
        assert key is not None  # generations are destroyed in order
        nonce = self.nonce(12)
        body = self.decrypt(table, row, patient, blob)
        aad = _associated_data(keys, keys.kid, table, row, patient)
        return FORMAT_PATIENT_KEY + keys.kid + bytes([generation]) + nonce + key.encrypt(nonce, body, aad)

    def is_current(self, blob: bytes, patient: bytes | None = None) -> bool:
        """Return whether a blob is encrypted with the current keys, including the patient's key if any."""
        expected_format = (
            FORMAT_DATA_KEY if patient is None or self.patient_key_file is None else FORMAT_PATIENT_KEY
        )
        return blob[:1] == expected_format and blob[1:5] == self._keys.kid

    def is_erased(self, blob: bytes, patient: bytes) -> bool:
        """Return whether a blob belongs to an erased patient, even if it predates per-patient keys."""
        if self.patient_key_file is None:
            return False
        generation = blob[5] if blob[:1] == FORMAT_PATIENT_KEY else 0
        return self.patient_key_file.keys.key(self._keys.stable_index(patient), generation) is None

    @property
    def has_erasures(self) -> bool:
        """Whether any patient has been erased."""
        return bool(self.erased) or (
            self.patient_key_file is not None and not self.patient_key_file.keys.is_intact
        )

    def erasure_marker(self, index: bytes) -> str:
        """Return the erasure marker of an identifier, which consists of 48 bits of its blind index."""
        return key_path_of(self.stable_index(index), 0)

    def was_erased(self, index: bytes) -> bool:
        """Return whether the owner of an identifier was erased, even in a backup from before the erasure."""
        if not self.has_erasures:
            return False
        marker = self.erasure_marker(index)
        return marker in self.erased or (
            self.patient_key_file is not None and self.patient_key_file.keys.is_destroyed(marker)
        )

    # ---------------------------------------------------------------- indexes
    def blind(self, purpose: str, value: str) -> bytes:
        """Return the blind index of a value. Without the key, it reveals only whether values are equal."""
        return self._keys.blind(purpose, value)

    def tag(self, purpose: str, value: str) -> str:
        """Return 48 bits of a value's keyed hash. Like an erasure marker, it survives a key rotation."""
        return self.erasure_marker(self.blind(purpose, value))

    def stable_index(self, index: bytes) -> bytes:
        """Return the inner layer of a blind index, which does not change when keys are rotated.

        The result is used in memory only and must not be stored.
        """
        return self._keys.stable_index(index)

    def converted(self, index: bytes) -> bytes:
        """Return a blind index with the current outer layer, whether or not it still has the previous one."""
        keys = self._keys
        return keys.layer.wrap(keys._stable_index(index))  # bypass the cache during a full scan

    # ---------------------------------------------------------------- origin IDs and signatures
    def origin_id(self, pair: int, incarnation: int) -> str:
        """Return an origin ID, which is opaque to other systems and which medmost can authenticate."""
        return _origin_id(self._keys.mark, pair, incarnation)

    def parse_origin_id(self, origin: str | None) -> tuple[int, int] | None:
        """Return the pair ID and incarnation in an origin ID, or None if this database did not issue it."""
        parts = (origin or "").split("-")
        if len(parts) != 4 or parts[0] != "mm":
            return None
        try:
            pair = int(parts[1], 16)
            incarnation = int(parts[2], 16)
        except ValueError:
            return None
        received = (origin or "").encode()
        previous_secrets = (
            previous.mark for previous in self._keys.data.former if pair <= previous.last_pair
        )
        secrets = [self._keys.mark, *(HMAC(secret, SHA256()) for secret in previous_secrets)]
        if any(
            hmac.compare_digest(_origin_id(secret, pair, incarnation).encode(), received)
            for secret in secrets
        ):
            return pair, incarnation
        return None

    def sign(self, body: bytes) -> bytes:
        return hmac.digest(self._keys.signature, body, "sha256")

    def signed(self, body: bytes, signature: bytes, at: float) -> bool:
        """Return whether `signature` is valid for the current key or a key not yet retired at `at`."""
        secrets = [
            self._keys.signature,
            *(previous.signature for previous in self._keys.data.former if at <= previous.until),
        ]
        return any(hmac.compare_digest(hmac.digest(key, body, "sha256"), signature) for key in secrets)


def _associated_data(keys: _Keys, kid: bytes, table: str, row: object, patient: bytes | None) -> bytes:
    return f"{table}|{row}|".encode() + (keys.stable_index(patient) if patient else b"") + b"|" + kid


def _origin_id(secret: HMAC, pair: int, incarnation: int) -> str:
    text = f"mm-{pair:x}-{incarnation:x}"
    return f"{text}-{_digest(secret, text)[:8].hex()}"


def _digest(secret: HMAC, text: str) -> bytes:
    """Return the HMAC of `text`. Copying a keyed HMAC object is much faster than creating a new one."""
    digest = secret.copy()
    digest.update(text.encode())
    return digest.finalize()
