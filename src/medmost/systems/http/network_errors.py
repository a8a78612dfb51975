"""What stands between us and a system that is there: a certificate, another protocol, a proxy.

People can mend it.
"""

from __future__ import annotations

import ssl

import aiohttp
import msgspec

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.systems.error_mapping import title_en, title_ru

_OTHER_NAME, _OUT_OF_DATE = (62, 64), (9, 10)
"""OpenSSL's numbers of what is wrong with a certificate; nearly all others mean an unknown issuer."""
_NO_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "HTTP_REQUEST", "PACKET_LENGTH_TOO_LONG")
_PROXY_WANTS_PASSWORD = 407


class Obstacle(msgspec.Struct, frozen=True):
    """What is in the way and what to do about it. `arrived`: the request may have reached the system."""

    code: str
    ru: str
    en: str
    arrived: bool = False

    def error(self, side: Side) -> Transient:
        """The error of recovery for a call to `side`: it goes on by itself once the obstacle is gone."""
        ru, en = f"{title_ru(side)}: {self.ru}", f"{title_en(side)}: {self.en}"
        return Transient(self.code, ru, en, arrived=self.arrived)


def obstacle(error: BaseException, address: str = "base_url") -> Obstacle | None:
    """Returns what an error of aiohttp tells of the way to a system; None where simply nobody answers.

    `address`: the setting that says where the system is.
    """
    if isinstance(error, aiohttp.ClientHttpProxyError):
        if error.status == _PROXY_WANTS_PASSWORD:
            ru = "прокси не принимает имя или пароль: проверьте proxy и proxy_password"
            en = "the proxy refuses the name or password: check proxy and proxy_password"
            return Obstacle("MM-SYS-PROXY", ru, en)
        ru = f"прокси не соединяет с этим адресом (код {error.status}): пусть его откроют для medmost"
        en = f"the proxy does not connect to this address (status {error.status}): have it opened for medmost"
        return Obstacle("MM-SYS-PROXY", ru, en)
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return Obstacle(
            "MM-SYS-PROXY", "прокси не отвечает: проверьте proxy", "the proxy does not answer: check proxy"
        )
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return _certificate(error.certificate_error, address)
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        return _encryption(error.os_error, address)
    return None


def _certificate(error: Exception, address: str) -> Obstacle:
    number = getattr(error, "verify_code", 0)
    if number in _OTHER_NAME:
        ru = (
            f"сертификат сервера выдан на другое имя: проверьте {address}, "
            "он должен содержать имя из сертификата"
        )
        en = (
            "the server's certificate is for another name: "
            f"check {address}, it has to hold the name of the certificate"
        )
    elif number in _OUT_OF_DATE:
        ru = (
            "срок сертификата сервера истёк или ещё не начался: "
            "проверьте часы этой машины, затем спросите оператора"
        )
        en = (
            "the server's certificate has expired or is not valid yet: check our clock, then ask the operator"
        )
    else:
        ru = (
            "сертификат сервера выдан центром, которому эта машина не доверяет: "
            "укажите сертификат центра в ca"
        )
        en = (
            "this machine does not trust who issued the server's certificate: "
            "give the issuer's certificate as ca"
        )
    return Obstacle("MM-SYS-CERTIFICATE", ru, en)


def _encryption(error: OSError, address: str) -> Obstacle:
    reason = (error.reason if isinstance(error, ssl.SSLError) else None) or type(error).__name__
    if reason in _NO_TLS:
        ru = f"на этом порту отвечают не по https: проверьте порт в {address}"
        return Obstacle("MM-SYS-HTTPS", ru, f"this port does not speak https: check the port in {address}")
    ru = (
        f"шифрование не согласовано ({reason}): если сервер требует TLS по ГОСТ, "
        "подключайтесь через шлюз с ним"
    )
    en = (
        f"no common encryption ({reason}): where the server wants GOST TLS, "
        "connect through a gateway that has it"
    )
    return Obstacle("MM-SYS-HTTPS", ru, en)
