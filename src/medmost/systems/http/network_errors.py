"""Diagnose connection failures that an administrator can fix: certificate, TLS and proxy errors."""

import re
import ssl

import aiohttp
import msgspec

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.systems.error_mapping import system_title
from medmost.systems.http.client_certificates import days_left
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

_HOSTNAME_MISMATCH = (62, 64)
_OUTSIDE_VALIDITY_PERIOD = (9, 10)
"""OpenSSL certificate verification codes. Almost all other codes mean that the issuer is not trusted."""
_NO_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "HTTP_REQUEST", "PACKET_LENGTH_TOO_LONG")
_PROXY_AUTH_REQUIRED = 407
_CERTIFICATE_ALERT = re.compile(r"_ALERT_(\w*CERTIFICATE|UNKNOWN_CA|ACCESS_DENIED|DECRYPT_ERROR)")
"""OpenSSL's names of the alerts with which a server rejects a client certificate (RFC 8446 §6.2)."""
_CERTIFICATE_PAGE = re.compile(rb"<title>400 (No required SSL certificate|The SSL certificate error)")
_DISCONNECTED = (aiohttp.ServerDisconnectedError, aiohttp.ClientOSError, ConnectionError)


class ConnectionProblem(msgspec.Struct, frozen=True):
    """The cause of a connection failure and how to fix it.

    `arrived` is true if the request may have reached the system.
    """

    code: str
    ru: str
    en: str
    arrived: bool = False

    def error(self, side: Side | Message) -> Transient:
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
            *_(t"the proxy cannot connect to this address (status {error.status}): allow it for medmost"),
        )
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return ConnectionProblem("MM-SYS-PROXY", *_("the proxy is not responding: check proxy"))
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return _diagnose_certificate(error.certificate_error, address)
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        return _diagnose_handshake(error.os_error, address)
    return None


def is_certificate_alert(error: Exception) -> bool:
    """Return whether the server rejected the client certificate. In TLS 1.3, this follows the handshake."""
    return isinstance(error, OSError) and _CERTIFICATE_ALERT.search(str(error)) is not None


def is_certificate_page(status: int, body: bytes) -> bool:
    """Return whether nginx rejected the client certificate. It responds with a page instead of an alert."""
    return status == 400 and body.startswith(b"<html>") and _CERTIFICATE_PAGE.search(body) is not None


def client_certificate_problem(chain: str, *, by_gateway: bool = False) -> ConnectionProblem:
    """Explain why a server did not accept `chain`, which is empty if no certificate is configured."""
    days = days_left(chain)
    if by_gateway:
        message = _("the server requires a valid client certificate: set it in the gateway's configuration")
    elif days is None:
        message = _("the server requires a client certificate: set client_certificate and client_key")
    elif days < 0:
        message = _("the client certificate has expired")
    else:
        message = _(
            "the server rejected the client certificate: include its intermediate certificates, and ask the "
            "system's operator whether its issuer is trusted"
        )
    return ConnectionProblem("MM-SYS-CLIENT-CERT", *message)


def diagnose_first_request(error: Exception) -> ConnectionProblem | None:
    """Diagnose a TLS server that has never responded. Some reject a client certificate without an alert."""
    if not isinstance(error, _DISCONNECTED):
        return None
    message = _(
        "the server closed the connection after the TLS handshake: if it requires a client certificate, "
        "check client_certificate"
    )
    return ConnectionProblem("MM-SYS-LOST", *message, arrived=True)


def diagnose_gateway(error: Exception, gateway: str) -> ConnectionProblem | None:
    """Diagnose a request through a local gateway, which disconnects if its own connection fails."""
    if isinstance(error, aiohttp.ClientConnectorError) and isinstance(error.os_error, ConnectionRefusedError):
        message = _("the gateway {gateway} is not running")
        return ConnectionProblem("MM-SYS-UNREACHABLE", *message.format(gateway=gateway))
    if isinstance(error, _DISCONNECTED):
        message = _("the gateway {gateway} closed the connection: see its log")
        return ConnectionProblem("MM-SYS-LOST", *message.format(gateway=gateway), arrived=True)
    return None


def _diagnose_certificate(error: Exception, address: str) -> ConnectionProblem:
    verify_code = getattr(error, "verify_code", 0)
    if verify_code in _HOSTNAME_MISMATCH:
        message = _(
            t"the server's certificate was issued for a different hostname: make sure that {address} "
            t"contains the hostname in the certificate"
        )
    elif verify_code in _OUTSIDE_VALIDITY_PERIOD:
        message = _(
            "the server's certificate has expired or is not valid yet: "
            "check this machine's clock, then contact the system's operator"
        )
    else:
        message = _(
            "this machine does not trust the issuer of the server's certificate ({reason}): "
            "set ca to the issuer's certificate"
        ).format(reason=getattr(error, "verify_message", "") or type(error).__name__)
    return ConnectionProblem("MM-SYS-CERTIFICATE", *message)


def _diagnose_handshake(error: OSError, address: str) -> ConnectionProblem:
    reason = (error.reason if isinstance(error, ssl.SSLError) else None) or type(error).__name__
    if reason in _NO_TLS:
        return ConnectionProblem(
            "MM-SYS-HTTPS", *_(t"this port does not support https: check the port in {address}")
        )
    return ConnectionProblem(
        "MM-SYS-HTTPS",
        *_(
            t"TLS handshake failed ({reason}): the server may require a client certificate, or GOST TLS, "
            t"which needs a gateway"
        ),
    )
