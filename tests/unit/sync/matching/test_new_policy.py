"""Tests for a linked patient who gets a new policy record.

The link extends to the new policy, or an operator is asked to decide. No records are left behind.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.store import settings
from medmost.store.history import journal
from medmost.sync import commit
from medmost.sync.matching.link_extension import SEARCH
from support.console.server import ConsoleEnv, console_env
from support.memory.app import mappings

pytestmark = pytest.mark.slow

OLD = "7756410834123459"
NEW = "7748410896000058"
ANNA: dict[str, Any] = {
    "last_name": "Воробьёва",
    "first_name": "Алёна",
    "patronymic": None,
    "birth_date": "1985-03-15",
    "snils": "11223344595",
    "sex": "female",
}


def _example(kind: str) -> dict[str, Any]:
    return {rule.name: rule.example for rule in mappings()[kind].rule.fields}


class PolicyOffice:
    def __init__(self, env: ConsoleEnv) -> None:
        self.env = env
        self.backend = env.backend

    def policy(self, number: str, *, sides: tuple[Side, ...] = (Side.EMIAS,), **other: Any) -> str:
        """Create a policy for Anna with the overrides in `other`, and return its ref on the last side."""
        fields = _example("policy") | ANNA | {"policy_number": number} | other
        refs = [
            self.backend.systems[side].put("policy", mappings()["policy"].write(side, fields, None))
            for side in sides
        ]
        return refs[-1]

    def analysis(self, document: str, number: str) -> None:
        fields = _example("result") | {"policy_number": number, "document_id": document}
        self.backend.emias.put("result", mappings()["result"].write(Side.EMIAS, fields, None))

    async def delivered_results(self) -> set[str]:
        """Synchronize and return the document IDs of the lab results in Gosuslugi."""
        await self.backend.synchronize()
        system = self.backend.gosuslugi
        return {system.doc("result", ref)["Номер документа"] for ref in system.refs("result")}

    async def link(self, number: str, oid: str = "1000000001") -> dict[str, Any]:
        row = {"oid": oid, "policy_number": number, "consent": {"text": f"на бумаге: {oid}, {number}"}}
        return dict((await self.env.operate("link.import", rows=[row]))[1])

    async def held_policies(self) -> list[dict[str, Any]]:
        rows = (await self.env.operate("pairs.list", state="ambiguous"))[1]
        return [row for row in rows if row["hold"] == "new_policy"]


@asynccontextmanager
async def clinic(directory: Path) -> AsyncIterator[PolicyOffice]:
    """Set up Anna, linked by her old policy, with one lab result."""
    async with console_env(directory) as env:
        scenario = PolicyOffice(env)
        scenario.old = scenario.policy(OLD)  # type: ignore[attr-defined]
        scenario.analysis("old", OLD)
        await env.backend.synchronize()
        assert (await scenario.link(OLD))["refused"] == []
        assert await scenario.delivered_results() == {"old"}
        yield scenario


@pytest.mark.parametrize("fate", ["active", "closed", "deleted", "deleted first"])
async def test_link_extends_to_new_policy(tmp_path: Path, fate: str) -> None:
    async with clinic(tmp_path) as anna:
        emias = anna.backend.emias
        if fate == "deleted first":
            emias.remove("policy", anna.old)
            await anna.backend.synchronize()
        anna.analysis("early", NEW)
        await anna.backend.synchronize()
        anna.policy(NEW)
        if fate == "closed":
            emias.edit("policy", anna.old, status="CLOSED")
        elif fate == "deleted":
            emias.remove("policy", anna.old)
        await anna.backend.synchronize()
        anna.analysis("new", NEW)
        anna.analysis("late", OLD)
        assert await anna.delivered_results() == {"old", "early", "new", "late"}
        assert await anna.held_policies() == []
        (entry,) = await anna.backend.database.read(lambda tx: journal.newest(tx, act="link.follow"))
        assert '"links":[1]' in entry
        second_link = await anna.link(NEW)
        assert (second_link["linked"], second_link["refused"]) == ([1], [])
        await anna.env.operate("link.revoke", id=1)
        anna.analysis("after", NEW)
        assert "after" not in await anna.delivered_results()


@pytest.mark.parametrize(
    "other",
    [
        {"snils": "08765430300"},
        {"snils": "08765430300", "birth_date": "1990-01-01"},
        {"snils": "08765430300", "first_name": "Ольга"},
    ],
)
async def test_another_person_never_inherits_a_link(tmp_path: Path, other: dict[str, Any]) -> None:
    async with clinic(tmp_path) as anna:
        anna.policy(NEW, **other)
        anna.analysis("theirs", NEW)
        assert await anna.delivered_results() == {"old"}
        assert await anna.held_policies() == []


@pytest.mark.parametrize("other", [{"last_name": "Синицына"}, {"birth_date": "1985-03-16"}, {"snils": None}])
@pytest.mark.parametrize("same", [True, False])
async def test_uncertain_match_requires_operator_decision(
    tmp_path: Path, other: dict[str, Any], same: bool
) -> None:
    async with clinic(tmp_path) as anna:
        anna.policy(NEW, sides=BOTH, **other)
        anna.analysis("new", NEW)
        assert await anna.delivered_results() == {"old"}
        (row,) = await anna.held_policies()
        assert (await anna.env.operate("pairs.release", pair=row["pair"]))[0] == 1
        async with anna.env.browser("operator") as client:
            page = (await client.request("GET", f"/pairs/{row['pair']}"))[1].decode()
            comparison = f"/pairs/{row['pair']}/identity"
            assert (comparison in page, "/follow" in page) == (True, False)
            page = (await client.request("GET", comparison))[1].decode()
            assert all(text in page for text in (f"/pairs/{row['pair']}/follow", OLD, NEW, "Различаются"))
            status, response = await client.request(
                "POST", f"/api/v1/pairs/{row['pair']}/follow", {"same": same}
            )
            assert (status, response) == (200, {"pair": row["pair"], "followed": same})
        assert await anna.delivered_results() == ({"old", "new"} if same else {"old"})
        assert await anna.held_policies() == []


async def test_corrected_record_resolves_uncertain_match(tmp_path: Path) -> None:
    async with clinic(tmp_path) as anna:
        ref = anna.policy(NEW, birth_date="1985-03-16")
        anna.analysis("new", NEW)
        assert await anna.delivered_results() == {"old"}
        assert len(await anna.held_policies()) == 1
        anna.backend.emias.edit("policy", ref, birthDate="1985-03-15")
        assert await anna.delivered_results() == {"old", "new"}
        assert await anna.held_policies() == []


async def test_paper_consent_for_new_number_resolves_uncertain_match(tmp_path: Path) -> None:
    async with clinic(tmp_path) as anna:
        anna.policy(NEW, last_name="Синицына")
        anna.analysis("new", NEW)
        assert await anna.delivered_results() == {"old"}
        assert (await anna.link(NEW, oid="1000000002"))["linked"] == [2], (
            "a different account belongs to a different person"
        )
        await anna.env.operate("link.revoke", id=2)
        assert (await anna.link(NEW))["linked"] == [1]
        assert await anna.delivered_results() == {"old", "new"}


async def test_revoking_link_clears_uncertain_match(tmp_path: Path) -> None:
    async with clinic(tmp_path) as anna:
        anna.policy(NEW, last_name="Синицына")
        await anna.backend.synchronize()
        assert len(await anna.held_policies()) == 1
        await anna.env.operate("link.revoke", id=1)
        assert await anna.held_policies() == []


async def test_link_covers_policies_that_predate_it(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        anna = PolicyOffice(env)
        anna.policy(OLD, status="closed")
        anna.policy(NEW)
        anna.analysis("old", OLD)
        anna.analysis("new", NEW)
        await env.backend.synchronize()
        assert (await anna.link(OLD))["refused"] == []
        assert await anna.delivered_results() == {"old", "new"}


async def test_link_covers_all_three_policies(tmp_path: Path) -> None:
    third = "7752410895000045"
    async with clinic(tmp_path) as anna:
        anna.policy(NEW)
        await anna.backend.synchronize()
        await anna.env.operate("link.revoke", id=1)
        anna.policy(third)
        await anna.backend.synchronize()
        assert (await anna.link(third))["refused"] == []
        for number in (OLD, NEW, third):
            anna.analysis(f"of {number}", number)
        assert await anna.delivered_results() == {"old", *(f"of {number}" for number in (OLD, NEW, third))}


@pytest.mark.parametrize("snils", [ANNA["snils"], None])
async def test_upgrade_compares_existing_policies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, snils: str | None
) -> None:
    """Simulate release 0.1.0, which ingested the new policy without comparing it with others."""
    async with clinic(tmp_path) as anna:
        with monkeypatch.context() as release:
            release.setattr(commit, "match_policies", lambda *_: [])
            anna.policy(NEW, sides=BOTH, snils=snils)
            anna.analysis("new", NEW)
            assert await anna.delivered_results() == {"old"}
        assert await anna.delivered_results() == {"old"}
        await anna.backend.database.write(lambda tx: settings.set_setting(tx, SEARCH, "linked 0"))
        assert await anna.delivered_results() == ({"old", "new"} if snils else {"old"})
        assert len(await anna.held_policies()) == (0 if snils else 1)
        assert await anna.backend.database.read(lambda tx: settings.setting(tx, SEARCH)) == ""
