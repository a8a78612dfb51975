"""The comparison of the manual's examples with real output. `e2e/cli/test_guides.py` runs the commands."""

import re

import pytest

from support.documented_output import examples, stale_examples
from support.e2e.guides import guide_names, read_guide

pytestmark = pytest.mark.slow

PAGE = """```console
$ medmost audit
Run 2 at 01:13, version 9df295032c50
…
File: …
No new differences
```"""
PRINTED = "Run 17  at 23:59, version abcdef01234f\nPolicy 12\nFile: audit.html\nNo new differences\n"


def test_times_ids_counts_and_omitted_text_are_ignored() -> None:
    assert stale_examples(PAGE, {"medmost audit": PRINTED}) == []


@pytest.mark.parametrize(
    "printed",
    [
        PRINTED.replace("No new", "No"),
        PRINTED.replace("differences", "differences were repaired"),
        PRINTED.replace("File:", "Report:"),
        "\n".join(reversed(PRINTED.splitlines())),
        "",
    ],
)
def test_changed_output_is_reported(printed: str) -> None:
    assert stale_examples(PAGE, {"medmost audit": printed})


def test_example_that_was_not_run_is_reported() -> None:
    assert stale_examples(PAGE, {"medmost audit --repair": PRINTED})


def test_both_languages_show_the_same_commands() -> None:
    english, russian = (
        [(name, example.command) for name in guide_names() for example in examples(read_guide(name, lang))]
        for lang in ("en", "ru")
    )
    assert english == russian != []


@pytest.mark.parametrize("lang", ["en", "ru"])
def test_output_is_shown_only_in_console_blocks(lang: str) -> None:
    for name in set(guide_names()) - {"commands"}:  # its usage lines are generated
        syntaxes = re.findall(r"```(\S*)\n.*?```", read_guide(name, lang), re.DOTALL)
        assert not {"", "text"} & set(syntaxes), f"{name}: use a console block, which the tests verify"
