"""Admin API under `/stand/esia` for ESIA settings and client registration (tests, loopback only)."""

from dataclasses import asdict, fields, replace
from typing import Any, get_args

import orjson
from aiohttp import web

from medmost_stand.auth.credentials import OGRN
from medmost_stand.auth.openssl import has_gost
from medmost_stand.auth.signature import kind_of
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.gosuslugi.esia.authorize import Parts
from medmost_stand.gosuslugi.esia.errors import ERRORS
from medmost_stand.gosuslugi.esia.settings import POLICY_MODES
from medmost_stand.gosuslugi.partners import Algorithm, InformationSystem
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

_LIST_FIELDS = ("redirect_uris", "scopes", "grants", "closed_services")
_STRING_FIELDS = ("name", "certificate")
_BOOLEAN_FIELDS = ("allowed", "trusted_only", "pkce")
_MAX_SKEW_SECONDS = 86_400


class EsiaAdmin:
    """Request handlers of the ESIA admin API."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts

    async def show(self, _: Call) -> web.Response:
        """Return the current settings."""
        return json_response(orjson.dumps(asdict(self._parts.settings)))

    async def change(self, call: Call) -> web.Response:
        """Update the settings in the request body and return all settings.

        The optional keys are `skew`, `legacy_rsa`, `auto_login`, `trouble`, `trouble_count` and `policies`.
        """
        body = await call.json()
        settings = self._parts.settings
        _validate_settings(body, {field.name for field in fields(settings)})
        login = body.get("auto_login")
        if login is not None and self._parts.state.population.by_login(str(login)) is None:
            raise _bad_request("auto_login: такого логина нет, см. /stand/people", "auto_login")
        for name, value in body.items():
            setattr(settings, name, value)
        if "trouble" in body and "trouble_count" not in body:
            settings.trouble_count = 1
        return await self.show(call)

    async def systems(self, _: Call) -> web.Response:
        """List the registered systems without their keys."""
        rows = [
            {
                "mnemonic": system.mnemonic,
                "name": system.name,
                "redirect_uris": system.redirects,
                "algorithm": system.algorithm,
            }
            for system in self._parts.partners.all()
        ]
        return json_response(orjson.dumps({"systems": rows}))

    async def register(self, call: Call) -> web.Response:
        """Register or update a system: its name, PEM certificate, redirect URIs, scopes and other options."""
        mnemonic = call.request.match_info["mnemonic"]
        body = await call.json()
        existing = self._parts.partners.by_mnemonic(mnemonic)
        base = existing or InformationSystem(mnemonic, mnemonic, OGRN, "")
        self._parts.partners.register(replace(base, **_parse_system(body)))
        await self._parts.state.system.storage.committed()
        return json_response(orjson.dumps({"mnemonic": mnemonic}), 201 if existing is None else 200)


def _validate_settings(body: dict[str, Any], setting_names: set[str]) -> None:
    for name in body:
        if name not in setting_names:
            raise _bad_request(f"Такого переключателя нет, есть: {', '.join(sorted(setting_names))}", name)
    skew = body.get("skew", 0)
    count = body.get("trouble_count", 0)
    if isinstance(skew, bool) or not isinstance(skew, int | float) or not 0 <= skew <= _MAX_SKEW_SECONDS:
        raise _bad_request(f"skew: нужно число секунд от 0 до {_MAX_SKEW_SECONDS}", "skew")
    if body.get("policies", "verified") not in POLICY_MODES:
        raise _bad_request(f"policies: нужно одно из значений: {', '.join(POLICY_MODES)}", "policies")
    if isinstance(count, bool) or not isinstance(count, int) or count < 0:
        raise _bad_request("trouble_count: нужно целое число от 0", "trouble_count")
    if not isinstance(body.get("legacy_rsa", False), bool):
        raise _bad_request("legacy_rsa: true или false", "legacy_rsa")
    error_code = body.get("trouble")
    if error_code is not None and (not isinstance(error_code, str) or error_code not in ERRORS):
        raise _bad_request(f"trouble: один из кодов {', '.join(ERRORS)}", "trouble")


def _parse_system(body: dict[str, Any]) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for name, value in body.items():
        if name in _STRING_FIELDS and isinstance(value, str):
            values[name] = value
        elif (
            name in _LIST_FIELDS and isinstance(value, list) and all(isinstance(item, str) for item in value)
        ):
            values["redirects" if name == "redirect_uris" else name] = tuple(value)
        elif name in _BOOLEAN_FIELDS and isinstance(value, bool):
            values[name] = value
        elif name == "algorithm" and isinstance(value, str) and value in get_args(Algorithm):
            if value != "RS256" and not has_gost():
                raise _bad_request("algorithm: у OpenSSL на этой машине нет движка GOST", name)
            values[name] = value
        else:
            raise _bad_request(f"Поле «{name}» неизвестно или не того вида", name)
    try:
        if values.get("certificate"):
            kind_of(values["certificate"])
    except ValueError:
        raise _bad_request(
            "certificate: нужен сертификат PEM с ключом ГОСТ, ECDSA или RSA", "certificate"
        ) from None
    return values


def _bad_request(text: str, field: str) -> RequestRejected:
    return RequestRejected(RejectionReason.BAD_REQUEST, text, field, status=400)
