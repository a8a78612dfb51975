"""A user's clinic is set together with the role, and only an explicit request lifts the limit."""

from pathlib import Path

import pytest

from support.console.server import console_env
from support.console.users import PASSWORD

CLINIC = "1.2.643.5.1"
OTHER_CLINIC = "1.2.643.5.2"


@pytest.mark.parametrize("through", ["page", "api"])
async def test_change_applies_to_an_open_session(tmp_path: Path, through: str) -> None:
    async with console_env(tmp_path) as env, env.browser("admin") as admin:
        auth = env.console.state.ports.auth
        token = await auth.sign_in("viewer", PASSWORD)
        for entered, expected in [
            ("", "none"),
            (CLINIC, CLINIC),
            ("", CLINIC),
            (" ", CLINIC),
            ("ГП 2", CLINIC),
            (f" {OTHER_CLINIC} ", OTHER_CLINIC),
            ("all", ""),
            ("", ""),
        ]:
            change = {"role": "clerk", "organization": entered}
            if through == "api":
                _, body = await admin.request("PUT", "/api/v1/users/viewer", change)
            else:
                form = {"act": "role", "name": "viewer", "_csrf": admin.csrf_token, **change}
                _, body = await admin.request("POST", "/users", data=form)
            assert ("MM-USER-ORGANIZATION" in str(body)) == (entered == "ГП 2")
            assert (await auth.authenticate(token)).organization == expected


@pytest.mark.parametrize(("entered", "expected"), [(f" {CLINIC} ", CLINIC), ("all", ""), ("", "none")])
async def test_new_user_gets_the_clinic(tmp_path: Path, entered: str, expected: str) -> None:
    async with console_env(tmp_path) as env:
        await env.operate(
            "user.add", name="new", role="clerk", password=PASSWORD, organization=entered, actor="admin"
        )
        _, users = await env.operate("user.list")
        assert [user["organization"] for user in users if user["name"] == "new"] == [expected]


async def test_clerk_without_a_clinic_is_reported_and_another_role_is_not_limited(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        _, result = await env.operate("user.role", name="operator", role="clerk", actor="admin")
        assert result["organization"] == "none"
        async with env.browser("operator") as clerk:
            assert b"no clinic is assigned to you" in (await clerk.request("GET", "/entries?lang=en"))[1]
        await env.operate("user.role", name="operator", role="operator", actor="admin")
        assert {user["organization"] for user in (await env.operate("user.list"))[1]} == {""}
