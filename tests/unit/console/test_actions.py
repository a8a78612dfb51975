"""Every state-changing route does what its page says. The cases are in `support/console/action_cases`."""

from collections import Counter
from pathlib import Path

import pytest

from medmost.console import app
from medmost.features.daily_work.safety_stops import service as safety_stops
from medmost.features.records.conflicts import service as conflicts
from medmost.features.records.conflicts import views as conflict_views
from medmost.operations.discovery import modules_of
from medmost.operations.effects import Effect
from medmost.store.controls.held_changes import Listing
from support.console import action_cases
from support.console.action_cases import records, tasks
from support.console.actions import (
    Case,
    check_changed_value,
    check_effect_and_repeat,
    check_outdated_form,
    find_form,
    open_page,
)

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")  # in Apprise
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
    assert routes == tested | exempt
    assert not tested & exempt


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in CASES if case.interfere], ids=str)
async def test_outdated_form_changes_only_what_it_showed(case: Case, tmp_path: Path) -> None:
    await check_outdated_form(case, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in CASES if case.edit], ids=str)
async def test_action_writes_no_value_that_changed_after_the_load(case: Case, tmp_path: Path) -> None:
    await check_changed_value(case, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=str)
async def test_action_has_the_stated_effect_once(case: Case, tmp_path: Path) -> None:
    await check_effect_and_repeat(case, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("is_confirmed", [True, False])
async def test_refused_reply_to_a_citizen_is_kept(tmp_path: Path, is_confirmed: bool) -> None:
    (case,) = (case for case in tasks.CASES if case.route.startswith("/reports/"))
    async with case.environment(tmp_path) as env:
        click = await case.prepare(env)
        async with case.sign_in(env) as client:
            form = find_form(await open_page(client, click.page), click, case.route)
            await env.operate("report.decide", id=1, confirmed=is_confirmed, reply="A colleague was first")
            page, _ = await form.submit(client)
    assert page.xpath("//textarea/text()") == [click.fields["reply"]]


@pytest.mark.slow
async def test_finds_a_release_of_unlisted_deletions(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(safety_stops, "_unseen_deletions", lambda *_: Counter())
    monkeypatch.setattr(safety_stops, "_has_unlisted", lambda *_: False)
    with pytest.raises(AssertionError, match="changed what it did not show"):
        await check_outdated_form(records.APPROVE_RELEASE, tmp_path)


@pytest.mark.slow
async def test_finds_a_release_of_a_changed_value(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Listing, "changed", lambda _: ("FALSE", []))
    (case,) = (case for case in records.CASES if case.name == "complete")
    with pytest.raises(AssertionError, match="wrote a value that it did not show"):
        await check_changed_value(case, tmp_path)


@pytest.mark.slow
async def test_finds_a_deletion_without_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (conflicts, conflict_views):
        monkeypatch.setattr(module, "deletion_by", lambda *_: None)
    with pytest.raises(AssertionError, match=r"the page stated \{\}, but the action did .*delete"):
        await check_effect_and_repeat(records.KEEP_GOSUSLUGI, tmp_path)


@pytest.mark.slow
async def test_finds_a_decision_on_unseen_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Effect, "check", lambda *_: None)
    with pytest.raises(AssertionError, match="the outdated form changed"):
        await check_outdated_form(records.RESOLVE_ALIKE, tmp_path)
