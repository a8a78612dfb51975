"""Only a clerk has a clinic. An explicit request or another role lifts the limit."""

from pathlib import Path

import pytest

from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.domain.errors import Fatal
from support.console.actions import Click, find_form, open_page
from support.console.server import console_env
from support.console.users import PASSWORD, sign_in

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
                form = {"act": "role", "name": "viewer", "seen": "?", "_csrf": admin.csrf_token, **change}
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


async def test_no_other_role_gets_a_clinic(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for role in sorted(set(Role) - {Role.CLERK}):
            account = {"role": role, "organization": CLINIC, "snils": "11223344595" * (role == "doctor")}
            with pytest.raises(Fatal, match="MM-USER-ORGANIZATION"):
                await env.operate("user.add", name="new", password=PASSWORD, **account)
            with pytest.raises(Fatal, match="MM-USER-ORGANIZATION"):
                await env.operate("user.role", name="clerk", **account)


@pytest.mark.parametrize("fields", [{}, {"organization": ""}], ids=["prefilled", "cleared"])
async def test_limit_ends_with_the_role_and_the_page_says_so(tmp_path: Path, fields: dict[str, str]) -> None:
    async with console_env(tmp_path) as env, env.browser("admin") as admin:
        await env.operate("user.role", name="clerk", role="clerk", organization=CLINIC)
        auth = env.console.state.ports.auth
        token = await auth.sign_in("clerk", PASSWORD)
        page = await open_page(admin, "/users")
        assert "will see all clinics" in page.xpath("string(//tr[@data-user='clerk'])")
        click = Click("/users", "^Change the role: clerk", {"role": "senior"} | fields)
        _, location = await find_form(page, click, "/users").submit(admin)
        assert "now sees all clinics" in (await open_page(admin, location)).text_content()
        user = await auth.authenticate(token)
        assert (user.role, user.organization) == ("senior", "")
        entry = (await env.operate("journal.page", act="user.role"))[1]["rows"][0]
        assert "'all'" in str(entry)


@pytest.mark.parametrize(
    ("click", "expected"),
    [
        (Click("/users", "^Confirm all clinics: operator"), ("senior", "")),
        (Click("/users", "^Change the role: operator", {"role": "clerk"}), ("clerk", CLINIC)),
    ],
)
async def test_limited_account_of_another_role_is_locked_until_an_administrator_decides(
    tmp_path: Path, click: Click, expected: tuple[str, str]
) -> None:
    async with console_env(tmp_path) as env, env.browser("admin") as admin:
        auth = env.console.state.ports.auth
        token = await auth.sign_in("operator", PASSWORD)
        await env.backend.database.write(lambda tx: accounts.set_organization(tx, "operator", CLINIC))
        assert await auth.authenticate(token) is None
        await env.operate("user.disable", name="operator", actor="admin")
        await env.operate("user.disable", name="operator", enable=True)
        await env.operate("user.passwd", name="operator", password=PASSWORD)
        await env.operate("user.role", name="operator", role="senior")
        assert await sign_in(admin.session, "operator", "wrong") == 401
        assert await sign_in(admin.session, "operator") == 403
        credentials = {"name": "operator", "password": PASSWORD}
        status, problem = await admin.request("POST", "/api/v1/session", credentials)
        assert (status, problem["code"]) == (403, "MM-USER-CLINIC")
        assert "limited to a clinic: operator" in str(await env.operate("check"))
        page = await open_page(admin, "/users")
        assert page.xpath("//tr[.//*[contains(@class, 'pill')][.='locked']]/@data-user") == ["operator"]
        await find_form(page, click, "/users").submit(admin)
        user = await auth.authenticate(await auth.sign_in("operator", PASSWORD))
        assert (user.role, user.organization) == expected
        assert "MM-USER-CLINIC" not in str(await env.operate("check"))
