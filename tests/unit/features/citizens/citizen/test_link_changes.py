"""Tests for renewed consent, corrected policy numbers and multiple policies on the citizen's page.

Both systems are in memory, and the ESIA login is stubbed.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Refused
from medmost.domain.record import BOTH, Side
from medmost.features.citizens.citizen.service import CitizenService
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.store.history import journal
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.citizen import citizen_pages

pytestmark = pytest.mark.slow

NUMBER = "7756410834123459"
CORRECTED = "7748410896000058"
OLD = "7752410895000045"
ANNA: dict[str, Any] = {
    "last_name": "Воробьёва",
    "first_name": "Алёна",
    "patronymic": None,
    "birth_date": "1985-03-15",
    "snils": "11223344595",
    "sex": "female",
}


@dataclass
class Scenario:
    env: MemoryEnv
    page: CitizenService
    refs: dict[Side, str] = field(default_factory=dict)

    def sign_in(self, *numbers: str, oid: str = "1000000001") -> CitizenSession:
        """Return a session for Anna's account `oid`, for which ESIA lists these policies."""
        policies = tuple(Policy(number=policy_number, verified=True) for policy_number in numbers)
        account = EsiaAccount(
            oid=oid,
            trusted=True,
            holders=(EsiaPolicyHolder(oid=oid, child=False, policies=policies, **ANNA),),
        )
        return CitizenSession(
            state="",
            verifier="",
            back=None,
            lang="ru",
            started_at=0,
            last_seen_at=0,
            mark="m",
            account=account,
        )

    async def give_consent(self, visit: CitizenSession, at: int = 0) -> None:
        await self.page.accept_consent(visit, at, self.page.document("ru").sha256, "ru")

    async def link_states(self, visit: CitizenSession) -> list[str]:
        return [
            "linked" if entry.link else "other" if entry.other else "free"
            for entry in await self.page.choices(visit)
        ]

    async def gets_analysis(self, document: str, number: str = NUMBER) -> bool:
        """Create a lab result in EMIAS and return whether it reaches Gosuslugi."""
        fields = _example("result") | {"policy_number": number, "document_id": document}
        self.env.emias.put("result", mappings()["result"].write(Side.EMIAS, fields, None))
        return await self.has(document)

    async def has(self, document: str) -> bool:
        await self.env.synchronize()
        system = self.env.gosuslugi
        return document in {system.doc("result", ref)["Номер документа"] for ref in system.refs("result")}

    async def listed_results(self, visit: CitizenSession) -> int:
        """Return the number of synchronized lab results listed on the page."""
        history = await self.page.policy_history(visit, 0, "ru")
        return sum((entry.kind, entry.state) == ("result", "both") for entry in history.flowed)


def _example(kind: str) -> dict[str, Any]:
    return {rule.name: rule.example for rule in mappings()[kind].rule.fields}


@asynccontextmanager
async def make_scenario(directory: Path, *numbers: str) -> AsyncIterator[Scenario]:
    """Create Anna's policies in both systems."""
    async with memory_env(directory) as env:
        page = citizen_pages(env)
        scenario = Scenario(env, page)
        for number in numbers:
            for side in BOTH:
                fields = _example("policy") | ANNA | {"policy_number": number}
                scenario.refs[side] = env.systems[side].put(
                    "policy", mappings()["policy"].write(side, fields, None)
                )
        await env.synchronize()
        yield scenario


async def test_renewed_consent_delivers_missed_records(tmp_path: Path) -> None:
    async with make_scenario(tmp_path, NUMBER) as anna:
        visit = anna.sign_in(NUMBER)
        await anna.give_consent(visit)
        assert await anna.gets_analysis("d-1")
        await anna.page.withdraw(visit, 0)
        assert await anna.link_states(visit) == ["free"]
        assert not await anna.gets_analysis("d-2")
        await anna.give_consent(visit)
        assert await anna.has("d-2")
        assert await anna.listed_results(visit) == 2


async def test_second_account_takes_over_without_new_writes(tmp_path: Path) -> None:
    async with make_scenario(tmp_path, NUMBER) as anna:
        first = anna.sign_in(NUMBER)
        second = anna.sign_in(NUMBER, oid="1000000002")
        await anna.give_consent(first)
        assert await anna.gets_analysis("d-1")
        written = len(anna.env.gosuslugi.written())
        await anna.give_consent(second)
        assert (await anna.link_states(first), await anna.link_states(second)) == (["free"], ["linked"])
        journal_entries = await anna.env.database.read(lambda tx: journal.newest(tx, act="link.add"))
        assert '"ended":[1]' in journal_entries[0]
        assert (await anna.listed_results(second), len(anna.env.gosuslugi.written())) == (1, written)
        assert await anna.gets_analysis("d-2")


async def test_a_corrected_number_keeps_link_and_records(tmp_path: Path) -> None:
    """The page lists the records under either number, and a search by the old number finds them."""
    async with make_scenario(tmp_path, NUMBER) as anna:
        await anna.give_consent(anna.sign_in(NUMBER))
        assert await anna.gets_analysis("d-1")
        anna.env.emias.edit("policy", anna.refs[Side.EMIAS], policyNumber=CORRECTED)
        assert await anna.gets_analysis("d-2", CORRECTED)
        for visit in (anna.sign_in(NUMBER), anna.sign_in(CORRECTED)):
            assert await anna.link_states(visit) == ["linked"]
            assert await anna.listed_results(visit) == 2
        assert await anna.link_states(anna.sign_in(CORRECTED, NUMBER)) == ["linked"], (
            "the policy must be listed once"
        )
        kinds = {row["kind"] for row in await _find_pairs(anna.env, NUMBER)}
        assert kinds == {"policy", "result"}


async def _find_pairs(env: MemoryEnv, number: str) -> list[dict[str, Any]]:
    app: Any = SimpleNamespace(context=env.context, database=env.database)
    return list((await operate(app, "pairs.find", {"policy_number": number}))[1])


async def test_only_one_of_several_policies_can_be_linked(tmp_path: Path) -> None:
    async with make_scenario(tmp_path, OLD, NUMBER) as anna:
        visit = anna.sign_in(OLD, NUMBER)
        await anna.give_consent(visit, 1)
        assert await anna.link_states(visit) == ["other", "linked"]
        with pytest.raises(Refused, match="MM-LINK-OTHER"):
            await anna.give_consent(visit, 0)
        await anna.page.withdraw(visit, 1)
        assert await anna.link_states(visit) == ["free", "free"]
        await anna.give_consent(visit, 0)
        assert await anna.link_states(visit) == ["linked", "other"]


async def test_a_temporary_certificate_is_linked_like_a_policy(tmp_path: Path) -> None:
    number = "012345678"
    async with make_scenario(tmp_path, number) as anna:
        visit = anna.sign_in(number)
        await anna.give_consent(visit)
        assert await anna.link_states(visit) == ["linked"]
        assert await anna.gets_analysis("d-1", number)


async def test_consent_requires_configured_data_controller(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        page = citizen_pages(env, operator="")
        with pytest.raises(Refused, match="MM-LINK-CLOSED"):
            page.document("ru")
