"""The boundaries between modules that the import contracts cannot express."""

import subprocess
import sys
from graphlib import TopologicalSorter

import grimp
import pytest

from support.paths import ROOT

pytestmark = pytest.mark.slow

FEATURE = """\
from medmost.domain.kinds import Kind
from medmost.domain.merge import merge
from medmost.domain.reasons import reasons_of
from medmost.domain.pair import Pair
from medmost.domain.record import Reading


def describe(pair: Pair, kind: Kind, reading: Reading) -> object:
    allowed = reasons_of(pair), reading.restricted
    held = pair.hold
    restricted = pair.emias.restricted
    pair.ownership.disputed = False
    return allowed, held, restricted, merge(pair, kind)
"""


@pytest.mark.slow
def test_feature_may_not_use_flags_or_call_merge(tmp_path):
    (tmp_path / "feature.py").write_text(FEATURE)
    command = [sys.executable, "-m", "mypy", "--cache-dir", tmp_path / "cache", tmp_path / "feature.py"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    lines = [line for line in result.stdout.splitlines() if ": error:" in line]
    assert [int(line.split(":")[1]) for line in lines] == [10, 11, 12, 13], result.stdout
    assert all("[engine-boundary]" in line for line in lines)


def test_modules_form_no_import_cycle():
    """Imports inside functions and under `TYPE_CHECKING` count too."""
    graph = grimp.build_graph("medmost", cache_dir=None)
    TopologicalSorter(
        {name: graph.find_modules_directly_imported_by(name) for name in graph.modules}
    ).prepare()
    assert graph.direct_import_exists(
        importer="medmost.app", imported="medmost.features.federal.documents.drafts"
    )
