"""Why a delivery waits is told in words, whatever the state has stored."""

from __future__ import annotations

import re

import pytest

from medmost.domain.wait_reasons import WaitReason, explain
from support.paths import ROOT

RECORDS = ROOT / "src/medmost/sync"


@pytest.mark.parametrize("reason", list(WaitReason))
def test_every_reason_has_its_sentences(reason: WaitReason) -> None:
    ru, en = explain(str(reason))
    assert re.search("[а-я]", ru)
    assert not re.search("[а-я]", en)


def test_a_parent_is_named_by_its_pair() -> None:
    assert explain("parent:17")[1].endswith("(pair 17)")


def test_an_error_code_is_that_of_the_last_try() -> None:
    assert explain("MM-SYS-DOWN")[1] == "the last attempt failed with MM-SYS-DOWN"
    assert explain("") == ("", "")


def test_no_reason_stands_outside_the_table() -> None:
    """A reason written as plain text would reach people as it is."""
    assert list(RECORDS.rglob("*.py"))
    set_by_hand = [
        line.strip()
        for path in RECORDS.rglob("*.py")
        for line in path.read_text("utf-8").splitlines()
        if re.search(r'\bwait(_longer)?\(work, row, delivery, .*, "[a-z]', line)
    ]
    assert set_by_hand == []
