"""Request validation shared by the authorization and token endpoints under `/aas/oauth2`.

The endpoints validate in this order: client, parameters, scope, timestamp, redirect URI, certificate hash,
signature.
"""

from collections.abc import Sequence
from datetime import datetime
from urllib.parse import unquote

from cryptography import x509
from multidict import MultiMapping

from medmost_stand.auth.signature import certificate_hash, from_base64, kind_of, raw_signed_by, signed_by
from medmost_stand.clock import OffsetClock
from medmost_stand.gosuslugi.esia.errors import EsiaError, missing_parameter
from medmost_stand.gosuslugi.esia.settings import EsiaSettings
from medmost_stand.gosuslugi.partners import InformationSystem, Partners


class Parameters:
    """The parameters of a request.

    An empty value is treated as missing, because several clients send `scope_org=`.
    """

    def __init__(self, values: MultiMapping[object]) -> None:
        self._values = values

    def get(self, name: str) -> str:
        """Return the value of a parameter, or "" if it is missing.

        Raises:
            EsiaError: ESIA-007003 if the parameter is repeated.
        """
        values = self._values.getall(name, [])
        if len(values) > 1:
            raise EsiaError("ESIA-007003", name)
        return str(values[0]) if values else ""

    def require(self, *names: str) -> None:
        """Raise `EsiaError` ESIA-007014 for the first of these parameters that is missing."""
        for name in names:
            if not self.get(name):
                raise missing_parameter(name)

    def choice(self, name: str, *allowed: str) -> str:
        """Return the value of a parameter, which defaults to the first of `allowed`.

        Raises:
            EsiaError: ESIA-007003 if the value is not in `allowed`.
        """
        value = self.get(name) or allowed[0]
        if value not in allowed:
            raise EsiaError("ESIA-007003", name)
        return value


class Checks:
    """Validation of OAuth requests against the registry of client systems."""

    def __init__(self, partners: Partners, settings: EsiaSettings, clock: OffsetClock) -> None:
        self._partners = partners
        self._settings = settings
        self._clock = clock
        self._hashes: dict[str, str] = {}

    def validate_client(self, parameters: Parameters, grant: str) -> InformationSystem:
        """Return the registered system that `client_id` identifies.

        Raises:
            EsiaError: ESIA-007014 if `client_id` is missing, ESIA-007002 if the system is unknown or has
                no certificate, or ESIA-007005 if it may not use this grant type.
        """
        mnemonic = parameters.get("client_id")
        if not mnemonic:
            raise missing_parameter("client_id")
        system = self._partners.by_mnemonic(mnemonic)
        if system is None or not system.certificate:
            raise EsiaError("ESIA-007002", "client_id")
        if grant not in system.grants:
            raise EsiaError("ESIA-007005")
        return system

    def validate_timestamp(self, parameters: Parameters) -> None:
        """Check that `timestamp` (`yyyy.MM.dd HH:mm:ss Z`) is within the allowed clock skew.

        Raises:
            EsiaError: ESIA-007015 if it is malformed or too far from the simulator's clock.
        """
        try:
            timestamp = datetime.strptime(parameters.get("timestamp"), "%Y.%m.%d %H:%M:%S %z")
        except ValueError:
            raise EsiaError("ESIA-007015", "timestamp") from None
        if abs(timestamp.timestamp() - self._clock.seconds()) > self._settings.skew:
            raise EsiaError("ESIA-007015", "timestamp")

    @staticmethod
    def validate_redirect_uri(parameters: Parameters, system: InformationSystem) -> str:
        """Return `redirect_uri`. Double encoding is accepted, because one known client uses it.

        Raises:
            EsiaError: ESIA-007023 if the URI is not registered for the system.
        """
        raw_uri = parameters.get("redirect_uri")
        for uri in (raw_uri, unquote(raw_uri)):
            if uri and system.allows_redirect(uri):
                return uri
        raise EsiaError("ESIA-007023", "redirect_uri")

    async def verify_signature(
        self, parameters: Parameters, system: InformationSystem, version: int, signed: Sequence[str]
    ) -> None:
        """Verify that `client_secret` is a signature of one of the strings in `signed`.

        Version 1 uses CMS. Versions 2 and 3 use a raw 64-byte signature, and `client_certificate_hash` must
        match if it is sent. The caller decides whether the hash is required.

        Raises:
            EsiaError: ESIA-007053 if the certificate is inactive, or the hash or signature is invalid.
        """
        certificate = system.certificate
        if not self._is_active(certificate):
            raise EsiaError("ESIA-007053", "the certificate is not active")
        sent_hash = parameters.get("client_certificate_hash").upper()
        if version > 1 and sent_hash and await self._hash(certificate) != sent_hash:
            raise EsiaError("ESIA-007053", "client_certificate_hash")
        try:
            signature = from_base64(parameters.get("client_secret"))
        except ValueError:
            raise EsiaError("ESIA-007053", "client_secret") from None
        verify = signed_by if version == 1 else raw_signed_by
        for text in dict.fromkeys(signed):
            if await verify(signature, text.encode(), certificate):
                return
        raise EsiaError("ESIA-007053", "client_secret")

    def _is_active(self, certificate: str) -> bool:
        if kind_of(certificate) == "rsa" and not self._settings.legacy_rsa:
            return False
        parsed = x509.load_pem_x509_certificate(certificate.encode())
        now = self._clock.seconds()
        return parsed.not_valid_before_utc.timestamp() <= now < parsed.not_valid_after_utc.timestamp()

    async def _hash(self, certificate: str) -> str:
        if certificate not in self._hashes:
            self._hashes[certificate] = await certificate_hash(certificate)
        return self._hashes[certificate]


def signed_strings(parameters: Parameters, version: int, *tail: str) -> list[str]:
    """Return a list with the string that `client_secret` signs according to the documentation.

    Callers can append the variants that known clients sign. `tail` is the authorization code in a version 3
    token request.
    """
    client, scope, org, timestamp, state, redirect_uri = (
        parameters.get(name)
        for name in ("client_id", "scope", "scope_org", "timestamp", "state", "redirect_uri")
    )
    if version == 1:
        return [scope + timestamp + client + state]
    return ["".join((client, scope, org, timestamp, state, redirect_uri, *tail))]
