"""Tests that the manual's complete example connects a custom clinic without Python code."""

import re
from pathlib import Path

import msgspec
import pytest

from contract.system_harness import MemoryVault
from medmost.domain.record import Side
from medmost.features.setup.connect.system_probe import SystemProbe
from medmost.mapping.load import KindFolders, load_mappings
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.settings import EmiasSettings
from support.fakes.clinic_server import NAME, PASSWORD, clinic_server
from support.paths import ROOT

DOCS = ROOT / "docs"
EXAMPLE = (DOCS / "en" / "systems.md").read_text("utf-8").partition("## A complete example\n")[2]
SYSTEM, KIND = re.findall(r"```yaml\n(.*?)```", EXAMPLE, re.DOTALL)


def connect(directory: Path, address: str) -> DeclarativeSystem:
    file = directory / "clinic.yaml"
    file.write_text(SYSTEM, encoding="utf-8")
    settings = {
        "base_url": address,
        "client_id": NAME,
        "client_secret": PASSWORD,
        "api_key": "",
        "webhook_secret": "",
        "environment": "stand",
        "collections": {"policy": "patients"},
    }
    system = load_system(file)
    return connect_emias(
        msgspec.convert(settings, EmiasSettings), MemoryVault(), MachineClock(), system=system
    )


def test_both_languages_have_the_same_example() -> None:
    russian = (DOCS / "ru" / "systems.md").read_text("utf-8")
    assert SYSTEM in russian
    assert KIND in russian
    assert len(SYSTEM.splitlines()) <= 80


async def test_example_passes_system_trial(tmp_path: Path) -> None:
    kinds = tmp_path / "kinds"
    kinds.mkdir()
    (kinds / "policy.yaml").write_text(KIND, encoding="utf-8")
    mapping = load_mappings(KindFolders(own=None, of_systems=(kinds,), supported=None))["policy"]
    async with clinic_server() as (clinic, address):
        system = connect(tmp_path, address)
        trial = SystemProbe(system, mapping)
        await trial.read_only()
        await trial.check_writes()
        await system.close()
    assert [(step.en, step.why) for step in trial.steps if step.broken] == []
    assert len(trial.steps) == 17
    assert all(patient["removed"] for patient in clinic.patients.values())
    assert all("family" in patient for patient in clinic.patients.values())


async def test_expired_session_is_renewed(tmp_path: Path) -> None:
    async with clinic_server() as (clinic, address):
        system = connect(tmp_path, address)
        assert await system.find("policy", origin="nobody") == []
        clinic.sessions.clear()
        assert await system.find("policy", origin="nobody") == []
        await system.close()
    assert clinic.calls.count("/api/login") == 2


@pytest.mark.parametrize("side", [Side.EMIAS])
async def test_wrong_credentials_are_reported(side: Side, tmp_path: Path) -> None:
    async with clinic_server() as (clinic, address):
        system = connect(tmp_path, address)
        clinic.login = lambda _body: {"session": None}  # type: ignore[method-assign]
        health = await system.probe()
        await system.close()
    assert health.trouble is not None
