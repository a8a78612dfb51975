"""A decision on a policy warns if, and only if, it suspends the citizen's link or holds the policy."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.records.conflicts.link_effects import consequences_of
from medmost.features.records.conflicts.schemas import Consequence, ResolveAlike
from medmost.handlers import effects
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet
from support.console.actions import Click, find_form, open_page
from support.console.server import console_env
from support.memory.clinic import ANNA, FIRST
from support.memory.patients import document, result

pytestmark = pytest.mark.slow
CONSENT = {"oid": "1000000001", "policy_number": FIRST, "consent": {"text": "да"}}
OTHER = {"first_name": "Алла", "last_name": "Ежова"}


@pytest.mark.parametrize(
    ("portal", "take", "suspends"),
    [
        (OTHER, "Gosuslugi", True),
        (OTHER, "EMIAS", False),
        (OTHER | {"first_name": "Ана"}, "Gosuslugi", False),
    ],
)
async def test_warning_predicts_the_suspension(
    tmp_path: Path, portal: dict[str, str], take: str, suspends: bool
) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        backend = env.backend
        for side, person in ((Side.EMIAS, ANNA), (Side.GOSUSLUGI, ANNA | portal)):
            backend.systems[side].put("policy", document("policy", side, policy_number=FIRST, **person))
        await backend.synchronize()
        await env.operate("link.import", rows=[CONSENT])
        backend.emias.put("result", result(FIRST, "first"))
        await backend.synchronize()
        click = Click("/tasks?cause=conflict&field=first_name", f"^Keep: {take}")
        form = find_form(await open_page(client, click.page), click, "/conflicts/{id}")
        (conflict,) = (await env.operate("conflicts.page", field="first_name"))[1]["rows"]
        (alike,) = await effects(env.app, [ResolveAlike(id=conflict["id"], take=take.lower())])
        assert alike is not None
        assert bool(alike.losses) == suspends
        assert "said=resolved" in (await form.submit(client))[1]
        await backend.synchronize()
        link = await backend.database.read(lambda tx: links.by_id(tx, backend.context.cipher, 1))
        others = (await env.operate("conflicts.page"))[1]["rows"]
    question = form.question or ""
    assert link is not None
    assert ("Suspends the citizen's link" in question, link.suspension is not None) == (suspends, suspends)
    assert ("other conflicts are closed" in question, len(others)) == (False, 1)


@pytest.mark.parametrize("has_result", [True, False])
async def test_warning_says_that_the_other_conflicts_are_closed(tmp_path: Path, has_result: bool) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        backend = env.backend
        for side, changes in (
            (Side.GOSUSLUGI, {"first_name": "Алла", "birth_date": "1981-03-04"}),
            (Side.EMIAS, {}),
        ):
            person = ANNA | {"snils": None} | changes
            backend.systems[side].put("policy", document("policy", side, policy_number=FIRST, **person))
        await backend.synchronize()
        await env.operate("pairs.release", pair=1, same_person=True)
        await env.operate("link.import", rows=[CONSENT])
        if has_result:
            backend.emias.put("result", result(FIRST, "first"))
        await backend.synchronize()
        click = Click("/tasks?cause=conflict&field=first_name", "^Keep: Gosuslugi")
        form = find_form(await open_page(client, click.page), click, "/conflicts/{id}")
        assert ("other conflicts are closed" in (form.question or "")) == has_result
        await form.submit(client)
        others = (await env.operate("conflicts.page"))[1]["rows"]
        assert [row["field"] for row in others] == ([] if has_result else ["birth_date"])


async def test_value_that_makes_the_portal_show_another_person_suspends_the_link(tmp_path: Path) -> None:
    """The clinic's card is only respelled, and no record could be exposed."""
    async with console_env(tmp_path) as env:
        backend = env.backend
        cipher = backend.context.cipher

        def predict(tx: Transaction) -> list[Consequence]:
            row = pairs.by_ids(tx, cipher, [1])[1]
            return consequences_of(WorkingSet(tx, backend.context), row, "first_name", "Ана")

        portal = ANNA | {"last_name": "Ежова", "birth_date": "1981-03-04"}
        for side, person in ((Side.GOSUSLUGI, portal), (Side.EMIAS, ANNA)):
            backend.systems[side].put("policy", document("policy", side, policy_number=FIRST, **person))
        await backend.synchronize()
        await env.operate("pairs.release", pair=1, same_person=True)
        await env.operate("link.import", rows=[CONSENT])
        assert await backend.database.read(predict) == ["suspends_link"]
        backend.emias.edit("policy", backend.emias.refs("policy")[0], firstName="Ана")
        await backend.synchronize()
        link = await backend.database.read(lambda tx: links.by_id(tx, cipher, 1))
    assert link is not None
    assert link.suspension is not None
