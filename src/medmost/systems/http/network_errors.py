"""Diagnose connection failures that an administrator can fix: certificate, TLS and proxy errors."""

from __future__ import annotations

import ssl

import aiohttp
import msgspec

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.systems.error_mapping import system_title
from medmost.translation import gettext as _
from medmost.translation import verbatim

_HOSTNAME_MISMATCH = (62, 64)
_OUTSIDE_VALIDITY_PERIOD = (9, 10)
"""OpenSSL certificate verification codes. Almost all other codes mean that the issuer is not trusted."""
_NO_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "HTTP_REQUEST", "PACKET_LENGTH_TOO_LONG")
_PROXY_AUTH_REQUIRED = 407


class ConnectionProblem(msgspec.Struct, frozen=True):
    """The cause of a connection failure and how to fix it.

    `arrived` is true if the request may have reached the system.
    """

    code: str
    ru: str
    en: str
    arrived: bool = False

    def error(self, side: Side) -> Transient:
        """Return the error for a request to `side`. It is transient, so work resumes after the fix."""
        return Transient(
            self.code,
            verbatim("{system}: {reason}").format(system=system_title(side), reason=self),
            arrived=self.arrived,
        )


def diagnose_connection(error: BaseException, address: str = "base_url") -> ConnectionProblem | None:
    """Diagnose an aiohttp exception. Return None if the server is simply not responding.

    `address` is the name of the setting that contains the system's URL.
    """
    if isinstance(error, aiohttp.ClientHttpProxyError):
        if error.status == _PROXY_AUTH_REQUIRED:
            return ConnectionProblem(
                "MM-SYS-PROXY",
                *_("the proxy rejected the username or password: check proxy and proxy_password"),
            )
        return ConnectionProblem(
            "MM-SYS-PROXY",
            *_("the proxy cannot connect to this address (status {status}): allow it for medmost").format(
                status=error.status
            ),
        )
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return ConnectionProblem("MM-SYS-PROXY", *_("the proxy is not responding: check proxy"))
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return _diagnose_certificate(error.certificate_error, address)
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        return _diagnose_handshake(error.os_error, address)
    return None


def _diagnose_certificate(error: Exception, address: str) -> ConnectionProblem:
    verify_code = getattr(error, "verify_code", 0)
    if verify_code in _HOSTNAME_MISMATCH:
        message = _(
            "the server's certificate was issued for a different hostname: "
            "make sure that {address} contains the hostname in the certificate"
        ).format(address=address)
    elif verify_code in _OUTSIDE_VALIDITY_PERIOD:
        message = _(
            "the server's certificate has expired or is not valid yet: "
            "check this machine's clock, then contact the system's operator"
        )
    else:
        message = _(
            "this machine does not trust the issuer of the server's certificate: "
            "set ca to the issuer's certificate"
        )
    return ConnectionProblem("MM-SYS-CERTIFICATE", *message)


def _diagnose_handshake(error: OSError, address: str) -> ConnectionProblem:
    reason = (error.reason if isinstance(error, ssl.SSLError) else None) or type(error).__name__
    if reason in _NO_TLS:
        return ConnectionProblem(
            "MM-SYS-HTTPS",
            *_("this port does not support https: check the port in {address}").format(address=address),
        )
    return ConnectionProblem(
        "MM-SYS-HTTPS",
        *_(
            "TLS handshake failed ({reason}): if the server requires GOST TLS, connect through a gateway "
            "that supports it"
        ).format(reason=reason),
    )
