"""Apply registration values to a configuration directory, and report the remaining steps.

Progress is derived from the directory itself, so the user can stop and resume at any point. Existing values
are preserved, and each missing value is reported with instructions for obtaining it.
"""

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

import msgspec

from medmost.config.validation import is_loopback
from medmost.domain.errors import Fatal
from medmost.features.setup.registration.answers import store_answers
from medmost.features.setup.registration.certificate_request import (
    certificate_request,
    ecdsa_key,
    gost_key,
    same_key,
    subject_ogrn,
)
from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.setup.registration.forms import write_information_sheets
from medmost.features.setup.registration.steps import AccessStep, has_external_signer, steps
from medmost.systems.signing.signer import ECDSA_WARNING, new_webhook_secret
from medmost.translation import Message
from medmost.translation import gettext as _

KEY = "gosuslugi.key.pem"
CERTIFICATE = "gosuslugi.cert.pem"
REQUEST = "gosuslugi.request.pem"
_ORGANIZATION: Final = ("name", "ogrn", "inn")


class RegistrationStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The registration status: all steps in order, and warnings to display in red."""

    steps: list[AccessStep]
    warnings: list[Message]

    @property
    def ready(self) -> bool:
        return all(step.done for step in self.steps if step.required)


def registration_status(installation: Installation) -> RegistrationStatus:
    """Return the registration status without modifying anything."""
    warnings = []
    if installation.value("systems.toml", "gosuslugi", "signer") == "ecdsa":
        warnings.append(ECDSA_WARNING)
    return RegistrationStatus(steps=steps(installation), warnings=warnings)


def apply_answers(installation: Installation, answers: Mapping[str, str]) -> RegistrationStatus:
    """Store validated values and generate the files that need no further input.

    These are the signing key, the certificate request, the webhook secrets and the information sheets.

    Raises:
        Fatal: MM-ACC-CERTIFICATE if the certificate belongs to a different key or organization, MM-ACC-KEY if
            the key or certificate request cannot be created, or MM-ACC-ANSWER if a value does not apply.
    """
    store_answers(installation, answers)
    _set_environment(installation, answers)
    for side in ("gosuslugi", "emias") if installation.needs_exchange() else ("emias",):
        if not installation.secret(f"{side}.webhook"):
            installation.put_secret(f"{side}.webhook", new_webhook_secret())
    _ensure_key_and_request(installation, signer_is_explicit="gosuslugi.signer" in answers)
    if value := answers.get("gosuslugi.certificate"):
        store_certificate(installation, value)
    write_information_sheets(installation)
    return registration_status(installation)


def store_certificate(installation: Installation, pem: str) -> None:
    """Store the certificate issued by the certificate authority.

    Raises:
        Fatal: MM-ACC-CERTIFICATE if it belongs to a different key or organization.
    """
    expected_ogrn = installation.value(ACCESS_FILE, "organization", "ogrn")
    if expected_ogrn and subject_ogrn(pem) != expected_ogrn:
        raise Fatal(
            "MM-ACC-CERTIFICATE", _("Certificate rejected: its OGRN does not match the organization's")
        )
    key = installation.secret(KEY)
    if key and not has_external_signer(installation) and not same_key(key, pem):
        raise Fatal(
            "MM-ACC-CERTIFICATE", _(t"Certificate rejected: it was not issued for the key secrets/{KEY}")
        )
    installation.put_secret(CERTIFICATE, pem)


def _set_environment(installation: Installation, answers: Mapping[str, str]) -> None:
    """Set the same environment in all three sections.

    Newly entered loopback addresses imply the simulator, except in production. Others may be gateways.
    """
    requested = answers.get("environment")
    name = requested or installation.value("medmost.toml", "environment", "name")
    addresses = [installation.value("systems.toml", side, "base_url") for side in ("gosuslugi", "emias")]
    are_local = all(is_loopback(urlsplit(address).hostname or "") for address in addresses)
    are_new = "gosuslugi.base_url" in answers or "emias.base_url" in answers
    if requested is None and are_local and are_new and name != "production":
        name = "stand"
    installation.put("medmost.toml", "environment", "name", name)
    for side in ("gosuslugi", "emias"):
        installation.put("systems.toml", side, "environment", name)


def _ensure_key_and_request(installation: Installation, *, signer_is_explicit: bool) -> None:
    """Create the key and certificate request if the organization is known. Never replace an existing key."""
    organization = {field: installation.value(ACCESS_FILE, "organization", field) for field in _ORGANIZATION}
    signer = installation.value("systems.toml", "gosuslugi", "signer") or "openssl-gost"
    if signer == "command" and not installation.secret(KEY):
        if installation.value("systems.toml", "gosuslugi", "key") == f"file:secrets/{KEY}":
            installation.put("systems.toml", "gosuslugi", "key", None)  # a missing file prevents the start
    elif not installation.value("systems.toml", "gosuslugi", "key") and signer_is_explicit:
        installation.put("systems.toml", "gosuslugi", "key", f"file:secrets/{KEY}")
    if signer == "command" or not all(organization.values()):
        return
    if not installation.secret(KEY):
        key_pem = gost_key() if signer == "openssl-gost" else ecdsa_key()
        if key_pem is None and signer_is_explicit:
            raise Fatal(
                "MM-ACC-KEY",
                _(
                    "Electronic signature: OpenSSL has no GOST engine on this machine; "
                    "`make system` installs it"
                ),
            )
        if key_pem is None:
            signer = "ecdsa"
            key_pem = ecdsa_key()
            installation.put("systems.toml", "gosuslugi", "signer", signer)
        installation.put_secret(KEY, key_pem)
    system = installation.value("systems.toml", "gosuslugi", "client")
    subject = {**organization, "system": system}
    if installation.value(ACCESS_FILE, "request", "named") != msgspec.json.encode(
        subject
    ).decode() or not installation.read_document(REQUEST):
        installation.write_document(REQUEST, certificate_request(installation.secret(KEY), signer, **subject))
        installation.put(ACCESS_FILE, "request", "named", msgspec.json.encode(subject).decode())
