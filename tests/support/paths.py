"""Locations in the repository that tests read."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SHARED = ROOT.parent / "shared"
"""Official schemas and other outside data. Tests that need it are skipped if it is missing."""


def find_test_file(name: str, folder: str = "unit") -> str:
    """Return the path of the only `test_NAME.py` under `tests/FOLDER`, relative to `tests/`."""
    (path,) = (ROOT / "tests" / folder).rglob(f"test_{name}.py")
    return str(path.relative_to(ROOT / "tests"))
