"""What follows each code of РЭМД, and how it is written to, stands in files that a site can correct."""

from __future__ import annotations

import hashlib
import re
import zlib
from collections import Counter
from itertools import product
from pathlib import Path

import pytest

from medmost.features.documents.remd.client import ERRORS, read_advice
from medmost.systems.soap.envelope import Templates
from support.documents.schematron import FOLDER

FACTS = FOLDER.parents[1] / "facts" / "real-channels.md"
STEPS = set(
    "done later patient doctor signature organization department content dictionary version operator "
    "ignore".split()
)
RECIPIENT = [f"RECEPIENT_{name}_MISMATCH" for name in "INFO SNILS FAMILY NAME PATRONYMIC".split()]


def codes_of_the_facts() -> list[str]:
    """The codes of the section on errors, `INVALID_DOCTOR_{NAME,SNILS}` written out."""
    section = FACTS.read_text(encoding="utf-8").partition("### 2.4")[2].partition("### 2.5")[0]
    found = []
    for code in re.findall(r"\b(?:[A-Z]{2,}|\{[A-Z_,]+\})(?:_?[A-Z]+|_?\{[A-Z_,]+\})*", section):
        parts = [part.strip("{}").split(",") for part in re.findall(r"\{[^}]*\}|[^{}]+", code)]
        found += ["".join(choice) for choice in product(*parts)]
    return [
        code for code in found if "_" in code.strip("_") and not code.startswith(("_", "RECEPIENT", "FRLLO"))
    ]


def test_each_known_code_has_its_next_step() -> None:
    if not FACTS.is_file():
        pytest.skip(f"the list of codes is not here: {FACTS}")
    advice = read_advice()
    listed = codes_of_the_facts()
    assert len(listed) > 90
    assert [code for code in (*listed, *RECIPIENT) if code not in advice] == []
    assert sum(code.startswith("FRLLO_") for code in advice) == 23
    assert len(set(advice) - {code.replace("RECEP", "RECIP") for code in RECIPIENT}) == 127


def test_each_step_is_known_and_explained() -> None:
    assert {one.next for one in read_advice().values()} == STEPS
    assert all(one.ru and one.en for one in read_advice().values())


def test_site_corrects_a_step(tmp_path: Path) -> None:
    (tmp_path / ERRORS).write_text("code,next,ru,en\nNO_SNILS,later,позже,later\n", encoding="utf-8")
    assert Counter(one.next for one in read_advice(tmp_path).values()) == {"later": 1}


def test_site_chooses_another_checksum(tmp_path: Path) -> None:
    template = '{{ file|digest("sha256") }} {{ file|adler32 }}'
    (tmp_path / "remd-file.xml").write_text(template, encoding="utf-8")
    written = Templates(tmp_path).fill("remd-file", file=b"file", why="")
    assert written == f"{hashlib.sha256(b'file').hexdigest()} {zlib.adler32(b'file')}"
