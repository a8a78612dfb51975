"""The FHIR overlays cover every built-in field. An inherited EMIAS path would silently read nothing."""

from pathlib import Path

from medmost.files.yaml_source import YamlSource
from medmost.mapping.load import BUILTIN_DIR
from support.paths import ROOT

# DiagnosticReport has no such element. Excluding the field would be a mapping change that needs approval.
INHERITED = {"result.cancel_reason"}


def clinic_fields(path: Path) -> set[str]:
    """Return the fields and row fields for which a file has an `emias` entry."""
    rules = {}
    for field in YamlSource(path).plain["fields"]:
        name = f"{path.stem}.{field['name']}"
        rules |= {name: field} | {f"{name}.{row['name']}": row for row in field.get("rows", ())}
    return {name for name, rule in rules.items() if "emias" in rule}


def test_every_built_in_field_is_mapped_or_excluded() -> None:
    omitted = set()
    for overlay in (ROOT / "src/medmost/systems/fhir-r4/kinds").glob("*.yaml"):
        omitted |= clinic_fields(BUILTIN_DIR / overlay.name) - clinic_fields(overlay)
    assert omitted == INHERITED, "give the field a FHIR path, or exclude it with `emias: null`"
