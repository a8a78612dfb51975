"""Tests for policy checks against the simulated FERZL: linked patients only, with deferred responses."""

from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from medmost.domain.record import Side
from medmost.features.federal.insurance.checker import PolicyChecker
from medmost.store.channels.policy_checks import DAY
from support.console.server import console_env, policy
from support.e2e import prefork
from support.e2e.processes import (
    Systems,
    command,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.fakes.ferzl import FOLDER, MISSING, Register, async_schema_errors, person, schema_errors

pytestmark = pytest.mark.slow
ADDRESS = "/api/t-foms/integration/ws/wsdl/mpiPersonInfoServiceWs"
TYPES = "http://ffoms.ru/types"
FREQUENT_CHECKS = prefork.setup(
    "from medmost.features.federal.insurance import checker; checker.IDLE_POLL_SECONDS = 1"
)


async def configure_register(systems: Systems, **configure_register: Any) -> dict[str, Any]:
    """Configure the simulated register, if settings are passed, and return its state and queries."""
    url = systems.urls["gosuslugi"] + "/stand/ferzl"
    async with systems.session.request(
        "PUT" if configure_register else "GET", url, json=configure_register or None
    ) as response:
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
    result = await command(systems, "link", "import", str(file))
    assert result.code == 0, result.out + result.err


async def test_linked_policies_are_checked_and_mismatch_requires_review(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10, arguments=["--ferzl"], kinds=["policy"]) as systems:
        checked = await command(systems, "check", "--json")
        findings = {finding["code"]: finding["severity"] for finding in checked.json()["findings"]}
        assert findings["MM-CHECK-FERZL"] == "ok"
        async with medmost(systems, poll=(1, 2), **FREQUENT_CHECKS) as service:

            async def read() -> bool:
                return (await service.status())["kinds"]["policy"]["freshness_seconds"] is not None

            await until(read, "the policies are read", 60)
            selected = dict(list((await valid_policies(systems)).items())[:2])
            first, second = selected
            await configure_register(systems, policies={second: {"now": "7756410834100001"}})
            await link(systems, selected)

            async def waits() -> Any:
                return (await try_operation(systems, "pairs.list", state="insurance"))[1]

            rows = await until(waits, "the clerk is notified of the policy that is missing from EMIAS", 60)
            assert [row["kind"] for row in rows] == ["policy"]
            assert set((await configure_register(systems))["asked"]) == {first, second}
            card = await run_operation(systems, "pairs.card", pair=rows[0]["pair"])
            assert (card["insurance"]["finding"], card["insurance"]["differs"]) == ("other_policy", True)
            assert service.process.running


@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
async def test_simulator_responses_match_official_schema(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=30) as systems:
        token = (systems.folder / "secrets" / "gosuslugi.api-key").read_text().strip()

        async def call(name: str, content: str) -> etree._Element:
            body = (
                f'<m:{name} xmlns:m="{TYPES}/mpiPersonInfoSchema" xmlns:c="{TYPES}/commonTypes">'
                f"<c:externalRequestId>q</c:externalRequestId>{content}</m:{name}>"
            )
            envelope = f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>{body}</s:Body></s:Envelope>'
            url = systems.urls["gosuslugi"] + ADDRESS
            headers = {"X-Auth-Token": token}
            async with systems.session.post(url, data=envelope.encode(), headers=headers) as response:
                return etree.fromstring(await response.read()).find("{*}Body")[0]

        def describe(number: str) -> str:
            person = f"<m:personSearchInfo><m:pcy><c:enp>{number}</c:enp></m:pcy></m:personSearchInfo>"
            return f"<m:personDataSearchParams>{person}</m:personDataSearchParams>"

        for copy in (await systems.export("gosuslugi", "policies")).values():
            number = str(copy.get("Номер полиса"))
            response = await call("getPersonDataRequest", describe(number))
            assert schema_errors(response) == [], number
            assert response.findtext(".//{*}enp") == number
        await configure_register(
            systems, policies={number: {"status": "Временный", "now": "7756410834100001"}}, later=1
        )
        accepted = await call("getPersonDataRequest", describe(number))
        assert async_schema_errors(accepted) == []
        response = await call(
            "getPersonDataPollRequest", f"<c:opToken>{accepted.findtext('{*}opToken')}</c:opToken>"
        )
        assert [element.text for element in response.iter("{*}pcyStatus")] == ["Временный", "ДПП"]
        assert schema_errors(await call("getPersonDataRequest", "")) == []


async def test_pages_show_register_result(tmp_path: Path) -> None:
    number = policy(1)["policyNumber"]
    async with console_env(tmp_path) as env:
        await env.create_conflicts(2)
        await env.backend.link(number)
        register = Register()
        backend = env.backend
        register.responses[number] = person((number, False), ("7756410834100001", True))
        emias = backend.engine.pollers[Side.EMIAS]
        checker = PolicyChecker(backend.context, backend.database, emias, register, every=DAY, per_minute=60)
        assert await checker.run_next_query()
        ((pair, conflict),) = await backend.database.read(
            lambda tx: tx.execute(
                "SELECT pair, id FROM conflict WHERE pair IN (SELECT pair FROM policy_check)"
            ).fetchall()
        )
        async with env.browser("operator") as client:
            message = "По данным ФЕРЗЛ у пациента действует другой полис"
            for path in (f"/pairs/{pair}", f"/conflicts/{conflict}"):
                status, page = await client.request("GET", path)
                assert (status, message in page.decode()) == (200, True), path
            _, listed = await client.request("GET", "/tasks?cause=insurance")
            assert listed.decode().count(f'href="/pairs/{pair}"') == 1
            assert (
                "/pairs/"
                not in (await client.request("GET", "/tasks?cause=insurance&kind=visit"))[1].decode()
            )
            _, tasks = await client.request("GET", "/tasks?cause=insurance")
            assert "полис расходится с ФЕРЗЛ" in tasks.decode()
