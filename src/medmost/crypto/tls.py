"""TLS client contexts that accept the certificates of private authorities."""

import ssl
from contextlib import suppress
from functools import cache
from typing import Final

VERIFY_FLAGS: Final = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN


def client_context(cafile: str | None = None) -> ssl.SSLContext:
    """Create a context that trusts the CAs in `cafile`, or else those of the machine and `SSL_CERT_FILE`.

    An intermediate CA can be the trust anchor. The strict mode is off, because it rejects private CAs
    without a key usage extension.
    """
    context = ssl.create_default_context(cafile=cafile)
    context.verify_flags = VERIFY_FLAGS
    if cafile is None:
        _load_replaced_bundle(context)
    return context


def trust_machine(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make a library's own context accept every certificate that `client_context` does, and return it."""
    context.verify_flags = VERIFY_FLAGS
    context.load_default_certs()
    _load_replaced_bundle(context)
    return context


def _load_replaced_bundle(context: ssl.SSLContext) -> None:
    """Load the machine's bundle if OpenSSL has loaded `SSL_CERT_FILE` in its place."""
    paths = ssl.get_default_verify_paths()
    if paths.cafile != paths.openssl_cafile:
        with suppress(OSError):  # Debian may have only a directory of CAs, which OpenSSL still searches
            context.load_verify_locations(paths.openssl_cafile)


@cache
def default_https_context() -> ssl.SSLContext:
    """Return a shared context with the machine's CAs, which are slow to load. Do not modify it."""
    context = client_context()
    context.set_alpn_protocols(["http/1.1"])
    return context
