"""The overview's state and counts describe the installation, whatever the user's role."""

from datetime import UTC, datetime

from medmost.features.daily_work.status.presenters import View, build_overview
from medmost.features.daily_work.status.schemas import StaleListStatus, Status
from medmost.features.daily_work.tasks.schemas import TaskCounts
from support.responses import response


def overview(status: Status, role: str) -> View:
    return build_overview(status, [], [], datetime.now(UTC), "en", role=role)


def test_every_role_sees_all_open_tasks_and_its_own_are_labeled() -> None:
    tasks = TaskCounts(open=11, urgent=1, open_by_role={"operator": 11, "admin": 0})
    status = response(Status, healthy=True, tasks=tasks)
    for role, own in (("operator", ""), ("admin", " · for your role: 0"), ("", "")):
        view = overview(status, role)
        (figure,) = (figure for figure in view.mission if figure.name == "review")
        assert view.health_label == "Running, action needed"
        assert (figure.value, figure.note, figure.tone) == ("11", f"of which urgent: 1{own}", "bad")


def test_overview_is_not_green_with_a_warning_or_an_outdated_copy() -> None:
    status = response(Status, healthy=True, tasks=TaskCounts())
    assert overview(status, "admin").health == "healthy"
    status.tasks.outdated_copies = 1
    assert overview(status, "admin").health_label == "Running with warnings"
    status.tasks.outdated_copies = 0
    status.stale_lists = [response(StaleListStatus, system="emias", kind="result", code="MM-UNVERIFIED")]
    assert overview(status, "admin").health_label == "Running with warnings"
