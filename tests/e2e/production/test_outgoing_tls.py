"""Synchronization through a real nginx that requires a client certificate, and through the GOST gateway."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from tools import certificates

from support.e2e.assert_in_sync import sync_differences
from support.e2e.processes import SYSTEMS, Systems, command, medmost, simulator_process, try_operation, until
from support.e2e.production import link_and_migrate, own_server
from support.e2e.user_actions import free_slots

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@asynccontextmanager
async def behind(server: dict[str, Any], folder: Path) -> AsyncIterator[Systems]:
    """Start the simulator behind `server`, and configure its public addresses."""
    ports = {system: site["upstream"] for system, site in server["systems"].items()}
    async with simulator_process(folder, people=10, ports=ports) as systems:
        for system, site in server["systems"].items():
            edit(systems, systems.urls[system], site["url"])
        yield systems


def edit(systems: Systems, old: str, new: str) -> None:
    file = systems.folder / "systems.toml"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def add(systems: Systems, system: str, lines: str) -> None:
    edit(systems, f"[{system}]\n", f"[{system}]\n{lines}\n")


async def problems(systems: Systems, **environ: str) -> str:
    findings = (await command(systems, "check", "--json", **environ)).json()["findings"]
    return "\n".join(f"{item['code']} {item['en']}" for item in findings if item["severity"] == "problem")


async def synchronize_both_ways(systems: Systems) -> None:
    assert await problems(systems) == ""
    linked = await link_and_migrate(systems)
    before = {system: await systems.last_effect(system) for system in SYSTEMS}
    first, second = await free_slots(systems, 2)
    await systems.as_user("gosuslugi", "POST", "visits", first.at_gosuslugi(linked[0]))
    await systems.as_user("emias", "POST", "visits", second.at_emias(linked[1]))
    for _ in range(2):  # the second cycle reads the slot that the booking has taken
        await command(systems, "sync")
    assert await sync_differences(systems, linked) == []
    for system in SYSTEMS:
        assert await systems.effects(system, before[system], "medmost")


async def test_client_certificate(tmp_path: Path) -> None:
    with own_server("mutual_tls", tmp_path / "servers") as server:
        files = server["files"]
        async with behind(server, tmp_path) as systems:
            for system in SYSTEMS:
                add(systems, system, f'ca = "file:{files["ca"]}"')
            missing = await problems(systems)
            assert (
                missing.count("MM-CHECK-CLIENT-CERT") == missing.count("requires a client certificate") == 2
            )
            for system in SYSTEMS:
                add(systems, system, f'client_certificate = "file:{files["certificate"]}"')
                add(systems, system, f'client_key = "file:{files["key"]}"')
            foreign = f"file:{certificates.make(tmp_path)['both']}"
            invalid = await problems(
                systems,
                MEDMOST_SYSTEMS__GOSUSLUGI__CLIENT_CERTIFICATE=f"file:{files['expired']}",
                MEDMOST_SYSTEMS__EMIAS__CLIENT_CERTIFICATE=foreign,
                MEDMOST_SYSTEMS__EMIAS__CLIENT_KEY=foreign,
            )
            assert "Gosuslugi: the client certificate has expired" in invalid
            assert "EMIAS: the server rejected the client certificate" in invalid
            await synchronize_both_ways(systems)
            async with medmost(systems) as service:

                async def is_announced() -> bool:
                    _, incidents = await try_operation(systems, "notices.list")
                    return {item["system"] for item in incidents if item["event"] == "certificate"} == set(
                        SYSTEMS
                    )

                await until(is_announced, "the expiry warning")
                status = await service.status()
            assert status["systems"]["emias"]["certificate_days"] == certificates.VALIDITY_DAYS - 1


async def test_gost_gateway(tmp_path: Path) -> None:
    with own_server("gost_tls", tmp_path / "servers") as server:
        sites = server["systems"]
        async with behind(server, tmp_path) as systems:
            assert (await problems(systems)).count("needs a gateway") == 2
            wrong = {"gosuslugi": server["wrong_name"], "emias": server["wrong_ca"]}
            for system, site in sites.items():
                add(systems, system, f'gateways = {{"{site["url"]}" = "{wrong[system]}"}}')
            assert (await problems(systems)).count("closed the connection: see its log") == 2
            for system, site in sites.items():
                edit(systems, wrong[system], site["gateway"])
            await synchronize_both_ways(systems)
            async with (
                medmost(systems) as service,
                service.session.get(f"{service.url}/link/login", allow_redirects=False) as response,
            ):
                assert response.headers["Location"].startswith(sites["gosuslugi"]["url"])


async def test_production_rejects_the_simulator_on_a_loopback_address(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        edit(systems, '"stand"', '"production"')
        settings = systems.folder / "medmost.toml"
        settings.write_text(settings.read_text().replace('"stand"', '"production"'))
        await command(systems, "access", "--set", f"emias.base_url={systems.urls['emias']}")
        assert '"stand"' not in settings.read_text()
        checked = await command(systems, "check", "--json")
        assert checked.code == 1
        assert "MM-SYS-ENVIRONMENT" in checked.out
        assert "browsers get a loopback address" in checked.out
        assert (await command(systems, "sync")).code == 1
        assert [await systems.effects(system, client="medmost") for system in SYSTEMS] == [[], []]
