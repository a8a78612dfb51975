"""Tests for connecting a custom clinic system with a system file and kinds, as the manual describes."""

import shutil
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.load import KindFolders
from support.e2e.processes import Systems, command, link_all_citizens, medmost, simulator_process, until
from support.fakes.unusual_clinics import PASSWORD, Register, serving
from support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
FILES = ROOT / "tests" / "contract" / "unusual_clinics"


def install_clinic(systems: Systems, url: str) -> None:
    """Install the system file, its kinds and the settings in the documented locations."""
    systems_dir = systems.folder / "systems"
    settings = systems.folder / "systems.toml"
    systems_dir.mkdir()
    shutil.copyfile(FILES / "register.yaml", systems_dir / "register.yaml")
    shutil.copytree(FILES / "register" / "kinds", systems_dir / "register" / "kinds")
    secret = systems.folder / "secrets" / "clinic"
    secret.write_text(PASSWORD)
    secret.chmod(0o600)
    keywords = {"system": "register", "base_url": url, "environment": "stand", "client_id": "medmost"}
    table = "".join(
        f'{name} = "{value}"\n'
        for name, value in {**keywords, "client_secret": "file:secrets/clinic"}.items()
    )
    settings.write_text(settings.read_text().partition("[emias]\n")[0] + "[emias]\n" + table)


async def test_custom_clinic_synchronizes_with_gosuslugi(tmp_path: Path) -> None:
    clinic = Register()
    async with serving(clinic) as url, simulator_process(tmp_path, people=10, seed=3) as systems:
        shipped = load_mappings()["policy"]
        custom_mapping = load_mappings(KindFolders(of_systems=(FILES / "register" / "kinds",)))["policy"]
        for number, policy in enumerate((await systems.export("emias", "policies")).values(), 1):
            clinic.store(
                number, custom_mapping.write(Side.EMIAS, shipped.read(Side.EMIAS, policy).fields, None)
            )
        install_clinic(systems, url)
        for arguments in (["mapping", "check"], ["system", "try", "emias", "--write"], ["check"]):
            result = await command(systems, *arguments, within=120)
            assert result.code == 0, str(result)
            assert "ЕМИАС" not in result.out + result.err
        linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
        for arguments in (["migrate"], ["audit"]):
            result = await command(systems, *arguments, within=120)
            assert result.code == 0, str(result)
        synced = [
            number for number, row in clinic.rows.items() if row.get("enp") in linked and row.get("phone")
        ]
        clinic.store(synced[0], {**clinic.rows[synced[0]], "phone": "+79100000001"})

        async def arrived() -> bool:
            policies = (await systems.export("gosuslugi", "policies")).values()
            return "+7(910)0000001" in [policy.get("Телефон") for policy in policies]

        async with medmost(systems, poll=(1, 1)):
            await until(arrived, "the clinic's change at Gosuslugi", within=60)
