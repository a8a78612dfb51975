"""Diagnose connection failures that an administrator can fix: certificate, TLS and proxy errors."""

from __future__ import annotations

import ssl

import aiohttp
import msgspec

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.systems.error_mapping import title_en, title_ru

_HOSTNAME_MISMATCH, _OUTSIDE_VALIDITY_PERIOD = (62, 64), (9, 10)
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
        ru, en = f"{title_ru(side)}: {self.ru}", f"{title_en(side)}: {self.en}"
        return Transient(self.code, ru, en, arrived=self.arrived)


def diagnose_connection(error: BaseException, address: str = "base_url") -> ConnectionProblem | None:
    """Diagnose an aiohttp exception. Return None if the server is simply not responding.

    `address` is the name of the setting that contains the system's URL.
    """
    if isinstance(error, aiohttp.ClientHttpProxyError):
        if error.status == _PROXY_AUTH_REQUIRED:
            ru = "прокси не принимает имя или пароль: проверьте proxy и proxy_password"
            en = "the proxy rejected the username or password: check proxy and proxy_password"
            return ConnectionProblem("MM-SYS-PROXY", ru, en)
        ru = f"прокси не соединяет с этим адресом (код {error.status}): пусть его откроют для medmost"
        en = f"the proxy cannot connect to this address (status {error.status}): allow it for medmost"
        return ConnectionProblem("MM-SYS-PROXY", ru, en)
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return ConnectionProblem(
            "MM-SYS-PROXY", "прокси не отвечает: проверьте proxy", "the proxy is not responding: check proxy"
        )
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return _diagnose_certificate(error.certificate_error, address)
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        return _diagnose_handshake(error.os_error, address)
    return None


def _diagnose_certificate(error: Exception, address: str) -> ConnectionProblem:
    verify_code = getattr(error, "verify_code", 0)
    if verify_code in _HOSTNAME_MISMATCH:
        ru = (
            f"сертификат сервера выдан на другое имя: проверьте {address}, "
            "он должен содержать имя из сертификата"
        )
        en = (
            "the server's certificate was issued for a different hostname: "
            f"make sure that {address} contains the hostname in the certificate"
        )
    elif verify_code in _OUTSIDE_VALIDITY_PERIOD:
        ru = (
            "срок сертификата сервера истёк или ещё не начался: "
            "проверьте часы этой машины, затем спросите оператора"
        )
        en = (
            "the server's certificate has expired or is not valid yet: "
            "check this machine's clock, then contact the system's operator"
        )
    else:
        ru = (
            "сертификат сервера выдан центром, которому эта машина не доверяет: "
            "укажите сертификат центра в ca"
        )
        en = (
            "this machine does not trust the issuer of the server's certificate: "
            "set ca to the issuer's certificate"
        )
    return ConnectionProblem("MM-SYS-CERTIFICATE", ru, en)


def _diagnose_handshake(error: OSError, address: str) -> ConnectionProblem:
    reason = (error.reason if isinstance(error, ssl.SSLError) else None) or type(error).__name__
    if reason in _NO_TLS:
        ru = f"на этом порту отвечают не по https: проверьте порт в {address}"
        return ConnectionProblem(
            "MM-SYS-HTTPS", ru, f"this port does not support https: check the port in {address}"
        )
    ru = (
        f"шифрование не согласовано ({reason}): если сервер требует TLS по ГОСТ, "
        "подключайтесь через шлюз с ним"
    )
    en = (
        f"TLS handshake failed ({reason}): if the server requires GOST TLS, "
        "connect through a gateway that supports it"
    )
    return ConnectionProblem("MM-SYS-HTTPS", ru, en)
