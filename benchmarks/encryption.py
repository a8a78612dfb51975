"""Encryption and decryption of one side of a pair, compared with plain AES-GCM."""

import os
from collections.abc import Iterator

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from benchmarks.measure import Row, Size, Wanted, in_turns, rates
from benchmarks.records import policies
from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side, SideState, packed
from medmost.mapping import load_mappings


def encryption(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `cipher.seal` and `cipher.open` for bodies in their stored format."""
    mapping = load_mappings()["policy"]
    bodies = []
    for number, fields in enumerate(policies(size.records)):
        doc = mapping.write(Side.EMIAS, fields, None)
        state = SideState(
            ref=str(number),
            version=1,
            presence="here",
            packed_doc=packed(doc),
            current=fields,
            baseline=fields,
        )
        bodies.append(msgspec.msgpack.encode(state))
    cipher = Cipher(os.urandom(32))
    patient = os.urandom(16)
    aes = AESGCM(os.urandom(32))
    nonce = os.urandom(12)
    associated_data = b"pair.e|1|" + patient
    encrypted = [cipher.encrypt("pair.e", number, patient, body) for number, body in enumerate(bodies)]
    aes_encrypted = [aes.encrypt(nonce, body, associated_data) for body in bodies]
    variants = {
        "cipher.seal": (
            lambda: [cipher.encrypt("pair.e", number, patient, body) for number, body in enumerate(bodies)],
            lambda: [aes.encrypt(nonce, body, associated_data) for body in bodies],
        ),
        "cipher.open": (
            lambda: [
                cipher.decrypt("pair.e", number, patient, blob) for number, blob in enumerate(encrypted)
            ],
            lambda: [aes.decrypt(nonce, blob, associated_data) for blob in aes_encrypted],
        ),
    }
    for name, functions in variants.items():
        if wanted(name):
            yield rates(name, "bodies/s", len(bodies), *in_turns(size.rounds, *functions))
