"""Tests for the console's helpers: value comparison, CSV export, redirects, labels and permissions."""

import csv
import io
import re
from importlib import import_module
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tools.translations import template_messages

from medmost.auth.roles import RIGHTS, Right, Role
from medmost.console.routes import ROUTES
from medmost.dispatch import OPERATIONS
from medmost.domain.errors import Fatal, MedmostError, Transient
from medmost.domain.states import PairState
from medmost.features.records.conflicts import views as conflict_pages
from medmost.features.records.pairs.schemas import LIST_STATES
from medmost.features.rollout.mappings.choices import RISK_LABELS
from medmost.features.setup.checks import views as systems_page
from medmost.i18n import choices
from medmost.i18n.formatting import MAX_DIFF_CHARS, as_text, compared, subtle_differences
from medmost.i18n.journal_labels import ACTION_LABELS
from medmost.i18n.labels import Label
from medmost.web.confirmations import CONFIRMATION_LABELS
from medmost.web.csv_export import FORMULA_PREFIXES, as_csv, as_sheet_csv
from medmost.web.guards import safe_redirect_target
from medmost.web.rendering import template_directories
from medmost.web.responses import status_of

pytestmark = pytest.mark.slow

SOURCES = Path(conflict_pages.__file__).parents[3]
TEMPLATES = [path for directory in template_directories() for path in sorted(directory.glob("*.html"))]
CELL = st.text(st.characters(codec="utf-8", exclude_categories=("Cs", "Cc")), max_size=20)


@given(mine=CELL, other=CELL)
def test_diff_segments_add_up_to_the_value(mine: str, other: str) -> None:
    segments = compared(mine, other)
    assert "".join(text for text, _ in segments) == mine
    assert any(differs for _, differs in segments) <= (mine != other)
    if not any(differs for _, differs in segments):
        assert mine == "" or len(mine) < len(other) or mine == other


def test_only_characters_that_differ_are_marked() -> None:
    assert compared("Иванова", "Иванов") == [("Иванов", False), ("а", True)]
    assert compared(None, "x") == []
    assert compared(["a"], ["a"]) == [(as_text(["a"]), False)]
    assert compared("a" * (MAX_DIFF_CHARS + 1), "b") == [("a" * (MAX_DIFF_CHARS + 1), True)]


@given(act=CELL, actor=CELL, extra=CELL)
def test_no_exported_cell_is_a_formula(act: str, actor: str, extra: str) -> None:
    exported = as_csv(("act", "actor", "more"), [(act, actor, extra)])
    lines = list(csv.reader(io.StringIO(exported.decode("utf-8-sig"), newline="")))
    assert len(lines) == 2
    assert not [cell for cell in lines[1] if cell.startswith(FORMULA_PREFIXES)]


@pytest.mark.parametrize("path", ["/", "/conflicts?state=open", "/pairs/7"])
def test_return_url_accepts_local_paths(path: str) -> None:
    assert safe_redirect_target(path) == path


@pytest.mark.parametrize(
    "path", ["", "x", "//e.example", "/\\e.example", "https://e.example/", "/sign-in?next=/"]
)
def test_invalid_return_url_falls_back_to_the_home_page(path: str) -> None:
    assert safe_redirect_target(path) == "/"


def test_no_template_shadows_another() -> None:
    assert len({path.name for path in TEMPLATES}) == len(TEMPLATES) > 30


def test_every_text_used_in_a_template_exists() -> None:
    assert len(TEMPLATES) > 30
    used = set(template_messages(TEMPLATES))
    assert len(used) > 300
    untranslated = [
        entry for entry in used if Label(entry.message, context=entry.context).text("ru") == entry.message
    ]
    assert untranslated == []


def test_every_code_has_a_label() -> None:
    for labels, codes in (
        (choices.ROLE_LABELS, list(Role)),
        (choices.CONFLICT_STATE_LABELS, conflict_pages.STATES),
        (choices.PAIR_STATE_LABELS, [*PairState, *LIST_STATES]),
        (choices.RESOLUTION_LABELS, ["gosuslugi", "emias", "value", "leave"]),
        (choices.PRESENCE_LABELS, ["here", "never", "gone"]),
        (systems_page.SEVERITY_LABELS, ["ok", "warning", "problem"]),
        (RISK_LABELS, ["safe", "risky", "breaking"]),
    ):
        assert set(codes) <= set(labels["ru"])
    pattern = r"""(?:[?&]said=|\bsaid\([\w\[\]]+, ["'])([a-z_]+)"""
    confirmations = {
        name for path in SOURCES.rglob("*.py") for name in re.findall(pattern, path.read_text("utf-8"))
    }
    assert len(confirmations) > 20
    assert confirmations <= set(CONFIRMATION_LABELS["ru"])


