"""`python tools/production.py TARGET`: copies the source without what is there to show and test medmost.

The stand, the demonstration and the libraries that only they need stay out. The release's wheel, the image
and `make production` are built of such a copy. It needs nothing but Python.
"""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent
PARTS = ("README.md", "README.ru.md", "LICENSE", "pyproject.toml", "requirements.txt", "src")
ONLY_TO_TRY = ("src/medmost_stand", "src/medmost_demo", "src/medmost/cli/demo.py")
LIBRARIES = ("mimesis", "ruamel-yaml")
"""What nothing else imports."""


def copy_for_production(source: Path, target: Path) -> None:
    """Makes `target`, which must not be there yet. Links to the pages of the help become files."""
    target.mkdir(parents=True)
    for name in PARTS:
        if (source / name).is_dir():
            shutil.copytree(source / name, target / name, ignore=shutil.ignore_patterns("__pycache__"))
        elif (source / name).exists():  # the source package has no list of locked libraries
            shutil.copy2(source / name, target / name)
    for name in ONLY_TO_TRY:
        shutil.rmtree(target / name) if (target / name).is_dir() else (target / name).unlink()
    project = target / "pyproject.toml"
    project.write_text(_project(project.read_text(encoding="utf-8")), encoding="utf-8")
    if (locked := target / "requirements.txt").exists():
        locked.write_text(_without(LIBRARIES, locked.read_text(encoding="utf-8")), encoding="utf-8")


def _project(text: str) -> str:
    """Takes the stand's package, command, libraries and extra out of pyproject.toml."""
    for words in (
        r', "src/medmost_stand", "src/medmost_demo"',
        r'medmost-stand = "[^"\n]*"\n',
        r"\[project\.optional-dependencies\]\nrules = [^\n]*\n",
        *(rf'  "{name}[^"\n]*",\n' for name in LIBRARIES),
    ):
        text, count = re.subn(words, "", text)
        if count != 1:
            raise SystemExit(f"pyproject.toml has changed: {words} stands there {count} times")
    return text


def _without(names: tuple[str, ...], locked: str) -> str:
    """Takes libraries out of a lock: each begins at the margin, what belongs to it is indented."""
    return re.sub(rf"(?m)^(?:{'|'.join(names)})==.*\n(?:[ \t].*\n)*", "", locked)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("python tools/production.py TARGET")
    copy_for_production(ROOT, Path(sys.argv[1]))
