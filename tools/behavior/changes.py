"""Find the changed lines of the source, and those among them that no scenario has executed."""

import inspect
import re
from collections.abc import Iterator, Set
from pathlib import Path
from types import CodeType

import coverage
from tools.behavior.trees import ROOT, git

SOURCE = "src/medmost"
_HUNK = re.compile(r"@@ \S+ \+(\d+)(?:,(\d+))?")


def changed_lines(commit: str) -> dict[Path, set[int]]:
    """Return the added and changed lines of functions. Other lines run in every scenario, on import."""
    changed: dict[Path, set[int]] = {}
    lines: set[int] = set()
    options = ("-U0", "--no-color", "--no-ext-diff", "--no-prefix", "--diff-filter=d")
    for line in git("diff", *options, commit, "--", f"{SOURCE}/*.py").splitlines():
        if line.startswith(f"+++ {SOURCE}"):
            lines = changed.setdefault(ROOT / line.removeprefix("+++ "), set())
        elif hunk := _HUNK.match(line):
            start = int(hunk[1])
            lines.update(range(start, start + int(hunk[2] or 1)))
    new_files = [ROOT / name for name in _untracked() if name.endswith(".py")]
    changed = {file: lines & _function_lines(file) for file, lines in changed.items()}
    return changed | {file: _function_lines(file) for file in new_files}


def changed_data_files(commit: str) -> list[str]:
    """Return the changed templates, mappings and other files whose use cannot be traced."""
    names = [*git("diff", "--name-only", commit, "--", SOURCE).splitlines(), *_untracked()]
    return [name for name in names if not name.endswith(".py")]


def not_executed(changed: dict[Path, set[int]], output: Path, compared: Set[str]) -> list[tuple[Path, int]]:
    """Return the changed lines that none of the compared scenarios has executed in the run in `output`."""
    executed: set[tuple[Path, int]] = set()
    for data_file in output.glob("coverage.*"):
        data = coverage.CoverageData(data_file)
        data.read()
        for file in changed:
            names_by_line = data.contexts_by_lineno(str(file))
            executed |= {(file, line) for line, names in names_by_line.items() if compared & set(names)}
    return sorted({(file, line) for file, lines in changed.items() for line in lines} - executed)


def _untracked() -> list[str]:
    return git("ls-files", "--others", "--exclude-standard", SOURCE).splitlines()


def _function_lines(file: Path) -> set[int]:
    return set(_lines_in(compile(file.read_bytes(), file, "exec")))


def _lines_in(code: CodeType) -> Iterator[int]:
    is_function = code.co_flags & inspect.CO_OPTIMIZED
    if is_function:  # the first line is the `def` or its decorator, which runs on import
        yield from (line for _, _, line in code.co_lines() if line and line != code.co_firstlineno)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _lines_in(constant)
