"""Audit output on a terminal uses readable labels instead of internal identifiers."""

import pytest

from medmost.features.reconciliation.audit.cli import print_audit as audited
from medmost.features.reconciliation.audit.report import finding_rows
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditResult
from medmost.mapping import load_mappings
from medmost.terminal.output import out
from support.responses import response

KINDS = {name: mapping.kind for name, mapping in load_mappings().items()}
FINDING = AuditFinding(
    kind="policy",
    what="differing",
    refs={"gosuslugi": "g1", "emias": "e1"},
    key="77******0091",
    fields=["phone"],
    plan="gosuslugi put phone",
)


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_terminal_output_uses_localized_labels(monkeypatch: pytest.MonkeyPatch, lang: str) -> None:
    monkeypatch.setenv("MEDMOST_LANG", lang)
    lines = finding_rows([FINDING], KINDS, "en" if lang == "en" else "ru")
    totals = [{"title": "Полис", "objects": 12, "level": 9, "known": 2, "findings": 1}]
    with out.capture() as printed:
        audited(response(AuditResult, totals=totals, lines=lines, findings=[FINDING]))
    text = printed.get()
    assert ("Телефон" in text) == (lang == "ru")
    assert "differing" not in text.replace("Differing", "")
    assert [fragment for fragment in ("put", "{", "g1", "phone ") if fragment in text] == []
    assert " 2 " in text, "known differences must have their own count"
