"""`check` warns until the organization confirms or replaces the administrative defaults of its documents."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.features.federal.documents.cda.editions import BUILTIN_EDITIONS_DIR, load_editions
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.setup.checks.federal_services import check_services
from medmost.systems.settings import FerzlSettings, RemdSettings
from support.memory.app import memory_env


@pytest.mark.parametrize(
    ("channel", "settings", "own_file", "warns"),
    [
        ("remd", RemdSettings(), False, True),
        ("remd", RemdSettings(defaults_confirmed=True), False, False),
        ("remd", RemdSettings(), True, False),
        ("remd", RemdSettings(documents="emias"), False, False),
        ("exchange", RemdSettings(), False, False),
    ],
)
async def test_unconfirmed_defaults_cause_a_warning(
    tmp_path: Path, channel: str, settings: RemdSettings, own_file: bool, warns: bool
) -> None:
    (tmp_path / "documents").mkdir()
    if own_file:
        shutil.copy(BUILTIN_EDITIONS_DIR / "assumed.xml", tmp_path / "documents")
    channels = {"result": channel}
    async with memory_env(tmp_path, channels=channels) as env:
        gosuslugi = SimpleNamespace(remd=settings, channels=channels)
        app: Any = SimpleNamespace(
            context=env.context,
            database=env.database,
            drafts=DraftBuilder(env.context, load_editions(tmp_path / "documents"), {}),
            config=SimpleNamespace(
                folder=tmp_path, systems=SimpleNamespace(gosuslugi=gosuslugi, ferzl=FerzlSettings())
            ),
        )
        assert ("MM-CHECK-DEFAULTS" in [finding.code for finding in await check_services(app)]) == warns
