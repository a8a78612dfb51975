"""Tests for two people with one policy number, and for one person with two accounts."""

from pathlib import Path

import pytest

from support.e2e.citizen_page import browser
from support.e2e.compare_exports import compare_all
from support.e2e.processes import (
    SYSTEMS,
    Systems,
    command,
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
)

pytestmark = pytest.mark.slow


async def test_ambiguous_policies_are_reported_and_not_merged(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=100, seed=5, arguments=["--ambiguous"]) as systems:
        await link_all_citizens(systems)
        await command(systems, "sync")
        status = (await command(systems, "status", "--json")).json()
        planted = {system: (await systems.planted(system))["policies"] for system in SYSTEMS}
        listed = status["kinds"]["policy"]["named"]
        assert status["kinds"]["policy"]["ambiguous"] == len(planted["emias"]["ambiguous"]) > 0
        diff = (await compare_all(systems))["policies"]
        for index, system in enumerate(SYSTEMS):
            assert {entry[system] for entry in listed["ambiguous"]} == set(planted[system]["ambiguous"])
            held_refs = {
                policy_ref
                for name in ("ambiguous", "conflict", "respelt")
                for policy_ref in planted[system][name]
            }
            assert {pair[index] for pair in diff.differing} == held_refs
            written = {effect["id"] for effect in await systems.effects(system, client="medmost")}
            assert not written & {*planted[system]["ambiguous"], *planted[system]["respelt"]}
        audited = (await command(systems, "audit", "--kind", "policy", "--json")).json()
        assert audited["findings"] == [], "letter case in a name is not a difference"
        async with medmost(systems, poll=(3600, 3600)):
            await one_person_with_two_accounts_has_one_link(systems)


async def one_person_with_two_accounts_has_one_link(systems: Systems) -> None:
    """Check that a replacement account takes over a paper consent without causing new writes."""
    person = next(citizen for citizen in await systems.citizens() if "second-account" in citizen["planted"])
    written = await systems.last_effect("gosuslugi")

    async def holders() -> list[str]:
        links = await run_operation(systems, "link.list", values=True)
        return [
            entry["oid"] for entry in links if (entry["state"], entry["policy_number"]) == ("active", number)
        ]

    number = person["policy_number"]
    assert await holders() == [str(person["oid"])]
    async with browser(systems) as page:
        assert 'data-state="linked"' in (await page.sign_in(person["second_account"])).text
    assert await holders() == [str(person["second_account"]["oid"])]
    assert await systems.effects("gosuslugi", written) == []
