"""A mistake with an account can be corrected from the pages."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import segno

from medmost.auth.throttle import MAX_FAILURES_PER_ADDRESS
from medmost.domain.errors import Fatal
from support.console.action_cases.accounts import PASSWORD, totp, with_passkeys
from support.console.actions import Click, find_form, open_page
from support.console.server import ConsoleEnv, console_env
from support.console.users import sign_in
from support.fakes.security_key import SoftwareKey

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def test_last_administrator_keeps_the_role(env: ConsoleEnv) -> None:
    await env.operate("user.role", name="viewer", role="admin")
    await env.operate("user.disable", name="viewer")
    with pytest.raises(Fatal, match="MM-USER-LAST"):
        await env.operate("user.role", name="admin", role="viewer")
    with pytest.raises(Fatal, match="MM-USER-LAST"):  # the two have disabled each other at the same time
        await env.operate("user.disable", name="admin", actor="viewer", alone=False)
    await env.operate("user.disable", name="viewer", enable=True)
    assert (await env.operate("user.role", name="admin", role="viewer"))[1]["role"] == "viewer"


async def test_role_form_starts_from_the_current_role(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:
        for confirmation in ("said=user", "said=nothing"):
            click = Click("/users", "^Change the role: clerk", {"organization": "1.2.643.5.1"})
            assert (
                confirmation
                in (await find_form(await open_page(client, "/users"), click, "/users").submit(client))[1]
            )
    (clerk,) = (row for row in (await env.operate("user.list"))[1] if row["name"] == "clerk")
    assert (clerk["role"], clerk["organization"]) == ("clerk", "1.2.643.5.1")


async def test_new_password_ends_only_that_users_lockout(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:
        for name in ("viewer", "clerk"):
            for _ in range(MAX_FAILURES_PER_ADDRESS):
                await sign_in(client.session, name, password="wrong")
            assert await sign_in(client.session, name) == 429
        await env.operate("user.passwd", name="viewer", password=PASSWORD)
        assert await sign_in(client.session, "viewer", password=PASSWORD) == 303
        assert await sign_in(client.session, "clerk") == 429


async def test_key_survives_a_mistyped_code_and_recovery_codes_survive_a_reload(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        page = await open_page(client, "/own")
        (secret,) = page.xpath("//input[@name='secret']/@value")
        page, _ = await find_form(page, Click("/own", "^Require", {"code": "0"}), "/own/code").submit(client)
        assert "MM-USER-CODE" in page.text_content()
        form = find_form(page, Click("/own", "^Require", {"code": totp(env, secret)}), "/own/code")
        codes = (await form.submit(client))[0].xpath("//li/code/text()")
        assert (await form.submit(client))[1] == "/own?said=nothing"
        assert await sign_in(client.session, "senior", code=codes[0]) == 303


async def test_passkey_is_added_only_once(env: ConsoleEnv) -> None:
    async with with_passkeys(env) as client:
        answer = SoftwareKey(b"fourth").register((await client.request("GET", "/own/passkey"))[1])
        for _ in range(2):
            await client.request("POST", "/own/passkey", data={"name": "fourth", "answer": answer})
        assert len((await open_page(client, "/own")).xpath("//form[@action='/own/passkey/remove']")) == 4


async def test_doctors_snils_is_shown_and_belongs_to_one_enabled_account(env: ConsoleEnv) -> None:
    doctor = {"role": "doctor", "snils": "112-233-445 95"}
    await env.operate("user.role", name="doctor", **doctor)
    async with env.browser("admin") as client:
        assert "11223344595" in (await open_page(client, "/users")).xpath("string(//tr[@data-user='doctor'])")
    with pytest.raises(Fatal, match="MM-USER-SNILS"):
        await env.operate("user.add", name="second", password=PASSWORD, **doctor)
    with pytest.raises(Fatal, match="MM-USER-SNILS"):
        await env.operate("user.role", name="viewer", **doctor)
    assert [row["name"] for row in (await env.operate("user.list"))[1] if row["snils"]] == ["doctor"]
    await env.operate("user.disable", name="doctor")
    await env.operate("user.add", name="second", password=PASSWORD, **doctor)
    with pytest.raises(Fatal, match="MM-USER-SNILS"):
        await env.operate("user.disable", name="doctor", enable=True)


async def test_blocked_account_is_marked_until_it_gets_a_new_password(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:

        async def marked() -> list[str]:
            page = await open_page(client, "/users")
            return list(page.xpath("//tr[contains(th, 'blocked after wrong passwords')]/@data-user"))

        for _ in range(MAX_FAILURES_PER_ADDRESS):
            assert await marked() == []
            await sign_in(client.session, "viewer", "wrong")
        assert await marked() == ["viewer"]
        await env.operate("user.passwd", name="viewer", password="seven green kettles")
        assert await marked() == []


async def test_qr_code_contains_the_key_of_the_page(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as client:
        page = await open_page(client, "/own")
    (uri,) = page.xpath("//a[starts-with(@href, 'otpauth:')]/@href")
    modules = page.xpath("//*[@aria-label='QR code']//path/@d")[-1]
    assert f'd="{modules}"' in segno.make_qr(str(uri)).svg_inline()
