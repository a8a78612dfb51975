"""The handling of each РЭМД error code and the request templates are in files that can be overridden."""

from __future__ import annotations

import hashlib
import re
import zlib
from collections import Counter
from itertools import product
from pathlib import Path

import pytest

from medmost.features.federal.documents.remd.client import ERRORS, load_error_actions
from medmost.systems.soap.envelope import Templates
from support.documents.schematron import FOLDER

FACTS = FOLDER.parents[1] / "facts" / "real-channels.md"
STEPS = set(
    "done later patient doctor signature organization department content dictionary version operator "
    "ignore".split()
)
RECIPIENT = [f"RECEPIENT_{name}_MISMATCH" for name in "INFO SNILS FAMILY NAME PATRONYMIC".split()]


def documented_codes() -> list[str]:
    """Return the codes in the error section of `FACTS`, expanding `INVALID_DOCTOR_{NAME,SNILS}`."""
    section = FACTS.read_text(encoding="utf-8").partition("### 2.4")[2].partition("### 2.5")[0]
    codes = []
    for code in re.findall(r"\b(?:[A-Z]{2,}|\{[A-Z_,]+\})(?:_?[A-Z]+|_?\{[A-Z_,]+\})*", section):
        parts = [part.strip("{}").split(",") for part in re.findall(r"\{[^}]*\}|[^{}]+", code)]
        codes += ["".join(choice) for choice in product(*parts)]
    return [
        code for code in codes if "_" in code.strip("_") and not code.startswith(("_", "RECEPIENT", "FRLLO"))
    ]


def test_each_known_code_has_its_next_step() -> None:
    if not FACTS.is_file():
        pytest.skip(f"the list of codes is not here: {FACTS}")
    advice = load_error_actions()
    listed = documented_codes()
    assert len(listed) > 90
    assert [code for code in (*listed, *RECIPIENT) if code not in advice] == []
    assert sum(code.startswith("FRLLO_") for code in advice) == 23
    assert len(set(advice) - {code.replace("RECEP", "RECIP") for code in RECIPIENT}) == 127


def test_each_step_is_known_and_explained() -> None:
    assert {entry.next for entry in load_error_actions().values()} == STEPS
    assert all(entry.ru and entry.en for entry in load_error_actions().values())


def test_installation_can_override_a_step(tmp_path: Path) -> None:
    (tmp_path / ERRORS).write_text("code,next,ru,en\nNO_SNILS,later,позже,later\n", encoding="utf-8")
    assert Counter(entry.next for entry in load_error_actions(tmp_path).values()) == {"later": 1}


def test_installation_can_choose_another_checksum(tmp_path: Path) -> None:
    template = '{{ file|digest("sha256") }} {{ file|adler32 }}'
    (tmp_path / "remd-file.xml").write_text(template, encoding="utf-8")
    rendered = Templates(tmp_path).fill("remd-file", file=b"file", why="")
    assert rendered == f"{hashlib.sha256(b'file').hexdigest()} {zlib.adler32(b'file')}"
