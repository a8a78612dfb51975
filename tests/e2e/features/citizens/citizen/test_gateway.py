"""The citizen's pages and `check` with a gateway to ESIA that fails or omits claims."""

import re
from contextlib import asynccontextmanager

import pytest

from support.e2e import prefork
from support.e2e.citizen_page import browser
from support.e2e.gateways import CHILD_SCOPES, esia_calls, info_of, patients, use_gateway
from support.e2e.processes import command, medmost, run_operation, simulator_process, until
from support.fakes.oidc_provider import SECRET, Person, openid_provider

pytestmark = pytest.mark.slow
PROOF = {"idp": "esia"}
FREQUENT_SECRET_CHECKS = prefork.setup(
    "from medmost.features.administration.keys import secret_reload; secret_reload.CHECK_INTERVAL_SECONDS = 1"
)


@pytest.fixture(autouse=True)
def _plain_http(monkeypatch):
    monkeypatch.setenv("AUTHLIB_INSECURE_TRANSPORT", "1")


@asynccontextmanager
async def installation(tmp_path, secret=SECRET):
    """Yield the systems and the gateway's only account, which a test changes between sign-ins."""
    person = Person("5", PROOF)
    with openid_provider([person]) as issuer:
        async with simulator_process(tmp_path, people=30, seed=6, kinds=["policy"]) as systems:
            use_gateway(systems, issuer, 'proof = {idp = "esia"}', secret)
            yield systems, person


async def sign_in(client):
    form = await client.get("/link/login")
    return await client.post(form.url, sub="5")


async def findings(systems, code, **environ):
    report = (await command(systems, "check", "--json", **environ)).json()
    return " ".join(item["en"] for item in report["findings"] if item["code"] == code)


def states(page):
    return re.findall(r'data-state="(\w+)"', page.text)


async def test_failed_sign_in_gives_no_session_and_is_explained_to_staff(tmp_path):
    async with (
        installation(tmp_path, secret="outdated") as (systems, person),
        medmost(systems, **FREQUENT_SECRET_CHECKS) as service,
        browser(systems) as client,
    ):
        citizen = (await patients(systems))[0]
        valid = {"info": info_of(citizen)}

        async def fails(claims, user_info, status, code):
            person.claims, person.user_info = claims, user_info
            page = await sign_in(client)
            assert (page.status, code in page.text) == (status, True)
            assert "Выйти и начать заново" in page.text
            assert "prompt=login" in (await client.get("/link/login")).url  # the gateway has no logout
            assert (await client.get("/link/export")).status == 400

        await fails(PROOF, valid, 503, "MM-OPENID-DOWN")
        assert "citizen_openid.client_secret" in service.logged()
        (systems.folder / "secrets/gateway").write_text(SECRET)

        async def has_new_secret():
            return (await sign_in(client)).status == 200

        await until(has_new_secret, "a sign-in with the rotated secret", 120)
        await fails(PROOF, {"info": info_of(citizen, trusted=False)}, 403, "MM-LINK-UNTRUSTED")
        await fails(PROOF | valid, None, 503, "MM-OPENID-DOWN")
        await fails(PROOF, valid | {"sub": "6"}, 403, "MM-LINK-TOKEN")
        await fails({}, valid | PROOF, 403, "MM-LINK-TOKEN")
        await fails(PROOF, {"info": info_of(citizen, uid="5", snils=None)}, 403, "MM-LINK-TOKEN")
        reported = await findings(systems, "MM-CHECK-SIGN-IN")
        assert ("failed with MM-LINK-TOKEN" in reported, "claims: info.uid, info.snils" in reported) == (
            True,
            True,
        )
        assert "info.uid, info.snils" in service.logged()

        person.user_info = valid
        page = await sign_in(client)
        assert await findings(systems, "MM-CHECK-SIGN-IN") == ""
        page = await client.post("/link/leave", mark=page.input_values("mark")[0])
        assert (page.status, "закройте все окна браузера" in page.text) == (200, True)
        assert "prompt=login" in (await client.get("/link/login")).url
        await sign_in(client)
        assert "prompt=login" in (await client.get("/link/login")).url  # the citizen has not logged out
        async with browser(systems) as unused:
            assert "prompt" not in (await unused.get("/link/login")).url
        assert "end_session_endpoint" in await findings(systems, "MM-CHECK-LOGOUT")
        assert all(
            path.startswith("/esia-rs/") for path in await esia_calls(systems)
        )  # the organization's token


async def test_parent_acts_for_a_child_only_if_the_gateway_lists_children(tmp_path):
    async with installation(tmp_path) as (systems, person), browser(systems) as client:
        parent = (await patients(systems))[0]
        child = (await patients(systems, 0, 14))[0]
        person.user_info = {"info": info_of(parent, kids=[info_of(child, "VERIFIED", id=child["oid"])])}
        children = {"MEDMOST_CITIZEN_OPENID__CLAIMS__CHILDREN": "info.kids"}
        assert "kid_medical_doc" in await findings(systems, "MM-CHECK-CHILDREN", **children)
        children["MEDMOST_CITIZEN_OPENID__SCOPES"] = f"openid {CHILD_SCOPES}"
        await command(systems, "sync", "--kind", "policy")
        async with medmost(systems, **children):
            paper = {
                "oid": str(parent["oid"]),
                "policy_number": parent["policy_number"],
                "consent": {"text": "да"},
            }
            await run_operation(systems, "link.import", rows=[paper])
            page = await sign_in(client)
            assert (states(page), 'id="children"' in page.text) == (["linked", "free"], False)
            assert states(await client.give_consent(1)) == ["linked", "linked"]
            assert await findings(systems, "MM-CHECK-CHILDREN") == ""
        async with medmost(systems):
            page = await sign_in(client)
            assert (states(page), 'id="children"' in page.text) == (["linked"], True)
            assert (await findings(systems, "MM-CHECK-CHILDREN")).endswith("/link: 1")
            assert states(await client.withdraw_consent()) == ["free"]
