"""Tests that user-facing text uses the title of the system that is configured for each side."""

from collections.abc import Iterator
from typing import Any

import pytest
from babel.messages.pofile import read_po
from tools.translations import CATALOGS

from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.citizens.citizen.consent import document
from medmost.features.reconciliation.audit.report_text import LABELS
from medmost.features.reconciliation.migration import report
from medmost.features.rollout.mappings.diff_text import describe_outcome
from medmost.features.rollout.mappings.tables import markdown
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.i18n.labels import CitizenLabel, Label
from medmost.i18n.names import system_name
from medmost.i18n.system_titles import apply_system_titles, set_system_titles
from medmost.mapping import load_mappings
from medmost.systems.error_mapping import (
    RemoteError,
    invalid_response_error,
    rejection_error,
    stale_error,
    unreachable_error,
)
from medmost.translation import Message
from support.memory.citizen import default_terms


@pytest.fixture
def fhir() -> Iterator[None]:
    """Configure another system instead of EMIAS."""
    set_system_titles({Side.EMIAS: Message("Сервер FHIR", "FHIR server")})
    yield
    set_system_titles({})


def all_texts(value: Any) -> str:
    """Return all strings in nested collections, joined by newlines."""
    if isinstance(value, str):
        return value
    return "\n".join(all_texts(value[name] if hasattr(value, "keys") else name) for name in value)


def catalog_texts(label: type[Label]) -> list[str]:
    """Return every text of a label class's catalog, as it is displayed in both languages."""
    with (CATALOGS / f"{label.domain.name}.po").open("rb") as file:
        labels = [label(entry.id, context=entry.context) for entry in read_po(file) if entry.id]
    assert len(labels) > 100
    return [item.text(lang) for item in labels for lang in ("ru", "en")]


def user_facing_text() -> str:
    """Return the text of errors, pages, reports and tables in both languages."""
    mappings = load_mappings()
    findings = FindingsBuilder(Side.EMIAS)
    findings.add("REACH", "ok", Message("отвечает", "responds"))
    errors = [
        rejection_error(Side.EMIAS, RemoteError("X", "")),
        stale_error(Side.EMIAS),
        invalid_response_error(Side.EMIAS, Message("нет списка", "no list")),
        unreachable_error(Side.EMIAS, "refused"),
    ]
    texts = [error.text(lang) for error in errors for lang in ("ru", "en")]
    texts += [findings.findings[0].ru, findings.findings[0].en]
    texts += [system_name(Side.EMIAS, lang) for lang in ("ru", "en")]
    texts += [describe_outcome("carry emias phone", mappings["policy"].kind, lang) for lang in ("ru", "en")]
    texts += [markdown(mappings, lang) for lang in ("ru", "en")]
    texts += [document(lang, default_terms()).text for lang in ("ru", "en")]
    return all_texts([texts, LABELS, report.LABELS, catalog_texts(Label), catalog_texts(CitizenLabel)])


@pytest.mark.usefixtures("fhir")
def test_another_system_is_never_called_emias() -> None:
    texts = user_facing_text()
    assert "ЕМИАС" not in texts
    assert "EMIAS" not in texts
    assert texts.count("Сервер FHIR") > 20
    assert texts.count("FHIR server") > 20
    assert "Госуслуги" in texts


def test_built_in_titles_leave_texts_unchanged() -> None:
    texts = user_facing_text()
    set_system_titles({Side.EMIAS: SYSTEM_NAMES[Side.EMIAS]})
    assert user_facing_text() == texts
    assert "Единой медицинской" in document("ru", default_terms()).text


@pytest.mark.usefixtures("fhir")
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("ЕМИАС", "Сервер FHIR"),
        ("ЕМИАС сейчас не отвечает", "Сервер FHIR сейчас не отвечает"),
        ("Нет в ЕМИАС", "Нет в «Сервер FHIR»"),
        ("Missing at EMIAS", "Missing at FHIR server"),
        ("EMIAS' address", "FHIR server's address"),
        ("Госуслуги", "Госуслуги"),
    ],
)
def test_title_replaces_the_built_in_name(text: str, expected: str) -> None:
    assert apply_system_titles(text) == expected
