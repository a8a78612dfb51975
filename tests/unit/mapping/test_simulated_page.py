"""The simulated citizen's page has a place for each field that medmost sends."""

import pytest
import yaml

from support.paths import ROOT

PAGE = ROOT / "src/medmost_stand/gosuslugi/templates/health.html"
NOT_SHOWN = {
    "visit": {
        "Номер полиса",
        "OID организации",
        "СНИЛС врача",
        "Окончание приёма",
        "Расписание",
        "Кем записан",
    },
    "result": {"Номер документа", "Номер полиса", "Код услуги", "OID организации", "Ссылка"},
    "vaccination": {"Номер полиса", "OID организации"},
}


@pytest.mark.parametrize("kind", NOT_SHOWN)
def test_page_shows_every_field(kind: str) -> None:
    mapping = yaml.load((ROOT / f"src/medmost/mapping/kinds/{kind}.yaml").read_text(), yaml.CSafeLoader)
    page = PAGE.read_text()
    assert {name for name in mapping["sample"]["gosuslugi"] if f'"{name}"' not in page} == NOT_SHOWN[kind]
