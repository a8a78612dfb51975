"""TLS client contexts that accept the certificates of private authorities."""

import ssl
from functools import cache
from typing import Final

VERIFY_FLAGS: Final = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN


def client_context(cafile: str | None = None) -> ssl.SSLContext:
    """Create a context that trusts the CAs in `cafile`, or else those of the machine.

    An intermediate CA can be the trust anchor. The strict mode is off, because it rejects private CAs
    without a key usage extension.
    """
    context = ssl.create_default_context(cafile=cafile)
    context.verify_flags = VERIFY_FLAGS
    return context


@cache
def default_https_context() -> ssl.SSLContext:
    """Return a shared context with the machine's CAs, which are slow to load. Do not modify it."""
    context = client_context()
    context.set_alpn_protocols(["http/1.1"])
    return context
