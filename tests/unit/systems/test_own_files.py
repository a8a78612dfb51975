"""An installation's own files are read whatever the case of their extension."""

from pathlib import Path

from medmost.config.defaults import CONSENT_TEMPLATE
from medmost.features.citizens.links.consent_template import builtin_template, load_template
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.mapping.load import kind_files
from medmost.systems.soap.envelope import Templates
from medmost.systems.specimen_defects import builtin_defects, load_defects
from medmost.systems.template_directory import own_file


def test_exact_name_takes_precedence(tmp_path: Path) -> None:
    for name in ("table.CSV", "table.csv", "Table.csv"):
        (tmp_path / name).touch()
    assert own_file(tmp_path, "table.csv") == tmp_path / "table.csv"
    assert own_file(tmp_path / "missing", "table.csv") is None


def test_error_table_is_read(tmp_path: Path) -> None:
    (tmp_path / "remd-errors.CSV").write_text("code,next,ru,en\nOWN,later,a,b\n")
    assert load_error_actions(tmp_path)["OWN"].next == "later"


def test_message_template_is_read(tmp_path: Path) -> None:
    (tmp_path / "wsdl.XML").write_text("<own/>")
    assert Templates(tmp_path).fill("wsdl") == "<own/>"


def test_vocabulary_is_read(tmp_path: Path) -> None:
    (tmp_path / "specimen-defects.YAML").write_text("endings: [zz]")
    assert load_defects(tmp_path) is not builtin_defects()


def test_consent_text_is_read(tmp_path: Path) -> None:
    (tmp_path / "consent.YAML").write_bytes(CONSENT_TEMPLATE.read_bytes())
    assert load_template(tmp_path / "consent.yaml") is not builtin_template()


def test_mapping_is_read(tmp_path: Path) -> None:
    (file := tmp_path / "visit.YAML").touch()
    assert kind_files(tmp_path) == [file]
