"""The commands in the shell blocks of the documentation."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent

from support.paths import ROOT

PAGES = sorted([*ROOT.glob("README*.md"), ROOT / "CONTRIBUTING.md", *ROOT.glob("docs/*/*.md")])
PROGRAMS = ("medmost", "medmost-stand")
WRAPPERS = ("sudo", "exec", "nohup", "time")


def shell_blocks(text: str) -> list[str]:
    """Return the commands of each `sh` or `console` block, without prompts and output."""
    return [
        dedent(block) if syntax == "sh" else "".join(re.findall(r"(?m)^ *\$ (.*\n)", block))
        for syntax, block in re.findall(r"```(sh|console)\n(.*?)```", text, re.DOTALL)
    ]


def shell_lines(page: Path) -> list[str]:
    """Return the lines of the page's shell blocks."""
    return [line for block in shell_blocks(page.read_text("utf-8")) for line in logical_lines(block)]


def logical_lines(block: str) -> Iterator[str]:
    """Yield lines as a shell reads them, joining continuations and multiline quoted strings."""
    line = ""
    for part in block.replace("\\\n", " ").splitlines():
        line += part
        try:
            shlex.split(line, comments=True)
        except ValueError:
            continue
        yield line
        line = ""
    assert not line, line


def calls(line: str) -> Iterator[list[str]]:
    """Yield the argument list of each `medmost` or `medmost-stand` call in a line."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    args: list[str] = []
    for arg in [*lexer, ";"]:
        if not set(arg) <= set("();<>|&"):
            args.append(arg)
            continue
        while args and (args[0] in WRAPPERS or args[0].startswith("-") or "=" in args[0]):
            args = args[2:] if args[0] == "-u" else args[1:]
        if args and args[0].rpartition("/")[2] in PROGRAMS:
            yield [args[0].rpartition("/")[2], *(item for item in args[1:] if item not in ("…", "..."))]
        args = []
