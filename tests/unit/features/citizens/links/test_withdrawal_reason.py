"""The reason for a withdrawal is stored with the patient's data, and is erased with it."""

from pathlib import Path

import pytest

from support.console.server import console_env
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.privacy.search import marks_by_table, plain_rows

pytestmark = pytest.mark.slow

REASON = "mark-withdrawal-reason"


async def test_reason_is_shown_to_a_consent_officer_until_the_erasure(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as officer:
        clinic = Clinic(env.backend, ManualClock())
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        status, page = await officer.request("POST", "/links/1/revoke", data={"reason": REASON})
        assert (status, REASON in page.decode()) == (200, True)
        assert REASON not in str(await env.operate("link.list"))
        assert REASON in str(await env.operate("link.list", values=True))
        assert REASON not in str(await env.backend.database.read(plain_rows))
        assert await marks_by_table(env.backend) == {"link": {REASON}}  # a key rotation covers this body
        _, erased = await env.operate("person.erase", policy=FIRST)
        assert await marks_by_table(env.backend) == {}
    files = [file for file in tmp_path.rglob("*") if file.is_file()]
    assert Path(erased["act"]) in files
    assert [file for file in files if REASON.encode() in file.read_bytes()] == []


@pytest.mark.parametrize("role", ["security", "auditor"])
async def test_journal_shows_the_reason_until_the_erasure(tmp_path: Path, role: str) -> None:
    async def shown() -> int:
        status, page = await reader.request("GET", "/journal?act=link.revoke")
        assert status == 200
        return page.decode().count(REASON)

    async with console_env(tmp_path) as env, env.browser(role) as reader:
        clinic = Clinic(env.backend, ManualClock())
        await clinic.register(FIRST, ANNA)
        for _ in range(2):  # the second link must not lend its reason to the entry of the erased one
            await clinic.link(FIRST)
            (link,) = (await env.operate("link.list"))[1]
            await env.operate("link.revoke", id=link["id"], reason=REASON)
            assert await shown() == 1
            await env.operate("person.erase", policy=FIRST)
            assert await shown() == 0
