"""`check` warns about FER settings and templates with which citizens miss their visits' statuses."""

from __future__ import annotations

import shutil
from types import SimpleNamespace

import pytest

from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.setup.checks.federal_services import check_services
from medmost.systems.settings import FerSettings, FerzlSettings, RemdSettings
from medmost.systems.soap.envelope import BUILTIN_TEMPLATES_DIR
from support.memory.app import memory_env

OLD_FORMS = {
    "fer-codes.csv": "later,ERROR_TRY_LATER,Позже",
    "fer-status.csv": "noshow,NOSHOW",
    "fer-update.xml": "<Status_Code>{{ status }}</Status_Code>",
    "fer-v1.xml": "<Organization_Name>{{ one.name }}</Organization_Name>",
    "fer-v2.xml": "<errorDetail>{{ error.code }}</errorDetail>",
    "fer-v2.xsd": '<xs:element name="errorDetail"/>',
}


async def warnings(folder, channels):
    async with memory_env(folder, channels=channels) as env:
        gosuslugi = SimpleNamespace(remd=RemdSettings(), fer=FerSettings(), channels=channels)
        systems = SimpleNamespace(gosuslugi=gosuslugi, ferzl=FerzlSettings())
        app = SimpleNamespace(
            context=env.context,
            database=env.database,
            drafts=DraftBuilder(env.context, load_editions(folder / "documents"), {}),
            config=SimpleNamespace(folder=folder, systems=systems),
        )
        findings = await check_services(app)
    return [str(item) for item in findings if (item.code, item.severity) == ("MM-CHECK-FER", "warning")]


@pytest.mark.parametrize(("channels", "expected"), [({"visit": "fer"}, [True]), ({"slot": "fer"}, [])])
async def test_visits_need_the_hubs_address(tmp_path, channels, expected):
    assert ["hub_url" in text for text in await warnings(tmp_path, channels)] == expected


async def test_only_templates_with_old_forms_cause_a_warning(tmp_path):
    templates = shutil.copytree(BUILTIN_TEMPLATES_DIR, tmp_path / "templates")
    assert await warnings(tmp_path, {"slot": "fer"}) == []
    for name, text in OLD_FORMS.items():
        (templates / name).write_text(text)
    found = await warnings(tmp_path, {"slot": "fer"})
    assert all(name in text for name, text in zip(OLD_FORMS, found, strict=True))
