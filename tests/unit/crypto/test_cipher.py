"""Tests for encrypted bodies, blind indexes and origin IDs, which cannot be forged without the key."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal

CIPHER = Cipher(bytes(range(32)))
OTHER = Cipher(bytes(32))
BODY = "Воробьёва Алёна".encode()


def error_code(call: object, *args: object) -> str:
    with pytest.raises(Fatal) as caught:
        call(*args)  # type: ignore[operator]  # a bound method
    return caught.value.code


def test_body_survives_an_encryption_round_trip() -> None:
    blob = CIPHER.encrypt("pair.g", 7, b"patient", BODY)
    assert CIPHER.decrypt("pair.g", 7, b"patient", blob) == BODY
    assert BODY not in blob


def test_every_flipped_byte_is_rejected() -> None:
    blob = CIPHER.encrypt("pair.g", 7, b"patient", BODY)
    for offset in range(len(blob)):
        for flip in (0x01, 0x80):
            corrupted = bytearray(blob)
            corrupted[offset] ^= flip
            expected = "MM-KEY-OTHER" if offset < 5 else "MM-STATE-DAMAGED"
            assert error_code(CIPHER.decrypt, "pair.g", 7, b"patient", bytes(corrupted)) == expected


def test_every_truncation_is_rejected() -> None:
    blob = CIPHER.encrypt("pair.g", 7, b"patient", BODY)
    for length in range(len(blob)):
        assert error_code(CIPHER.decrypt, "pair.g", 7, b"patient", blob[:length]) in (
            "MM-KEY-OTHER",
            "MM-STATE-DAMAGED",
        )


def test_body_decrypts_only_in_its_original_context() -> None:
    blob = CIPHER.encrypt("pair.g", 7, b"patient", BODY)
    for context in (
        ("pair.e", 7, b"patient"),
        ("pair.g", 8, b"patient"),
        ("pair.g", 7, b"another"),
        ("pair.g", 7, None),
    ):
        assert error_code(CIPHER.decrypt, *context, blob) == "MM-STATE-DAMAGED"


def test_another_key_cannot_decrypt() -> None:
    assert (
        error_code(OTHER.decrypt, "pair.g", 7, None, CIPHER.encrypt("pair.g", 7, None, BODY))
        == "MM-KEY-OTHER"
    )


def test_equal_bodies_have_different_ciphertexts() -> None:
    assert CIPHER.encrypt("pair.g", 7, None, BODY) != CIPHER.encrypt("pair.g", 7, None, BODY)


def test_blind_indexes_depend_on_purpose_and_key() -> None:
    number = "7756410834123459"
    index = CIPHER.blind("patient", number)
    assert index == CIPHER.blind("patient", number)
    assert len(index) == 16
    assert len({index, CIPHER.blind("account", number), OTHER.blind("patient", number)}) == 3


@given(st.integers(0, 2**40), st.integers(0, 2**20))
def test_origin_id_identifies_its_pair(pair: int, incarnation: int) -> None:
    assert CIPHER.parse_origin_id(CIPHER.origin_id(pair, incarnation)) == (pair, incarnation)


def test_origin_id_cannot_be_forged() -> None:
    origin_id = CIPHER.origin_id(7, 1)
    forged = [
        origin_id.replace("-7-", "-8-"),
        origin_id.replace("-1-", "-2-"),
        origin_id[:-1],
        origin_id + "0",
        origin_id.upper(),
        OTHER.origin_id(7, 1),
        "mm-7-1-",
        "mm-7-1",
        "mm--7-1-00",
        "mm-7-1-я",
        "",
        "portal-order-7",
    ]
    forged += [
        origin_id[:i] + ("0" if origin_id[i] != "0" else "1") + origin_id[i + 1 :]
        for i in range(len(origin_id))
    ]
    assert [candidate for candidate in forged if CIPHER.parse_origin_id(candidate) is not None] == []
    assert CIPHER.parse_origin_id(None) is None


@given(st.text(max_size=40))
def test_arbitrary_text_is_not_an_origin_id(text: str) -> None:
    assert CIPHER.parse_origin_id(text) is None
