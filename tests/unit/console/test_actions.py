"""Every state-changing route does what its page says. The cases are in `support/console/action_cases`."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.console import app
from medmost.operations.discovery import modules_of
from support.console import action_cases
from support.console.actions import Case, check_effect_and_repeat, check_outdated_form

AREAS = list(modules_of(action_cases))
CASES = [case for area in AREAS for case in area.CASES]


def test_every_route_has_a_case_or_an_exemption() -> None:
    routes = {
        route.path
        for route in app.build_application(()).routes
        if "POST" in route.methods and not route.path.startswith("/api/")
    }
    tested = {case.route for case in CASES}
    exempt = {route for area in AREAS for route, reason in area.EXEMPT.items() if reason}
    pending = {route for area in AREAS for route in getattr(area, "PENDING", ())}
    assert routes == tested | exempt | pending
    assert not tested & exempt


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in CASES if case.interfere], ids=str)
async def test_outdated_form_changes_only_what_it_showed(case: Case, tmp_path: Path) -> None:
    await check_outdated_form(case, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=str)
async def test_action_has_the_stated_effect_once(case: Case, tmp_path: Path) -> None:
    await check_effect_and_repeat(case, tmp_path)
