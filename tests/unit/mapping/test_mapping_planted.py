"""Tests that typical mistakes in mapping files are rejected at load time with their field and line.

Each file in ``planted_mappings/`` is an overlay with one mistake. Its comments control the test:

- ``# kind:`` is the data type, and ``# error:`` is a part of the expected message.
- ``# mistake`` marks the line that the error must refer to.
- ``# standalone`` merges the overlay with the built-in file and loads the result as its replacement.
"""

import re
from io import StringIO
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from medmost.domain.errors import Fatal
from medmost.files.yaml_source import YamlSource
from medmost.mapping import load_mappings
from medmost.mapping.load import BUILTIN_DIR
from medmost.mapping.overlay import layered
from support.mapping_files import load_mapping

PLANTED = sorted((Path(__file__).parent / "planted_mappings").glob("*.yaml"))


def merged_file_text(overlay: Path, kind: str) -> str:
    """Return the built-in file with the overlay merged in, as if a user had edited it directly."""
    text = StringIO()
    yaml = YAML(typ="safe", pure=True)
    yaml.default_flow_style = False
    yaml.allow_unicode = True
    yaml.dump(layered(YamlSource(overlay), YamlSource(BUILTIN_DIR / f"{kind}.yaml")).plain, text)
    return text.getvalue()


def load_file(file: Path) -> None:
    """Load the file alone, which is fast, and then with the others to check consistency."""
    load_mapping(file)
    load_mappings(file.parent)


@pytest.mark.parametrize("file", PLANTED, ids=lambda file: file.stem)
def test_planted_mistake_is_rejected_at_load(tmp_path: Path, file: Path) -> None:
    text = file.read_text(encoding="utf-8")
    kind, message = (re.search(rf"^# {label}: (.+)$", text, re.MULTILINE)[1] for label in ("kind", "error"))
    target = tmp_path / f"{kind}.yaml"
    target.write_text(text, encoding="utf-8")
    if "# standalone" in text:
        target.write_text(merged_file_text(target, kind), encoding="utf-8")
    with pytest.raises(Fatal) as caught:
        load_file(target)
    error = caught.value
    assert error.code in {"MM-MAP-RULE", "MM-MAP-WORD", "MM-MAP-SYNTAX"}
    matching_lines = [line for line in error.en.splitlines() if message in line]
    assert matching_lines, error.en
    error_line = next((line for line in matching_lines if str(tmp_path) in line), matching_lines[0])
    lines = [number for number, line in enumerate(text.splitlines(), 1) if "# mistake" in line]
    if lines and "# standalone" not in text:
        reported_line = int(re.search(rf"{re.escape(str(target))}, line (\d+)", error_line)[1])
        assert lines[0] - 2 <= reported_line <= lines[0]  # the line of the field or of the keyword


def test_oversized_file_error_names_limit_and_remedy(tmp_path: Path) -> None:
    target = tmp_path / "slot.yaml"
    target.write_text(f"extends: slot\nsample: {{gosuslugi: {{x: [{'1,' * 50_000}]}}}}\n")
    with pytest.raises(Fatal, match="more than 50000 values: move long code tables to kinds/crosswalks/"):
        load_file(target)


def test_at_least_sixty_mistakes_are_planted() -> None:
    assert len(PLANTED) >= 60


def test_overlay_without_a_mistake_loads(tmp_path: Path) -> None:
    """Check that the planted files are rejected for their mistakes and not for being overlays."""
    (tmp_path / "policy.yaml").write_text(
        "extends: policy\nfields:\n  - name: phone\n    emias: {at: mobilePhone}\n"
    )
    assert load_mappings(tmp_path)["policy"].rule.fields[8].emias.at == "mobilePhone"
