"""What a safety stop holds: shown, let through in parts, and deletions only by two people."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.store.controls import brakes
from support.console.server import Office, office, policy

REASON = "клиника подтвердила"


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


async def stopped(
    here: Office, *, changed: int = 0, deleted: int = 0, kind: str = "policy"
) -> tuple[int, list[str]]:
    """Policies that were changed or deleted at EMIAS behind a stop; the stop's id, and their refs there."""
    refs = [here.town.emias.put("policy", policy(number)) for number in range(changed + deleted)]
    await here.town.settles()
    now = here.town.context.clock.now()
    await here.town.database.write(lambda tx: brakes.hold(tx, "MM-BRAKE-RULES", kind=kind, at=now))
    for number, ref in enumerate(refs[:changed]):
        here.town.emias.edit("policy", ref, phone=f"+7916000{number:04}")
    for ref in refs[changed:]:
        here.town.emias.remove("policy", ref)
    await here.town.settles()
    (stop,) = await here.town.database.read(brakes.standing)
    return stop.id, refs


def phones(here: Office) -> set[str]:
    docs = [here.town.gosuslugi.doc("policy", ref) for ref in here.town.gosuslugi.refs("policy")]
    return {re.sub("[()]", "", doc["Телефон"]) for doc in docs if doc.get("Телефон")}


async def shown(here: Office, stop: int, **asked: Any) -> dict[str, Any]:
    return dict((await here.does("brakes.show", id=stop, values=True, **asked))[1])


async def test_a_stop_tells_what_it_would_write(here: Office) -> None:
    stop, _ = await stopped(here, changed=2, deleted=1)
    told = await shown(here, stop)
    assert (told["count"], told["deletes"], told["more"]) == ({"policy": 3}, 1, None)
    assert [row["does"] for row in told["rows"]] == ["put", "put", "delete"]
    assert told["rows"][0]["fields"][0] == {
        "name": "phone", "title": {"ru": "Телефон", "en": "Phone"}, "codes": {}, "present": None,
        "next": "+79160000000",
    }  # fmt: skip
    assert [row["does"] for row in (await shown(here, stop, only="deletes"))["rows"]] == ["delete"]
    first = await shown(here, stop, limit=1)
    assert len((await shown(here, stop, limit=5, after=first["more"]))["rows"]) == 2
    assert "fields" not in (await here.does("brakes.show", id=stop))[1]["rows"][0]


async def test_only_chosen_changes_pass(here: Office) -> None:
    stop, refs = await stopped(here, changed=3)
    chosen = (await shown(here, stop))["rows"][1]["id"]
    _, done = await here.does("brakes.release", ids=[stop], only=[chosen], reason=REASON, alone=False)
    assert done == {"released": [], "let_through": 1}
    await here.town.settles()
    assert phones(here) == {"+79160000001"}
    # its next change waits again
    here.town.emias.edit("policy", refs[1], phone="+79169999999")
    await here.town.settles()
    assert phones(here) == {"+79160000001"}
    await here.does("brakes.release", ids=[stop], reason=REASON)
    await here.town.settles()
    assert phones(here) == {"+79160000000", "+79169999999", "+79160000002"}


async def test_a_record_passes_only_when_every_stop_lets_it(here: Office) -> None:
    stop, _ = await stopped(here, changed=1)
    now = here.town.context.clock.now()
    await here.town.database.write(lambda tx: brakes.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=now))
    chosen = (await shown(here, stop))["rows"][0]["id"]
    await here.does("brakes.release", ids=[stop], only=[chosen])
    await here.town.settles()
    assert phones(here) == set()
    (other,) = [one.id for one in await here.town.database.read(brakes.standing) if one.id != stop]
    await here.does("brakes.release", ids=[other], only=[chosen])
    await here.town.settles()
    assert phones(here) == {"+79160000000"}


