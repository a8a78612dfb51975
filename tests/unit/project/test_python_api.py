"""The Python API page lists names that exist, and every method of the `System` protocol."""

import re
from pkgutil import resolve_name

import pytest

from medmost.systems.contract import System
from support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("language", ["en", "ru"])
def test_documented_names_import(language: str) -> None:
    page = (ROOT / "docs" / language / "python-api.md").read_text(encoding="utf-8")
    names = re.findall(r"(?m)^\| `(medmost\.[\w.]+)`", page)
    assert len(names) >= 16
    assert [resolve_name(name).__name__ for name in names] == [name.rpartition(".")[2] for name in names]
    methods = set(re.findall(r"(?m)^\| `(?:async )?(\w+)\(", page))
    assert methods == {name for name in vars(System) if not name.startswith("_")}
