"""Tests for entering policy numbers.

Every input accepts a number in groups of four digits, as printed on the card. An invalid number is reported
at its field.
"""

import re
from pathlib import Path

import pytest

from support.console.server import console_env

pytestmark = pytest.mark.slow

NUMBER = "7756410834123459"
PRINTED = "7756 4108-3412\u00a03459"


async def test_grouped_number_is_accepted_everywhere(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        fields = {"policyNumber": NUMBER, "policyType": "1", "lastName": "Рыбова", "firstName": "Алёна"}
        env.backend.emias.put("policy", fields | {"birthDate": "1979-11-08", "sex": "F", "status": "ACTIVE"})
        await env.backend.synchronize()
        _, pairs = await env.operate("pairs.find", policy_number=PRINTED)
        assert [pair["kind"] for pair in pairs] == ["policy"]
        assert len((await env.operate("pairs.show", kind="policy", key=PRINTED))[1]) == 1
        assert (await env.operate("entries.needed", policy_number=PRINTED))[0] == 0
        row = {
            "oid": "1000000001",
            "policy_number": PRINTED,
            "birth_date": "8.11.79",
            "consent": {"paper": "№ 1"},
        }
        status, response = await client.request("POST", "/api/v1/links", {"rows": [row]})
        assert (status, len(response["linked"])) == (200, 1)


@pytest.mark.parametrize("number", ["7,75E+15", "775641083412345", "7756 4108", "нет"])
async def test_invalid_number_is_reported_at_its_field(tmp_path: Path, number: str) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        row = {"oid": "1000000001", "policy_number": number, "birth_date": "08.11.1979"}
        status, response = await client.request(
            "POST", "/api/v1/links", {"rows": [row | {"consent": {"paper": "№ 1"}}]}
        )
        assert (status, [(error["field"], error["code"]) for error in response["refused"]]) == (
            200,
            [("policy_number", "MM-LINK-POLICY")],
        )
        form = row | {"paper": "№ 1", "_csrf": client.csrf_token}
        async with client.session.post(
            "/links", data=form, headers={"X-CSRF-Token": client.csrf_token}
        ) as page:
            assert page.status == 400
            text = await page.text()
        assert "MM-LINK-POLICY" in text
        assert re.search(r'name="policy_number"[^>]*aria-invalid="true"', text)
        assert 'value="1000000001"' in text
