"""Every stored wait reason of a delivery has a readable explanation."""

import re

import pytest

from medmost.domain.wait_reasons import WaitReason, explain
from support.paths import ROOT

SYNC_SOURCES = ROOT / "src/medmost/sync"


@pytest.mark.parametrize("reason", list(WaitReason))
def test_every_reason_has_russian_and_english_text(reason: WaitReason) -> None:
    ru, en = explain(str(reason))
    assert re.search("[а-я]", ru)
    assert not re.search("[а-я]", en)


def test_parent_reason_includes_pair_id() -> None:
    assert explain("parent:17")[1].endswith("(pair 17)")


def test_error_code_is_explained_as_last_attempt() -> None:
    assert explain("MM-SYS-DOWN")[1] == "the last attempt failed with MM-SYS-DOWN"
    assert explain("") == ("", "")


def test_no_wait_reason_is_a_string_literal() -> None:
    """A reason written as a string literal would be shown to users untranslated."""
    assert list(SYNC_SOURCES.rglob("*.py"))
    literals = [
        line.strip()
        for path in SYNC_SOURCES.rglob("*.py")
        for line in path.read_text("utf-8").splitlines()
        if re.search(r'\bwait(_longer)?\(work, row, delivery, .*, "[a-z]', line)
    ]
    assert literals == []
