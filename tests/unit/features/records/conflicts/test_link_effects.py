"""A decision on a policy warns if, and only if, it suspends the citizen's link or holds the policy."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.store.records.consents import links
from support.console.actions import Click, find_form, open_page
from support.console.server import console_env
from support.memory.clinic import ANNA, FIRST
from support.memory.patients import document, result

pytestmark = pytest.mark.slow
OTHER = {"first_name": "Алла", "last_name": "Ежова"}


@pytest.mark.parametrize(
    ("portal", "take", "suspends", "holds"),
    [
        (OTHER, "Gosuslugi", True, False),
        (OTHER, "EMIAS", False, False),
        (OTHER | {"first_name": "Ана"}, "Gosuslugi", False, False),
    ],
)
async def test_warning_predicts_the_suspension(
    tmp_path: Path, portal: dict[str, str], take: str, suspends: bool, holds: bool
) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        backend = env.backend
        for side, person in ((Side.EMIAS, ANNA), (Side.GOSUSLUGI, ANNA | portal)):
            backend.systems[side].put("policy", document("policy", side, policy_number=FIRST, **person))
        await backend.synchronize()
        row = {"oid": "1000000001", "policy_number": FIRST, "consent": {"text": "да"}}
        await env.operate("link.import", rows=[row])
        backend.emias.put("result", result(FIRST, "first"))
        await backend.synchronize()
        click = Click("/tasks?cause=conflict&field=first_name", f"^Keep: {take}")
        form = find_form(await open_page(client, click.page), click, "/conflicts/{id}")
        assert "said=resolved" in (await form.submit(client))[1]
        await backend.synchronize()
        link = await backend.database.read(lambda tx: links.by_id(tx, backend.context.cipher, 1))
        others = (await env.operate("conflicts.page"))[1]["rows"]
    question = form.question or ""
    assert link is not None
    assert ("Suspends the citizen's link" in question, link.suspension is not None) == (suspends, suspends)
    assert ("other conflicts are closed" in question, not others) == (holds, holds)
