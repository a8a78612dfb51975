"""Copy the source code without the simulator and the demo: `python tools/production.py TARGET`.

Libraries that only those two need are also removed. The release wheel, the container image and `make
production` are built from this copy. The script needs only the standard library.
"""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent
PARTS = (
    "README.md",
    "README.ru.md",
    "LICENSE",
    "pyproject.toml",
    "hatch_build.py",
    "requirements.txt",
    "src",
)
ONLY_TO_TRY = ("src/medmost_stand", "src/medmost_demo", "src/medmost/cli/demo.py")
LIBRARIES = ("mimesis", "ruamel-yaml")
"""The libraries that only the simulator and the demo import."""


def copy_for_production(source: Path, target: Path) -> None:
    """Create the copy in `target`, which must not exist. Symbolic links to help pages become files."""
    target.mkdir(parents=True)
    for name in PARTS:
        if (source / name).is_dir():
            shutil.copytree(source / name, target / name, ignore=shutil.ignore_patterns("__pycache__"))
        elif (source / name).exists():  # the source distribution has no lock file
            shutil.copy2(source / name, target / name)
    for name in ONLY_TO_TRY:
        shutil.rmtree(target / name) if (target / name).is_dir() else (target / name).unlink()
    project = target / "pyproject.toml"
    project.write_text(_strip_pyproject(project.read_text(encoding="utf-8")), encoding="utf-8")
    if (locked := target / "requirements.txt").exists():
        locked.write_text(
            _strip_requirements(LIBRARIES, locked.read_text(encoding="utf-8")), encoding="utf-8"
        )


def _strip_pyproject(text: str) -> str:
    """Remove the simulator's and the demo's packages, command, libraries and extra from pyproject.toml."""
    for pattern in (
        r', "src/medmost_stand", "src/medmost_demo"',
        r'medmost-stand = "[^"\n]*"\n',
        r"\[project\.optional-dependencies\]\nrules = [^\n]*\n",
        *(rf'  "{name}[^"\n]*",\n' for name in LIBRARIES),
    ):
        text, count = re.subn(pattern, "", text)
        if count != 1:
            raise SystemExit(f"pyproject.toml has changed: expected one match for {pattern}, found {count}")
    return text


def _strip_requirements(names: tuple[str, ...], locked: str) -> str:
    """Remove libraries from a lock file. Each entry is an unindented line followed by indented lines."""
    return re.sub(rf"(?m)^(?:{'|'.join(names)})==.*\n(?:[ \t].*\n)*", "", locked)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("python tools/production.py TARGET")
    copy_for_production(ROOT, Path(sys.argv[1]))