def test_every_journal_action_has_a_label() -> None:
    """Find action names in journal entries, `UnitOfWork` calls and each module's own journal helper."""
    pattern = (
        r'"act": "([a-z.-]+)"|UnitOfWork\(tx, [a-z.]+, "([a-z.-]+)"'
        r'|(?:_note|_write_journal_entry)\(tx, (?:app, )?"([a-z.-]+)"'
    )
    actions = {
        next(filter(None, groups))
        for path in SOURCES.rglob("*.py")
        for groups in re.findall(pattern, path.read_text("utf-8"))
    }
    assert len(actions) > 40
    assert actions - set(ACTION_LABELS["ru"]) == set()


def test_admin_cannot_view_patient_records() -> None:
    for role in (Role.ADMIN, Role.AUDITOR):
        assert not {Right.RECORDS, Right.VALUES} & RIGHTS[role]
    assert Right.VALUES not in RIGHTS[Role.VIEWER] | RIGHTS[Role.SECURITY]


def imported_operations(path: Path) -> set[str]:
    """Return the operations whose request types a module imports."""
    module = import_module(".".join(path.relative_to(SOURCES.parent).with_suffix("").parts))
    return {request.operation for request in OPERATIONS if request in vars(module).values()}


def test_api_supports_every_operation_of_the_pages() -> None:
    modules = {
        path: imported_operations(path)
        for pattern in ("console/*.py", "features/**/*views.py", "features/**/*api.py")
        for path in SOURCES.glob(pattern)
    }
    api_modules = {
        SOURCES / "console/endpoints.py",
        SOURCES / "features/administration/exports/views.py",
        *(path for path in modules if path.stem.endswith("api")),
    }
    by_api = set().union(*(modules[name] for name in api_modules))
    route_names = {route.fn.__name__ for route in ROUTES}
    by_api |= {request.operation for request in OPERATIONS if request.__name__ in route_names}
    by_page = set().union(*(operations for name, operations in modules.items() if name not in api_modules))
    assert len(by_page) > 30
    # API clients do not print. They download the same list as a file.
    for_people = {"export.print"}
    # These pages make a user read the values before a decision. The API repairs findings directly.
    for_people |= {"findings.review", "reviews.list", "reviews.decide"}
    assert by_page - by_api == for_people


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (Fatal("MM-ENTRY-NONE", "", ""), 404),
        (Fatal("MM-STAGE-SAME", "", ""), 403),
        (Fatal("MM-CONFLICT-STALE", "", ""), 409),
        (Fatal("MM-GATE-SHUT", "", ""), 400),
        (Fatal("MM-STATE-DAMAGED", "", ""), 503),
        (Transient("MM-STO-BUSY", "", ""), 503),
    ],
    ids=lambda value: getattr(value, "code", None),
)
def test_error_maps_to_the_right_http_status(error: MedmostError, status: int) -> None:
    assert status_of(error) == status


@pytest.mark.parametrize(
    ("value", "other", "expected"),
    [
        ("Б\u0065леньк\u0438й", "Беленький", ["latin"]),
        ("Беленький", "Белинький", []),
        ("AB-17", "AC-17", []),
        ("Пудова\u2011Заречье", "Пудова-Заречье", ["hyphen"]),
        ("Анна\u00a0Мария", "Анна Мария", ["space"]),
    ],
)
def test_lookalike_characters_are_reported(value: str, other: str, expected: list[str]) -> None:
    assert subtle_differences(compared(value, other)) == expected


def test_spreadsheet_csv_uses_semicolons_and_preserves_long_numbers() -> None:
    row = (1234567890123456789, "0077", 12, "=1+1")
    lines = as_sheet_csv(("pair", "key", "attempts", "reason"), [row], ";").decode("utf-8-sig").splitlines()
    assert lines == ["pair;key;attempts;reason", '"=""1234567890123456789""";"=""0077""";12;\'=1+1']


@pytest.mark.parametrize("code", ["2E10", "10-12", "3/4", "5.10", "007"])
def test_code_that_a_spreadsheet_would_convert_stays_text(code: str) -> None:
    assert as_sheet_csv(("key",), [(code,)], ";").decode("utf-8-sig").splitlines()[1] == f'"=""{code}"""'
