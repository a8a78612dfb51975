"""Tests that docs/asvs.yaml covers OWASP ASVS 5.0.0 levels 1 and 2, and that its evidence exists."""

import ast
import re
import tomllib
from collections import Counter
from functools import cache
from typing import Any

import pytest
import yaml

from support.paths import ROOT

pytestmark = pytest.mark.slow

ASSESSMENTS: dict[str, dict[str, Any]] = yaml.safe_load((ROOT / "docs/asvs.yaml").read_text(encoding="utf-8"))
LINT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["ruff"]["lint"]
REQUIREMENTS = """
V1.1.1-2 V1.2.1-9 V1.3.1-11 V1.4.1-3 V1.5.1-2 V2.1.1-3 V2.2.1-3 V2.3.1-4 V2.4.1 V3.2.1-2 V3.3.1-4 V3.4.1-6
V3.5.1-5 V3.7.1-2 V4.1.1-3 V4.2.1 V4.3.1-2 V4.4.1-4 V5.1.1 V5.2.1-3 V5.3.1-2 V5.4.1-3 V6.1.1-3 V6.2.1-12
V6.3.1-4 V6.4.1-4 V6.5.1-5 V6.6.1-3 V6.8.1-4 V7.1.1-3 V7.2.1-4 V7.3.1-2 V7.4.1-5 V7.5.1-2 V7.6.1-2 V8.1.1-2
V8.2.1-3 V8.3.1 V8.4.1 V9.1.1-3 V9.2.1-4 V10.1.1-2 V10.2.1-2 V10.3.1-4 V10.4.1-11 V10.5.1-5 V10.6.1-2
V10.7.1-3 V11.1.1-2 V11.2.1-3 V11.3.1-3 V11.4.1-4 V11.5.1 V11.6.1 V12.1.1-3 V12.2.1-2 V12.3.1-4 V13.1.1
V13.2.1-5 V13.3.1-2 V13.4.1-5 V14.1.1-2 V14.2.1-4 V14.3.1-3 V15.1.1-3 V15.2.1-3 V15.3.1-7 V16.1.1 V16.2.1-5
V16.3.1-4 V16.4.1-3 V16.5.1-3 V17.1.1 V17.2.1-4 V17.3.1-2
"""
"""Requirement IDs in OWASP's numbering, without level 3."""


def requirement_ids() -> list[str]:
    ids = []
    for section, first, last in re.findall(r"(V\d+\.\d+)\.(\d+)(?:-(\d+))?", REQUIREMENTS):
        ids += [f"{section}.{number}" for number in range(int(first), int(last or first) + 1)]
    return ids


@cache
def function_names(file: str) -> set[str]:
    path = ROOT / "tests" / file
    if not path.exists():
        return set()
    tree = ast.parse(path.read_text(encoding="utf-8"))
    return {node.name for node in tree.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}


def test_each_requirement_has_one_assessment() -> None:
    assert len(requirement_ids()) == 253
    assert Counter(number for names in ASSESSMENTS for number in names.split()) == Counter(requirement_ids())


@pytest.mark.parametrize("names", ASSESSMENTS)
def test_assessment_evidence_exists(names: str) -> None:
    assessment = ASSESSMENTS[names]
    assert all(assessment[lang].strip() for lang in ("ru", "en"))
    evidence = {"tests", "lint", "page", "state"} & set(assessment)
    assert len(evidence) == 1 or evidence == {"tests", "lint"}, "give either checks, a page or a state"
    if "state" in assessment:
        assert assessment["state"] in ("absent", "operator", "missing")
    if assessment.get("state") == "missing":
        assert ("Пока: " in assessment["ru"], "Meanwhile: " in assessment["en"]) == (True, True)
    for name in assessment.get("tests", ["a/b.py::c"]):
        file, _, test = name.partition("::")
        assert "tests" not in assessment or test in function_names(file), f"there is no {name}"
    for rule in assessment.get("lint", ()):
        assert rule.rstrip("0123456789") in LINT["select"]
        assert not rule.startswith(tuple(LINT["ignore"]))
    for lang, quote in assessment.get("says", {}).items():
        assert quote in (ROOT / "docs" / lang / assessment["page"]).read_text(encoding="utf-8")
