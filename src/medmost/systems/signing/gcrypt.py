"""Bindings to the GOST algorithms of Libgcrypt, which Debian and most other distributions install.

`ctypes` releases the GIL during a call, so hashing in a thread does not block the event loop.
"""

import ctypes
import ctypes.util
from contextlib import ExitStack
from functools import cache
from typing import Final

_STREEBOG: Final = {256: b"STRIBOG256", 512: b"STRIBOG512"}
_MIN_VERSION: Final = b"1.9.0"  # the first one with all TC 26 curves


class Gcrypt:
    """A loaded Libgcrypt."""

    def __init__(self, library: ctypes.CDLL) -> None:
        self._library = library
        pointer = ctypes.c_void_p
        size = ctypes.c_size_t
        library.gcry_md_hash_buffer.argtypes = [ctypes.c_int, pointer, ctypes.c_char_p, size]
        library.gcry_md_hash_buffer.restype = None
        library.gcry_sexp_new.argtypes = [ctypes.POINTER(pointer), ctypes.c_char_p, size, ctypes.c_int]
        library.gcry_sexp_release.argtypes = [pointer]
        library.gcry_sexp_release.restype = None
        library.gcry_pk_verify.argtypes = [pointer, pointer, pointer]

    def digest(self, data: bytes, bits: int) -> bytes:
        """Return the GOST R 34.11-2012 digest of 256 or 512 bits."""
        output = ctypes.create_string_buffer(bits // 8)
        algorithm = self._library.gcry_md_map_name(_STREEBOG[bits])
        self._library.gcry_md_hash_buffer(algorithm, output, data, len(data))
        return output.raw

    def verify(self, curve: str, point: bytes, digest: bytes, r: bytes, s: bytes) -> bool:
        """Verify a GOST R 34.10-2012 signature. Numbers are big-endian, and `point` is X followed by Y."""
        expressions = (
            f"(sig-val (gost (r #00{r.hex()}#) (s #00{s.hex()}#)))",
            f"(data (flags gost) (value #00{digest.hex()}#))",
            f'(public-key (ecc (curve "{curve}") (q #04{point.hex()}#)))',
        )
        with ExitStack() as stack:
            handles = []
            for expression in expressions:
                handle = ctypes.c_void_p()
                text = expression.encode()
                if self._library.gcry_sexp_new(ctypes.byref(handle), text, len(text), 1):
                    return False
                stack.callback(self._library.gcry_sexp_release, handle)
                handles.append(handle)
            return not self._library.gcry_pk_verify(*handles)


@cache
def load() -> Gcrypt | None:
    """Return Libgcrypt, or None if it is missing, too old, or has the GOST algorithms disabled."""
    try:
        library = ctypes.CDLL("libgcrypt.so.20")
    except OSError:
        path = ctypes.util.find_library("gcrypt")  # slower: it starts a subprocess
        if path is None:
            return None
        library = ctypes.CDLL(path)
    library.gcry_check_version.restype = ctypes.c_char_p
    if library.gcry_check_version(_MIN_VERSION) is None:  # this call also initializes the library
        return None
    test_algorithm = 8  # GCRYCTL_TEST_ALGO, which fails in FIPS mode
    algorithm = library.gcry_md_map_name(_STREEBOG[256])
    if not algorithm or library.gcry_md_algo_info(algorithm, test_algorithm, None, None):
        return None
    return Gcrypt(library)
