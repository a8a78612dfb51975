"""Tests for policy checks against the simulated FERZL: linked patients only, with deferred responses."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from medmost.domain.record import Side
from medmost.features.insurance.checker import PolicyChecker
from medmost.store.channels.policy_checks import DAY
from support.console.server import office, policy
from support.e2e.processes import Systems, answered, ask, command, medmost, stand, until
from support.fakes.ferzl import FOLDER, MISSING, Register, later_misfits, misfits, person

pytestmark = pytest.mark.slow
ADDRESS = "/api/t-foms/integration/ws/wsdl/mpiPersonInfoServiceWs"
TYPES = "http://ffoms.ru/types"


async def told(systems: Systems, **told: Any) -> dict[str, Any]:
    """Configure the simulated register, if settings are passed, and return its state and queries."""
    url = systems.urls["gosuslugi"] + "/stand/ferzl"
    async with systems.session.request("PUT" if told else "GET", url, json=told or None) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def valid_policies(systems: Systems) -> dict[str, str]:
    """Return the active policies that both systems have, mapped to the holder's birth date."""
    portal = (await systems.export("gosuslugi", "policies")).values()
    known = {visit.get("Номер полиса") for visit in portal}
    return {
        record["policyNumber"]: record["birthDate"][:10]
        for record in (await systems.export("emias", "policies")).values()
        if record.get("status") == "ACTIVE"
        and record["policyNumber"] in known
        and len(record["policyNumber"]) == 16
    }


async def link(systems: Systems, policies: dict[str, str]) -> None:
    """Link these policies with paper consents."""
    file = systems.folder.parent / "links.csv"
    rows = [f"10{index},{number},{birth},бумага" for index, (number, birth) in enumerate(policies.items())]
    file.write_text("\n".join(("oid,policy_number,birth_date,consent", *rows)))
    done = await command(systems, "link", "import", str(file))
    assert done.code == 0, done.out + done.err


async def test_linked_policies_are_checked_and_mismatch_requires_review(tmp_path: Path) -> None:
    async with stand(tmp_path, people=30, arguments=["--ferzl"]) as systems:
        checked = await command(systems, "check", "--json")
        findings = {finding["code"]: finding["severity"] for finding in checked.json()["findings"]}
        assert findings["MM-CHECK-FERZL"] == "ok"
        async with medmost(systems, poll=(1, 2)) as running:

            async def read() -> bool:
                return (await running.status())["kinds"]["policy"]["freshness_seconds"] is not None

            await until(read, "the policies are read", 60)
            chosen = dict(list((await valid_policies(systems)).items())[:2])
            first, second = chosen
            await told(systems, policies={second: {"now": "7756410834100001"}})
            await link(systems, chosen)

            async def waits() -> Any:
                return (await answered(systems, "pairs.list", state="insurance"))[1]

            rows = await until(waits, "the clerk hears of the policy that EMIAS does not know", 60)
            assert [row["kind"] for row in rows] == ["policy"]
            assert set((await told(systems))["asked"]) == {first, second}
            card = await ask(systems, "pairs.card", pair=rows[0]["pair"])
            assert (card["insurance"]["finding"], card["insurance"]["differs"]) == ("other_policy", True)
            assert running.process.running


@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
async def test_simulator_responses_match_official_schema(tmp_path: Path) -> None:
    async with stand(tmp_path, people=30) as systems:
        token = (systems.folder / "secrets" / "gosuslugi.api-key").read_text().strip()

        async def call(name: str, content: str) -> etree._Element:
            body = (
                f'<m:{name} xmlns:m="{TYPES}/mpiPersonInfoSchema" xmlns:c="{TYPES}/commonTypes">'
                f"<c:externalRequestId>q</c:externalRequestId>{content}</m:{name}>"
            )
            envelope = f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>{body}</s:Body></s:Envelope>'
            url, headers = systems.urls["gosuslugi"] + ADDRESS, {"X-Auth-Token": token}
            async with systems.session.post(url, data=envelope.encode(), headers=headers) as response:
                return etree.fromstring(await response.read()).find("{*}Body")[0]

        def about(number: str) -> str:
            person = f"<m:personSearchInfo><m:pcy><c:enp>{number}</c:enp></m:pcy></m:personSearchInfo>"
            return f"<m:personDataSearchParams>{person}</m:personDataSearchParams>"

        for policy in (await systems.export("gosuslugi", "policies")).values():
            number = str(policy.get("Номер полиса"))
            response = await call("getPersonDataRequest", about(number))
            assert misfits(response) == [], number
            assert response.findtext(".//{*}enp") == number
        await told(systems, policies={number: {"status": "Временный", "now": "7756410834100001"}}, later=1)
        accepted = await call("getPersonDataRequest", about(number))
        assert later_misfits(accepted) == []
        response = await call(
            "getPersonDataPollRequest", f"<c:opToken>{accepted.findtext('{*}opToken')}</c:opToken>"
        )
        assert [element.text for element in response.iter("{*}pcyStatus")] == ["Временный", "ДПП"]
        assert misfits(await call("getPersonDataRequest", "")) == []


async def test_pages_show_register_result(tmp_path: Path) -> None:
    number = policy(1)["policyNumber"]
    async with office(tmp_path) as env:
        await env.disagree(2)
        await env.town.links(number)
        register, town = Register(), env.town
        register.knows[number] = person((number, False), ("7756410834100001", True))
        emias = town.engine.pollers[Side.EMIAS]
        witness = PolicyChecker(town.context, town.database, emias, register, every=DAY, per_minute=60)
        assert await witness.run_next_query()
        ((pair, conflict),) = await town.database.read(
            lambda tx: tx.execute(
                "SELECT pair, id FROM conflict WHERE pair IN (SELECT pair FROM policy_check)"
            ).fetchall()
        )
        async with env.browser("operator") as client:
            says = "По данным ФЕРЗЛ у пациента действует другой полис"
            for path in (f"/pairs/{pair}", f"/conflicts/{conflict}"):
                status, page = await client.ask("GET", path)
                assert (status, says in page.decode()) == (200, True), path
            _, listed = await client.ask("GET", "/waiting?state=insurance")
            assert listed.decode().count(f'href="/pairs/{pair}"') == 1
            assert (
                "/pairs/" not in (await client.ask("GET", "/waiting?state=insurance&kind=visit"))[1].decode()
            )
            _, overview = await client.ask("GET", "/")
            assert "полис расходится с ФЕРЗЛ" in overview.decode()
