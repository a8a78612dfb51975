"""Client certificates for mutual TLS. A chain and a key are PEM text."""

import ssl
from datetime import UTC, datetime
from functools import cache

from medmost.domain.errors import Fatal
from medmost.systems.signing.certificates import read_certificate
from medmost.systems.signing.signer import memory_file
from medmost.translation import gettext as _

_KEY_MISMATCH = ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED")
"""OpenSSL's reasons for the key of another certificate. The last two mean that the algorithms differ."""


def load_client_certificate(context: ssl.SSLContext, chain: str, key: str) -> None:
    """Make `context` present a certificate. Raise Fatal MM-CFG-SECRET if it cannot be used with the key."""
    try:
        with memory_file(chain.encode()) as chain_fd, memory_file(key.encode()) as key_fd:
            # Without a password argument, OpenSSL would prompt for one.
            context.load_cert_chain(f"/dev/fd/{chain_fd}", f"/dev/fd/{key_fd}", password="")
    except OSError as error:
        message = _(
            "expected the RSA or ECDSA key of client_certificate as PEM without a password ({reason}); "
            "a GOST key belongs in a gateway"
        )
        reason = getattr(error, "reason", "") or "PEM"
        if reason in _KEY_MISMATCH:
            message = _(
                "client_key does not match client_certificate ({reason}): use the certificate's own key"
            )
        raise Fatal("MM-CFG-SECRET", message.format(reason=reason)) from None
    context.post_handshake_auth = True  # a server may request the certificate only for some paths


def days_left(chain: str) -> int | None:
    """Return the full days until a certificate expires (negative if it has), or None if there is none."""
    return (_expires_at(chain) - datetime.now(UTC)).days if chain else None


@cache
def _expires_at(chain: str) -> datetime:
    return read_certificate(chain).not_valid_after_utc
