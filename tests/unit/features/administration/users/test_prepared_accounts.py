"""An administrator can limit an OpenID clerk to a clinic before the first sign-in."""

import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import typer
from msgspec import structs

from medmost.auth import store as accounts
from medmost.auth.oidc import ProviderUser
from medmost.config.settings import OpenIdSettings
from medmost.domain.errors import Fatal, Refused
from medmost.features.administration.users import cli
from support.console.server import ConsoleEnv, console_env

CLINIC = "1.2.643.5.1.13.13.12.2.77.1"


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        server.app.config = structs.replace(
            server.app.config, openid=OpenIdSettings(issuer="https://a.invalid")
        )
        yield server


async def prepare(env: ConsoleEnv, name: str, **changes: str) -> dict[str, str]:
    arguments = {"name": name, "role": "clerk", "organization": CLINIC, "actor": "admin"} | changes
    return (await env.operate("user.role", **arguments))[1]


async def sign_in(env: ConsoleEnv, subject: str, login: str, role: str = "clerk") -> tuple[str, str]:
    auth = env.console.state.auth
    identity = ProviderUser(subject=subject, name=login, role=role, proved_at=None, has_code=False)
    user = await auth.authenticate(await auth.sign_in_with_provider(identity))
    return user.role, user.organization


async def test_clinic_applies_to_the_named_user_from_the_first_sign_in(env: ConsoleEnv) -> None:
    for entered, login, other in (
        ("nina", "Nina@gp1.example", "nina2"),
        ("desk1", "desk1", "desk"),
        ("desk@gp1.example", "desk@gp1.example", "desk@gp2.example"),
        ("Нина", "нина", "Ольга"),
        ("clerk@gp1.example", "clerk", "clerk7"),  # a local account has this name
    ):
        await prepare(env, entered, organization=f"{CLINIC}0")
        assert (await prepare(env, entered))["expected_login"] == entered.lower()
        assert await sign_in(env, f"other {login}", other) == ("clerk", "none")
        assert await sign_in(env, login, login) == ("clerk", CLINIC)
        assert await sign_in(env, login, "renamed") == ("clerk", CLINIC)
        assert await sign_in(env, f"namesake {login}", login) == ("clerk", "none")
    assert not any(user["expected_login"] for user in (await env.operate("user.list"))[1])


async def test_prepared_account_grants_nothing(env: ConsoleEnv) -> None:
    with pytest.raises(Fatal, match="MM-USER-ORGANIZATION"):
        await prepare(env, "nina", role="senior")
    await prepare(env, "nina")
    with pytest.raises(Fatal, match="MM-USER-OPENID"):
        await env.operate("user.passwd", name="nina", password="Stand-pult-2", actor="admin")
    async with env.browser("admin") as client:
        html = (await client.request("GET", "/users?lang=en"))[1].decode()
    assert "awaits the first OpenID sign-in of nina" in html
    assert f"double entry: {CLINIC}" in html
    assert await sign_in(env, "1", "nina") == ("clerk", CLINIC)
    await prepare(env, "olga")
    await env.operate("user.disable", name="olga", actor="admin")
    with pytest.raises(Refused, match="MM-OPENID-ROLE"):
        await sign_in(env, "2", "olga")


async def test_unknown_user_is_otherwise_an_error(env: ConsoleEnv) -> None:
    for changes in (
        {"organization": ""},
        {"organization": "all"},
        {"role": "doctor", "organization": "", "snils": "11223344595"},
    ):
        with pytest.raises(Fatal, match="MM-USER-NONE"):
            await prepare(env, "nina", **changes)
    with pytest.raises(Fatal, match="MM-USER-NONE"):
        await prepare(env, " ")
    env.app.config = structs.replace(env.app.config, openid=OpenIdSettings())
    with pytest.raises(Fatal, match="MM-USER-NONE"):
        await prepare(env, "nina")


def test_command_explains_the_limit_on_stderr(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    monkeypatch.setattr(cli, "perform", lambda *_: (0, {"changed": "nina", "expected_login": "nina"}))
    with pytest.raises(typer.Exit):
        cli.role_(name="nina", role="clerk", organization=CLINIC, json=True)
    printed = capsys.readouterr()
    assert json.loads(printed.out)["changed"] == "nina"
    assert "limits lists and figures" in printed.err
    assert "when nina first signs in" in printed.err


async def test_user_whom_the_provider_makes_a_clerk_has_no_clinic(env: ConsoleEnv) -> None:
    identity = ProviderUser(subject="1", name="nina", role="viewer", proved_at=None, has_code=False)
    await env.console.state.auth.sign_in_with_provider(identity)
    assert await sign_in(env, "1", "nina") == ("clerk", "none")
    await prepare(env, "nina", organization="all")
    assert await sign_in(env, "1", "nina") == ("clerk", "")


async def test_limit_ends_when_the_provider_gives_a_clerk_another_role(env: ConsoleEnv) -> None:
    await prepare(env, "nina")
    assert await sign_in(env, "1", "nina") == ("clerk", CLINIC)
    assert await sign_in(env, "1", "nina", "senior") == ("senior", "")


@pytest.mark.parametrize(("role", "clinic"), [("clerk", CLINIC), ("admin", ""), ("operator", "")])
async def test_provider_does_not_open_all_clinics_to_a_locked_account(
    env: ConsoleEnv, role: str, clinic: str
) -> None:
    await sign_in(env, "1", "nina", "viewer")
    await env.backend.database.write(lambda tx: accounts.set_organization(tx, "nina", CLINIC))
    for provided in ("viewer", "operator"):
        with pytest.raises(Refused, match="MM-USER-CLINIC"):
            await sign_in(env, "1", "nina", provided)
    if role == "operator":
        await prepare(env, "nina", role=role, organization="all")
    assert await sign_in(env, "1", "nina", role) == (role, clinic)
