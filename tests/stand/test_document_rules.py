"""The stand's РЭМД refuses what the ministry's own rules refuse, where somebody has them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.gosuslugi.official_rules import OfficialRules
from medmost_stand.gosuslugi.remd import DocumentRegister
from medmost_stand.main import settings_of
from support.documents.schematron import FOLDER, MISSING


@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
def test_register_goes_by_the_official_rules() -> None:
    nothing: Any = None
    register = DocumentRegister(nothing, nothing, nothing, OfficialRules(FOLDER))
    right = (FOLDER / "semd-186-lab.xml").read_bytes()
    assert register._check_official_rules("186", right) is None
    assert register._check_official_rules("9", right) is None  # there are no rules for it
    for part, other, code in (
        (b'versionNumber value="1"', b'versionNumber value="first"', "XML_VALIDATION_ERROR"),
        (rb'extension="\d{3}-\d{3}-\d{3} \d\d"', b'extension="1"', "VALIDATION_ERROR"),
    ):
        refusal = register._check_official_rules("186", re.sub(part, other, right))
        assert refusal is not None
        assert refusal[0] == code


def test_folder_without_rules_is_told(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        settings_of(["--semd-rules", str(tmp_path)])
    assert "--semd-rules" in capsys.readouterr().err
