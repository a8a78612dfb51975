"""Tests that the simulated REMD enforces the ministry's validation rules, if they are available."""

import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.gosuslugi.remd.editions import check_dates
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from medmost_stand.gosuslugi.remd.registry import DocumentRegister
from medmost_stand.main import settings_of
from support.documents.clinic import signature
from support.documents.schematron import FOLDER, MISSING


@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
def test_registry_applies_the_official_rules() -> None:
    unused: Any = None
    register = DocumentRegister(unused, unused, unused, OfficialRules(FOLDER))
    valid = (FOLDER / "semd-186-lab.xml").read_bytes()
    assert register._check_official_rules("186", valid) is None
    assert register._check_official_rules("9", valid) is None  # no rules exist for this document type
    for pattern, replacement, code in (
        (b'versionNumber value="1"', b'versionNumber value="first"', "XML_VALIDATION_ERROR"),
        (rb'extension="\d{3}-\d{3}-\d{3} \d\d"', b'extension="1"', "VALIDATION_ERROR"),
    ):
        rejection = register._check_official_rules("186", re.sub(pattern, replacement, valid))
        assert rejection is not None
        assert rejection[0] == code


def test_directory_without_rules_is_a_usage_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        settings_of(["--semd-rules", str(tmp_path)])
    assert "--semd-rules" in capsys.readouterr().err


async def test_added_edition_is_accepted_and_a_known_one_has_a_start_date(tmp_path: Path) -> None:
    signed = await signature(tmp_path, b"<a/>")
    assert check_dates("9170", datetime.now(UTC).isoformat(), signed) is None
    assert check_dates("186", "2020-01-01T10:00:00+03:00", signed)[0] == "NO_DOCUMENT_KIND_ON_DATE"
