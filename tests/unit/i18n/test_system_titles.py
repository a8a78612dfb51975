"""People read the title of the system that stands at a side, whoever that is."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.checks.findings import FindingsBuilder
from medmost.features.citizen.consent import document
from medmost.features.mappings.diff_text import outcome_in_words
from medmost.features.mappings.tables import markdown
from medmost.features.runs.audit.report_text import WORDS
from medmost.features.runs.migration import report
from medmost.i18n.names import system_name
from medmost.i18n.system_titles import call_systems, titled
from medmost.i18n.texts import CITIZEN, TEXTS
from medmost.mapping import load_mappings
from medmost.systems.error_mapping import Complaint, moved_on, page_error, refused, unreachable

E = Side.EMIAS


@pytest.fixture
def fhir() -> Iterator[None]:
    """Another system stands in the place of EMIAS."""
    call_systems({E: ("Сервер FHIR", "FHIR server")})
    yield
    call_systems({})


def all_texts(value: Any) -> str:
    """Every text in tables of texts, one below the other."""
    if isinstance(value, str):
        return value
    return "\n".join(all_texts(value[name] if hasattr(value, "keys") else name) for name in value)


def everything_people_read() -> str:
    """Errors, pages, reports and tables, in both languages."""
    mappings, findings = load_mappings(), FindingsBuilder(E)
    findings.say("REACH", "ok", "отвечает", "answers")
    errors = [
        refused(E, Complaint("X", "")),
        moved_on(E),
        page_error(E, "no list"),
        unreachable(E, "refused"),
    ]
    told = [error.text(lang) for error in errors for lang in ("ru", "en")]
    told += [findings.findings[0].ru, findings.findings[0].en]
    told += [system_name(E, lang) for lang in ("ru", "en")]
    told += [outcome_in_words("carry emias phone", mappings["policy"].kind, lang) for lang in ("ru", "en")]
    told += [markdown(mappings, lang) for lang in ("ru", "en")]
    told += [document(lang, "Клиника").text for lang in ("ru", "en")]
    return all_texts([told, WORDS, report.WORDS, TEXTS, CITIZEN])


@pytest.mark.usefixtures("fhir")
def test_another_system_is_never_called_emias() -> None:
    told = everything_people_read()
    assert "ЕМИАС" not in told
    assert "EMIAS" not in told
    assert told.count("Сервер FHIR") > 20
    assert told.count("FHIR server") > 20
    assert "Госуслуги" in told


def test_shipped_systems_keep_their_names_and_texts() -> None:
    told = everything_people_read()
    call_systems({E: SYSTEM_NAMES[E]})
    assert everything_people_read() == told
    assert "Единой медицинской" in document("ru", "Клиника").text


@pytest.mark.usefixtures("fhir")
@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("ЕМИАС", "Сервер FHIR"),
        ("ЕМИАС сейчас не отвечает", "Сервер FHIR сейчас не отвечает"),
        ("Нет в ЕМИАС", "Нет в «Сервер FHIR»"),
        ("Missing at EMIAS", "Missing at FHIR server"),
        ("EMIAS' address", "FHIR server's address"),
        ("Госуслуги", "Госуслуги"),
    ],
)
def test_a_title_takes_the_place_of_the_name(text: str, shown: str) -> None:
    assert titled(text) == shown
