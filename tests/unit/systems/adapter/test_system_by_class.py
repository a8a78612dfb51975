"""Tests for system files that name a Python class as the connector."""

from pathlib import Path

import pytest

from contract.system_harness import MemoryVault
from medmost.config.system_files import kind_folders, systems_in, validate_definitions
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.load import SHIPPED, load_system
from medmost.systems.clock import Clock
from medmost.systems.connect import connect
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from support.memory.systems import MemorySystem

FILE = f"""system: soap
title: {{ru: Старая клиника, en: Old clinic}}
python: {__name__}:OldClinic
collections: {{policy: policies}}
"""


class OldClinic(MemorySystem):
    """A custom connector whose protocol is unknown to medmost."""

    def __init__(self, settings: EmiasSettings, clock: Clock) -> None:
        super().__init__(Side.EMIAS, clock.now)
        self.address = settings.base_url


class NoSystem:
    """A class that implements none of the connector's methods."""


def write_system_file(directory: Path, text: str) -> Path:
    path = directory / "soap.yaml"
    path.write_text(text, encoding="utf-8")
    return path


async def test_class_is_instantiated_for_each_side(tmp_path: Path) -> None:
    file = load_system(write_system_file(tmp_path, FILE))
    assert file.title.en == "Old clinic"
    emias = EmiasSettings(
        base_url="http://127.0.0.1:1", webhook_secret="", client_id="", client_secret="", api_key=""
    )
    gosuslugi = GosuslugiSettings(
        base_url="http://127.0.0.1:2", webhook_secret="", api_key="", certificate=""
    )
    systems = await connect(gosuslugi, emias, MemoryVault(), files=dict.fromkeys(Side, file))
    assert [system.address for system in systems.values() if isinstance(system, OldClinic)] == [
        "http://127.0.0.1:2",
        "http://127.0.0.1:1",
    ]


def test_configuration_accepts_class_and_its_kinds(tmp_path: Path) -> None:
    (tmp_path / "systems").mkdir()
    write_system_file(tmp_path / "systems", FILE)
    (tmp_path / "systems.toml").write_text('[emias]\nsystem = "soap"\n', encoding="utf-8")
    systems = systems_in(tmp_path)
    mappings = load_mappings(kind_folders(tmp_path, systems))
    validate_definitions(systems, mappings)
    assert set(mappings) == {"policy"}


@pytest.mark.parametrize(
    ("original", "replacement", "message"),
    [
        (":OldClinic", ":NewClinic", "NewClinic"),
        (f"{__name__}:", "no_such_module:", "no_such_module"),
        (":OldClinic", ":NoSystem", "changes, everything, position_at, read, write"),
        ("collections:", "list: {}\ncollections:", '"list"'),
    ],
)
def test_invalid_class_is_reported_with_line_number(
    tmp_path: Path, original: str, replacement: str, message: str
) -> None:
    with pytest.raises(Fatal, match=r"line [34]") as caught:
        load_system(write_system_file(tmp_path, FILE.replace(original, replacement)))
    assert message in caught.value.en


@pytest.mark.parametrize(("side", "login"), [("emias", "esia"), ("gosuslugi", "basic")])
def test_unsupported_login_method_is_rejected(tmp_path: Path, side: str, login: str) -> None:
    (tmp_path / "systems").mkdir()
    text = (SHIPPED / "emias.yaml").read_text("utf-8").replace("by: client credentials", f"by: {login}")
    (tmp_path / "systems" / f"{side}.yaml").write_text(text, encoding="utf-8")
    with pytest.raises(Fatal, match=r"MM-SYSTEM-RULE.*allowed: "):
        validate_definitions(systems_in(tmp_path), {})