async def test_what_was_let_through_as_a_change_does_not_leave_as_a_deletion(here: Office) -> None:
    stop, refs = await stopped(here, changed=1)
    chosen = (await shown(here, stop))["rows"][0]["id"]
    here.town.gosuslugi.goes_down()
    await here.does("brakes.release", ids=[stop], only=[chosen], alone=False)
    here.town.emias.remove("policy", refs[0])
    await here.town.engine.poll_once(["policy"])
    here.town.gosuslugi.comes_back()
    await here.town.settles()
    assert len(here.town.gosuslugi.refs("policy")) == 1
    assert (await shown(here, stop))["rows"][0]["does"] == "delete"


async def test_one_kind_goes_on_where_all_are_stopped(here: Office) -> None:
    stop, _ = await stopped(here, changed=1, kind="")
    with pytest.raises(Fatal, match="MM-CLI-BRAKE"):
        await here.does("brakes.release", ids=[stop, stop + 1], kind="policy")
    _, done = await here.does("brakes.release", ids=[stop], kind="policy", reason=REASON)
    await here.town.settles()
    assert (done, phones(here)) == ({"released": [], "open_kind": "policy"}, {"+79160000000"})
    _, stages = await here.does("stage.show")
    assert (stages["policy"]["brake"], stages["visit"]["brake"]) == ("", "MM-BRAKE-RULES")
    assert (await shown(here, stop))["open_kinds"] == ["policy"]


async def test_deletions_need_a_second_person(here: Office) -> None:
    stop, _ = await stopped(here, changed=1, deleted=2)
    async with here.browser("operator") as operator, here.browser("senior") as senior:
        _, answer = await operator.ask("POST", f"/api/v1/brakes/{stop}/release", {"reason": REASON})
        assert answer["released"] == []
        await here.town.settles()
        assert len(here.town.gosuslugi.refs("policy")) == 3
        _, proposal = await senior.ask("GET", f"/api/v1/bulk/{answer['proposal']}")
        assert (proposal["number"], proposal["how"]["reason"], proposal["second_person"]) == (2, REASON, True)
        assert len(proposal["lines"]) == 2
        # nor by way of the stage
        await senior.ask("PUT", "/api/v1/stages/policy", {"stage": "full"})
        assert await here.town.database.read(brakes.standing)
        status, done = await senior.ask("POST", f"/api/v1/bulk/{answer['proposal']}/approve")
        assert (status, done["result"]) == (200, {"done": 2, "skipped": []})
    await here.town.settles()
    assert len(here.town.gosuslugi.refs("policy")) == 1
    assert await here.town.database.read(brakes.standing) == []
    entry = (await here.does("journal.page", act="brakes.release"))[1]["rows"][0]
    assert (entry["actor"], entry["reason"]) == ("senior", REASON)


async def test_a_second_person_does_not_let_go_what_nobody_has_seen(here: Office) -> None:
    stop, refs = await stopped(here, changed=25, deleted=1)
    _, asked = await here.does("brakes.release", ids=[stop], reason=REASON, actor="anna", alone=False)
    for ref in refs[:21]:
        here.town.emias.remove("policy", ref)
    await here.town.settles()
    with pytest.raises(Fatal, match="MM-BULK-STALE"):
        await here.does("bulk.approve", id=asked["proposal"], actor="vera")
    assert len(here.town.gosuslugi.refs("policy")) == 26


async def test_the_page_wants_a_reason(here: Office) -> None:
    stop, _ = await stopped(here, changed=1)
    async with here.browser("operator") as client:
        form = {"_csrf": client.mark, "scope": "all", "reason": " "}
        async with client.session.post(f"/brakes/{stop}", data=form) as answer:
            assert (answer.status, "MM-BRAKE-WHY" in await answer.text()) == (400, True)
        assert await here.town.database.read(brakes.standing)
        async with client.session.post(f"/brakes/{stop}", data=form | {"reason": REASON}) as answer:
            assert answer.url.path == "/brakes"
    assert await here.town.database.read(brakes.standing) == []
