"""Register with both simulated systems, for `medmost access --register`.

Only the simulator has registration endpoints. The real systems use web portals and written applications. Each
response is saved before the next request, and existing registrations are left unchanged, so the process can
be repeated or resumed.
"""

import base64
from collections.abc import Mapping
from typing import Any

import aiohttp
import orjson

from medmost.crypto.tls import default_https_context
from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.record import SYSTEM_NAMES
from medmost.features.setup.registration.certificate_request import same_key
from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.setup.registration.forms import SCOPES, redirect_addresses
from medmost.features.setup.registration.service import CERTIFICATE, KEY, REQUEST, store_certificate
from medmost.features.setup.registration.steps import calls_esia
from medmost.translation import Message
from medmost.translation import gettext as _

_TIMEOUT_SECONDS = 30.0
Body = dict[str, Any]


async def register(installation: Installation, answers: Mapping[str, str]) -> None:
    """Register with Gosuslugi and then with EMIAS. `answers` contains the login and password for each.

    On the federal route, Gosuslugi only issues the certificate. A clinic's own system has no registration.

    Raises:
        Fatal: MM-ACC-STAND if the environment is not the simulator or a required value is missing.
        Refused: MM-ACC-REFUSED, with the system's error message.
        Transient: MM-ACC-UNREACHABLE if the connection fails.
    """
    clinic = installation.clinic_system()
    is_simulated = clinic.system == "emias" or (not clinic.fhir and "emias.login" in answers)
    sides = ["gosuslugi", "emias"] if is_simulated else ["gosuslugi"]
    required = [f"{side}.{name}" for side in sides for name in ("login", "password")]
    missing = [key for key in required if key not in answers]
    if installation.value("medmost.toml", "environment", "name") != "stand":
        raise _registration_error(
            _("only the simulator has a registration API; use the web portals of the real systems")
        )
    if missing:
        raise _registration_error(_(t"--register needs {', '.join(missing)}"))
    lacks_mnemonic = calls_esia(installation) and not installation.value(
        "systems.toml", "gosuslugi", "client"
    )
    if lacks_mnemonic or not installation.read_document(REQUEST):
        raise _registration_error(_("set the organization and the system's mnemonic first"))
    for side in sides:
        credentials = f"{answers[f'{side}.login']}:{answers[f'{side}.password']}".encode()
        headers = {"Authorization": f"Basic {base64.b64encode(credentials).decode()}"}  # RFC 7617
        timeout = aiohttp.ClientTimeout(total=_TIMEOUT_SECONDS)
        async with aiohttp.ClientSession(headers=headers, timeout=timeout) as session:
            api = _RegistrationClient(side, installation.value("systems.toml", side, "base_url"), session)
            await (_register_gosuslugi if side == "gosuslugi" else _register_emias)(installation, api)


class _RegistrationClient:
    """A client for one system's registration API."""

    def __init__(self, side: str, base: str, session: aiohttp.ClientSession) -> None:
        self.side = side
        self._base = base
        self._session = session

    async def call(self, method: str, path: str, body: Body | None = None) -> tuple[int, Body]:
        """Send a request and return the status and body. Raise an error unless it succeeds."""
        text = SYSTEM_NAMES[self.side]
        try:
            data = None if body is None else orjson.dumps(body)
            headers = {"Content-Type": "application/json"}
            async with self._session.request(
                method, self._base + path, data=data, headers=headers, ssl=default_https_context()
            ) as response:
                status = response.status
                raw = await response.read()
        except aiohttp.ClientError, TimeoutError, OSError:
            raise Transient("MM-ACC-UNREACHABLE", _(t"{text} cannot be reached")) from None
        try:
            payload = orjson.loads(raw)
        except orjson.JSONDecodeError:
            payload = None
        if status in (200, 201) and isinstance(payload, dict):
            return status, payload
        code, message = _parse_error(payload)
        raise Refused(
            "MM-ACC-REFUSED",
            _(t"{text} rejected the registration: {message} ({status})"),
            said=code,
            reason=message,
        )


def _parse_error(body: Any) -> tuple[str, str]:
    error = body.get("error", body) if isinstance(body, dict) else {}
    error = error if isinstance(error, dict) else {}
    message = str(
        error.get("message") or error.get("description") or "ответ не разобран / no readable answer"
    )
    return str(error.get("code") or ""), message[:300]


async def _register_gosuslugi(installation: Installation, api: _RegistrationClient) -> None:
    base = "/api/partners/v1"
    mnemonic = installation.value("systems.toml", "gosuslugi", "client")
    await api.call("PUT", f"{base}/organization", _organization(installation))
    certificate = installation.secret(CERTIFICATE)
    if not certificate or not same_key(installation.secret(KEY), certificate):
        __, issued = await api.call(
            "POST", f"{base}/certificates", {"request": installation.read_document(REQUEST)}
        )
        store_certificate(installation, str(issued.get("certificate")))
    if not calls_esia(installation):
        return
    system = {
        "name": f"medmost {mnemonic}",
        "certificate": installation.secret(CERTIFICATE),
        "redirect_uris": redirect_addresses(installation),
        "scopes": list(SCOPES),
    }
    __, registered = await api.call("PUT", f"{base}/systems/{mnemonic}", system)
    has_key = _is_registered_secret(installation.secret("gosuslugi.api-key"), registered.get("api_keys"))
    if installation.needs_exchange() and not has_key:
        __, created = await api.call("POST", f"{base}/systems/{mnemonic}/api-keys", {})
        installation.put_secret("gosuslugi.api-key", str(created["api_key"]))


async def _register_emias(installation: Installation, api: _RegistrationClient) -> None:
    client = installation.value("systems.toml", "emias", "client_id")
    if not client:
        mnemonic = installation.value("systems.toml", "gosuslugi", "client") or "medmost"
        client = mnemonic.lower().replace("_", "-")
        installation.put("systems.toml", "emias", "client_id", client)
    path = f"/api/integration/v1/points/{client}"
    body = {"name": f"medmost {client}", "organization": _organization(installation)}
    status, registered = await api.call("PUT", path, body)
    if status == 201:
        installation.put_secret("emias.client-secret", str(registered["client_secret"]))
    elif not _is_registered_secret(
        installation.secret("emias.client-secret"), [registered.get("client_secret")]
    ):
        __, created = await api.call("POST", f"{path}/secret", {})
        installation.put_secret("emias.client-secret", str(created["client_secret"]))
    if not _is_registered_secret(installation.secret("emias.api-key"), registered.get("api_keys")):
        __, created = await api.call("POST", f"{path}/api-keys", {})
        installation.put_secret("emias.api-key", str(created["api_key"]))


def _is_registered_secret(secret: str, entries: Any) -> bool:
    """Return whether a stored secret matches one that the system lists by its last four characters."""
    suffixes = (
        [entry.get("end") for entry in entries if isinstance(entry, dict)]
        if isinstance(entries, list)
        else []
    )
    return bool(secret) and f"…{secret[-4:]}" in suffixes


def _organization(installation: Installation) -> Body:
    return {
        field: installation.value(ACCESS_FILE, "organization", field) for field in ("name", "ogrn", "inn")
    }


def _registration_error(message: Message) -> Fatal:
    return Fatal("MM-ACC-STAND", _(t"Registration: {message}"))
