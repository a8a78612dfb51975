"""A command checks its output file in advance, and never leaves a partial one."""

from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from medmost.dispatch import REQUESTS
from medmost.domain.errors import Fatal
from medmost.files.output import OutputFile


def test_every_request_with_an_output_path_declares_it() -> None:
    paths = {
        name: field.name
        for name, request in REQUESTS.items()
        for field in msgspec.structs.fields(request)
        if field.name in ("file", "report") and field.type in (str, str | None)
    }
    del paths["backup"]  # the command copies the database itself
    assert paths == {name: r.output_file.field for name, r in REQUESTS.items() if r.output_file}


@pytest.mark.parametrize(
    ("name", "problem"),
    [("old", "already exists"), ("missing/new", "does not exist"), (".", "is a directory")],
)
def test_unusable_path_is_rejected_in_advance(tmp_path: Path, name: str, problem: str) -> None:
    (tmp_path / "old").touch()
    with pytest.raises(Fatal, match=f"MM-ERASE-ACT.*{problem}"):
        OutputFile("file", "MM-ERASE-ACT", existing="reject").check(tmp_path / name)


def test_interrupted_transfer_leaves_the_previous_file(tmp_path: Path) -> None:
    def interrupted() -> Iterator[bytes]:
        yield b"half"
        raise ConnectionResetError

    output = OutputFile("file", "MM-CLI-FILE", existing="replace")
    path = tmp_path / "journal.txt"
    output.write(path, [b"previous"])
    with pytest.raises(Fatal, match="MM-CLI-FILE"):
        output.write(path, interrupted())
    assert {file.name: file.read_bytes() for file in tmp_path.iterdir()} == {"journal.txt": b"previous"}
