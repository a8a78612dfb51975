"""Gateways to ESIA for end-to-end tests: their settings, and the simulator's citizens as their accounts."""

import json
from dataclasses import dataclass
from datetime import date
from typing import Any

from services.brokers import broker
from support.e2e.processes import Body, Systems

SECRET = "test-only"
CHILD_SCOPES = "kid_fullname kid_birthdate kid_gender kid_snils kid_medical_doc"
_SETTINGS = {
    "oidc_provider": 'parameters = {provider = "esia_oauth"}\nesia_only = true',
    "keycloak": 'parameters = {kc_idp_hint = "esia"}\nproof = {identity_provider = "esia"}',
}


def use_gateway(systems: Systems, issuer: str, settings: str, secret: str = SECRET) -> None:
    """Add `[citizen_openid]` to the configuration."""
    file = systems.folder / "secrets" / "gateway"
    file.touch(0o600)
    file.write_text(secret)
    client = f'issuer = "{issuer}"\nclient_id = "medmost"\nclient_secret = "file:secrets/gateway"'
    with (systems.folder / "medmost.toml").open("a") as config:
        config.write(f"\n[citizen_openid]\n{client}\n{settings}\n")


def info_of(citizen: Body, policy_status: str = "", **changes: Any) -> Body:
    """Return the `info` claim of one of `patients`. It lists the policy only if its status is given."""
    card = citizen["card"]
    policy = {"type": "MDCL_PLCY", "vrfStu": policy_status, "number": citizen["policy_number"]}
    info = {
        "uid": str(citizen["oid"]),
        "trusted": True,
        "lastName": card["lastName"],
        "firstName": card["firstName"],
        "middleName": card.get("secondName"),
        "birthDate": f"{date.fromisoformat(card['birthDate']):%d.%m.%Y}",
        "gender": card["sex"],
        "snils": card["snils"],
    }
    return info | ({"documents": [policy]} if policy_status else {}) | changes


async def patients(systems: Systems, min_age: int = 18, max_age: int = 200) -> list[Body]:
    """Return the citizens without seeded problems whose `card` in EMIAS has a SNILS."""
    policies = (await systems.export("emias", "policies")).values()
    cards = {card.get("policyNumber"): card for card in policies if card.get("snils")}
    return [
        citizen | {"card": cards[citizen["policy_number"]]}
        for citizen in await systems.citizens()
        if min_age <= citizen["age"] <= max_age and citizen["policy_number"] in cards
        if not citizen["planted"] and (citizen["trusted"] or max_age < 18)
    ]


async def esia_calls(systems: Systems) -> list[str]:
    """Return the paths of the simulated ESIA that have been called."""
    paths = [row["path"] for row in (await systems.call("gosuslugi", "GET", "/stand/calls"))["calls"]]
    return [path for path in paths if path.startswith(("/aas/", "/rs/", "/esia-rs/", "/idp/", "/public/"))]


@dataclass
class RealGateway:
    """A server of `tools/servers/openid.py` through which an installation signs citizens in."""

    name: str
    issuer: str
    systems: Systems

    @classmethod
    def connect(cls, name: str, systems: Systems) -> RealGateway:
        use_gateway(systems, broker(name), _SETTINGS[name])
        return cls(name, broker(name), systems)

    async def add_account(self, login: str, info: Body, realm: str = "esia") -> None:
        """Create an account with the password `SECRET`. Keycloak's realm `gateway` has the local accounts."""
        session = self.systems.session
        if self.name == "oidc_provider":
            (await session.put(f"{self.issuer}/accounts/{login}", json=info)).raise_for_status()
            return
        origin = self.issuer.removesuffix("/realms/gateway")
        form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": SECRET}
        async with session.post(
            f"{origin}/realms/master/protocol/openid-connect/token", data=form
        ) as response:
            headers = {"Authorization": f"Bearer {(await response.json())['access_token']}"}
        user = {
            "username": login,
            "enabled": True,
            "email": f"{login}@example.test",
            "firstName": "Test",
            "lastName": "Account",
            "credentials": [{"type": "password", "value": SECRET}],
            "attributes": {"info": [json.dumps(info)]},
        }
        url = f"{origin}/admin/realms/{realm}/partialImport"
        async with session.post(url, json={"users": [user]}, headers=headers) as response:
            response.raise_for_status()
