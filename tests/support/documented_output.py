"""Compare the command output in the manual with what the commands print.

The manual shows output in `console` blocks, where `$ ` starts a command. Each line below a command must be a
complete line of its output, in the same order. `…` stands for omitted text. Spacing, numbers and hexadecimal
IDs are ignored.
"""

import re
import shlex
from collections.abc import Mapping
from typing import NamedTuple

_NUMBER_OR_ID = re.compile(r"\b[0-9a-f]{12,}\b|\d+")


class Example(NamedTuple):
    command: str
    output: str


def examples(text: str) -> list[Example]:
    """Return the commands in a page's `console` blocks, with the output that the page shows."""
    found = []
    for block in re.findall(r"```console\n(.*?)```", text, re.DOTALL):
        before, *runs = re.split(r"(?m)^ *\$ ", block)
        assert not before, f"Start the block with the command that prints it:\n{block}"
        found += [Example(*run.split("\n", 1)) for run in runs]
    return found


def _normalized(line: str) -> str:
    return " ".join(_NUMBER_OR_ID.sub("0", line).split())


def first_stale_line(shown: str, printed: str) -> str | None:
    """Return the first line of an example that the command has not printed at that position."""
    remaining = map(_normalized, printed.splitlines())
    for line in shown.splitlines():
        if line.strip() in ("", "…"):
            continue
        pattern = ".*".join(map(re.escape, _normalized(line).split("…")))
        if not any(re.fullmatch(pattern, candidate) for candidate in remaining):
            return line
    return None


def stale_examples(text: str, outputs: Mapping[str, str]) -> list[str]:
    """Describe each example of a page that differs from `outputs`, which maps commands to their output."""
    problems = []
    for command, shown in examples(text):
        printed = outputs.get(shlex.join(shlex.split(command, comments=True)))
        if printed is None:
            problems.append(f"The test has not run `{command}`.")
        elif line := first_stale_line(shown, printed):
            problems.append(f"`{command}` no longer prints {line!r}. It prints:\n{printed}")
    return problems


def assert_start_screen(text: str, printed: str) -> None:
    """Compare the quick start's only example with the demo's start screen, whose line breaks can differ."""

    def static_words(screen: str) -> list[str]:
        """Return the words without the addresses, paths and accounts that vary."""
        return [word for word in screen.split() if not re.search(r"/|moskvich|Demo-", word)]

    (example,) = examples(text)
    for part in example.output.rstrip().removesuffix("…").split("\n…\n"):
        expected = static_words(part)
        assert expected
        assert " ".join(expected) in " ".join(static_words(printed)), printed
